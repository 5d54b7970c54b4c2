"""Applies one operation to several labs of a class.

Parallel operations run as child processes. Unlike threads, they can clean up after Ctrl-C.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.training.classroom.record import Student
from labtool.training.ui.jobs import Job

_MAX_WARNINGS = 50


def default_workers() -> int:
    """Return how many operations run at a time if they mostly wait for their lab."""
    return 2 * (os.cpu_count() or 1)


@dataclass(frozen=True, slots=True)
class Operation:
    """Describes what to do with each lab.

    Attributes:
        title: the progress message.
        action: does it in this process.
        arguments: the labtool command that calls `action`. The lab's name is appended.
        retry: what to run after a failure.
        stop_on_error: whether a failure keeps further labs from being started.
    """

    title: str
    action: Callable[[Student], None]
    arguments: Sequence[str]
    retry: str = "run the command again, with --student for each of these labs"
    stop_on_error: bool = False


def run(
    operation: Operation, students: Sequence[Student], console: Console, workers: int = 0
) -> None:
    """Apply an operation to each student's lab, with `workers` at a time.

    Raises:
        LabtoolError: it failed in at least one lab.
    """
    workers = workers or default_workers()
    if min(len(students), workers) > 1:
        _run_children(operation, students, console, workers)
        return
    for number, student in enumerate(students, start=1):
        position = f" ({number} of {len(students)})" if len(students) > 1 else ""
        console.info(f"Lab {student.lab} for {student.name}{position}")
        operation.action(student)


def _run_children(
    operation: Operation, students: Sequence[Student], console: Console, workers: int
) -> None:
    queued = list(students)
    running: dict[Student, Job] = {}
    errors: list[str] = []
    done = 0
    try:
        with console.step(operation.title) as step:
            while running or queued:
                while queued and len(running) < workers:
                    student = queued.pop(0)
                    running[student] = Job(
                        action="", arguments=[*operation.arguments, student.lab], stdin=""
                    )
                step.update(f"{done} of {len(students)} labs")
                time.sleep(0.2)
                for student in [student for student, job in running.items() if not job.running]:
                    if error := _collect(student, running.pop(student), console):
                        errors.append(error)
                    else:
                        done += 1
                if errors and operation.stop_on_error:
                    queued.clear()
            step.update(f"{done} of {len(students)} labs")
            step.failed = bool(errors)
    finally:
        # `close` waits, so cancel all jobs first to let them clean up in parallel.
        for job in running.values():
            job.cancel()
        for job in running.values():
            job.close()
    if errors:
        raise LabtoolError(
            f"{operation.title.lower()}: failed in {len(errors)} of {len(students)} labs",
            cause="\n".join(errors),
            next_step=operation.retry,
        )


def _collect(student: Student, job: Job, console: Console) -> str:
    """Print the warnings of a job that has exited, and return its error, if any."""
    result, label = job.as_dict(), f"{student.lab} ({student.name})"
    job.close()
    log = "\n" + "\n".join(result["log"])
    repeat_warnings(label, log, console)
    if not result["exit_code"]:
        return ""
    error = log.partition("\nerror: ")[2] or f"exit code {result['exit_code']}{log[-500:]}"
    return f"{label}: {error}"


def repeat_warnings(label: str, log: str, console: Console) -> None:
    """Print the warnings in the log of another labtool process."""
    warnings = [*dict.fromkeys(re.findall(r"\nwarning: (.+)", log))]
    for warning in warnings[:_MAX_WARNINGS]:
        console.warn(f"{label}: {warning}")
    if len(warnings) > _MAX_WARNINGS:
        console.warn(f"{label}: only {_MAX_WARNINGS} of its {len(warnings)} warnings are shown")
