"""Applies class commands to the hosts in parallel. A host that fails affects only its students.

A host stores its "share": the class with only its own students. This computer stores a "mirror":
what each host last reported. `sync` updates both. A host is "lost" if the latest contact failed.
"""

from __future__ import annotations

import io
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, wait
from pathlib import Path
from typing import IO

from labtool import parallel
from labtool.console import Console, summarize
from labtool.errors import LabtoolError
from labtool.process import ExecResult
from labtool.training.classroom import batch, labs, record
from labtool.training.classroom.hosts import mirror, outgoing, share, ssh
from labtool.training.classroom.record import Classroom, Student

_COMMAND_SECONDS, _SECONDS_PER_LAB = 600, 180
_UPLOAD_SECONDS = 4 * 3600
_TIMEOUT_MEMORY_SECONDS = 20
_PROBE_SECONDS = 60
# This entry comes last, because tar accepts an archive that is cut off between two entries.
_END_MARKER = "complete"
# $0 is the host's state directory, and $1 the class's directory below it. The archive is unpacked
# aside, and linked into place only if it is complete.
# A changed class.json makes the host's server read the course again.
_UNPACK = f"""cd "$0"; rm -rf "$1/upload"; mkdir "$1/upload"
tar -x --no-same-owner -C "$1/upload"
rm "$1/upload/{_END_MARKER}"
rm -rf "$1/course"; cp -RPlf "$1/upload/." .
rm -rf "$1/upload"; touch "$1/class.json"
"""


def each(
    title: str, action: Callable[[str], object], hosts: Iterable[str], console: Console
) -> dict[str, LabtoolError]:
    """Call an action for all hosts at once, and return the errors by host."""
    futures = {host: parallel.start(action, host) for host in dict.fromkeys(hosts)}
    errors = {}
    with console.step(title or "Contact the hosts", summary=bool(title)) as step:
        while waiting := wait(futures.values(), timeout=3).not_done:
            step.update(f"waiting for {summarize([h for h, f in futures.items() if f in waiting])}")
        for host, future in futures.items():
            try:
                future.result()
            except LabtoolError as error:
                errors[host] = error
        step.detail, step.failed = "", bool(errors)
    return errors


def require_success(errors: dict[str, LabtoolError], what: str, next_step: str) -> None:
    """Raise an error that names each host that failed, if any did."""
    if errors:
        cause = "\n".join(f"{host}: {error}" for host, error in errors.items())
        raise LabtoolError(f"{what} {', '.join(errors)}", cause=cause, next_step=next_step)


def sync_host(name: str, host: str, console: Console) -> None:
    """Send a host its share, and copy the state of its labs."""
    # The class is read under the lock, so an older share never replaces a newer one.
    with record.lock(name, f"host-{host}", f"another command is updating {host}", seconds=120):
        classroom = record.read(name)
        part = share.build(classroom, classroom.host(host), console)
        data = part.model_dump_json().encode()
        try:
            result = ssh.run(classroom, host, [ssh.LABTOOL, "class", "host", "sync"], data)
            for lab in part.abandoned:  # the host now knows that these exams have ended
                mirror.abandoned_marker(name, lab).unlink()
            if not classroom.host(host).has_files:
                _upload(classroom, classroom.host(host))
            mirror.store(name, host, result.output)
            mirror.set_problem(name, host, "")
        except LabtoolError as error:
            mirror.set_problem(name, host, str(error))
            raise
    batch.repeat_warnings(host, result.error, console)


def _upload(classroom: Classroom, host: record.Host) -> None:
    """Copy the course, the save and the files that the configuration names."""
    name = classroom.name
    with tempfile.TemporaryFile(dir=record.directory(name)) as archive:
        try:
            _pack(classroom, host, archive)
        except (OSError, ValueError, tarfile.TarError) as error:
            raise LabtoolError(f"cannot pack the class's files: {error}") from error
        archive.seek(0)
        argv = ["sh", "-ec", _UNPACK, str(host.state), f"classes/{name}"]
        ssh.run(classroom, host.name, argv, archive, _UPLOAD_SECONDS)
    record.update_hosts(name, [host.name], has_files=True)


def _pack(classroom: Classroom, host: record.Host, archive: IO[bytes]) -> None:
    def name_in_archive(path: Path) -> str:
        return str(share.path_on(host, classroom.name, path).relative_to(host.state))

    selection = outgoing.select(classroom)
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for mount in selection.mounts:
            tar.add(mount.resolve(), name_in_archive(mount))
        for path, source in selection.entries.items():
            if isinstance(source, Path):
                tar.add(source, name_in_archive(path), recursive=False)
                continue
            member = tarfile.TarInfo(name_in_archive(path))
            member.size, member.mtime = len(source), int(time.time())
            tar.addfile(member, io.BytesIO(source))
        tar.addfile(tarfile.TarInfo(_END_MARKER))


def sync(name: str, console: Console, *, retry: bool = False) -> Classroom:
    """Update the hosts, if there are any, and return the class. `retry` includes the lost ones."""
    classroom = record.read(name)
    hosts = available(classroom)
    if retry:
        hosts += [host for host in classroom.active_hosts if not _times_out(name, host)]
    if hosts:
        errors = each("", lambda host: sync_host(name, host, console), hosts, console)
        for host, error in errors.items():
            console.warn(mirror.problem(name, host) or error.what)
    return record.read(name)


def timeout_marker(name: str, host: str) -> Path:
    """Return the file that the server touches whenever its connection to a host times out."""
    return record.host_directory(name, host) / "timed-out"


def _times_out(name: str, host: str) -> bool:
    marker = timeout_marker(name, host)
    return marker.exists() and time.time() - marker.stat().st_mtime < _TIMEOUT_MEMORY_SECONDS


def available(classroom: Classroom) -> list[str]:
    """Return the hosts whose latest contact succeeded."""
    return [host for host in classroom.active_hosts if not mirror.problem(classroom.name, host)]


def lost(classroom: Classroom, students: Iterable[Student]) -> list[Student]:
    """Return the students whose host is unavailable."""
    return [s for s in students if s.host and mirror.problem(classroom.name, s.host)]


def lost_error(name: str, students: Sequence[Student]) -> LabtoolError:
    """Return the error for students whose host is unavailable."""
    names = ", ".join(f"{student.name} ({student.host})" for student in students)
    return LabtoolError(
        f"the hosts of these students are unavailable: {names}",
        next_step="repeat the command when the hosts are back, or discard a student's work for a "
        f"new lab elsewhere: labtool class reset {name} {students[0].lab} --host HOST",
    )


def run(
    classroom: Classroom,
    title: str,
    arguments: Sequence[str],
    students: Sequence[Student],
    console: Console,
) -> None:
    """Run a command on these students' hosts. A final `--student` is repeated for each lab."""

    def run_on(host: str) -> None:
        who = [f"--student={student.lab}" for student in students if student.host == host]
        argv = [*arguments[:-1], *who] if arguments[-1] == "--student" else arguments
        seconds = _COMMAND_SECONDS + _SECONDS_PER_LAB * len(who)
        command = parallel.start(ssh.run, classroom, host, [ssh.LABTOOL, *argv], b"", seconds)
        _wait_while_responsive(command, classroom.name, host, console)
        batch.repeat_warnings(host, command.result().error, console)

    try:
        errors = each(title, run_on, (student.host for student in students), console)
    except KeyboardInterrupt as error:
        raise KeyboardInterrupt("the hosts finish their step; then repeat the command") from error
    sync(classroom.name, console)
    require_success(errors, f"{title.lower()}: failed on", console.command_line())


def _wait_while_responsive(
    command: Future[ExecResult], name: str, host: str, console: Console
) -> None:
    """Wait for a command, and raise LabtoolError if labtool on its host fails twice in a row."""
    while wait([command], _PROBE_SECONDS).not_done:
        try:
            sync_host(name, host, console)  # fails if only the host's sshd works
        except LabtoolError:
            wait([command], _PROBE_SECONDS)
            if command.done() and command.exception():
                return  # the caller reports the command's own error
            sync_host(name, host, console)  # it may only have been busy


def clean(classroom: Classroom, hosts: Iterable[str], console: Console) -> dict[str, LabtoolError]:
    """Delete a class's labs and files on these hosts, and return the errors."""
    # A host that was installed again has neither labtool nor labs.
    script = '[ ! -e "$0" ] || exec "$0" class host delete "$1"'
    argv = ["sh", "-c", script, ssh.LABTOOL, classroom.name]

    def run_on(host: str) -> None:
        ssh.run(classroom, host, argv, classroom.host(host).token.encode(), _COMMAND_SECONDS)

    return each("Delete the labs", run_on, hosts, console)


def delete(classroom: Classroom, console: Console, *, force: bool) -> None:
    """Delete a class from its hosts. Only those that could not be cleaned stay in its record."""
    name = classroom.name
    hosts = [host.name for host in classroom.hosts]
    for student in classroom.students:
        labs.remove(name, student, console)
    with labs.class_lock(name):
        record.update_hosts(name, hosts, retired=True)
        errors = clean(classroom, hosts, console)
    if errors and force:
        console.warn(f"labs may remain on {', '.join(errors)}")
    elif errors:
        record.update_fields(name, hosts=tuple(map(record.read(name).host, errors)))
        advice = f"repeat labtool class delete {name}; add --force if the hosts no longer exist"
        require_success(errors, "the links were deleted, but labs may remain on", advice)
