"""Records the check that a student is failing, so that the trainer can see who is stuck.

Only the lab of a student in a class has this record. It is stored beside their progress.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from pydantic import TypeAdapter

from labtool import paths
from labtool.training.scenarios import progress
from labtool.training.scenarios.phrases import LANGUAGES

_MAX_DETAIL = 300


@dataclass(frozen=True, slots=True)
class FailedCheck:
    """The first check that failed when the student last checked their work.

    Attributes:
        titles: the check's statement, or the title of a course's step, by language.
        detail: what the check observed. It comes from the node, so it is untrusted.
        times: how many times in a row it has failed.
        since: the Unix time of the first of these failures.
    """

    titles: dict[str, str]
    detail: str
    times: int
    since: float


_FAILED_CHECK = TypeAdapter(FailedCheck)


def _file(lab: str) -> Path:
    return progress.own_file(lab).with_suffix(".check")


def current(lab: str) -> FailedCheck | None:
    """Return the failing check of the lab's open task, if any."""
    try:
        return _FAILED_CHECK.validate_json(_file(lab).read_bytes())
    except (OSError, ValueError):
        return None


def record(lab: str, title: Callable[[str], str], detail: str) -> None:
    """Count a failure of the check whose title in a language `title` returns."""
    if not progress.own_file(lab).exists():
        return
    titles, times, since = {language: title(language) for language in LANGUAGES}, 1, time.time()
    if (previous := current(lab)) and previous.titles == titles:
        times, since = previous.times + 1, previous.since
    save(lab, FailedCheck(titles, detail[:_MAX_DETAIL], times, since))


def save(lab: str, failure: FailedCheck) -> None:
    """Store the failing check of a lab."""
    paths.write_private(_file(lab), _FAILED_CHECK.dump_json(failure))


def clear(lab: str) -> None:
    """Forget the failure, because the student has moved on."""
    _file(lab).unlink(missing_ok=True)
