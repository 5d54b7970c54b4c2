"""The record of live tests: the latest result of each one, in results.tsv."""

from __future__ import annotations

import csv
import fcntl
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import astuple, dataclass, fields, replace
from pathlib import Path

FILE = Path(__file__).with_name("results.tsv")
PASSED, FAILED, SKIPPED, NOT_RUN = "passed", "failed", "skipped", "not run"
_STALE = "+"
# The estimated duration of a test that has never run.
_UNKNOWN_SECONDS = 60


@dataclass(frozen=True, slots=True)
class Result:
    """The latest result of a test.

    Attributes:
        inputs: the digest of the code that the test covered (`groups.inputs_digest`), with a `+`
            if the test passed and `./lab test stale` last saw other code.
        note: why the test was skipped, or which checks passed only on retry.
        stack: the versions of Python and of the daemon (`stacks.describe`).
    """

    test: str
    outcome: str = NOT_RUN
    commit: str = ""
    finished: str = ""
    seconds: str = ""
    inputs: str = ""
    note: str = ""
    stack: str = ""

    def state(self, inputs: str) -> str:
        """Return the outcome, or `changed` if the test passed with other inputs."""
        changed = self.outcome == PASSED and self.inputs.removesuffix(_STALE) != inputs
        return "changed" if changed else self.outcome

    def compared_with(self, inputs: str) -> Result:
        """Return this result, marked as stale only if the test passed with other inputs."""
        mark = _STALE if self.state(inputs) == "changed" else ""
        return replace(self, inputs=self.inputs.removesuffix(_STALE) + mark)

    @property
    def stale(self) -> bool:
        """Whether this pass is marked as stale."""
        return self.inputs.endswith(_STALE)


_COLUMNS = [field.name for field in fields(Result)]


def read(file: Path) -> dict[str, Result]:
    """Return the results by test ID."""
    if not file.exists():
        return {}
    with file.open(encoding="utf-8", newline="") as stream:
        return {row["test"]: Result(**row) for row in csv.DictReader(stream, delimiter="\t")}


@contextmanager
def editing(file: Path) -> Iterator[dict[str, Result]]:
    """Yield the results, and store their changes atomically. Concurrent runs take turns."""
    with Path(__file__).open("rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        results = read(file)
        yield results
        partial = file.with_suffix(".partial")
        with partial.open("w", encoding="utf-8", newline="") as stream:
            rows = (astuple(results[test]) for test in sorted(results))
            csv.writer(stream, delimiter="\t", lineterminator="\n").writerows([_COLUMNS, *rows])
        partial.replace(file)


def stalest(results: dict[str, Result], inputs: dict[str, str], seconds: float | None) -> list[str]:
    """Return the tests to run: failed ones, then those without a current pass, then the others.

    Within each of these, the oldest result comes first.

    Args:
        results: the record.
        inputs: the current digest of each candidate, by test ID, in the order of collection.
        seconds: the time to fill. If None, return all tests that lack a current pass.
    """

    def urgency(result: Result) -> tuple[int, str]:
        state = result.state(inputs[result.test])
        # A skipped test would probably be skipped again, so it must not displace the others.
        rank = {FAILED: 0, SKIPPED: 2, PASSED: 3}.get(state, 1)
        return rank, result.finished

    ordered = sorted((results.get(test, Result(test)) for test in inputs), key=urgency)
    if seconds is None:
        return [result.test for result in ordered if result.state(inputs[result.test]) != PASSED]
    selected, total = [], 0.0
    for result in ordered:
        if total >= seconds:
            break
        selected.append(result.test)
        total += float(result.seconds or _UNKNOWN_SECONDS)
    return selected
