"""Lists an exam's tasks for the learner, who can flag them for review."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from labtool.training.scenarios import library
from labtool.training.scenarios.exam.model import Exam
from labtool.training.scenarios.exam.storage import (
    lock,
    require_task,
    save,
)


def overview(exam: Exam, language: str) -> dict[str, Any]:
    """Return the remaining time and the task list, without any grades."""
    tasks = []
    for number, directory in enumerate(exam.tasks, start=1):
        scenario = library.read_started(directory)
        state = "in progress" if number in exam.parked else "submitted"
        if exam.began and number == exam.number:
            state = "current"
        elif exam.result(number) is None:
            state = "not started"
        tasks.append(
            {
                "number": number,
                "scenario": scenario.id,
                "title": scenario.title.in_language(language),
                "points": scenario.points,
                "state": state,
                "flagged": number in exam.flagged,
                "cluster_wide": not scenario.isolated,
            }
        )
    return {
        "exam": exam.certification,
        "current": exam.number,
        "seconds_left": max(int(exam.left), 0),
        "tasks": tasks,
        "missing": exam.missing,
        "ended": bool(exam.ended),
        "graded": exam.final,
        "supervised": exam.supervised,
        "ungraded": exam.ungraded,
    }


def flag(lab: str, number: int, *, flagged: bool = True) -> Exam:
    """Flag a task for review, or remove its flag."""
    with lock(lab):
        exam = require_task(lab, number)
        numbers = {*exam.flagged, number} if flagged else {*exam.flagged} - {number}
        return save(lab, replace(exam, flagged=tuple(sorted(numbers))))
