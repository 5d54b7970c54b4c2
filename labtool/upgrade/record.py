"""What an upgrade has done, in the lab's state folder, so that the same command resumes."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import asdict, dataclass, replace

from labtool.errors import UsageError
from labtool.plan.topology import Topology
from labtool.spec.versions import resolve
from labtool.state import operations
from labtool.state.operations import Kind


@dataclass(slots=True)
class Record:
    """An upgrade under way.

    Attributes:
        to: the release it goes to.
        done: the ids of the steps that ended well, in order.
        cordoned: the nodes that took no pods before it, and so won't afterwards.
        snapshot: where the snapshot from before lies; empty before that step.
    """

    to: str
    done: list[str]
    cordoned: list[str]
    snapshot: str = ""

    @classmethod
    def of(cls, topology: Topology) -> Record | None:
        """The one that is under way in a lab, if any."""
        found = operations.find(topology.name, Kind.UPGRADE)
        if found is None:
            return None
        record = cls(**found.data)
        release = resolve(record.to) or record.to
        if release == record.to:
            return record
        # Begun by an earlier labtool, to a patch that can't be built any more: it continues to the
        # newest one of that minor, which every machine is yet to get.
        done = [step for step in record.done if record.snapshot and step == "snapshot"]
        return replace(record, to=release, done=done)

    @classmethod
    def begin(cls, topology: Topology, to: str, cordoned: Callable[[], list[str]]) -> Record:
        """Resume the one that is under way, or begin.

        Args:
            topology: the lab.
            to: the release.
            cordoned: returns the nodes that take no pods.

        Raises:
            UsageError: another one is under way.
        """
        cls.refuse_another(topology, to)
        return cls.of(topology) or cls(to, [], cordoned())

    @classmethod
    def refuse_another(cls, topology: Topology, to: str) -> None:
        """Two upgrades at a time are one too many.

        Raises:
            UsageError: one to another release is under way.
        """
        under_way = cls.of(topology)
        if under_way and under_way.to != to:
            raise UsageError(
                f"cannot upgrade to {to}: lab {topology.name} has an unfinished upgrade to "
                f"{under_way.to}",
                next_step=f"labtool upgrade {topology.name}",
            )

    def save(self, topology: Topology) -> None:
        """Write it, whole or not at all."""
        operations.keep(topology.name, Kind.UPGRADE, asdict(self))

    @staticmethod
    def end(topology: Topology) -> None:
        """Nothing is under way any more."""
        operations.end(topology.name, Kind.UPGRADE)
