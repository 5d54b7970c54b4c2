"""Records a restore in progress in the lab's state directory.

The record lets the same command resume after an interruption, and prevents a second restore.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass
from pathlib import Path

from pydantic import TypeAdapter

from labtool.clients.etcd.responses import Hash
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.model.state.operations import OperationKind

# Far more revisions than any store gains after a snapshot, so no client has seen the bumped
# revision. It is added once more for each restore since the snapshot was taken
# (https://etcd.io/docs/v3.6/op-guide/recovery/#restoring-with-revision-bump).
BUMP = 1_000_000_000
OLD_DATA_PREFIX = "member-before-"
_SNAPSHOT = "etcd-restore.db"
_BUMP_COUNT_FILE = "etcd-raised"  # the number of bumps so far, for when no member responds


@dataclass(frozen=True, slots=True)
class RestoreState:
    """The parameters and progress of a restore.

    Attributes:
        id: the start time in UTC. It is used in directory names on the nodes.
        source: a description of where the snapshot came from.
        sha256: the digest of the snapshot file.
        revision: the first revision served, which is the snapshot's revision plus `bump`.
        hash, compacted: the HashKV result at that revision in the test restore.
        keys: the number of keys in the snapshot.
        old_clusters, old_members: IDs that the restore must replace; empty if no member responded.
        marker: a key written after the snapshot, which the restore must remove; empty if it could
            not be written.
        keep: whether to leave the old data on the nodes afterwards.
        bump: how much is added to the snapshot's revision; a multiple of BUMP.
        proven: whether the restored data has been verified. Clients may have written to it since.
        has_other_ca: whether the snapshot's ConfigMaps lack the lab's current CA.
    """

    id: str
    source: str
    sha256: str
    revision: int
    hash: int
    compacted: int
    keys: int
    old_clusters: tuple[str, ...] = ()
    old_members: tuple[str, ...] = ()
    marker: str = ""
    keep: bool = False
    proven: bool = False
    bump: int = BUMP
    has_other_ca: bool = False

    @property
    def expected_hash(self) -> Hash:
        """The hash that every restored member must report."""
        return Hash(self.hash, self.revision, self.compacted)

    @property
    def snapshot_revision(self) -> int:
        """The revision at which the snapshot was taken."""
        return self.revision - self.bump

    @property
    def new_dir(self) -> str:
        """The directory on each member in which the new data is built."""
        return f"restore-{self.id}"

    @property
    def old_dir(self) -> str:
        """The directory on each member to which the old data is moved."""
        return f"{OLD_DATA_PREFIX}{self.id}"

    def write(self, topology: Topology) -> None:
        """Save the record, which starts the restore or updates its progress."""
        operations.record(topology.name, OperationKind.RESTORE, asdict(self))
        bumps = max(_bump_count(topology), self.revision // BUMP)
        (lab.state(topology) / _BUMP_COUNT_FILE).write_text(f"{bumps}\n", encoding="utf-8")


def revision_bump(topology: Topology, revision: int, current_revision: int) -> int:
    """Return the bump that puts a snapshot's revision above any that a client has seen.

    `current_revision` is the highest revision that a member reports now, or 0 if none responds.
    """
    return bump_above(revision, max(_bump_count(topology) * BUMP, current_revision))


def bump_above(revision: int, highest: int) -> int:
    """Return the multiple of BUMP that puts a revision above the highest that is known."""
    return max(highest // BUMP - revision // BUMP + 1, 1) * BUMP


def _bump_count(topology: Topology) -> int:
    try:
        return int((lab.state(topology) / _BUMP_COUNT_FILE).read_text(encoding="utf-8"))
    except FileNotFoundError:
        return 0


def read(topology: Topology) -> RestoreState | None:
    """Return the lab's restore in progress, or None."""
    operation = operations.find(topology.name, OperationKind.RESTORE)
    return TypeAdapter(RestoreState).validate_python(operation.data) if operation else None


def snapshot_path(topology: Topology) -> Path:
    """Return the path of the restore's snapshot in the state directory."""
    return lab.state(topology) / _SNAPSHOT


def clear(topology: Topology) -> None:
    """Remove the record of a finished restore, and of any member replacement that it superseded."""
    operations.finish(topology.name, OperationKind.MEMBER)
    operations.finish(topology.name, OperationKind.RESTORE)
