"""Derives a learner's record from the codes that they have started and solved.

`scenarios.progress` stores them. A code lists its faults, so nothing else is stored.
"""

from __future__ import annotations

import statistics
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum, auto

from labtool.errors import UsageError
from labtool.training.challenges import code
from labtool.training.scenarios import fault_library, progress
from labtool.training.scenarios.attempts import Attempt
from labtool.training.scenarios.fault_library import Area, LibraryFault

# The hints that name a layer or a component. Any further one reveals a cause.
HINTS_BEFORE_CAUSE = 2


class Outcome(Enum):
    """How a challenge ended. It is failed if the learner gave up, or looked up a cause."""

    SOLVED = auto()
    FAILED = auto()


@dataclass(frozen=True, slots=True)
class AreaProgress:
    """The learner's record in one area. The field names are JSON keys.

    Attributes:
        faults: the number of faults in the area.
        seen: those that were in a challenge.
        solved: those whose latest challenge was solved without looking up a cause.
        median_seconds: the time per solved fault, or None. A challenge's faults share its time.
    """

    area: Area
    faults: int
    seen: int
    solved: int
    median_seconds: int | None


@dataclass(frozen=True, slots=True)
class _Encounter:
    fault: LibraryFault
    outcome: Outcome
    seconds: float


def _faults() -> dict[int, LibraryFault]:
    return {c.number: c for c in fault_library.changes() if isinstance(c, LibraryFault)}


def _encounters(lab: str) -> Iterator[_Encounter]:
    """Yield each fault of each started challenge, oldest first."""
    known = _faults()
    for run in progress.started_challenges(lab):
        numbers: tuple[int, ...] = ()
        with suppress(UsageError):
            numbers = code.parse(run.code).numbers
        faults = [known[number] for number in numbers if number in known]
        for fault in faults:
            if run.seconds is not None and run.hints <= HINTS_BEFORE_CAUSE:
                yield _Encounter(fault, Outcome.SOLVED, run.seconds / len(faults))
            else:
                yield _Encounter(fault, Outcome.FAILED, 0)


def next_hint_fails(attempt: Attempt) -> bool:
    """Return whether the next hint is the one that makes a challenge count as failed."""
    is_open = attempt.scenario.challenge and not attempt.solved
    return is_open and attempt.hints == HINTS_BEFORE_CAUSE


def outcomes(lab: str) -> dict[int, Outcome]:
    """Return the latest outcome of each fault that the learner has seen, by its number."""
    return {encounter.fault.number: encounter.outcome for encounter in _encounters(lab)}


def by_area(lab: str = "") -> list[AreaProgress]:
    """Return the learner's record in each area."""
    encounters, latest, rows = list(_encounters(lab)), outcomes(lab), []
    for area in fault_library.AREAS:
        numbers = [number for number, fault in _faults().items() if fault.area == area]
        seen = [latest[number] for number in numbers if number in latest]
        solved = [e for e in encounters if e.fault.area == area and e.outcome is Outcome.SOLVED]
        median = round(statistics.median(e.seconds for e in solved)) if solved else None
        rows.append(AreaProgress(area, len(numbers), len(seen), seen.count(Outcome.SOLVED), median))
    return rows
