"""The options and arguments that the `labtool class` commands share."""

from __future__ import annotations

from collections.abc import Sequence

import click
from click.core import ParameterSource

from labtool.console import Console
from labtool.errors import UsageError
from labtool.provision.providers import Provider
from labtool.provision.providers.docker import DockerProvider
from labtool.provision.providers.ssh import SshProvider
from labtool.training.classroom import batch, labs, record
from labtool.training.classroom.hosts import remote, share
from labtool.training.classroom.record import Classroom, Student

NO_BOUNDARY = (
    "container nodes are not a security boundary between students: root on a node can become root "
    "on its host and reach all labs there. Give links only to people you trust "
    "(docs/security.md)"
)

argument = click.argument("name", metavar="[CLASS]", required=False)
json_option = click.option("--json", "as_json", is_flag=True, help="Print JSON.")
yes_option = click.option("-y", "--yes", is_flag=True, help="Skip confirmation.")
student_option = click.option(
    "--student", "who", multiple=True, metavar="STUDENT", help="Include only these students."
)


def is_given(parameter: str) -> bool:
    """Return whether the command line has a value for a parameter of the current command."""
    source = click.get_current_context().get_parameter_source(parameter)
    return source is ParameterSource.COMMANDLINE


def load(name: str | None, console: Console) -> Classroom:
    """Return a class, with the current state of any labs that are on other hosts."""
    classroom = remote.sync(record.select(name), console, retry=True)
    share.use_scenarios(classroom)
    return classroom


def provider(classroom: Classroom) -> Provider:
    """Return the provider for a class. One with hosts needs no Docker daemon on this computer."""
    return SshProvider() if classroom.hosts else DockerProvider()


def run(
    classroom: Classroom, operation: batch.Operation, group: Sequence[Student], console: Console
) -> None:
    """Apply an operation to these students' labs, wherever they are."""
    if classroom.hosts:
        remote.run(classroom, operation.title, operation.arguments, group, console)
    else:
        batch.run(operation, group, console)


def split(args: tuple[str, ...], second: str, console: Console) -> tuple[Classroom, str]:
    """Parse `[CLASS] ARGUMENT`. `second` names that argument in the error."""
    if len(args) not in {1, 2}:
        raise UsageError(
            f"expected [CLASS] {second}; quote a name that has spaces",
            next_step="labtool class status",
        )
    class_name = args[0] if len(args) > 1 else None
    return load(class_name, console), args[-1]


def students(
    classroom: Classroom, who: Sequence[str], console: Console, *, stopped: bool = False
) -> list[Student]:
    """Return the named students, or else all, and warn about those whose lab is unavailable.

    Args:
        classroom: the class.
        who: the values of `--student`.
        console: receives the warning.
        stopped: whether a stopped lab counts as available.

    Raises:
        UsageError: a named student's lab is unavailable, or all labs are.
    """
    wanted = list(dict.fromkeys(map(classroom.student, who))) if who else classroom.students
    if not wanted:
        raise UsageError(f"class {classroom.name} has no students", next_step="labtool class add")
    reachable = _reachable(classroom, wanted, console, require_all=bool(who))
    available = [student for student in labs.complete(classroom) if student in reachable]
    if not stopped:
        available = [student for student in available if not student.stopped]
    skipped = [student for student in reachable if student not in available]
    if not skipped:
        return available
    problem = f"the labs of these students are stopped or incomplete: {names(skipped)}"
    verb = "start" if skipped[0].stopped and skipped[0].ready else "create"
    advice = f"labtool class {verb} {classroom.name}"
    if who or not available:
        raise UsageError(problem, next_step=advice)
    console.warn(f"{problem}. They are skipped. next: {advice}")
    return available


def _reachable(
    classroom: Classroom, group: Sequence[Student], console: Console, *, require_all: bool
) -> Sequence[Student]:
    """Return the students whose host is available. There must be at least one."""
    lost = remote.lost(classroom, group)
    if not lost:
        return group
    reachable = [student for student in group if student not in lost]
    if require_all or not reachable:
        raise remote.lost_error(classroom.name, lost)
    console.warn(f"skipping these students, whose hosts are unavailable: {names(lost)}")
    return reachable


def names(group: Sequence[Student]) -> str:
    """Return a list of students for a message."""
    return ", ".join(student.name for student in group)
