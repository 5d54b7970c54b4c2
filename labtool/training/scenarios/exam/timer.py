"""Waits for the time limit of a practice exam in a background process, `labtool exam timer`.

The exam of a class needs no timer, because the class's server watches its clock.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress

from labtool import paths
from labtool.errors import LabBusyError
from labtool.model.state import operations
from labtool.provision.in_container import background
from labtool.training.scenarios.exam.model import Exam
from labtool.training.scenarios.exam.storage import current, lock

_POLL_SECONDS = 1


def _timer_lock(lab: str, seconds: float) -> AbstractContextManager[object]:
    busy = LabBusyError(f"the exam on lab {lab} already has a timer")
    return operations.acquire(paths.lab_dir(lab) / ".exam-timer.lock", seconds, busy)


def ensure(lab: str, exam: Exam) -> None:
    """Start the exam's timer unless it is running. After the limit, it would grade late work."""
    if exam.supervised or exam.is_over:
        return
    with suppress(LabBusyError), _timer_lock(lab, seconds=0):
        background.start(["exam", "timer", lab])


def run(lab: str, on_time_up: Callable[[], None]) -> None:
    """Call `on_time_up` at the time limit, with the exam locked. Return if the exam ends first.

    Raises:
        LabBusyError: the exam has another timer.
    """
    if current(lab) is None:
        return
    with _timer_lock(lab, seconds=5):
        while (exam := current(lab)) and not (exam.supervised or exam.ended):
            if exam.is_over or not exam.started:
                # A command that is running may start the exam, or give back the time that it took.
                with suppress(LabBusyError), lock(lab, seconds=0):
                    if not _is_running(lab, on_time_up):
                        return
            time.sleep(_POLL_SECONDS)


def _is_running(lab: str, on_time_up: Callable[[], None]) -> bool:
    """Return whether the exam has time left, and call `on_time_up` if it has just run out."""
    exam = current(lab)
    if exam is None or exam.ended or not exam.started:
        return False
    if exam.is_over:
        on_time_up()
    return not exam.is_over
