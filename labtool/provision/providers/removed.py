"""Describes what `docker rm`, `docker system prune` or similar removed from a lab.

A lab's data is in named volumes, and its keys and addresses are in the state directory. The
containers and the network can therefore be recreated without losing data.
"""

from __future__ import annotations

from dataclasses import dataclass

from labtool.errors import LabtoolError
from labtool.model.plan.topology import Topology
from labtool.model.spec.quorum import failure_tolerance


@dataclass(frozen=True, slots=True)
class Removed:
    """The missing resources of a lab. An instance is falsy if no node or network is missing.

    Attributes:
        nodes: the nodes whose container or installation is missing.
        network: whether the lab's network is missing, which prevents nodes from starting.
        etcd_data: the etcd members whose data is missing.
        without_volumes: the missing nodes that have no volumes either, and so no data to lose.
    """

    nodes: tuple[str, ...] = ()
    network: bool = False
    etcd_data: tuple[str, ...] = ()
    without_volumes: tuple[str, ...] = ()

    def __bool__(self) -> bool:
        """Return whether a node or the network is missing."""
        return bool(self.nodes or self.network)


def replaceable(topology: Topology, removed: Removed) -> tuple[str, ...]:
    """Return the etcd members without data, provided that a quorum remains to restore them."""
    members = len(topology.etcd_members)
    return removed.etcd_data if len(removed.etcd_data) <= failure_tolerance(members) else ()


def describe(topology: Topology, removed: Removed) -> str:
    """Describe what was removed and whether the etcd data survived."""
    missing = [*(["its network"] if removed.network else []), *removed.nodes]
    verb = "was" if len(missing) == 1 else "were"
    if not removed.etcd_data:
        data = "the etcd data is intact"
    elif len(removed.etcd_data) == len(topology.etcd_members):
        data = "all etcd data volumes were also removed"
    else:
        data = (
            f"the etcd data of {', '.join(removed.etcd_data)} was also removed, "
            "but other members have a copy"
        )
    return f"lab {topology.name}: {', '.join(missing)} {verb} removed outside labtool; {data}"


def require_data(topology: Topology, removed: Removed) -> None:
    """Fail if no etcd data remains to recover the lab from.

    Raises:
        LabtoolError: all etcd members lost their data.
    """
    if len(removed.etcd_data) == len(topology.etcd_members):
        raise LabtoolError(
            f"{describe(topology, removed)}: its objects are lost",
            next_step=f"labtool saves list {topology.name}, and load one; "
            f"or labtool delete {topology.name}, and create it again",
        )
