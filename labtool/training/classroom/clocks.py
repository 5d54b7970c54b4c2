"""Gives students back the time in which they could not work on their task or exam.

A clock is a stored start time, so moving that time forward gives time back. During an exam, the
class's server keeps touching a heartbeat file, whose age shows the length of an outage.
"""

from __future__ import annotations

import time
from dataclasses import replace
from pathlib import Path

from labtool.errors import UsageError
from labtool.provision.providers import Provider
from labtool.training.classroom import record
from labtool.training.courses import attempts as course_attempts
from labtool.training.scenarios import attempts, exam, failed_check

# A running server calls `note_served` every few seconds.
_OUTAGE_SECONDS = 15


def _heartbeat(name: str, lab: str) -> Path:
    return record.directory(name) / f".{lab}.served"


def _last_served(name: str, lab: str) -> float:
    file = _heartbeat(name, lab)
    return file.stat().st_mtime if file.exists() else 0.0


def pause(lab: str, paused: float) -> None:
    """Hold the clock of a lab's exam at a Unix time. The caller must hold the exam's lock."""
    if running := exam.current(lab):
        exam.save(lab, replace(running, paused=paused))


def resume(name: str, lab: str, paused: float) -> None:
    """Move a lab's clocks back to the Unix time `paused`, or to when its exam was last served.

    Raises:
        LabtoolError: an exam command is running, or the lab's state is damaged.
    """
    now = time.time()

    def later(began: float) -> float:
        if not began:  # this clock is not running
            return began
        lost_seconds = now - max(paused, began)
        return began + max(lost_seconds, 0)

    with exam.lock(lab, seconds=0):
        if (running := exam.current(lab)) and not running.ended:
            if running.supervised:
                paused = _last_served(name, lab) or paused
            began, idle = later(running.began), later(running.idle)
            exam.save(lab, replace(running, began=began, idle=idle, paused=0.0))
        _heartbeat(name, lab).touch(0o600)
    if attempt := attempts.current(lab):
        replace(attempt, began=later(attempt.began)).save(lab)
    elif course_attempts.current(lab):
        course_attempts.update(lab, lambda run: replace(run, began=later(run.began)))
    if failure := failed_check.current(lab):
        failed_check.save(lab, replace(failure, since=later(failure.since)))


def note_served(name: str, lab: str, provider: Provider) -> None:
    """Record that a lab's exam is being served, and give back any time in which it was not."""
    last = _last_served(name, lab)
    if time.time() - last > _OUTAGE_SECONDS:
        # After a reboot, the server may start before the lab. The outage then continues.
        if not record.is_running(lab, provider):
            raise UsageError(f"lab {lab} is stopped")
        resume(name, lab, last)
    _heartbeat(name, lab).touch(0o600)


def forget(name: str, lab: str) -> None:
    """Delete the record of when a lab was last served."""
    _heartbeat(name, lab).unlink(missing_ok=True)
