"""Verifies an etcd snapshot by restoring it into a temporary etcd on this host.

The hash of the restored data must match that of the member the snapshot came from. `labtool etcd
snapshot`, `restore` and `check` use this.
"""

from __future__ import annotations

import errno
import json
import os
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from labtool import process
from labtool.clients.etcd import standalone
from labtool.clients.etcd.client import Client
from labtool.clients.etcd.cluster_status import ClusterStatus, MemberStatus
from labtool.clients.etcd.credentials import LoginState
from labtool.clients.etcd.etcd_errors import EtcdError
from labtool.clients.etcd.responses import Hash
from labtool.clients.etcd.target import Target
from labtool.errors import CommandError, LabtoolError
from labtool.operations.etcd import executables, on_linux
from labtool.operations.etcd.backup import contents, scratch
from labtool.operations.etcd.executables import Binaries
from labtool.operations.etcd.quantities import format_size
from labtool.provision.artifacts.binaries import local_etcd

# A larger database would take too long for a health check. `labtool etcd snapshot` has no limit.
MAX_CHECK_BYTES = 128 * 1024**2
SOURCE_COMPACTED = (
    "the hashes cannot be compared because the source was compacted after the snapshot"
)


# Errors that are caused by this host and do not indicate a bad snapshot.
_HOST_ERRORS = (
    "no space left",
    "disk quota exceeded",
    "resource temporarily unavailable",
    "failed to create new os thread",
    "permission denied",
    "read-only file system",
    "cannot allocate memory",
    "too many open files",
)
# What etcd and etcdutl print about an unusable snapshot, and what that means.
_DATA_ERRORS = {
    "expected sha256": "the snapshot does not match its checksum",
    "invalid database": "the file has no valid database header",
    "integrity check failed": "the database's pages are inconsistent",
    '" is not supported': "a newer etcd wrote the data",
}


class WrongSnapshotError(LabtoolError):
    """A snapshot is corrupt, or its data differs from its source's."""


@dataclass(frozen=True, slots=True)
class FileStatus:
    """The output of `etcdutl snapshot status`.

    `size` is in bytes. `version` is the storage version, which is empty before etcd 3.6.
    """

    hash: str
    revision: int
    keys: int
    size: int
    version: str = ""


@dataclass(frozen=True, slots=True)
class Comparison:
    """A comparison of a restored snapshot with its source.

    Attributes:
        source, restored: each side's HashKV result at the snapshot's revision.
        seconds: how long the restore and the comparison took.
    """

    status: FileStatus
    revision: int
    source: Hash
    restored: Hash
    seconds: float

    @property
    def same(self) -> bool:
        """Whether the restored data matches the source."""
        return self.source == self.restored

    @property
    def comparable(self) -> bool:
        """Whether both hashes cover the same range of revisions."""
        source, restored = self.source, self.restored
        return (source.revision, source.compacted) == (restored.revision, restored.compacted)

    @property
    def hashes(self) -> str:
        """Both hashes, formatted for a message."""
        return f"{self.source.value:08x} and {self.restored.value:08x}"


@dataclass(frozen=True, slots=True)
class TrialRestore:
    """The result of a health check's test restore.

    Attributes:
        skipped: why no restore was attempted. If set, there is no error or comparison.
        error: why the restore failed. If set, there is no comparison.
        member: the member that the snapshot was taken from.
        measured: what fills the snapshot, on request. It does not depend on the restore.
    """

    skipped: str = "not tried"
    error: str = ""
    member: str = ""
    compared: Comparison | None = None
    measured: contents.Contents | None = None


def trial_restore(cluster: ClusterStatus, *, measure: bool = False) -> TrialRestore:
    """Take a snapshot, restore it on loopback and compare hashes, without changing the cluster."""
    member = choose_source(cluster)
    if member is None or member.status is None:
        return TrialRestore(skipped="no reachable member has quorum")
    binaries, skip_reason = _binaries_for_trial(cluster.target, member.status.size)
    if not binaries and not measure:
        return TrialRestore(skipped=skip_reason)
    runs_in_container = bool(binaries and not binaries.native)
    with scratch.directory(shared=runs_in_container) as directory:
        file = directory / "snapshot.db"
        try:
            save(cluster.target, member, file)
        except (LabtoolError, OSError) as error:
            reason = getattr(error, "what", error)
            return TrialRestore(skipped=f"failed to download a snapshot: {reason}")
        if binaries:
            trial = restore_download(binaries, cluster.target, member, file)
        else:
            trial = TrialRestore(skipped=skip_reason)
        if not measure:
            return trial
        return _with_contents(trial, member, file)


def _binaries_for_trial(target: Target, size: int) -> tuple[Binaries | None, str]:
    """Return the binaries for a test restore, or None and the reason to skip it."""
    if size > MAX_CHECK_BYTES:
        reason = f"the database is too large for this check ({format_size(size)})"
        return None, f"{reason}; run: {target.command('snapshot')}"
    try:
        return executables.find(target.topology), ""
    except LabtoolError as error:
        return None, f"{error.what} ({error.next_step})"


def _with_contents(trial: TrialRestore, member: MemberStatus, file: Path) -> TrialRestore:
    """Add what fills the snapshot to a result. A damaged snapshot turns it into a failure."""
    try:
        return replace(trial, measured=contents.measure(file, f"a snapshot of {member.name}"))
    except LabtoolError as error:
        return TrialRestore(skipped="", error=error.what, member=member.name)


def restore_download(
    binaries: Binaries, target: Target, member: MemberStatus, file: Path
) -> TrialRestore:
    """Restore a snapshot that was just taken, and return a result that is safe to report."""
    try:
        comparison = compare(binaries, target, member, file)
    except LabtoolError as error:
        if reason := inconclusive_reason(error, member, binaries):
            return TrialRestore(skipped=f"{reason}: {error.what}")
        failure = f"{error.what}: {safe_reason(error.cause)}"
        return TrialRestore(skipped="", error=failure, member=member.name)
    if not comparison.comparable:
        return TrialRestore(skipped=SOURCE_COMPACTED)
    return TrialRestore(skipped="", member=member.name, compared=comparison)


def safe_reason(output: str) -> str:
    """Explain a failure of etcd or etcdutl without quoting its output, which can contain data."""
    known = {text: text for text in _HOST_ERRORS} | _DATA_ERRORS
    withheld = "etcd's output is withheld, because it can contain keys and values"
    return next((reason for text, reason in known.items() if text in output.lower()), withheld)


def choose_source(cluster: ClusterStatus) -> MemberStatus | None:
    """Return the best member to take a snapshot from, or None.

    The member must have quorum and must not lag behind what another member had already applied.
    Followers are preferred.
    """
    candidates = [s for s in cluster.with_quorum if s.name not in cluster.diverged]
    followers = [s for s in candidates if s.status and not s.status.is_leader]
    return next(iter([*followers, *candidates]), None)


def save(target: Target, member: MemberStatus, file: Path) -> str:
    """Write a member's snapshot to a new file, and return the file's SHA-256.

    A snapshot contains every Secret, so the file has mode 0600.

    Raises:
        EtcdError: the download was interrupted.
    """
    file.unlink(missing_ok=True)
    descriptor = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with os.fdopen(descriptor, "wb") as stream, target.client(member.url) as client:
            return client.snapshot(stream)
    except OSError as error:
        if error.errno in {errno.ENOSPC, errno.EDQUOT}:  # a failed write names no file
            error.filename = error.filename or str(file)
        raise


def compare(binaries: Binaries, target: Target, member: MemberStatus, file: Path) -> Comparison:
    """Restore a snapshot that was just taken, and compare it with the member it came from.

    If the source has compacted since, its hash has changed, so the copy is compacted too. A member
    also keeps the pre-compaction hash for the revision that it compacted to (etcd,
    server/storage/mvcc/hash.go, HashByRev). Only revision 0, meaning the latest, gives a current
    hash in that case.

    Raises:
        WrongSnapshotError: the snapshot is corrupt.
        LabtoolError: the test cannot run on this host, or either side does not respond.
    """
    start_time = time.monotonic()
    if not binaries.native:
        # The copy runs in a Linux container, which may be unable to reach the source.
        status, revision, copy_hash = on_linux.call(_hash_copy, binaries, file, target.session)
        with target.client(member.url) as source:
            if (source_hash := source.hash_kv(revision)).compacted != copy_hash.compacted:
                source_hash = source.hash_kv()
        return Comparison(status, revision, source_hash, copy_hash, time.monotonic() - start_time)
    status = file_status(binaries, file)
    with (
        serve_snapshot(binaries, file, login=target.session) as copy,
        target.client(member.url) as source,
    ):
        revision = copy.status().revision
        source_hash = source.hash_kv(revision)
        copy_hash = copy.hash_kv(revision)
        if source_hash.compacted > copy_hash.compacted:
            copy.compact(source_hash.compacted)
            copy_hash = copy.hash_kv(revision)
        if source_hash.compacted != copy_hash.compacted:
            source_hash, copy_hash = source.hash_kv(), copy.hash_kv()
        return Comparison(status, revision, source_hash, copy_hash, time.monotonic() - start_time)


def _hash_copy(
    binaries: Binaries, file: Path, login: LoginState | None
) -> tuple[FileStatus, int, Hash]:
    status = file_status(binaries, file)
    with serve_snapshot(binaries, file, login=login) as copy:
        revision = copy.status().revision
        return status, revision, copy.hash_kv(revision)


def inconclusive_reason(error: LabtoolError, member: MemberStatus, binaries: Binaries) -> str:
    """Return why a failed test restore is inconclusive, or "" if the snapshot is at fault."""
    release = member.status.version if member.status else ""
    if isinstance(error, EtcdError):
        return "the hashes could not be compared"
    try:
        minor = executables.minor_version(binaries)
    except LabtoolError:
        return "the test restore could not run"
    if not release.startswith(f"{minor}."):
        return f"a snapshot from etcd {release} was tested with etcd {minor} binaries"
    return "" if isinstance(error, WrongSnapshotError) else "the test restore could not run"


def _classify_failure(message: str, error: CommandError) -> LabtoolError:
    """Return the error to raise for a failure of etcd or etcdutl.

    The snapshot is at fault, unless the process was killed or this host lacked a resource.
    """
    host_problem = error.code < 0 or any(text in error.output.lower() for text in _HOST_ERRORS)
    return (LabtoolError if host_problem else WrongSnapshotError)(message, cause=error.cause)


def file_status(binaries: Binaries, file: Path) -> FileStatus:
    """Return a snapshot's status. etcdutl reads every page to compute it.

    Raises:
        WrongSnapshotError: the file is corrupt or is not a snapshot.
        LabtoolError: this host could not read it.
    """
    argv = [str(binaries.etcdutl), "snapshot", "status", str(file), "-w", "json"]
    try:
        status = json.loads(process.run(argv, timeout=600).stdout)
    except CommandError as error:
        raise _classify_failure(f"{file} is not a valid etcd snapshot", error) from error
    except ValueError as error:
        raise LabtoolError(
            f"{argv[0]} did not print the snapshot's status as JSON", next_step="reinstall etcdutl"
        ) from error
    return FileStatus(
        hash=f"{status['hash']:08x}",
        revision=int(status["revision"]),
        keys=int(status["totalKey"]),
        size=int(status["totalSize"]),
        version=status.get("version", ""),
    )


def restore_command(etcdutl: Path, file: Path, data: Path) -> list[str]:
    """Return the command that restores a snapshot for `standalone.serving`, without its peers."""
    return [
        *(str(etcdutl), "snapshot", "restore", str(file)),
        f"--data-dir={data}",
        f"--name={local_etcd.NAME}",
        f"--initial-advertise-peer-urls={local_etcd.PEER_URL}",
        f"--initial-cluster={local_etcd.NAME}={local_etcd.PEER_URL}",
    ]


@contextmanager
def serve_snapshot(
    binaries: Binaries, file: Path, bump: int = 0, login: LoginState | None = None
) -> Iterator[Client]:
    """Serve a snapshot's data from a temporary etcd, and yield a client for it.

    `bump` is added to the revision, and marks the earlier ones as compacted. `login` has the
    source's credentials, which the copy requires too.

    Raises:
        WrongSnapshotError: the snapshot cannot be restored, or etcd exits on the restored data.
        LabtoolError: the test could not run on this host.
    """
    with scratch.directory() as directory, ExitStack() as stack:
        data = directory / "data"
        argv = restore_command(binaries.etcdutl, file, data)
        if bump:
            argv += [f"--bump-revision={bump}", "--mark-compacted"]
        try:
            process.run(argv, timeout=600)
            server = standalone.serving(binaries.etcd, directory, data, login=login)
            client = stack.enter_context(server)
        except CommandError as error:
            raise _classify_failure(f"{file} cannot be restored", error) from error
        yield client
