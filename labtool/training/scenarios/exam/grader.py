"""Runs the checks of an exam's tasks, and keeps the best result of each.

A `Parked` task is one that is still set up. Its `game` is the state of its scenario, and `given`
lists the checks that passed before the learner did anything.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, replace

from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider, require_running
from labtool.training.scenarios import grading, play
from labtool.training.scenarios.attempts import Attempt
from labtool.training.scenarios.exam.model import Exam, Parked, TaskGrade
from labtool.training.scenarios.exam.storage import (
    require,
    save,
)
from labtool.training.scenarios.grading import CheckResult, CheckState
from labtool.training.scenarios.script_runner import ScriptRunner

_CHECK_DELAYS = (0, 5, 10)  # the seconds before each attempt to run a task's checks
RESTARTED = "a restart of the lab may have changed task {}; open it again to start it over"


@dataclass(frozen=True, slots=True)
class Grader:
    """Grades tasks. A check that cannot run is an error, or with `accept_zero` earns no points."""

    topology: Topology
    provider: Provider
    console: Console
    accept_zero: bool

    @property
    def lab(self) -> str:
        return self.topology.name

    def grade_parked(self, exam: Exam) -> Exam:
        """Credit work that took effect, or was done, after the learner left a task."""
        if not exam.parked or exam.late:
            return exam
        with self.console.step("Grade the tasks in progress"):
            for number, task in exam.parked.items():
                if (best := exam.result(number)) and best.counted < best.points:
                    exam = self.grade(exam, number, task)
        return exam

    def check(self, attempt: Attempt, *, conclusive: bool = True) -> list[CheckResult]:
        """Run a task's checks, and retry if one cannot run. `conclusive` makes that an error."""
        if conclusive:
            require_running(self.topology, self.provider, [n.name for n in self.topology.nodes])
        for delay in _CHECK_DELAYS:
            time.sleep(delay * self.topology.patience)
            results = play.check(self.topology, self.provider, attempt)
            unknown = [result for result in results if result.state is CheckState.UNKNOWN]
            if not unknown:
                return results
        if not conclusive:
            return results
        raise LabtoolError(
            f"a check of {attempt.scenario.id} could not run on lab {self.lab}",
            cause=unknown[0].detail,
            next_step=f"labtool status {self.lab}; fix the cause, and retry this command",
        )

    def grade(self, exam: Exam, number: int, task: Parked, seconds: float = 0.0) -> Exam:
        """Return the exam with a task's best result, and with `seconds` added to its time."""
        attempt = replace(task.game, folder=exam.tasks[number - 1])
        try:
            results = self._results(exam, number, Parked(attempt, task.given))
        except LabtoolError as error:
            save(self.lab, replace(require(self.lab), ungraded=error.cause or error.what))
            error.next_step += ". Nothing was reset. With --accept-zero, such checks earn no points"
            raise
        labels = {CheckState.FAILED: "", CheckState.UNKNOWN: "could not check: "}
        wrong = (f"{r.claim}: {labels[r.state]}{r.detail}" for r in results if r.state in labels)
        reached = earned_points(results, task.given)
        grade = TaskGrade(
            folder=attempt.folder,
            reached=reached,
            points=attempt.scenario.points,
            seconds=0.0,
            wrong=tuple(wrong),
        )
        return _record(exam, number, grade, seconds)

    def _results(self, exam: Exam, number: int, task: Parked) -> list[CheckResult]:
        """Run a task's checks, and reject new points that a restart of the lab may have earned."""
        conclusive = not (self.accept_zero or exam.late)
        results = self.check(task.game, conclusive=conclusive)
        best = exam.result(number)
        if earned_points(results, task.given) <= (best.reached if best else 0):
            return results
        runner = ScriptRunner(self.topology, self.provider)
        if grading.has_restarted(runner, task.game.boots) is False:  # None means unknown
            return results
        cause = RESTARTED.format(number)
        if conclusive:
            raise LabtoolError(
                f"cannot grade task {number} on lab {self.lab}",
                cause=cause,
                next_step=f"if time remains, labtool exam open {self.lab} {number}",
            )
        return [CheckResult(result.check, CheckState.UNKNOWN, cause) for result in results]


def _record(exam: Exam, number: int, result: TaskGrade, seconds: float) -> Exam:
    """Keep a task's best result and add to the time spent on it."""
    best = replace(result, late=exam.late)
    if earlier := exam.result(number):
        seconds += earlier.seconds
        if best.late or earlier.counted > best.counted:
            best = earlier
    results = {n: exam.result(n) for n in sorted(exam.following)}
    results[number] = replace(best, seconds=round(seconds, 1))
    return replace(exam, results=tuple(entry for entry in results.values() if entry))


def earned_points(results: Sequence[CheckResult], initially_passing: Sequence[int]) -> int:
    """Return the points earned: none without progress, or if a protected object was deleted."""
    # The result for the protected objects is the one without a `check`.
    intact = all(result.check or result.state is CheckState.PASSED for result in results)
    improved = any(result.points for n, result in enumerate(results) if n not in initially_passing)
    return sum(result.points for result in results) if intact and improved else 0
