"""Decides which host of a class gets each lab, and creates the labs there."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Annotated, Any

from pydantic import BaseModel, Field

from labtool.console import Console, counted
from labtool.errors import LabtoolError, PreflightError, UsageError
from labtool.training.classroom import blueprint, capacity, labs, record
from labtool.training.classroom.hosts import mirror, preparation, remote, share, ssh
from labtool.training.classroom.record import Classroom, Student


class Demand(BaseModel):
    """Describes the labs of a class for a host's capacity check."""

    name: str
    token: str
    spec: dict[str, Any]
    addons_mib: int
    has_bundle: bool


class Room(BaseModel):
    """How many more labs fit on a host, its identity and its state directory."""

    identity: str = ""
    labs: Annotated[int, Field(ge=0, le=10_000)]
    cpus: Annotated[int, Field(ge=1, le=10_000)]
    state: Annotated[str, Field(pattern=r"^/[^\x00-\x1f]*$", max_length=1000)]


def _rooms(classroom: Classroom, hosts: Sequence[str], console: Console) -> dict[str, Room]:
    addons_mib = capacity.addons_mib(blueprint.lab_spec(classroom.spec, classroom.name))
    # These settings name files that a new host does not have yet.
    with_files = {"addons", "downloads", "mounts", "overrides", "registries"}
    spec = {key: value for key, value in classroom.spec.items() if key not in with_files}
    rooms = {}

    def check(host: str) -> None:
        own = classroom.host(host).model_dump(include={"token", "has_bundle"})
        demand = Demand(name=classroom.name, spec=spec, addons_mib=addons_mib, **own)
        argv, data = [ssh.LABTOOL, "class", "host", "room"], demand.model_dump_json().encode()
        rooms[host] = mirror.parse(Room, ssh.run(classroom, host, argv, data).output)

    errors = remote.each("Check the hosts", check, hosts, console)
    errors |= _duplicate_errors(rooms)
    remote.require_success(errors, "cannot use", "fix these hosts, and repeat the command")
    return {host: rooms[host] for host in hosts}


def _duplicate_errors(rooms: dict[str, Room]) -> dict[str, UsageError]:
    errors = {}
    first_names: dict[str, str] = {}
    for host, room in sorted(rooms.items()):
        other = first_names.setdefault(room.identity or host, host)
        if other != host:
            errors[host] = UsageError(f"it is listed under two names: {other} is the same host")
    return errors


def plan(
    classroom: Classroom, students: Sequence[Student], hosts: Sequence[str], console: Console
) -> Classroom:
    """Return the class with each of the students on the host that has the fewest labs per core.

    Raises:
        PreflightError: they do not fit.
    """
    rooms = _rooms(classroom, hosts, console)
    others = [student for student in classroom.students if student not in students]
    total = Counter(student.host for student in others)
    free = Counter({host: room.labs for host, room in rooms.items()})
    free -= Counter(s.host for s in others if s.stopped or not s.ready)  # these use no memory yet
    if classroom.one_per_host:
        free = Counter({host: 1 for host in free if not total[host]})
    if free.total() < len(students):
        raise PreflightError(
            f"the hosts have room for {free.total()} of {counted(len(students), 'new lab')}",
            cause="\n".join(f"{host}: {counted(free[host], 'more lab')}" for host in hosts),
            next_step="add hosts with --hosts, or use fewer students or a smaller topology",
        )
    placed = {}
    for student in students:
        with_room = [host for host, count in free.items() if count]
        host = min(with_room, key=lambda host: (total[host] + 1) / rooms[host].cpus)
        free[host] -= 1
        total[host] += 1
        placed[student] = student.model_copy(update={"host": host, "ready": False, "stopped": 0.0})
    states = {host: {"state": Path(room.state)} for host, room in rooms.items()}
    return classroom.model_copy(
        update={
            "students": tuple(placed.get(student, student) for student in classroom.students),
            "hosts": tuple(h.model_copy(update=states.get(h.name)) for h in classroom.hosts),
        }
    )


def create(
    planned: Classroom, only: str, console: Console, workers: int | None = None
) -> Classroom:
    """Store a plan, and create the missing labs, or `only` this one.

    The caller must hold the class's lock.
    """
    name = planned.name
    _grade_before_move(planned, console)
    record.update(name, partial(_with_plan, planned))
    classroom = remote.sync(name, console)
    missing = labs.without_lab(classroom)
    arguments = ["class", "create", name, "--yes"]
    if workers:
        arguments.append(f"--parallel={workers}")
    if only:
        arguments.append(f"--only={only}")
        missing = [student for student in missing if student.lab == only]
    if not missing:
        return classroom
    lost = remote.lost(classroom, missing)
    reachable = [student for student in missing if student not in lost]
    _load_bundle(classroom, [student.host for student in reachable], console)
    remote.run(classroom, "Create the labs", arguments, reachable, console)
    if lost:
        raise remote.lost_error(name, lost)
    return record.read(name)


def _grade_before_move(planned: Classroom, console: Console) -> None:
    """Grade the exams of the students who move, if their labs are running."""
    stored = record.read(planned.name)
    new_hosts = {student.lab: student.host for student in planned.students}
    examined = [s for s in stored.students if mirror.state(stored.name, s.lab).exam]
    moving = [s for s in examined if new_hosts.get(s.lab, s.host) != s.host and not s.stopped]
    if reachable := [student for student in moving if not remote.lost(stored, [student])]:
        arguments = ["class", "exam", "end", stored.name, "--yes", "--accept-zero", "--student"]
        try:
            remote.run(stored, "Grade the exam", arguments, reachable, console)
        except LabtoolError as error:  # a broken host is the usual reason for a move
            console.warn(f"the latest work in the exam could not be graded: {error.cause}")


def _with_plan(planned: Classroom, stored: Classroom) -> Classroom:
    """Add a plan's hosts and students to a class. A student who moves ends their exam."""
    students = {student.lab: student for student in stored.students}
    for new in planned.students:
        old = students.setdefault(new.lab, new)
        if old.host != new.host:
            mirror.abandon_exam(planned.name, new.lab)
            students[new.lab] = new.model_copy(update={"token": old.token})
    fields = {
        "students": tuple(students.values()),
        "hosts": planned.hosts,
        "one_per_host": planned.one_per_host,
        "bundle": planned.bundle,
        "last_number": planned.last_number,
    }
    return stored.model_copy(update=fields)


def move(name: str, lab: str, host: str, console: Console) -> None:
    """Give a student a new lab on another host."""
    with labs.class_lock(name):
        classroom = record.read(name)
        create(plan(classroom, [classroom.student(lab)], [host], console), lab, console)


def forget(classroom: Classroom, hosts: Sequence[str], console: Console) -> None:
    """Clean removed hosts. Those that fail stay in the record, for `class delete`."""
    errors = remote.clean(classroom, hosts, console)
    kept = (host for host in classroom.hosts if host.name in errors or host.name not in hosts)
    # The list must not become empty, which would mean that the labs run on this computer.
    record.update_fields(classroom.name, hosts=tuple(kept) or classroom.hosts)
    if errors:
        console.warn(f"labs may remain on {', '.join(errors)}; class delete tries again")


def _load_bundle(classroom: Classroom, names: list[str], console: Console) -> None:
    """Give new hosts the archive of binaries and images. The first host creates a missing one."""
    name, directory = classroom.name, record.directory(classroom.name)
    hosts = [host for host in map(classroom.host, dict.fromkeys(names)) if not host.has_bundle]
    if not hosts:
        return
    bundle = Path(classroom.bundle or directory / "bundle")
    in_use = directory / "hosts-in-use"
    # Otherwise, a host on which students have been root could supply the other hosts' binaries.
    if not bundle.exists() and (classroom.bundle or in_use.exists()):
        raise UsageError(
            f"the bundle {bundle} no longer exists",
            next_step=f"labtool class create {name} --hosts INVENTORY --bundle FILE",
        )
    configs = {host.name: ssh.config(name, host.name) for host in hosts}
    spec = share.map_paths(classroom.spec, partial(share.path_on, hosts[0], name))
    preparation.load_bundle(directory, configs, bundle, spec, console)
    in_use.touch()
    record.update_hosts(name, configs, has_bundle=True)
