"""The record of live tests, results.tsv: each test's latest result, and its recent failures.

`python tests/results.py FILE...` merges rows from other runs into the record.
"""

from __future__ import annotations

import csv
import fcntl
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import astuple, dataclass, fields
from datetime import datetime, timedelta
from pathlib import Path

FILE = Path(__file__).with_name("results.tsv")
PASSED, FAILED, SKIPPED, NOT_RUN = "passed", "failed", "skipped", "not run"
# How many failures of a test are kept, and for how long before its latest result.
_KEPT_FAILURES, _KEPT_FOR = 5, timedelta(days=90)
# The estimated duration of a test that has never run.
_UNKNOWN_SECONDS = 60


@dataclass(frozen=True, slots=True)
class Result:
    """One run of a test.

    Attributes:
        seconds: the duration, without `setup`.
        inputs: the digest of the files that the test depends on (`inputs.digest_of`).
        note: why the test failed or was skipped, and which checks passed only on retry.
        stack: the versions of Python and of the daemon (`stacks.describe`).
        setup: the seconds spent on fixtures and on creating labs. If empty, `seconds` has them.
    """

    test: str
    outcome: str = NOT_RUN
    commit: str = ""
    finished: str = ""
    seconds: str = ""
    inputs: str = ""
    note: str = ""
    stack: str = ""
    setup: str = ""

    @property
    def conditions(self) -> tuple[str, str]:
        """Two runs are comparable only if these values are equal."""
        return self.inputs, self.stack

    @property
    def estimate(self) -> float:
        """The seconds that another run would take."""
        return float(self.seconds or _UNKNOWN_SECONDS) + float(self.setup or 0)


# The results of each test, oldest first.
Record = Mapping[str, Sequence[Result]]
_COLUMNS = [field.name for field in fields(Result)]


def _rows(file: Path) -> Iterator[Result]:
    """Parse a file. The header and the last column are optional."""
    with file.open(encoding="utf-8-sig", newline="") as stream:
        reader = csv.reader(stream, delimiter="\t")
        for row in reader:
            if not row or row[:2] == _COLUMNS[:2]:
                continue
            try:
                yield _parse(row)
            except ValueError as error:
                raise ValueError(f"{file}:{reader.line_num}: invalid result: {error}") from None


def _parse(row: list[str]) -> Result:
    if len(row) not in {len(_COLUMNS) - 1, len(_COLUMNS)}:
        raise ValueError(f"expected the tab-separated columns {', '.join(_COLUMNS)}")
    # Records without the `setup` column mark some digests with a plus sign.
    result = Result(*row[:5], row[5].removesuffix("+"), *row[6:])
    if result.outcome not in {PASSED, FAILED, SKIPPED, NOT_RUN}:
        raise ValueError(f"unknown outcome {result.outcome!r}")
    if result.outcome != NOT_RUN:
        _ = datetime.fromisoformat(result.finished), result.estimate
    return result


def _by_test(rows: Iterable[Result]) -> dict[str, list[Result]]:
    record = defaultdict(list)
    for result in sorted(dict.fromkeys(rows), key=lambda result: (result.test, result.finished)):
        record[result.test].append(result)
    return dict(record)


def read(file: Path) -> Record:
    """Return the results of each test, oldest first."""
    return _by_test(_rows(file)) if file.exists() else {}


def latest(record: Record, test: str) -> Result:
    """Return a test's latest result."""
    return record[test][-1] if test in record else Result(test)


def evidence(history: Sequence[Result]) -> Result:
    """Return the latest pass or failure, if there is one. A skip says nothing about the product."""
    return next((r for r in reversed(history) if r.outcome in {PASSED, FAILED}), history[-1])


def is_flaky(history: Sequence[Result]) -> bool:
    """Return whether a test both failed and passed with the same inputs on the same stack."""
    passes = {result.conditions for result in history if result.outcome == PASSED}
    return any(result.outcome == FAILED and result.conditions in passes for result in history)


def _retained(history: Sequence[Result]) -> list[Result]:
    """Return the latest result and evidence, recent failures, and passes that contradict them."""
    last = history[-1]
    failures = [
        result
        for result in history
        if result.outcome == FAILED
        and datetime.fromisoformat(last.finished) - datetime.fromisoformat(result.finished)
        <= _KEPT_FOR
    ][-_KEPT_FAILURES:]
    passes = {result.conditions: result for result in history if result.outcome == PASSED}
    kept = {last, evidence(history), *failures, *(passes.get(f.conditions) for f in failures)}
    return [result for result in history if result in kept]


@contextmanager
def editing(file: Path) -> Iterator[list[Result]]:
    """Yield the rows, and store their changes atomically. Concurrent runs take turns."""
    with Path(__file__).open("rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        rows = list(_rows(file)) if file.exists() else []
        yield rows
        partial = file.with_suffix(".partial")
        with partial.open("w", encoding="utf-8", newline="") as stream:
            kept = (astuple(r) for history in _by_test(rows).values() for r in _retained(history))
            csv.writer(stream, delimiter="\t", lineterminator="\n").writerows([_COLUMNS, *kept])
        partial.replace(file)


def stalest(
    record: Record, conditions: Mapping[str, tuple[str, str]], seconds: float | None
) -> list[str]:
    """Return the tests to run: failed ones, then those without a current pass, then the others.

    Within each of these, the oldest result comes first.

    Args:
        record: the results so far.
        conditions: each candidate's current `Result.conditions`, in the order of collection.
        seconds: the time to fill. If None, return all tests that lack a current pass.
    """

    def is_current(result: Result) -> bool:
        return result.outcome == PASSED and result.conditions == conditions[result.test]

    def urgency(result: Result) -> tuple[int, str]:
        # A skipped test would probably be skipped again, so it must not displace the others.
        rank = 3 if is_current(result) else {FAILED: 0, SKIPPED: 2}.get(result.outcome, 1)
        return rank, result.finished

    ordered = sorted((latest(record, test) for test in conditions), key=urgency)
    if seconds is None:
        return [result.test for result in ordered if not is_current(result)]
    selected, total = [], 0.0
    for result in ordered:
        if total >= seconds:
            break
        selected.append(result.test)
        total += result.estimate
    return selected


def merge(file: Path, others: Iterable[Path]) -> None:
    """Add the rows of other files to a record. If one row is invalid, none is added."""
    with editing(file) as rows:
        rows.extend(row for other in others for row in _rows(other))


if __name__ == "__main__":
    try:
        merge(FILE, map(Path, sys.argv[1:]))
    except (OSError, ValueError) as problem:
        sys.exit(f"error: {problem}")
