"""What of a lab was removed by somebody: by `docker rm`, `docker system prune` and the like.

Its data are in named volumes, its keys and addresses in the state folder. So the machines and the
network can be recreated as they were, and the lab has all its data.
"""

from __future__ import annotations

from dataclasses import dataclass

from labtool.errors import LabtoolError
from labtool.plan.topology import Topology


@dataclass(frozen=True, slots=True)
class Removed:
    """What is gone of a lab; false where nothing is.

    Attributes:
        machines: nodes that have no machine.
        network: whether the lab's network is gone, without which no machine starts.
        data: members of etcd whose data are gone.
        bare: those of the machines that have no volume left either: with nothing to lose.
    """

    machines: tuple[str, ...] = ()
    network: bool = False
    data: tuple[str, ...] = ()
    bare: tuple[str, ...] = ()

    def __bool__(self) -> bool:
        """Whether anything is gone."""
        return bool(self.machines or self.network)


def replaceable(topology: Topology, gone: Removed) -> tuple[str, ...]:
    """The members of etcd that get their data from the others: a quorum has its own."""
    members = len(topology.etcd_members)
    return gone.data if members - len(gone.data) > members // 2 else ()


def words(topology: Topology, gone: Removed) -> str:
    """What was removed, and whether the data are there."""
    parts = [*(["its network"] if gone.network else []), *gone.machines]
    verb = "was" if len(parts) == 1 else "were"
    if not gone.data:
        data = "the etcd data is intact"
    elif len(gone.data) == len(topology.etcd_members):
        data = "all etcd data volumes were also removed"
    else:
        data = (
            f"the etcd data of {', '.join(gone.data)} was also removed, but other members have a "
            "copy"
        )
    return f"lab {topology.name}: {', '.join(parts)} {verb} removed outside labtool; {data}"


def require_data(topology: Topology, gone: Removed) -> None:
    """Stop where nothing is left that could come back.

    Raises:
        LabtoolError: all members of etcd lost their data; says what is left to do.
    """
    if len(gone.data) == len(topology.etcd_members):
        raise LabtoolError(
            f"{words(topology, gone)}: its objects are lost",
            next_step=f"labtool saves list {topology.name}, and load one; "
            f"or labtool delete {topology.name}, and create it again",
        )
