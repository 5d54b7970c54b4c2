"""Implements `labtool exam`: a timed set of practice scenarios (tasks), opened in any order.

Leaving a task grades it, and its best result counts. A task that is isolated in its own namespace
then stays set up ("parked"), so that the learner can return to it. A cluster-wide task is reset,
because it would interfere with the other tasks.
"""

from __future__ import annotations

import json
import random
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter

from labtool import paths
from labtool.console import Console, counted
from labtool.errors import LabBusyError, LabtoolError, UsageError
from labtool.model.plan.topology import Topology
from labtool.model.state import operations
from labtool.model.state.operations import OperationKind
from labtool.provision.providers import Provider, require_running
from labtool.training.scenarios import attempts, curriculum, grading, library, play
from labtool.training.scenarios.aliases import current_id
from labtool.training.scenarios.attempts import Attempt
from labtool.training.scenarios.grading import CheckResult, CheckState
from labtool.training.scenarios.model import Scenario
from labtool.training.scenarios.script_runner import ScriptRunner

# The number of tasks that a curriculum's time limit is for.
FULL_LENGTH = 16
_FILE = "exam.json"
_SEED_LIMIT = 1_000_000
_CHECK_DELAYS = (0, 5, 10)  # the seconds before each attempt to run a task's checks
_RESTARTED = "a restart of the lab may have changed task {}; open it again to start it over"


@dataclass(frozen=True, slots=True)
class TaskGrade:
    """The grade of one task, as stored in exam.json.

    Attributes:
        folder: the scenario's directory.
        reached: the points earned, out of `points`.
        seconds: the time spent on the task.
        wrong: a description of each failing check.
        late: the task was graded after the time limit and earns no points.
    """

    folder: str
    reached: int
    points: int
    seconds: float
    wrong: tuple[str, ...] = ()
    late: bool = False

    @property
    def scenario(self) -> Scenario:
        """The task's scenario."""
        return library.read_started(self.folder)

    @property
    def counted(self) -> int:
        """The points that count toward the score: none if the task was late."""
        return 0 if self.late else self.reached


@dataclass(frozen=True, slots=True)
class Parked:
    """An isolated task that stays set up while another task is open.

    Attributes:
        game: the state of its scenario.
        given: the indexes of the checks that passed before the learner started.
    """

    game: Attempt
    given: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Exam:
    """A running exam, stored as exam.json in the lab's state directory.

    Attributes:
        tasks: the scenario directories, in order.
        spent: the seconds used before the current task. Setup and grading time is excluded.
        given: the indexes of the current task's checks that passed before the learner started.
        began: the Unix time at which the current task became ready, or 0 if no task is open.
        number: the current task, counted from 1.
        flagged: the numbers of the tasks flagged for review.
        parked: the tasks that stay set up, by task number.
        certification: the exam that it simulates, one of `curriculum.EXAMS`.
        missing: by domain, how many more tasks its weight called for than were available.
        supervised: whether a class's server ends it when the time is up, so no task is late.
        idle: the Unix time since which the clock has run without an open task, or 0.
        ended: the Unix time at which it was handed in, which stops the clock, or 0.
        ungraded: why the latest grading failed, if it did.
        final: whether grading is complete, so that only the cleanup remains.
    """

    seed: int
    minutes: float
    tasks: tuple[str, ...]
    results: tuple[TaskGrade, ...] = ()
    spent: float = 0.0
    given: tuple[int, ...] = ()
    began: float = 0.0
    number: int = 1
    flagged: tuple[int, ...] = ()
    parked: dict[int, Parked] = field(default_factory=dict)
    certification: str = curriculum.DEFAULT
    missing: dict[str, int] = field(default_factory=dict)
    supervised: bool = False
    idle: float = 0.0
    ended: float = 0.0
    ungraded: str = ""
    final: bool = False

    def result(self, number: int) -> TaskGrade | None:
        """Return the best result of a task so far."""
        wanted = task_id(self.tasks[number - 1])
        return next((result for result in self.results if task_id(result.folder) == wanted), None)

    def is_current(self, attempt: Attempt) -> bool:
        """Return whether the attempt runs the current task's scenario."""
        return task_id(attempt.folder) == task_id(self.tasks[self.number - 1])

    @property
    def following(self) -> list[int]:
        """All task numbers, starting after the current task and ending with it."""
        return [*range(self.number + 1, len(self.tasks) + 1), *range(1, self.number + 1)]

    @property
    def task(self) -> Scenario:
        """The current task's scenario."""
        return library.read_started(self.tasks[self.number - 1])

    @property
    def points(self) -> int:
        """The maximum score."""
        tasks = enumerate(self.tasks, start=1)
        return sum((self.result(n) or library.read_started(task)).points for n, task in tasks)

    @property
    def per_cent(self) -> int:
        """The score as a percentage, rounded down."""
        return 100 * sum(result.counted for result in self.results) // self.points

    @property
    def passing_percent(self) -> int:
        """The lowest score that passes."""
        return curriculum.load(self.certification).passing_percent

    @property
    def passed(self) -> bool:
        """Whether the score reaches the passing score."""
        return self.per_cent >= self.passing_percent

    @property
    def caveat(self) -> str:
        """A sentence that names the domains with too few tasks, or "" if there are none."""
        gaps = ", ".join(f"{domain} ({count})" for domain, count in self.missing.items())
        name = self.certification.upper()
        return gaps and f"Too few tasks were available to match the {name}. Missing: {gaps}."

    @property
    def seconds(self) -> float:
        """The seconds since the current task was opened or left."""
        since = self.began or self.idle
        return since and max((self.ended or time.time()) - since, 0.0)

    @property
    def left(self) -> float:
        """The seconds that remain before the time limit."""
        return self.minutes * 60 - self.spent - self.seconds

    @property
    def started(self) -> bool:
        """Whether its first task was set up. Otherwise its start was interrupted, or is running."""
        return bool(self.began or self.spent or self.results)

    @property
    def is_over(self) -> bool:
        """Whether no more tasks can be opened."""
        return bool(self.ended) or self.left <= 0

    @property
    def late(self) -> bool:
        """Whether work that is graded now earns no points."""
        return self.left < 0 and not self.supervised


_EXAM = TypeAdapter(Exam)


def task_id(directory: str) -> str:
    """Return the ID of a stored task, whose directory may since have been moved or renamed."""
    return current_id(Path(directory).name)


def draw(
    scenarios: Sequence[Scenario], count: int, seed: int, certification: str = curriculum.DEFAULT
) -> list[Scenario]:
    """Draw tasks by their domains' weights, and put cluster-wide tasks last.

    The same seed always draws the same tasks.
    """
    rng = random.Random(seed)  # noqa: S311 - not used for security
    outline, pools = curriculum.load(certification), {}
    for domain in outline.domains:
        candidates = [s for s in scenarios if s.domain_in(certification) == domain]
        pools[domain] = rng.sample(sorted(candidates, key=lambda s: s.id), len(candidates))
    available = {domain: len(pool) for domain, pool in pools.items()}
    drawn = [pools[domain].pop() for domain in outline.apportion(count, available)]
    rng.shuffle(drawn)
    return sorted(drawn, key=lambda item: not item.isolated)


def current(lab: str) -> Exam | None:
    """Return the lab's running exam, or None.

    Raises:
        UsageError: its state is damaged.
    """
    file = paths.lab_dir(lab) / _FILE
    try:
        data = json.loads(file.read_text("utf-8"))
        # Exams from releases with a fixed task order have no number.
        data.setdefault("number", min(len(data["results"]) + 1, len(data["tasks"])))
        return _EXAM.validate_python(data)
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


def save(lab: str, exam: Exam) -> Exam:
    """Store the exam in the lab's state directory, and return it."""
    paths.write_private(paths.lab_dir(lab) / _FILE, _EXAM.dump_json(exam, indent=1), durable=True)
    return exam


def end(lab: str) -> None:
    """Delete the exam's stored state."""
    (paths.lab_dir(lab) / _FILE).unlink(missing_ok=True)
    library.prune_frozen()


def reject_help(topology: Topology) -> None:
    """Raise UsageError during an exam, unless the learner has started an unrelated scenario."""
    exam, attempt = current(topology.name), attempts.current(topology.name)
    tasks = set(map(task_id, exam.tasks)) if exam and exam.started else set()
    if tasks and (not attempt or task_id(attempt.folder) in tasks):
        raise UsageError(
            "checks, hints and solutions are not available during an exam",
            next_step=f"labtool exam end {topology.name}",
        )


def compose(  # noqa: PLR0913 - the options of `exam start`
    runner: ScriptRunner,
    scenarios: Sequence[Scenario],
    console: Console,
    *,
    tasks: int,
    minutes: float | None = None,
    seed: int | None = None,
    certification: str = curriculum.DEFAULT,
) -> Exam:
    """Draw tasks from the scenarios that the lab supports, without starting any."""
    # not used for security
    seed = random.randrange(_SEED_LIMIT) if seed is None else seed  # noqa: S311
    supported = _supported(runner, scenarios, certification, console)
    drawn, outline = draw(supported, tasks, seed, certification), curriculum.load(certification)
    domains = Counter(scenario.domain_in(certification) for scenario in drawn)
    exam = Exam(
        seed,
        minutes or outline.minutes * len(drawn) / FULL_LENGTH,
        tuple(library.freeze(scenario.directory) for scenario in drawn),
        certification=certification,
        missing=dict(Counter(outline.apportion(tasks)) - domains),
    )
    if exam.caveat:
        console.warn(exam.caveat)
    return exam


def _supported(
    runner: ScriptRunner, scenarios: Sequence[Scenario], certification: str, console: Console
) -> list[Scenario]:
    """Return the exam's scenarios that the lab supports, and list the others.

    Raises:
        UsageError: there are none.
    """
    name = certification.upper()
    candidates = [scenario for scenario in scenarios if scenario.domain_in(certification)]
    if not candidates:
        raise UsageError(
            f"none of the scenarios counts for the {name}",
            next_step="select another exam with --exam",
        )
    supported = []
    skipped: dict[str, list[str]] = {}
    for scenario in candidates:
        if runner.unmet_requirements(scenario):
            skipped.setdefault(runner.remedy(scenario), []).append(scenario.id)
        else:
            supported.append(scenario)
    for remedy, ids in sorted(skipped.items()):
        console.info(f"Skipping {counted(len(ids), 'task')} (needs `{remedy}`): {', '.join(ids)}")
    if not supported:
        raise UsageError(
            f"lab {runner.topology.name} supports none of the scenarios for the {name}",
            next_step=f"labtool scenario list --exam {certification}",
        )
    return supported


@dataclass(frozen=True, slots=True)
class Examiner:
    """Sets up, grades and resets the tasks of a lab's exam.

    If a check cannot run, the task stays as it is. With `accept_zero`, that check earns no points.
    """

    topology: Topology
    provider: Provider
    console: Console
    accept_zero: bool = False

    @property
    def lab(self) -> str:
        return self.topology.name

    @property
    def _runner(self) -> ScriptRunner:
        return ScriptRunner(self.topology, self.provider)

    def start(self, exam: Exam) -> Exam:
        """Open the first task. The exam is stored first, so that an interruption can be undone.

        Raises:
            UsageError: an exam is running.
        """
        with lock(self.lab):
            if earlier := current(self.lab):
                if earlier.started:
                    raise UsageError(
                        f"an exam is already running on lab {self.lab}",
                        next_step=f"labtool exam end {self.lab}",
                    )
                self._leave_task(earlier)
            before = attempts.current(self.lab)
            try:
                return self.begin_task(save(self.lab, exam))
            except BaseException:
                # Without a task to reset, the exam would adopt the learner's next scenario.
                if attempts.current(self.lab) == before:
                    end(self.lab)
                raise

    def open_task(self, number: int) -> Exam:
        """Leave the current task and open another one."""
        with lock(self.lab):
            exam = _fix_tasks(self.lab, _require_task(self.lab, number))
            if number == exam.number and (attempt := _open_attempt(self.lab, exam)):
                return self._continue(exam, attempt)
            if exam.is_over:
                raise UsageError("time is up", next_step=f"labtool exam end {self.lab}")
            return self.begin_task(replace(self.submit(exam), number=number))

    def next_task(self) -> Exam:
        """Open the next new task, or else review one that is still set up, flagged tasks first.

        If there is no such task or time is up, `began` of the returned exam is 0.
        """
        with lock(self.lab):
            exam = self.submit(_fix_tasks(self.lab, require(self.lab)))
            if exam.is_over:
                return exam
            if len(exam.results) == len(exam.tasks):
                review = [number for number in exam.following if number in exam.parked]
                if not review:
                    return exam
                flagged = [n for n in review if n in exam.flagged and n != exam.number]
                exam = replace(exam, number=(flagged or review)[0])
            return self.begin_task(exam)

    def finish(self) -> Exam:
        """Grade and reset all tasks. Call `end` once the score has been delivered."""
        with lock(self.lab):
            exam = _fix_tasks(self.lab, require(self.lab))
            ended = exam.ended or time.time()
            try:
                exam = self._grade_current(exam)
                if exam.parked and not exam.final:
                    with suppress(LabtoolError):  # the cleanup repeats this reset, and reports it
                        self._leave_task(exam)
                    exam = self._grade_parked(exam)
            except LabtoolError:
                if exam.supervised:  # otherwise nothing keeps the learner from working on
                    save(self.lab, replace(require(self.lab), ended=ended))
                raise
            if exam.supervised:  # any further time was a wait for the grading
                exam = replace(exam, spent=min(exam.spent, exam.minutes * 60))
            exam = save(self.lab, replace(exam, ended=ended, final=True))
            try:
                self._leave_task(exam)
                for number in list(exam.parked):
                    exam, attempt = _resume(self.lab, replace(exam, number=number), began=0.0)
                    play.reset(self.topology, self.provider, attempt, self.console)
            except LabtoolError as error:
                if not exam.started:
                    raise
                self.console.warn(f"failed to reset a task: {error}")
                if namespaces := [task.game.namespace for task in exam.parked.values()]:
                    self.console.warn(f"these namespaces were not deleted: {' '.join(namespaces)}")
            return exam

    def begin_task(self, exam: Exam) -> Exam:
        """Set up or resume the current task, then start the clock."""
        if exam.number in exam.parked:
            return self._continue(*_resume(self.lab, exam, began=time.time()))
        if exam.parked and not exam.task.isolated:  # it may disrupt the tasks that are set up
            exam = _save_between_tasks(self.lab, self._grade_parked(exam))
        return self._set_up(exam)

    def _set_up(self, exam: Exam) -> Exam:
        task, masters = exam.task, [node.name for node in self.topology.masters]
        attempt, unready = play.start(self.topology, self.provider, task, self.console), []
        attempt = self._with_boots(attempt)
        if task.blank or (task.faults and not task.isolated):  # it may begin without an API server
            unready = grading.unready_api_servers(self._runner, masters)
        attempt = replace(attempt, api_servers=tuple(n for n in masters if n not in unready))
        results = self._check(attempt)
        initially_passing = tuple(n for n, result in enumerate(results) if result.points)
        began = replace(attempt, began=time.time()).save(self.lab).began
        return save(self.lab, replace(exam, given=initially_passing, began=began))

    def _with_boots(self, attempt: Attempt) -> Attempt:
        nodes = self.topology.nodes if attempt.scenario.volatile else ()
        boots = attempt.boots or {node.name: grading.boot_id(self._runner, node) for node in nodes}
        return replace(attempt, boots=boots)

    def _continue(self, exam: Exam, attempt: Attempt) -> Exam:
        """Keep the current task open, or set it up again if a restart may have changed it."""
        if exam.is_over or not grading.has_restarted(self._runner, attempt.boots):
            return exam
        self.console.warn(f"task {exam.number} starts over, because lab {self.lab} was restarted")
        replace(attempt, began=0.0).save(self.lab)
        return self._set_up(self.submit(exam))

    def record_progress(self) -> None:
        """Grade the tasks in progress without leaving them. The caller must hold the lock."""
        if (exam := current(self.lab)) and not exam.ended:
            exam = _fix_tasks(self.lab, exam)
            if attempt := _open_attempt(self.lab, exam):
                with self.console.step(f"Grade task {exam.number}"):
                    # labtool 0.4 recorded no boot IDs.
                    task = Parked(self._with_boots(attempt).save(self.lab), exam.given)
                    exam = save(self.lab, self._grade(exam, exam.number, task))
            save(self.lab, self._grade_parked(exam))

    def report_restart(self) -> None:
        """Warn, also on the learner's page, if the open task can earn no more points."""
        with lock(self.lab):
            attempt = _open_attempt(self.lab, exam := require(self.lab))
            if attempt and grading.has_restarted(self._runner, attempt.boots):
                self.console.warn(message := _RESTARTED.format(exam.number))
                save(self.lab, replace(exam, ungraded=message))

    def submit(self, exam: Exam) -> Exam:
        """Stop the clock, grade the current task, and park or reset it."""
        graded = self._grade_current(exam)
        self._leave_task(graded)
        return graded

    def _grade_current(self, exam: Exam) -> Exam:
        """Grade the open task. One that was reset or not fully set up remains the current one."""
        attempt, given, seconds = _open_attempt(self.lab, exam), exam.given, exam.seconds
        exam = replace(exam, spent=exam.spent + seconds, given=(), began=0.0, idle=0.0, ungraded="")
        if attempt:
            task = Parked(attempt, given)
            with self.console.step(f"Grade task {exam.number}"):
                exam = self._grade(exam, exam.number, task, seconds)
            if exam.task.isolated:
                exam = replace(exam, parked={**exam.parked, exam.number: task})
            unstarted = (number for number in exam.following if exam.result(number) is None)
            exam = replace(exam, number=next(unstarted, exam.number))
        return _save_between_tasks(self.lab, exam)

    def _leave_task(self, exam: Exam) -> None:
        """Reset the lab's running scenario, unless it is parked."""
        if attempt := attempts.current(self.lab):
            parked = {(task_id(t.game.folder), t.game.namespace) for t in exam.parked.values()}
            if (task_id(attempt.folder), attempt.namespace) in parked:
                operations.finish(self.lab, OperationKind.SCENARIO)
            # After an interrupted start, the learner may have started an unrelated scenario.
            elif exam.started or exam.is_current(attempt):
                play.reset(self.topology, self.provider, attempt, self.console)

    def _grade_parked(self, exam: Exam) -> Exam:
        """Credit work that took effect, or was done, after the learner left a task."""
        if not exam.parked or exam.late:
            return exam
        with self.console.step("Grade the tasks in progress"):
            for number, task in exam.parked.items():
                if (best := exam.result(number)) and best.counted < best.points:
                    exam = self._grade(exam, number, task)
        return exam

    def _check(self, attempt: Attempt, *, conclusive: bool = True) -> list[CheckResult]:
        """Run a task's checks, and retry if one cannot run. `conclusive` makes that an error."""
        if conclusive:
            require_running(self.topology, self.provider, [n.name for n in self.topology.nodes])
        for delay in _CHECK_DELAYS:
            time.sleep(delay * self.topology.patience)
            results = play.check(self.topology, self.provider, attempt)
            unknown = [result for result in results if result.state is CheckState.UNKNOWN]
            if not unknown:
                break
        if not (unknown and conclusive):
            return results
        raise LabtoolError(
            f"a check of {attempt.scenario.id} could not run on lab {self.lab}",
            cause=unknown[0].detail,
            next_step=f"labtool status {self.lab}; fix the cause, and retry this command",
        )

    def _grade(self, exam: Exam, number: int, task: Parked, seconds: float = 0.0) -> Exam:
        """Return the exam with a task's best result, and with `seconds` added to its time."""
        attempt, best = replace(task.game, folder=exam.tasks[number - 1]), exam.result(number)
        conclusive = not (self.accept_zero or exam.late)
        try:
            results = self._check(attempt, conclusive=conclusive)
            improved = _earned_points(results, task.given) > (best.reached if best else 0)
            if improved and grading.has_restarted(self._runner, attempt.boots) is not False:
                cause = _RESTARTED.format(number)
                if conclusive:
                    raise LabtoolError(  # noqa: TRY301 - recorded like a check that cannot run
                        f"cannot grade task {number} on lab {self.lab}",
                        cause=cause,
                        next_step=f"if time remains, labtool exam open {self.lab} {number}",
                    )
                results = [CheckResult(r.check, CheckState.UNKNOWN, cause) for r in results]
        except LabtoolError as error:
            save(self.lab, replace(require(self.lab), ungraded=error.cause or error.what))
            error.next_step += ". Nothing was reset. With --accept-zero, such checks earn no points"
            raise
        labels = {CheckState.FAILED: "", CheckState.UNKNOWN: "could not check: "}
        wrong = (f"{r.claim}: {labels[r.state]}{r.detail}" for r in results if r.state in labels)
        reached = _earned_points(results, task.given)
        grade = TaskGrade(attempt.folder, reached, attempt.scenario.points, 0.0, tuple(wrong))
        return _record(exam, number, grade, seconds)


def flag(lab: str, number: int, *, flagged: bool = True) -> Exam:
    """Flag a task for review, or remove its flag."""
    with lock(lab):
        exam = _require_task(lab, number)
        numbers = {*exam.flagged, number} if flagged else {*exam.flagged} - {number}
        return save(lab, replace(exam, flagged=tuple(sorted(numbers))))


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
        "supervised": exam.supervised,
        "ungraded": exam.ungraded,
    }


def lock(lab: str, seconds: float = 3) -> AbstractContextManager[object]:
    """Serialize exam commands; the lab's own lock covers only one setup or reset."""
    busy = LabBusyError(
        f"another exam command is running on lab {lab}", next_step="wait for it to finish"
    )
    return operations.acquire(paths.lab_dir(lab) / ".exam.lock", seconds, busy)


def _require_task(lab: str, number: int) -> Exam:
    exam = require(lab)
    if not 1 <= number <= len(exam.tasks):
        raise UsageError(
            f"invalid task number {number}: the exam has tasks 1 to {len(exam.tasks)}",
            next_step=f"labtool exam status {lab}",
        )
    return exam


def _fix_tasks(lab: str, exam: Exam) -> Exam:
    """Copy the tasks of an exam that labtool 0.4 started, which refers to editable files."""
    tasks = tuple(
        library.freeze(task, started_on=lab if exam.result(n) or n == exam.number else "")
        for n, task in enumerate(exam.tasks, start=1)
    )
    return exam if tasks == exam.tasks else save(lab, replace(exam, tasks=tasks))


def _open_attempt(lab: str, exam: Exam) -> Attempt | None:
    """Return the open task's attempt, unless the learner reset it or started another scenario."""
    attempt = attempts.current(lab)
    return (
        attempt if exam.began and attempt and attempt.began and exam.is_current(attempt) else None
    )


def _resume(lab: str, exam: Exam, began: float) -> tuple[Exam, Attempt]:
    """Make the current task, which is parked, the lab's running scenario."""
    still_parked = dict(exam.parked)
    task = still_parked.pop(exam.number)
    with operations.lock(lab, conflicts={OperationKind.SCENARIO}):
        attempt = task.game.save(lab)
    return save(lab, replace(exam, parked=still_parked, given=task.given, began=began)), attempt


def _save_between_tasks(lab: str, exam: Exam) -> Exam:
    """Store the exam with a running clock. Only a command that completes gives that time back."""
    save(lab, replace(exam, idle=time.time() if exam.started else 0.0))
    return exam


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


def _earned_points(results: Sequence[CheckResult], initially_passing: Sequence[int]) -> int:
    """Return the points earned: none without progress, or if a protected object was deleted."""
    # The result for the protected objects is the one without a `check`.
    intact = all(result.check or result.state is CheckState.PASSED for result in results)
    improved = any(result.points for n, result in enumerate(results) if n not in initially_passing)
    return sum(result.points for result in results) if intact and improved else 0
