"""Reads and writes the results of live tests as JUnit XML.

pytest's --junitxml writes only at exit, so a killed run would lose hours of results. Its files have
the same properties, and can be read too.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree as ET

PASSED, FAILED, SKIPPED = "passed", "failed", "skipped"
_PROPERTIES = ("test", "stack", "commit", "started")
_TAGS = {FAILED: "failure", SKIPPED: "skipped"}
_OUTCOMES = {"failure": FAILED, "error": FAILED, "skipped": SKIPPED}


@dataclass(frozen=True, slots=True)
class Result:
    """One run of a test.

    Attributes:
        stack: the versions of Python and of the daemon.
        commit: ends with `+` if the checkout had uncommitted changes.
        started: the time in UTC, in ISO format.
        message: why the test failed or was skipped.
        retried: the checks that passed only on retry.
    """

    test: str
    stack: str
    commit: str
    started: str
    outcome: str
    seconds: float = 0
    message: str = ""
    retried: str = ""


def read(file: Path) -> list[Result]:
    """Return a file's live tests, or raise ValueError. Other tests lack the properties."""
    try:
        cases = ET.parse(file).iter("testcase")  # noqa: S314 - the output of a test run
    except (OSError, ET.ParseError) as error:
        raise ValueError(f"cannot read the results in {file}: {error}") from None
    results = []
    for case in cases:
        properties = {p.get("name"): p.get("value", "") for p in case.iter("property")}
        if not properties.keys() >= set(_PROPERTIES):
            continue
        outcome, message = PASSED, ""
        for child in case:
            if child.tag in _OUTCOMES:
                outcome, message = _OUTCOMES[child.tag], child.get("message", "")
        origin = [properties[name] for name in _PROPERTIES]
        seconds = float(case.get("time", 0))
        results.append(Result(*origin, outcome, seconds, message, properties.get("retried", "")))
    return results


def write(file: Path, results: Sequence[Result]) -> None:
    """Replace a file atomically."""
    counts = Counter(result.outcome for result in results)
    suite = ET.Element("testsuite", name="labtool", tests=str(len(results)))
    suite.set("failures", str(counts[FAILED]))
    suite.set("skipped", str(counts[SKIPPED]))
    suite.extend([_case(result) for result in results])
    ET.indent(suite)
    file.parent.mkdir(parents=True, exist_ok=True)
    partial = file.with_suffix(".partial")
    ET.ElementTree(suite).write(partial, encoding="utf-8", xml_declaration=True)
    partial.replace(file)


def _case(result: Result) -> ET.Element:
    module, _, test = result.test.partition("::")
    case = ET.Element("testcase", classname=module, name=test, time=f"{result.seconds:.1f}")
    properties = ET.SubElement(case, "properties")
    for name in (*_PROPERTIES, "retried"):
        ET.SubElement(properties, "property", name=name, value=_printable(getattr(result, name)))
    if result.outcome != PASSED:
        ET.SubElement(case, _TAGS[result.outcome], message=_printable(result.message))
    return case


def _printable(text: str) -> str:
    """Replace control characters, most of which XML forbids."""
    return "".join(c if c.isprintable() or c == "\n" else " " for c in text)


def flaky_tests(results: Sequence[Result]) -> set[str]:
    """Return the tests that both failed and passed at the same commit, on the same stack."""

    def runs(outcome: str) -> set[tuple[str, str, str]]:
        return {(r.test, r.commit, r.stack) for r in results if r.outcome == outcome}

    # Uncommitted changes can differ between two runs.
    return {test for test, commit, _ in runs(PASSED) & runs(FAILED) if not commit.endswith("+")}
