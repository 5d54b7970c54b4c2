"""Implements `labtool class assign` and `labtool class exam`, which apply to all students.

Each command selects students, confirms any loss of work, and runs a `batch.Operation`: a function
for one lab, and the labtool arguments that do the same in another process. If the labs are on other
hosts, `mirror` is this computer's copy of their state, and a share is one host's part of the class.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

import click

from labtool.cli.commands import _class
from labtool.cli.commands import exam as exam_command
from labtool.console import Console, counted, table
from labtool.errors import LabtoolError, UsageError
from labtool.model.state import lab
from labtool.training.classroom import batch, blueprint, exams, record, scores, tasks
from labtool.training.classroom.hosts import mirror, remote
from labtool.training.classroom.record import ClassExam, Classroom, Student
from labtool.training.scenarios.exam import Exam, Examiner

_DRAW_OPTIONS = [p for p in exam_command.start.params if p.name not in {"lab", "lang"}]


@click.command(
    epilog="""\b
Examples:
  labtool class assign tour/1                  a lesson of the guided tour
  labtool class assign service-refuses         a built-in scenario
  labtool class assign CODE                    a challenge that you have played
  labtool class assign ./course/pods           a scenario of the class's course"""
)
@click.argument("args", nargs=-1, metavar="[CLASS] TASK")
@_class.student_option
@click.option("--offline", is_flag=True, help="Block a course's outside network access.")
@_class.yes_option
@click.pass_obj
def assign(
    console: Console, args: tuple[str, ...], who: tuple[str, ...], *, offline: bool, yes: bool
) -> None:
    """Start a lesson, scenario or challenge for every student.

    Students who already have it open are skipped. A practice exam is graded, and ends.
    """
    classroom, task_name = _class.split(args, "TASK", console)
    task, provider = tasks.find(classroom, task_name), _class.provider(classroom)
    # `lesson` is 0 for a course's scenario, a number for a lesson, and absent for a built-in task.
    if offline and getattr(task, "lesson", True):
        raise UsageError("--offline applies only to a course", next_step="omit --offline")
    if not who:
        exams.require_none_open(classroom)
    students = _class.students(classroom, who, console)
    topology = blueprint.topology(classroom.spec, students[0])
    tasks.require_supported(topology, provider, task)
    switching = _without_task(classroom, students, task)
    # Only the host can tell whether a lesson would replace a cluster.
    may_rebuild = getattr(task, "lesson", 0) and not topology.creates_cluster
    if classroom.hosts and switching and may_rebuild:
        console.confirm("Replace the clusters that are not ready for this lesson?", yes=yes)
    if rebuilt := _matching(switching, lambda name: tasks.rebuilds(lab.find(name), provider, task)):
        console.confirm(f"Replace the clusters that {_class.names(rebuilt)} built?", yes=yes)
    _confirm_reset(classroom, [s for s in switching if s not in rebuilt], console, yes=yes)
    flags = ["--yes", "--offline"] if offline else ["--yes"]
    operation = batch.Operation(
        "Start the task",
        lambda s: tasks.start(lab.find(s.lab), provider, task, console, offline=offline),
        ["class", "assign", classroom.name, task.id, *flags, "--student"],
    )
    _class.run(classroom, operation, students, console)
    tasks.remember(classroom.name, task)
    console.info(f"{task.id} is open for {counted(len(students), 'student')}.")


def _without_task(
    classroom: Classroom, students: Sequence[Student], task: tasks.Task
) -> list[Student]:
    def lacks_task(lab_name: str) -> bool:
        if not classroom.hosts:
            return not tasks.is_open(lab_name, task)
        current = mirror.state(classroom.name, lab_name).current
        return current is None or current.kind == "exam" or current.id != task.id

    return _matching(students, lacks_task)


def _matching(students: Sequence[Student], test: Callable[[str], object]) -> list[Student]:
    """Return the students whose lab passes a test. The operation reports a damaged lab later."""
    matches = []
    for student in students:
        with suppress(LabtoolError):
            if test(student.lab):
                matches.append(student)
    return matches


def _confirm_reset(
    classroom: Classroom, students: Sequence[Student], console: Console, *, yes: bool
) -> None:
    def has_work(name: str) -> bool:
        task = mirror.state(classroom.name, name).current
        return (task.rolls_back or not task.solved) if task else tasks.has_work(name)

    if working := _matching(students, has_work):
        question = f"End the open tasks of {_class.names(working)}, and discard their work on them?"
        console.confirm(question, yes=yes)


@click.group()
def exam() -> None:
    """Give all students the same exam."""


@exam.command()
@_class.argument
@_class.student_option
@_class.yes_option
@click.pass_obj
def start(
    console: Console, /, *, name: str | None, who: tuple[str, ...], yes: bool, **options: Any
) -> None:
    """Draw the tasks, and start each student's clock.

    Run it again for students who join late. With only --student, they take the latest exam, even
    if they have finished or it has ended.
    """
    classroom = _class.load(name, console)
    name, provider = classroom.name, _class.provider(classroom)
    students = _class.students(classroom, who, console)
    if classroom.share and not classroom.open_exam:
        raise UsageError("this host has not received the exam")
    has_draw_options = any(map(_class.is_given, options))
    is_retake = bool(who and classroom.exams) and not has_draw_options
    if classroom.open_exam or is_retake:
        if has_draw_options:
            _require_same_draw(classroom, students[0], options, console)
        students = _without_attempt(classroom, students, console, retake=bool(who), yes=yes)
        _confirm_reset(classroom, students, console, yes=yes)
    else:
        drawn = _draw(classroom, students[0], options, console)
        _confirm_reset(classroom, students, console, yes=yes)
        exams.announce(name, drawn)
    class_exam = _open_for(name, students)
    remote.sync(name, console)
    operation = batch.Operation(
        "Start the exam",
        lambda student: exams.start(lab.find(student.lab), provider, class_exam, console),
        ["class", "exam", "start", name, "--yes", "--student"],
        retry=f"labtool class exam start {name}",
    )
    _class.run(classroom, operation, students, console)
    console.info(
        f"Started the exam for {counted(len(students), 'student')}: "
        f"{counted(len(class_exam.tasks), 'task')} in {class_exam.minutes:g} min, "
        f"seed {class_exam.seed}. To grade it: labtool class exam end {name}"
    )
    console.info(f"next: labtool class status {name}")


start.params += _DRAW_OPTIONS


def _draw(
    classroom: Classroom, student: Student, options: dict[str, Any], console: Console
) -> Exam:
    topology = blueprint.topology(classroom.spec, student)
    return exam_command.draw(topology, _class.provider(classroom), console, **options)


def _require_same_draw(
    classroom: Classroom, student: Student, options: dict[str, Any], console: Console
) -> None:
    """Accept only the options of the open exam, which resume an interrupted start."""
    open_exam = classroom.exams[-1]
    if options["seed"] is None:
        options = options | {"seed": open_exam.seed}
    drawn = _draw(classroom, student, options, console)
    if (drawn.tasks, drawn.minutes) != (open_exam.tasks, open_exam.minutes):
        # This raises the error for starting a second exam.
        exams.require_none_open(classroom)


def _without_attempt(
    classroom: Classroom, students: Sequence[Student], console: Console, *, retake: bool, yes: bool
) -> list[Student]:
    """Return the students who can start the latest exam. `retake` includes those who finished."""
    by_lab = {score.lab: score for score in scores.read(classroom).scores}
    selected = []
    for student in students:
        score = by_lab[student.lab]
        if score.is_running and not (retake and exams.awaits_cleanup(student.lab)):
            continue
        if score.state == "finished":
            if not retake:
                continue
            question = f"Replace the score of {score.student} ({score.per_cent}%) with a retake?"
            console.confirm(question, yes=yes)
        selected.append(student)
    return selected


def _open_for(name: str, students: Sequence[Student]) -> ClassExam:
    """Open the latest exam for these students. If it had ended, the others' scores stay final."""
    classroom = record.read(name)
    if not classroom.open_exam:
        for student in classroom.students:
            if student.host:
                mirror.finalize_score(name, student.lab)
    classroom = exams.open_for(name, [student.lab for student in students])
    for student in students:
        mirror.allow_attempt(name, student.lab)
    return classroom.exams[-1]


@exam.command()
@_class.argument
@_class.student_option
@_class.yes_option
@exam_command.accept_zero_option
@click.pass_obj
def end(
    console: Console, name: str | None, who: tuple[str, ...], *, yes: bool, accept_zero: bool
) -> None:
    """Grade everyone who has not finished, and show the scores."""
    classroom = _class.load(name, console)
    name, provider = classroom.name, _class.provider(classroom)
    if classroom.open_exam is None:
        raise UsageError(
            f"class {name} is not taking an exam", next_step=f"labtool class exam scores {name}"
        )
    wanted = [*map(classroom.student, who)] or classroom.students
    working = _matching(wanted, scores.running(classroom).get)
    working = [student for student in working if not remote.lost(classroom, [student])]
    if students := [student for student in working if not student.stopped]:
        console.confirm(f"End the exam of {_class.names(students)}?", yes=yes)
        flags = ["--yes", "--accept-zero"] if accept_zero else ["--yes"]
        operation = batch.Operation(
            "Grade the exam",
            lambda s: tasks.end_exam(Examiner(lab.find(s.lab), provider, console, accept_zero)),
            ["class", "exam", "end", name, *flags, "--student"],
            retry=f"labtool class exam end {name}",
        )
        _class.run(classroom, operation, students, console)
    if stopped := [student for student in working if student.stopped]:
        raise LabtoolError(
            f"cannot grade these students, whose labs are stopped: {_class.names(stopped)}",
            next_step=f"labtool class start {name}; then labtool class exam end {name}",
        )
    _abandon_unreachable(classroom, wanted, console, yes=yes, accept_zero=accept_zero)
    if not who:
        exams.close(classroom)
        _show_scores(console, scores.read(remote.sync(name, console)))
        console.info(f"next: labtool class exam scores {name} --csv scores.csv")


def _abandon_unreachable(
    classroom: Classroom,
    wanted: Sequence[Student],
    console: Console,
    *,
    yes: bool,
    accept_zero: bool,
) -> None:
    """End the exams on unavailable hosts with the tasks graded so far, if the user accepts that."""
    name = classroom.name
    # A host may also be lost after grading, before its results are copied.
    lost = remote.lost(classroom, _matching(wanted, scores.running(classroom).get))
    if lost and not accept_zero:
        raise LabtoolError(
            f"cannot grade these students, whose hosts are unavailable: {_class.names(lost)}",
            next_step=f"repeat labtool class exam end {name} when the hosts are back, or add "
            "--accept-zero to count only the tasks that were already graded",
        )
    for student in lost:
        console.confirm(f"Count only the graded tasks of {student.name}?", yes=yes)
        mirror.abandoned_marker(name, student.lab).touch()
        mirror.abandon_exam(name, student.lab)
        mirror.finalize_score(name, student.lab)


@exam.command("scores")
@_class.argument
@click.option("--number", type=click.IntRange(1), help="Select an earlier exam, counting from 1.")
@click.option(
    "--csv",
    "csv_file",
    metavar="FILE",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Write the scores for a spreadsheet.",
)
@_class.json_option
@click.pass_obj
def scores_(
    console: Console, name: str | None, number: int | None, csv_file: Path | None, *, as_json: bool
) -> None:
    """Show or export the scores of the latest exam."""
    classroom = _class.load(name, console)
    results = scores.read(classroom, number or 0)
    if csv_file:
        try:
            csv_file.write_bytes(scores.as_csv(results).encode())
        except OSError as error:
            raise UsageError(
                f"cannot write {csv_file}: {error.strerror}", next_step="choose another --csv FILE"
            ) from error
        console.info(f"Wrote {csv_file}")
    for score in results.scores:
        if score.problem:
            console.warn(f"{score.student} is not graded: {score.problem}")
        for file in mirror.ignored_reports(classroom.name, score.lab):
            console.warn(f"a late or damaged report of {score.student} does not count: {file}")
    if as_json:
        console.data(asdict(results))
    elif not csv_file:
        _show_scores(console, results)


def _show_scores(console: Console, results: scores.Results) -> None:
    def cells(score: scores.Score) -> tuple[str, ...]:
        if score.per_cent is None:
            return (score.state,)
        return "passed" if score.passed else "failed", f"{score.per_cent}%", str(score.minutes)

    rows = ((score.student, score.lab, *cells(score)) for score in results.scores)
    console.show(table(("student", "lab", "result", "score", "min"), rows))
