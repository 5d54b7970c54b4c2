"""labtool class: Run a class with one lab and one link per student.

The labs run on this computer, or on the class's hosts, where `remote` repeats the command over SSH.
There, `classroom.share` is set, because a host stores only its own part of the class.
"""

# ruff: noqa: N999 - a command's module has the command's name
from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import asdict

import click

from labtool.cli.commands import (
    _class,
    _class_create,
    _class_host,
    _class_lead,
    _class_serve,
)
from labtool.cli.commands.scenario import language_option
from labtool.console import Console, counted, table
from labtool.errors import UsageError
from labtool.training.classroom import (
    batch,
    labs,
    overview,
    power,
    record,
    roster,
    scores,
)
from labtool.training.classroom.hosts import mirror, placement, remote
from labtool.training.classroom.record import Classroom, Student
from labtool.training.scenarios import phrases
from labtool.training.ui.security import link, new_token

_student_argument = click.argument("args", nargs=-1, metavar="[CLASS] STUDENT")


@click.group(
    "class",
    epilog="""\b
Examples:
  labtool class create k8s 1-node --students 12
  labtool class serve                 Print the links and serve them
  labtool class assign tour/1         Start the first lesson for everyone
  labtool class status                Show everyone's progress
  labtool class stop                  Stop for the night
  labtool class exam start --tasks 8  Give everyone the same exam
  labtool class delete""",
)
def command() -> None:
    """Create identical labs for students, and serve one web UI for each.

    Container nodes are not a security boundary between students. You can omit CLASS if only one
    class exists. See docs/teach/tutorial-class.md.
    """


@command.command()
@_class.argument
@_class.json_option
@language_option
@click.pass_obj
def status(console: Console, name: str | None, lang: str | None, *, as_json: bool) -> None:
    """Show each student's lab, open task and solved tasks."""
    classroom = _class.load(name, console)
    reader = mirror.Reader(_class.provider(classroom), phrases.language(lang), classroom.course)
    progress = reader.read(classroom)
    if as_json:
        console.data(asdict(progress))
        return
    columns: dict[str, Callable[[overview.Row], str]] = {
        "student": lambda row: row.student,
        "lab": lambda row: row.lab,
        "state": lambda row: row.state,
        "solved": lambda row: str(len(row.solved)),
        "open task": lambda row: _describe(row.current) if row.current else row.problem or "-",
    }
    if classroom.hosts:
        columns["host"] = lambda row: classroom.student(row.lab).host
    if any(_failing(row) != "-" for row in progress.students):
        columns["failing check"] = _failing
    if any(row.ports for row in progress.students):
        columns["ports"] = lambda row: " ".join(row.ports)
    console.show(
        table(columns, ([cell(r) for cell in columns.values()] for r in progress.students))
    )
    size = len(progress.students)
    if started := [task for task in progress.tasks if task.assigned or task.solved or task.working]:
        rows = ((task.title, f"{task.solved} of {size}", str(task.working)) for task in started)
        console.show("")
        console.show(table(("task", "solved by", "working on it"), rows))
    if any(row.state in {"missing", "not ready"} for row in progress.students):
        console.info(f"next: labtool class create {classroom.name}, which creates the missing labs")
    if any(row.state == "stopped" for row in progress.students):
        console.info(f"next: labtool class start {classroom.name}")


def _failing(row: overview.Row) -> str:
    def describe(failing: overview.Failing) -> str:
        return f"{failing.check} ({counted(failing.times, 'time')})"

    if row.current is None:
        return "-"
    checks = [f"SKIPPED: {describe(failing)}" for failing in row.current.skipped]
    if failing := row.current.failing:
        checks.append(f"STUCK: {describe(failing)}" if failing.stuck else describe(failing))
    return "; ".join(checks) or "-"


def _describe(task: overview.Activity) -> str:
    facts = [f"{task.seconds // 60} min"]
    if task.kind == "exam":
        facts.append(f"exam task {task.step} of {task.steps}")
    elif task.steps:
        facts.append(f"{task.step} of {task.steps} checks passed")
    if task.hints:
        facts.append(counted(task.hints, "hint"))
    if task.solved:
        facts.append("solved")
    return f"{task.title} ({', '.join(facts)})"


@command.command()
@_student_argument
@click.option("--new-link", is_flag=True, help="Also replace the student's link.")
@click.option("--host", metavar="HOST", help="Create the lab on this host of the class.")
@_class.yes_option
@click.pass_obj
def reset(
    console: Console, args: tuple[str, ...], host: str | None, *, new_link: bool, yes: bool
) -> None:
    """Replace one student's lab with a new one.

    STUDENT is their name or their lab's. Their link, solved tasks, exam scores and saves are kept.
    A running exam is graded, and ends.
    """
    classroom, student_name = _class.split(args, "STUDENT", console)
    name, student = classroom.name, classroom.student(student_name)
    if host and host not in classroom.active_hosts:
        raise UsageError(
            f"class {name} has no host {host!r}",
            next_step=f"add it with labtool class create {name} --hosts INVENTORY",
        )
    moves = host not in {None, student.host}
    if not moves and remote.lost(classroom, [student]):
        raise remote.lost_error(name, [student])
    question = f"Discard lab {student.lab} of {student.name}"
    if moves and (saves := mirror.state(name, student.lab).saves):
        question += f" and its saves ({', '.join(saves)})"
    if in_exam := student.lab in scores.running(classroom):
        question += ", and end their exam"
    console.confirm(f"{question}?", yes=yes)
    started = time.monotonic()
    if new_link:
        classroom = record.update_student(name, student.lab, token=new_token())
        console.info(f"The link was replaced. To print it: labtool class links {name}")
    if host and moves:
        placement.move(name, student.lab, host, console)
    elif student.host:
        arguments = ["class", "reset", name, student.lab, "--yes"]
        remote.run(classroom, "Reset the lab", arguments, [student], console)
    else:
        labs.reset(name, student, console)
    console.info(
        f"Lab {student.lab} of {student.name} is new ({time.monotonic() - started:.1f} s)."
    )
    if in_exam:
        console.info(f"For a retake: labtool class exam start {name} --student {student.lab}")
    if new_link and classroom.origin:
        console.raw(f"{link(classroom.origin, classroom.student(student.lab).token)}\n")


@command.command()
@_student_argument
@_class.yes_option
@click.pass_obj
def add(console: Console, args: tuple[str, ...], *, yes: bool) -> None:
    """Add one student by name, and create their lab."""
    classroom, student_name = _class.split(args, "STUDENT", console)
    name = roster.clean(student_name)
    if any(roster.key(s.name) == roster.key(name) for s in labs.complete(classroom)):
        raise UsageError(
            f"class {classroom.name} already has a student named {name!r}",
            next_step="choose a distinct name",
        )
    student = _class_create.add_student(classroom.name, name, console, yes=yes)
    console.info(f"Added {student.name}, with lab {student.lab}.")
    if classroom.origin:
        console.raw(f"{link(classroom.origin, student.token)}\n")


@command.command()
@_student_argument
@_class.yes_option
@click.pass_obj
def remove(console: Console, args: tuple[str, ...], *, yes: bool) -> None:
    """Delete one student's lab, link, progress, exam scores and saves."""
    classroom, student_name = _class.split(args, "STUDENT", console)
    student = classroom.student(student_name)
    _confirm_deletion(classroom, [student], f"{student.name} and 1 lab", console, yes=yes)
    labs.remove(classroom.name, student, console)
    if remote.lost(remote.sync(classroom.name, console), [student]):
        console.warn(f"the lab will be deleted when a class command reaches {student.host}")
    console.info(f"Removed {student.name} and lab {student.lab} from class {classroom.name}.")


@command.command()
@_class.argument
@click.option("--force", is_flag=True, help="Forget the hosts that cannot be cleaned.")
@_class.yes_option
@click.pass_obj
def delete(console: Console, name: str | None, *, force: bool, yes: bool) -> None:
    """Delete a class with its labs, links, progress, scores and saves."""
    classroom = _class.load(name, console)
    what = f"class {classroom.name} and its {counted(len(classroom.students), 'lab')}"
    _confirm_deletion(classroom, classroom.students, what, console, yes=yes)
    if classroom.hosts:
        remote.delete(classroom, console, force=force)
    labs.delete(classroom.name, console)
    console.info(f"Deleted class {classroom.name}.")


def _confirm_deletion(
    classroom: Classroom, students: Sequence[Student], what: str, console: Console, *, yes: bool
) -> None:
    if lost := " and ".join(labs.saves_and_scores(classroom.name, students)):
        what += f" (including {lost})"
    console.confirm(f"Permanently delete {what}?", yes=yes)
    if yes:
        console.info(f"Deleting {what}.")


@command.command()
@_class.argument
@_class.student_option
@click.pass_obj
def stop(console: Console, name: str | None, who: tuple[str, ...]) -> None:
    """Stop the labs, keep all work, and pause task and exam clocks."""
    classroom = _class.load(name, console)
    name, provider = classroom.name, _class.provider(classroom)
    operation = batch.Operation(
        "Stop the labs",
        lambda student: power.stop(name, student, provider, console),
        ["class", "stop", name, "--student"],
    )
    _class.run(
        classroom, operation, _class.students(classroom, who, console, stopped=True), console
    )
    if not who:
        console.info(f"Class {name} is stopped. next: labtool class start {name}")


@command.command()
@_class.argument
@_class.student_option
@click.pass_obj
def start(console: Console, name: str | None, who: tuple[str, ...]) -> None:
    """Start the labs after `class stop` or a reboot of the host."""
    classroom = _class.load(name, console)
    name, provider = classroom.name, _class.provider(classroom)
    students = _class.students(classroom, who, console, stopped=True)
    _class.run(classroom, power.starting(classroom, provider, console), students, console)
    console.info(f"Started {counted(len(students), 'lab')} of class {name}.")


for _other in (_class_serve.serve, _class_serve.links, _class_lead.assign, _class_lead.exam):
    command.add_command(_other)
command.add_command(_class_create.create_)
command.add_command(_class_host.host)
