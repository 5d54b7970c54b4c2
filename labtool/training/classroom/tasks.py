"""Starts the lesson, scenario or challenge that the trainer has chosen in a student's lab."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path

from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
from labtool.model.plan.topology import Topology
from labtool.model.state import lab as lab_state
from labtool.provision.providers import Provider
from labtool.training.challenges import code
from labtool.training.challenges import play as challenge_play
from labtool.training.challenges.code import Challenge
from labtool.training.classroom import record
from labtool.training.classroom.record import Classroom
from labtool.training.courses import attempts as course_attempts
from labtool.training.courses import catalog, lessons
from labtool.training.courses import offline as offline_rules
from labtool.training.courses import play as course_play
from labtool.training.courses.model import Scenario as CourseScenario
from labtool.training.scenarios import (
    attempts,
    baseline,
    exam,
    library,
    phrases,
    play,
    score_history,
)
from labtool.training.scenarios.exam import Examiner
from labtool.training.scenarios.model import Scenario
from labtool.training.scenarios.script_runner import ScriptRunner

Listed = Scenario | CourseScenario
Task = Listed | Challenge


def _course(classroom: Classroom) -> tuple[catalog.Entry, ...]:
    return catalog.load(Path(classroom.course)).entries if classroom.course else ()


def find(classroom: Classroom, name: str) -> Task:
    """Return a scenario of the class's course by its ID or path, or a built-in task.

    Raises:
        UsageError: there is none, or it cannot be loaded.
    """
    source = Path(classroom.course_source or classroom.course)
    path = Path(os.path.realpath(name))
    for entry in _course(classroom):
        matches_path = name == entry.path or path == source / entry.path
        matches_id = entry.scenario is not None and name == entry.scenario.id
        if matches_path or matches_id:
            if entry.scenario is None:
                raise entry.error or UsageError(f"cannot load {name}")
            return entry.scenario
    if name.startswith(lessons.PREFIXES):
        return lessons.course_of(name).find(name)
    if code.is_code(name) and name not in library.directories():
        return code.parse(name)
    if "/" in name:
        update = f"labtool class create {classroom.name} --update-course --for DIR"
        raise UsageError(
            f"the course of class {classroom.name} has no scenario {name!r}",
            next_step=f"labtool scenario list {classroom.course}" if classroom.course else update,
        )
    return library.find(name)


def offered(
    classroom: Classroom, topology: Topology, provider: Provider
) -> dict[str, list[Listed]]:
    """Return the tasks that a lab of the class supports, by their origin."""
    groups: dict[str, list[Listed]] = {
        "course": [entry.scenario for entry in _course(classroom) if entry.scenario],
        "lessons": [*lessons.all_lessons()],
        "scenarios": [*library.all_scenarios()],
    }
    return {
        origin: [task for task in group if not _lacking(topology, provider, task)]
        for origin, group in groups.items()
    }


def _lacking(topology: Topology, provider: Provider, task: Listed) -> str:
    """Return the command that provides a lab for a task, or "" if this one is suitable."""
    if isinstance(task, CourseScenario):
        return lessons.course_of(task.id).remedy(topology, task) if task.lesson else ""
    runner = ScriptRunner(topology, provider)
    return runner.remedy(task) if runner.unmet_requirements(task) else ""


def require_supported(topology: Topology, provider: Provider, task: Task) -> None:
    """Raise UsageError unless a lab of the class can run a task."""
    if isinstance(task, Challenge):
        challenge_play.require_runnable(topology, provider, task)
    elif command := _lacking(topology, provider, task):
        raise UsageError(
            f"lab {topology.name} does not support {task.id}",
            cause=f"it needs: {command}",
            next_step="choose another task; the trainer's page lists those that the labs support",
        )


def is_open(lab: str, task: Task) -> bool:
    """Return whether a lab has this task, and its setup is complete."""
    if run := course_attempts.current(lab):
        same_place = run.scenario.directory == getattr(task, "directory", None)
        return bool(run.began) and same_place and run.scenario.lesson == getattr(task, "lesson", 0)
    attempt = None if exam.is_running(lab) else attempts.current(lab)
    return bool(attempt and attempt.began and attempt.scenario.id == task.id)


def _was_restarted(topology: Topology, provider: Provider) -> bool:
    attempt = attempts.current(topology.name)
    return attempt is not None and play.was_restarted(topology, provider, attempt)


def remember(name: str, task: Task) -> None:
    """Count a task in the class's total, even if nobody solves it."""

    def add(classroom: Classroom) -> Classroom:
        assigned = tuple(dict.fromkeys((*classroom.assigned, task.id)))
        return classroom.model_copy(update={"assigned": assigned})

    record.update(name, add)


def has_work(lab: str) -> bool:
    """Return whether `end` would end an exam, or discard anything but a solved task."""
    if (own := exam.current(lab)) and own.started and not own.final:
        return True
    attempt = attempts.current(lab) or course_attempts.current(lab)
    if attempt is None or not attempt.began:
        return False
    return not attempt.solved or baseline.reset_discards_changes(lab)


def rebuilds(topology: Topology, provider: Provider, task: Task) -> bool:
    """Return whether a task would replace the cluster that the student has built."""
    course = lessons.course_for(topology)
    return isinstance(task, CourseScenario) and bool(course.question(topology, provider, task))


def end_exam(examiner: Examiner) -> None:
    """Grade a lab's exam, and store the score."""
    score_history.store(examiner.finish(), examiner.lab, phrases.language(None))
    exam.end(examiner.lab)


def end(topology: Topology, provider: Provider, console: Console) -> Topology:
    """Grade the lab's exam and reset its task, if it has them."""
    if (own := exam.current(topology.name)) and own.started:
        try:
            end_exam(Examiner(topology, provider, console))
        except LabtoolError as error:
            error.next_step = f"labtool exam end {topology.name} --accept-zero; then retry"
            raise
    if course_play.can_reset(topology.name):
        return course_play.reset(topology, provider, console)
    if attempt := attempts.current(topology.name):
        play.reset(topology, provider, attempt, console)
        if attempt.baseline:  # a full load can change the published port
            return lab_state.find(topology.name)
    return topology


def start(
    topology: Topology, provider: Provider, task: Task, console: Console, *, offline: bool = False
) -> None:
    """Replace the lab's task with this one. The student's page opens a course's first page.

    Raises:
        UsageError: the lab does not support the task, or is taking the class's exam.
    """
    require_supported(topology, provider, task)
    if (class_exam := exam.of_class(topology.name)) and not class_exam.final:
        raise UsageError(
            f"lab {topology.name} is taking the class's exam",
            next_step=f"labtool class exam end --student {topology.name}",
        )
    if is_open(topology.name, task) and not _was_restarted(topology, provider):
        if offline:
            offline_rules.block(topology, provider)
            course_attempts.update(topology.name, lambda run: replace(run, offline=True))
        return
    topology = end(topology, provider, console)
    exam.end(topology.name)  # a practice exam whose start was interrupted
    if isinstance(task, CourseScenario):
        course_play.start(topology, provider, task, console, block_network=offline)
    else:
        challenge_play.start_task(topology, provider, task, console)
