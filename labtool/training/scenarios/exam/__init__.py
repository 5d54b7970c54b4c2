"""Implements `labtool exam`: a timed set of practice scenarios (tasks), opened in any order.

Leaving a task grades it, and its best result counts. A task that is isolated in its own namespace
then stays set up ("parked"), so that the learner can return to it. A cluster-wide task is reset,
because it would interfere with the other tasks.

model.py      a running exam and its grades
storage.py    stores and locks a lab's exam
selection.py  draws the tasks
clock.py      stops and adjusts the clock
timer.py      waits for the time limit of a practice exam
grader.py     runs the checks, and keeps each task's best result
examiner.py   opens, leaves and finishes tasks
interruption.py grades the work before the lab is stopped, replaced or deleted
task_list.py  the learner's list of tasks
"""

from __future__ import annotations

from labtool.training.scenarios.exam.examiner import Examiner
from labtool.training.scenarios.exam.interruption import grade_before_interruption
from labtool.training.scenarios.exam.model import Exam, Parked, TaskGrade, task_id
from labtool.training.scenarios.exam.selection import FULL_LENGTH, compose, draw
from labtool.training.scenarios.exam.storage import (
    current,
    end,
    forget_parked,
    is_running,
    lock,
    of_class,
    reject_help,
    require,
    save,
)
from labtool.training.scenarios.exam.task_list import flag, overview

__all__ = [
    "FULL_LENGTH",
    "Exam",
    "Examiner",
    "Parked",
    "TaskGrade",
    "compose",
    "current",
    "draw",
    "end",
    "flag",
    "forget_parked",
    "grade_before_interruption",
    "is_running",
    "lock",
    "of_class",
    "overview",
    "reject_help",
    "require",
    "save",
    "task_id",
]
