"""Records an upgrade's progress in the state directory, so that it can be resumed."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, field, replace

from labtool.errors import UsageError
from labtool.model.plan.topology import Topology
from labtool.model.spec.versions import Versions, pinned
from labtool.model.state import operations
from labtool.model.state.operations import OperationKind


@dataclass(slots=True)
class Record:
    """An upgrade in progress. The field names are keys in the stored record.

    Attributes:
        to: the target release.
        done: the IDs of the completed steps, in order.
        cordoned: nodes that were cordoned before the upgrade, and must stay cordoned.
        snapshot: the path of the pre-upgrade etcd snapshot, or "" if it has not been taken yet.
        checksums: the target release's recorded digests.
    """

    to: str
    done: list[str]
    cordoned: list[str]
    snapshot: str = ""
    checksums: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def load(cls, topology: Topology) -> Record | None:
        """Return the lab's unfinished upgrade, if any."""
        operation = operations.find(topology.name, OperationKind.UPGRADE)
        if operation is None:
            return None
        record = cls(**operation.data)
        default = pinned(record.to)
        if record.checksums or default is None or default.kubernetes == record.to:
            return record
        # An older labtool started this upgrade, to a patch that can no longer be built. Continue to
        # the pinned patch instead, and repeat every step except the snapshot.
        done = [step for step in record.done if record.snapshot and step == "snapshot"]
        return replace(record, to=default.kubernetes, done=done)

    @classmethod
    def begin(cls, topology: Topology, to: Versions, cordoned: Callable[[], list[str]]) -> Record:
        """Return the unfinished upgrade's record, or a new one.

        Args:
            topology: the lab.
            to: the target release.
            cordoned: returns the names of the cordoned nodes.

        Raises:
            UsageError: an upgrade to another release is unfinished.
        """
        cls.check_no_conflict(topology, to.kubernetes)
        if unfinished := cls.load(topology):
            return unfinished
        return cls(to=to.kubernetes, done=[], cordoned=cordoned(), checksums=to.checksums)

    @classmethod
    def check_no_conflict(cls, topology: Topology, to: str) -> None:
        """Check that no conflicting upgrade is in progress.

        Raises:
            UsageError: an upgrade to another release is unfinished.
        """
        unfinished = cls.load(topology)
        if unfinished and unfinished.to != to:
            raise UsageError(
                f"cannot upgrade to {to}: lab {topology.name} has an unfinished upgrade to "
                f"{unfinished.to}",
                next_step=f"labtool upgrade {topology.name}",
            )

    def save(self, topology: Topology) -> None:
        """Write the record atomically."""
        data = asdict(self)
        if not self.checksums:
            del data["checksums"]
        operations.record(topology.name, OperationKind.UPGRADE, data)

    @staticmethod
    def clear(topology: Topology) -> None:
        """Delete the record of a finished upgrade."""
        operations.finish(topology.name, OperationKind.UPGRADE)
