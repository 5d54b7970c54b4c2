"""Whether a snapshot can be restored: by restoring it, and asking what then serves."""

from __future__ import annotations

import json
import shutil
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from labtool import process
from labtool.errors import CommandError, LabtoolError
from labtool.etcd import programs
from labtool.etcd.health.observe import ClusterStatus, MemberStatus
from labtool.etcd.programs import Programs
from labtool.etcd.quantities import size_text
from labtool.etcd.target import Target
from labtool.etcd_client import standalone
from labtool.etcd_client.answers import Hash
from labtool.etcd_client.client import Client
from labtool.etcd_client.etcd_errors import EtcdError

# A larger one would take longer than a look may; `labtool etcd snapshot` tries out any.
LARGEST = 128 * 1024**2
MOVED_ON = "the hashes cannot be compared because the source was compacted after the snapshot"


# What this machine may lack for a trial; it says nothing of the snapshot.
_OURS = (
    "no space left",
    "disk quota exceeded",
    "resource temporarily unavailable",
    "failed to create new os thread",
    "permission denied",
    "read-only file system",
    "cannot allocate memory",
    "too many open files",
)


class WrongSnapshotError(LabtoolError):
    """A snapshot is damaged, or holds other data than its source."""


@dataclass(frozen=True, slots=True)
class FileStatus:
    """What etcdutl says of a snapshot: bytes of the database, keys, last revision."""

    hash: str
    revision: int
    keys: int
    size: int


@dataclass(frozen=True, slots=True)
class Compared:
    """A snapshot that was restored, beside its source.

    Attributes:
        source, restored: HashKV at its revision.
        seconds: how long that took.
    """

    status: FileStatus
    revision: int
    source: Hash
    restored: Hash
    seconds: float

    @property
    def same(self) -> bool:
        """Whether what was restored is what was saved."""
        return self.source == self.restored

    @property
    def comparable(self) -> bool:
        """Whether both hashes are of the same revisions, from one compaction on."""
        source, restored = self.source, self.restored
        return (source.revision, source.compacted) == (restored.revision, restored.compacted)

    @property
    def hashes(self) -> str:
        """Both hashes as text for people."""
        return f"{self.source.value:08x} and {self.restored.value:08x}"


@dataclass(frozen=True, slots=True)
class Trial:
    """What became of a snapshot that a check tried out.

    Attributes:
        skipped: why none was tried; all else is empty then.
        error: why none could be restored; the rest is empty then.
        member: whose it was.
    """

    skipped: str = "not tried"
    error: str = ""
    member: str = ""
    compared: Compared | None = None


def try_out(sight: ClusterStatus) -> Trial:
    """Take a snapshot, restore it on loopback and compare; changes nothing."""
    seen = source_of(sight)
    if seen is None or seen.status is None:
        return Trial("no reachable member has quorum")
    if seen.status.size > LARGEST:
        size, command = size_text(seen.status.size), sight.target.command("snapshot")
        return Trial(f"the database is too large for this check ({size}); run: {command}")
    try:
        found = programs.find(sight.target.topology)
    except LabtoolError as error:
        return Trial(f"{error.what} ({error.next_step})")
    with tempfile.TemporaryDirectory(prefix="labtool-") as name:
        file = Path(name) / "snapshot.db"
        try:
            save(sight.target, seen, file)
        except LabtoolError as error:
            return Trial(f"failed to download a snapshot: {error.what}")
        try:
            done = compare(found, sight.target, seen, file)
        except LabtoolError as error:
            why = no_proof(error, seen, found)
            return Trial(f"{why}: {error.what}") if why else _failed(error, seen)
        return Trial("", "", seen.name, done) if done.comparable else Trial(MOVED_ON)


def _failed(error: LabtoolError, seen: MemberStatus) -> Trial:
    return Trial("", " ".join(str(error).split()), seen.name)


def source_of(sight: ClusterStatus) -> MemberStatus | None:
    """The member to take a snapshot of: one with a quorum behind it, best no leader.

    None that lacks what another had applied before.
    """
    good = [s for s in sight.inside if s.linear.done and s.name not in sight.behind]
    followers = [s for s in good if s.status and not s.status.leads]
    return next(iter([*followers, *good]), None)


def save(target: Target, seen: MemberStatus, file: Path) -> str:
    """Write a member's snapshot; return the SHA-256 of its database.

    Raises:
        EtcdError: it broke off.
    """
    with target.client(seen.url) as client, file.open("wb") as into:
        return client.snapshot(into)


def compare(found: Programs, target: Target, seen: MemberStatus, file: Path) -> Compared:
    """Restore a snapshot that was just taken, and compare it with the member that it is of.

    The source may compact in between, and then has another hash: the copy is compacted too. And
    the revision up to which a member compacted keeps the hash that it had before that (etcd,
    server/storage/mvcc/hash.go, HashByRev); the newest one's, asked for by 0, is of now.

    Raises:
        WrongSnapshotError: it is damaged.
        LabtoolError: it can't be tried here, or a side doesn't answer.
    """
    began = time.monotonic()
    status = status_of(found, file)
    with restored(found, file) as mine, target.client(seen.url) as source:
        revision = mine.status().revision
        theirs, ours = source.hash_kv(revision), mine.hash_kv(revision)
        if theirs.compacted > ours.compacted:
            mine.compact(theirs.compacted)
            ours = mine.hash_kv(revision)
        if theirs.compacted != ours.compacted:
            theirs, ours = source.hash_kv(), mine.hash_kv()
        return Compared(status, revision, theirs, ours, time.monotonic() - began)


def no_proof(error: LabtoolError, seen: MemberStatus, found: Programs) -> str:
    """Why a trial that failed says nothing of the snapshot; empty where it proves it wrong."""
    release, minor = seen.status.version if seen.status else "", programs.minor(found)
    if isinstance(error, EtcdError):
        return "the hashes could not be compared"
    if not release.startswith(f"{minor}."):
        return f"a snapshot from etcd {release} was tested with etcd {minor} binaries"
    return "" if isinstance(error, WrongSnapshotError) else "the test restore could not run"


def _refused(what: str, error: CommandError) -> LabtoolError:
    """What it means that one of etcd's programs failed: it may have been killed, or lack something.

    Else it is the snapshot's fault: nobody else has a part in the trial.
    """
    ours = error.code < 0 or any(words in error.output.lower() for words in _OURS)
    return (LabtoolError if ours else WrongSnapshotError)(what, cause=error.cause)


def status_of(found: Programs, file: Path) -> FileStatus:
    """What is in a snapshot; every page of it is read.

    Raises:
        WrongSnapshotError: it is damaged, or no snapshot.
        LabtoolError: it could not be read here.
    """
    argv = [str(found.etcdutl), "snapshot", "status", str(file), "-w", "json"]
    try:
        said = json.loads(process.run(argv, timeout=600).stdout)
    except CommandError as error:
        raise _refused(f"{file} is not a valid etcd snapshot", error) from error
    return FileStatus(
        f"{said['hash']:08x}", int(said["revision"]), int(said["totalKey"]), int(said["totalSize"])
    )


@contextmanager
def restored(found: Programs, file: Path, bump: int = 0) -> Iterator[Client]:
    """Serve what a snapshot holds, while the block lasts.

    Args:
        found: etcd's programs.
        file: the snapshot.
        bump: by how much to raise its revision; what was before is compacted then.

    Raises:
        WrongSnapshotError: it can't be restored, or etcd ends on what comes out.
        LabtoolError: it could not be tried here.
    """
    folder = Path(tempfile.mkdtemp(prefix="labtool-"))
    data = folder / "data"
    raised = [f"--bump-revision={bump}", "--mark-compacted"] if bump else []
    argv = [
        *(str(found.etcdutl), "snapshot", "restore", str(file), *raised),
        f"--data-dir={data}",
        f"--name={standalone.NAME}",
        f"--initial-advertise-peer-urls={standalone.PEER_URL}",
        f"--initial-cluster={standalone.NAME}={standalone.PEER_URL}",
    ]
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, folder, ignore_errors=True)
        try:
            process.run(argv, timeout=600)
            client = stack.enter_context(standalone.serving(found.etcd, folder, data))
        except CommandError as error:
            raise _refused(f"{file} cannot be restored", error) from error
        yield client
