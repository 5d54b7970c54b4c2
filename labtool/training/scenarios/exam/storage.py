"""Stores a lab's running exam, and serializes the commands that change it."""

from __future__ import annotations

import json
from contextlib import AbstractContextManager
from dataclasses import replace

from pydantic import TypeAdapter

from labtool import paths
from labtool.errors import LabBusyError, UsageError
from labtool.model.plan.topology import Topology
from labtool.model.state import operations, tasks
from labtool.training.scenarios import attempts, library, migrations
from labtool.training.scenarios.exam.model import Exam, task_id

_FILE = tasks.EXAM_FILE
_EXAM = TypeAdapter(Exam)


def current(lab: str) -> Exam | None:
    """Return the lab's running exam, or None.

    Raises:
        UsageError: its state is damaged.
    """
    file = paths.lab_dir(lab) / _FILE
    try:
        stored = json.loads(file.read_bytes()) | {"lab": lab}
        return _EXAM.validate_python(migrations.EXAM.load(stored, f"the exam on lab {lab}"))
    except OSError:
        return None
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise UsageError(
            f"the state of the exam on lab {lab} is damaged",
            next_step=f"remove {file}, which discards the exam",
        ) from error


def of_class(lab: str) -> Exam | None:
    """Return the lab's running exam if it is a class's, and its state is not damaged."""
    try:
        return exam if (exam := current(lab)) and exam.supervised else None
    except UsageError:
        return None


def is_running(lab: str) -> bool:
    """Return whether the lab has a running exam, even if its state is damaged."""
    return (paths.lab_dir(lab) / _FILE).exists()


def require(lab: str) -> Exam:
    """Return the lab's running exam.

    Raises:
        UsageError: no exam is running.
    """
    if (exam := current(lab)) is None:
        raise UsageError(f"no exam is running on lab {lab}", next_step=f"labtool exam start {lab}")
    return exam


def require_task(lab: str, number: int) -> Exam:
    """Return the lab's running exam, or raise UsageError if it has no such task."""
    exam = require(lab)
    if not 1 <= number <= len(exam.tasks):
        raise UsageError(
            f"invalid task number {number}: the exam has tasks 1 to {len(exam.tasks)}",
            next_step=f"labtool exam status {lab}",
        )
    return exam


def save(lab: str, exam: Exam) -> Exam:
    """Store the exam in the lab's state directory, and return it."""
    migrations.EXAM.write(paths.lab_dir(lab) / _FILE, _EXAM.dump_python(exam, mode="json"))
    return exam


def end(lab: str) -> None:
    """Delete the exam's stored state."""
    (paths.lab_dir(lab) / _FILE).unlink(missing_ok=True)
    library.prune_frozen()


def lock(lab: str, seconds: float = 3) -> AbstractContextManager[object]:
    """Serialize exam commands; the lab's own lock covers only one setup or reset."""
    busy = LabBusyError(
        f"another exam command is running on lab {lab}", next_step="wait for it to finish"
    )
    return operations.acquire(paths.lab_dir(lab) / ".exam.lock", seconds, busy)


def reject_help(topology: Topology) -> None:
    """Raise UsageError during an exam, unless the learner has started an unrelated scenario."""
    exam, attempt = current(topology.name), attempts.current(topology.name)
    tasks = set(map(task_id, exam.tasks)) if exam and exam.started else set()
    if tasks and (not attempt or task_id(attempt.folder) in tasks):
        raise UsageError(
            "checks, hints and solutions are not available during an exam",
            next_step=f"labtool exam next {topology.name}",
        )


def forget_parked(lab: str, attempt: attempts.Attempt) -> None:
    """Keep the reset of a running task from counting as its repair.

    After an interrupted command, the running task can also be among the parked ones.
    """
    if not ((exam := current(lab)) and exam.parked):
        return
    with lock(lab):
        exam = require(lab)
        others = {n: t for n, t in exam.parked.items() if not t.runs_as(attempt)}
        save(lab, replace(exam, parked=others))
