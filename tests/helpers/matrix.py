"""Updates tests/matrix.tsv, the result of each feature's live tests, from JUnit files."""

from __future__ import annotations

import argparse
import csv
import re
import sys
from collections import defaultdict
from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import astuple, dataclass, fields, replace
from pathlib import Path

import pytest

from tests.helpers.checkout import ROOT
from tests.plugins import groups, junit_files, tiers
from tests.plugins.junit_files import FAILED, SKIPPED, Result

FILE = ROOT / "tests/matrix.tsv"
NO_COMMIT = "-"


@dataclass(frozen=True, slots=True)
class Entry:
    """The latest results of a feature's tests.

    Attributes:
        stack: every stack among those results.
        commit: the commit of the oldest one.
        result: `passed`, `partial (2 of 3)` or `failing (1 of 3)`, and optionally `, 1 flaky`.
        routine_commit: the commit on which its routine tests last passed, or "-". These run for
            each release, whereas the others may be older.
    """

    feature: str
    stack: str
    commit: str
    result: str
    routine_commit: str = NO_COMMIT

    @property
    def is_partial(self) -> bool:
        return self.result.startswith("partial")


def read() -> dict[str, Entry]:
    """Return the entries by feature."""
    with FILE.open(encoding="utf-8", newline="") as stream:
        return {row["feature"]: Entry(**row) for row in csv.DictReader(stream, delimiter="\t")}


def write(entries: Mapping[str, Entry]) -> None:
    with FILE.open("w", encoding="utf-8", newline="") as stream:
        writer = csv.writer(stream, delimiter="\t", lineterminator="\n")
        writer.writerow(field.name for field in fields(Entry))
        writer.writerows(sorted(map(astuple, entries.values())))


def summarize(feature: str, tests: set[str], results: Sequence[Result]) -> Entry | None:
    """Return a feature's entry, or None if none of its tests ran. A skip proves nothing."""
    runs = [result for result in results if result.test in tests and result.outcome != SKIPPED]
    if not runs:
        return None
    runs.sort(key=lambda run: run.started)
    latest = {run.test: run for run in runs}.values()
    if failures := sum(run.outcome == FAILED for run in latest):
        result = f"failing ({failures} of {len(tests)})"
    elif len(latest) < len(tests):
        result = f"partial ({len(latest)} of {len(tests)})"
    else:
        result = "passed"
    if flaky := junit_files.flaky_tests(runs):
        result += f", {len(flaky)} flaky"
    stacks = sorted({_minor_versions(run.stack) for run in latest})
    oldest = min(latest, key=lambda run: run.started)
    return Entry(feature, "; ".join(stacks), oldest.commit, result)


def _minor_versions(stack: str) -> str:
    return ", ".join(re.findall(r"(?:Python|Docker|Podman) \d+\.\d+", stack))


def _routine_commit(routine: Entry | None, old: Entry | None) -> str:
    if not routine or routine.is_partial:
        return old.routine_commit if old else NO_COMMIT
    return routine.commit if routine.result.startswith("passed") else NO_COMMIT


def update(
    features: Mapping[str, set[str]],
    results: Sequence[Result],
    routine_tests: AbstractSet[str] = frozenset(),
) -> list[str]:
    """Update the file, and return a line for each feature that has results.

    A pass of some tests neither confirms an earlier pass of all of them, nor clears a failure. A
    pass of all release tests completes an earlier pass of all routine tests.
    """
    entries = {feature: entry for feature, entry in read().items() if feature in features}
    lines = []
    for feature, tests in sorted(features.items()):
        old, new = entries.get(feature), summarize(feature, tests, results)
        if not new:
            continue
        routine_commit = _routine_commit(summarize(feature, tests & routine_tests, results), old)
        release = summarize(feature, tests - routine_tests, results)
        if new.is_partial and routine_commit != NO_COMMIT and release and not release.is_partial:
            new = replace(release, commit=routine_commit)
        if new.is_partial and old and not old.is_partial:
            lines.append(f"{feature}: {new.result}, so it keeps its result from {old.commit}")
        else:
            entries[feature] = new
            lines.append(f"{feature}: {new.result}")
        entries[feature] = replace(entries[feature], routine_commit=routine_commit)
    write(entries)
    return lines


class _Collector:
    """A pytest plugin that lists each feature's tests, including those that have no result."""

    def __init__(self) -> None:
        self.features: dict[str, set[str]] = defaultdict(set)
        self.tests: set[str] = set()
        self.routine_tests: set[str] = set()

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        items.clear()  # pytest would print them

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        self.tests.add(item.nodeid)
        if tiers.tier_of(item) != tiers.RELEASE:
            self.routine_tests.add(item.nodeid)
        for feature in groups.features_of(item):
            self.features[feature].add(item.nodeid)


def main() -> None:
    parser = argparse.ArgumentParser("python -m tests.helpers.matrix", description=__doc__)
    parser.add_argument("files", nargs="+", type=Path, metavar="JUNIT_FILE")
    try:
        results = [
            result for file in parser.parse_args().files for result in junit_files.read(file)
        ]
    except ValueError as error:
        sys.exit(f"error: {error}")
    if not results:
        sys.exit("error: these files have no live tests; pass the files in reports/tests/")
    collector = _Collector()
    arguments = ["--collect-only", "-qq", "--assert=plain", str(ROOT / "tests")]
    if pytest.main(arguments, [collector]) != pytest.ExitCode.NO_TESTS_COLLECTED:
        sys.exit("error: cannot collect the tests; fix the errors above")
    lines = update(collector.features, results, collector.routine_tests)
    removed = {result.test for result in results} - collector.tests
    lines += [f"ignored {test}, which no longer exists" for test in sorted(removed)]
    print(*lines, "next: python docs/generate.py", sep="\n")  # noqa: T201 - a script


if __name__ == "__main__":
    main()
