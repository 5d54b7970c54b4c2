"""Implements `labtool class create`.

It selects the new or existing class, confirms the missing labs, and creates them locally or on the
class's hosts. `Student.builds` is nonzero if the student has had a lab, which may hold their work.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from labtool.cli.commands import _class, create
from labtool.cli.commands.load import confirm_code, find_save
from labtool.console import Console, counted
from labtool.errors import AnsibleError, LabtoolError, UsageError
from labtool.model.state import lab
from labtool.operations.saves.catalog import Save
from labtool.training.classroom import (
    blueprint,
    capacity,
    course_copy,
    from_save,
    labs,
    record,
    roster,
)
from labtool.training.classroom.hosts import enrollment, outgoing, placement, remote, ssh
from labtool.training.classroom.record import Classroom, Student
from labtool.training.courses import catalog, files

_APPROVAL = "Let students run the scripts in {} as root on their nodes?"
# The parameters of `labtool create` that do not describe a container lab.
_NOT_FOR_CLASSES = frozenset({
    "name", "provider", "inventory", "groups", "accept_new", "no_kubeconfig", "nodes_only",
    "dry_run", "as_json", "unset",
})  # fmt: skip
_LAB_PARAMETERS = [p for p in create.command.params if p.name not in _NOT_FOR_CLASSES]

_path = click.Path(exists=True, path_type=Path)


@dataclass(frozen=True, slots=True)
class _Creation:
    """The students whose labs are to be created, and the options that apply."""

    names: list[str]
    yes: bool
    save: Save | None = None
    workers: int | None = None
    new_hosts: enrollment.Request | None = None
    removed_hosts: tuple[str, ...] = ()
    share_credentials: bool = False

    @property
    def changes_hosts(self) -> bool:
        return bool(self.new_hosts or self.removed_hosts)


@click.command(
    "create",
    epilog="""\b
Examples:
  labtool class create k8s 1-node --students 12
  labtool class create k8s -f lab.yaml --students names.txt
  labtool class create k8s --for ./course --students 12
  labtool class create k8s --save 3-master/prepared --students 4
  labtool class create k8s 3-master --students 30 --hosts hosts.ini
  labtool class create k8s                     resume
  labtool class create k8s --update-course     copy the course again""",
)
@click.argument("class_name", metavar="CLASS")
@click.option(
    "--students", metavar="N|FILE", help="A number of students, or a list or CSV file of names."
)
@click.option("--save", metavar="[LAB/]NAME", help="Start each lab with the data of a save.")
@click.option(
    "--update-course", is_flag=True, help="Copy the course again, or the one that --for names."
)
@click.option(
    "--parallel",
    type=click.IntRange(1, 64),
    metavar="N",
    help="Create N labs at a time.  [default: one core for each node]",
)
@click.option(
    "--share-credentials",
    is_flag=True,
    help="Let every student read the registry and proxy passwords of the configuration.",
)
@click.option("--hosts", type=_path, metavar="INVENTORY", help="Spread the labs over these hosts.")
@click.option(
    "--remove-host", multiple=True, metavar="HOST", help="Give its students new labs elsewhere."
)
@click.option("--one-per-host", is_flag=True, help="Give each student a host of their own.")
@click.option("--accept-new", is_flag=True, help="Accept unknown SSH host keys.")
@click.option("--bundle", type=_path, metavar="FILE", help="Load this bundle on the hosts.")
# For hosts, and for the child processes that create labs after their parent has checked the host.
@click.option("--only", hidden=True)
@click.option("--checked", is_flag=True, hidden=True)
@_class.yes_option
@click.pass_obj
def create_(  # noqa: PLR0913 - one per option
    console: Console,
    /,
    *,
    class_name: str,
    students: str | None,
    save: str | None,
    update_course: bool,
    parallel: int | None,
    share_credentials: bool,
    only: str | None,
    checked: bool,
    yes: bool,
    **options: Any,
) -> None:
    """Create a lab for each student, after checking that all fit.

    TOPOLOGY and the other options describe one lab, as for `labtool create`. Each lab has its own
    keys. Run the command again to resume it or to add students; complete labs are not changed.
    """
    started = time.monotonic()
    record.validate_name(class_name)
    if only:
        _create_one(record.read(class_name), only, console, is_checked=checked)
        return
    new_hosts = _pop_new_hosts(options)
    removed_hosts = options.pop("remove_host")
    if update_course:
        _reject_with_update(students, save, "--hosts" if new_hosts or removed_hosts else None)
        _update_course(_class.load(class_name, console), options["course"], console, yes=yes)
        return
    existing = _class.load(class_name, console) if record.file(class_name).exists() else None
    names = _student_names(students, existing, console)
    source = find_save(save.split("/")) if save else None
    creation = _Creation(
        names,
        yes=yes,
        save=source,
        workers=parallel,
        new_hosts=new_hosts,
        removed_hosts=removed_hosts,
        share_credentials=share_credentials,
    )
    classroom = _select_class(class_name, existing, creation, options, console)
    _warn_about_unlisted(classroom, names, console)
    if classroom.hosts or creation.changes_hosts:
        classroom = _create_on_hosts(classroom, creation, console)
    else:
        classroom = _create_locally(classroom, creation, console)
    size = counted(len(classroom.students), "lab")
    console.info(f"Class {class_name} is ready with {size} ({time.monotonic() - started:.1f} s).")
    # A share is one host's part of a class, whose trainer gets this warning anyway.
    if not (classroom.share or classroom.one_per_host):
        console.warn(_class.NO_BOUNDARY)
    console.info(f"next: labtool class serve {class_name}")


create_.params += _LAB_PARAMETERS


def _given_lab_options(*ignored: str) -> list[str]:
    given = [p.opts[0] for p in _LAB_PARAMETERS if _class.is_given(str(p.name))]
    return [option for option in given if option not in ignored]


def _pop_new_hosts(options: dict[str, Any]) -> enrollment.Request | None:
    """Remove the options that add hosts, and return them if --hosts is given."""
    inventory = options.pop("hosts")
    details = {key: options.pop(key) for key in ("one_per_host", "accept_new", "bundle")}
    if inventory:
        return enrollment.Request(inventory, **details)
    if any(details.values()):
        raise UsageError("--one-per-host, --accept-new and --bundle require --hosts")
    return None


def _reject_with_update(*arguments: str | None) -> None:
    conflicts = _given_lab_options("--for") + [argument for argument in arguments if argument]
    if conflicts:
        raise UsageError(f"--update-course cannot be used with {', '.join(conflicts)}")


def _student_names(students: str | None, existing: Classroom | None, console: Console) -> list[str]:
    if students:
        known = [student.name for student in existing.students] if existing else []
        return roster.parse(students, known, warn=console.warn)
    if not existing:
        raise UsageError("specify the students", next_step=console.command_line("--students", "3"))
    return []


def _select_class(
    name: str,
    existing: Classroom | None,
    creation: _Creation,
    options: dict[str, Any],
    console: Console,
) -> Classroom:
    """Return a new class, or the existing one if the options agree with it."""
    on_hosts = creation.changes_hosts or bool(existing and existing.hosts)
    options = options | {"yes": creation.yes, "on_hosts": on_hosts}
    if existing:
        if creation.save or _given_lab_options():
            _require_same_labs(existing, _requested(name, creation.save, options, console))
        return existing
    requested = _requested(name, creation.save, options, console)
    if not (creation.share_credentials or on_hosts):  # a class with hosts can never share them
        _reject_credentials(requested, console)
    if requested.course_source:
        console.confirm(_APPROVAL.format(requested.course_source), yes=creation.yes)
    return requested


def _reject_credentials(classroom: Classroom, console: Console) -> None:
    if settings := blueprint.credential_settings(classroom.spec):
        raise UsageError(
            f"every student could read the password in {', '.join(settings)}",
            cause="the nodes of each lab store it, and students are root on their nodes",
            next_step="remove the setting and preload the images with --image, or share a login "
            f"that is meant for the class: {console.command_line('--share-credentials')}",
        )


def _warn_about_unlisted(classroom: Classroom, names: list[str], console: Console) -> None:
    listed = {roster.key(name) for name in names}
    kept = [student for student in classroom.students if roster.key(student.name) not in listed]
    if names and kept:
        console.warn(f"these students are not listed, but stay in the class: {_class.names(kept)}")


def _create_one(classroom: Classroom, lab_name: str, console: Console, *, is_checked: bool) -> None:
    student = classroom.student(lab_name)
    if not is_checked:
        labs.check(classroom.model_copy(update={"students": (student,)}), console)
    labs.create_one(classroom.name, student, console)


def add_student(name: str, student_name: str, console: Console, *, yes: bool) -> Student:
    """Create a student's lab. In a class with hosts, no other lab is involved."""

    def added(classroom: Classroom) -> Student:
        return next(s for s in classroom.students if roster.key(s.name) == roster.key(student_name))

    classroom = record.read(name)
    if not classroom.hosts:
        return added(_create_locally(classroom, _Creation([student_name], yes), console))
    with labs.class_lock(name):
        planned = record.read(name).with_students([student_name])
        planned = _place(planned, [added(planned)], console, yes=yes)
        return added(placement.create(planned, added(planned).lab, console))


def _create_locally(classroom: Classroom, creation: _Creation, console: Console) -> Classroom:
    _confirm_creation(classroom.with_students(creation.names), console, yes=creation.yes)
    return labs.create(classroom, creation.names, console, creation.save, creation.workers)


def _create_on_hosts(classroom: Classroom, creation: _Creation, console: Console) -> Classroom:
    name = classroom.name
    is_new = not record.directory(name).exists()
    with labs.class_lock(name):
        if record.file(name).exists():  # it may have changed before it was locked
            classroom, is_new = record.read(name), False
        try:
            with ssh.restored_on_failure(classroom):
                planned = _plan_hosts(classroom, creation, console)
        except LabtoolError as error:
            if is_new and not isinstance(error, AnsibleError):  # whose log is in the directory
                shutil.rmtree(record.directory(name))
            raise
        labs.store_new(planned, creation.save, console)
        classroom = placement.create(planned, "", console, creation.workers)
        if creation.removed_hosts:
            placement.forget(classroom, creation.removed_hosts, console)
        return classroom


def _plan_hosts(classroom: Classroom, creation: _Creation, console: Console) -> Classroom:
    """Return the class with its new hosts and students, without storing it."""
    if creation.new_hosts:
        classroom = enrollment.with_hosts(classroom, creation.new_hosts, console, yes=creation.yes)
    classroom = classroom.with_host_fields(creation.removed_hosts, retired=True)
    classroom = classroom.with_students(creation.names)
    return _place(classroom, classroom.students, console, yes=creation.yes)


def _place(
    classroom: Classroom, students: Sequence[Student], console: Console, *, yes: bool
) -> Classroom:
    """Return the class with a host for each of these students, and confirm their new labs."""
    unplaced = [student for student in students if student.host not in classroom.active_hosts]
    planned = placement.plan(classroom, unplaced, remote.available(classroom), console)
    part = planned.model_copy(update={"students": [planned.student(s.lab) for s in students]})
    if used := [student for student in labs.without_lab(part) if student.builds]:
        console.warn(f"the earlier labs of {_class.names(used)} are replaced with new ones")
        console.confirm("Discard their work? Links, progress and scores are kept.", yes=yes)
    _confirm_creation(part, console, yes=yes or bool(used))
    return planned


def _confirm_creation(planned: Classroom, console: Console, *, yes: bool) -> None:
    """Check the host, and print how many labs are to be created and which are discarded."""
    missing = labs.check(planned, console)
    if not missing:
        return
    intact = {topology.name for topology in lab.known() if lab.is_ready(topology)}
    if used := [f"{s.lab} of {s.name}" for s in missing if s.builds and s.lab in intact]:
        console.warn(f"the deletion or reset of these labs was interrupted: {', '.join(used)}")
        console.confirm("Discard them, and create new ones?", yes=yes)
    what = f"{counted(len(missing), 'lab')}, for {_class.names(missing)}"
    if console.interactive and not yes:
        console.confirm(f"Create {what}?")
    else:
        console.info(f"Creating {what}.")


def _update_course(
    classroom: Classroom, course: Path | None, console: Console, *, yes: bool
) -> None:
    if not (course or classroom.course):
        raise UsageError(f"class {classroom.name} has no course", next_step="add --for DIR")
    source = catalog.load(course or Path(classroom.course_source or classroom.course)).directory
    if classroom.course_source:
        changes = course_copy.changes(Path(classroom.course), source)
        console.raw("".join(f"{files.printable(change)}\n" for change in changes))
        if not changes and str(source) == classroom.course_source:
            console.info(f"The course of class {classroom.name} is up to date.")
            return
    if classroom.hosts:
        outgoing.review(classroom, str(source), console)
    console.confirm(_APPROVAL.format(source), yes=yes)
    labs.update_course(classroom.name, source)
    remote.sync(classroom.name, console)
    console.info(f"Copied {source} into class {classroom.name}.")


def _requested(
    name: str, save: Save | None, options: dict[str, Any], console: Console
) -> Classroom:
    """Return the class that the options describe, without students."""
    if save and (others := _given_lab_options("--for")):
        raise UsageError(f"--save defines the lab, so it cannot be used with {', '.join(others)}")
    if save:
        save.show_host_paths(console.warn)
        confirm_code(save, console, yes=options["yes"])
        spec = from_save.lab_spec(save)
    else:
        spec = create.spec_from_options(dict.fromkeys(_NOT_FOR_CLASSES) | options, console)
    course, fields = options.get("course"), blueprint.shared_fields(spec, console)
    if not save and "limits" not in spec.model_fields_set:
        # An existing class keeps its limits, so that the defaults are not a difference.
        if record.file(name).exists():
            limits = record.read(name).spec.get("limits")
        else:
            limits = capacity.default_limits(spec, console, local=not options["on_hosts"])
        if limits:
            fields["limits"] = limits
    return Classroom(
        name=name,
        spec=fields,
        lock=spec.lock,
        no_pull=bool(options["on_hosts"] and options["no_pull"]),
        course_source=str(catalog.load(course).directory) if course else "",
        save=f"{save.lab}/{save.name}" if save else "",
    )


def _require_same_labs(existing: Classroom, requested: Classroom) -> None:
    name = existing.name

    def settings(classroom: Classroom) -> dict[str, Any]:
        sources = {"course": classroom.course_source or classroom.course, "save": classroom.save}
        return sources | blueprint.lab_spec(classroom.spec, name).model_dump()

    old, new = settings(existing), settings(requested)
    if existing.course:  # its images are those that could be pulled at the time
        new["images"] = old["images"]
    if different := [field for field in old | new if old.get(field) != new.get(field)]:
        raise UsageError(
            f"class {name} already exists and differs in {', '.join(different)}",
            next_step="omit the lab's options to keep it, or use another class name",
        )
