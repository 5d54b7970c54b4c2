"""Changes an exam's clock.

It runs from `began` while a task is open, and from `idle` between tasks.
Earlier time is in `spent`.
"""

from __future__ import annotations

import time
from dataclasses import replace

from labtool.training.scenarios.exam.model import Exam
from labtool.training.scenarios.exam.storage import (
    save,
)


def stop(exam: Exam) -> Exam:
    """Add the running time to the time spent, so that grading and setup do not count."""
    return replace(exam, spent=exam.spent + exam.seconds, began=0.0, idle=0.0)


def save_between_tasks(lab: str, exam: Exam) -> Exam:
    """Store the exam with a running clock. Only a command that completes gives that time back."""
    save(lab, replace(exam, idle=time.time() if exam.started else 0.0))
    return exam


def limit_spent(exam: Exam) -> Exam:
    """Discard the time after the limit, in which a student only waited for the grading."""
    return replace(exam, spent=min(exam.spent, exam.minutes * 60))


def discard_running_time(exam: Exam) -> Exam:
    """Stop the clock without counting the open task. One second keeps the exam started."""
    return replace(exam, began=0.0, idle=0.0, spent=exam.spent or 1.0)
