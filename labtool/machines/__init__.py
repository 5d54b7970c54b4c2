"""Where machines come from, and how each is reached.

docker.py             containers of an engine: made, started, stopped, removed
docker_containers.py  one of them: its ports and volumes
docker_isolation.py   its capabilities, devices and entrypoint
docker_networks.py    the network that they are in
docker_labels.py      by which all of it is found
docker_disks.py       everything on their disks, read while they are paused
docker_changes.py     which of it makes one differ from its image
podman.py             creates a node container on Podman
ssh.py                machines that are there: reached, equipped, and left as they were
files.py              files between this host and a machine of either kind
copy.py               files and directories that the user copies with `labtool cp`
archives.py           archives of programs, unpacked on one of either kind
programs.py           programs for people on them, brought and taken away
remote/               the inventory that names those, and what they are
removed.py            what of a lab somebody removed by hand
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Protocol

from labtool.console import Console, Step
from labtool.errors import UsageError
from labtool.host.owners import Owner
from labtool.machines.removed import Removed
from labtool.plan.node import Node
from labtool.plan.restarted import Restarted
from labtool.plan.topology import Topology
from labtool.process import Executed


class Provider(Protocol):
    """What every kind of machine can do.

    Attributes:
        overlaps: whether roles may begin while machines are still being made.
        touched: what `ensure` did to the machines it returns, in a word.
    """

    overlaps: bool
    touched: str

    def labs(self) -> list[Topology]:
        """Every lab that has such machines."""
        ...

    def others(self) -> dict[str, tuple[Owner, Topology | None]]:
        """Labs of other users by name: whose they are, and what can be read of them."""
        ...

    def names(self) -> list[str]:
        """Their names, also of those that this version can't read."""
        ...

    def states(self, topology: Topology) -> dict[str, str]:
        """Each node's state by its name: `running`, or another word."""
        ...

    def removed(self, topology: Topology) -> Removed:
        """What of a lab is gone, though labtool didn't remove it."""
        ...

    def prepare(self, topology: Topology, console: Console) -> None:
        """Prepare what `ensure` and `start` need."""
        ...

    def ensure(
        self, topology: Topology, step: Step, machines: Sequence[Node] | None = None
    ) -> list[str]:
        """Bring machines, all if none are named, to where the roles can begin.

        Returns:
            Those touched.
        """
        ...

    def start(self, topology: Topology, machines: Sequence[Node]) -> Restarted:
        """Switch machines on."""
        ...

    def stop(self, topology: Topology, machines: Sequence[Node]) -> None:
        """Switch machines off."""
        ...

    def delete(self, lab: str) -> list[str]:
        """Remove what was made for a lab; return what its user must know of other things on it."""
        ...

    def remove(self, topology: Topology, node: Node) -> list[str]:
        """Remove one machine with all that is on it; return what was removed."""
        ...

    def execute(self, topology: Topology, node: Node, argv: Sequence[str]) -> Executed:
        """Run a command on a machine as root."""
        ...

    def argv(
        self, topology: Topology, node: Node, argv: Sequence[str], *, terminal: bool = False
    ) -> list[str]:
        """The command that runs a command on a machine with this process's own streams."""
        ...


def require_running(
    topology: Topology, provider: Provider, machines: Iterable[str], way: str = ""
) -> None:
    """Stop before work that takes machines which don't all run.

    Args:
        topology: the lab.
        provider: its machines.
        machines: the names of those that it takes.
        way: what else the user can do than start them.

    Raises:
        UsageError: one of them doesn't run.
    """
    states = provider.states(topology)
    if down := [name for name in machines if states.get(name, "running") != "running"]:
        raise UsageError(
            f"cannot reach {', '.join(down)} in lab {topology.name}: not running",
            next_step=f"{switch_on(topology, down)}{way}",
        )


def switch_on(topology: Topology, nodes: Sequence[str]) -> str:
    """What brings machines back: over SSH they are their owner's to switch, and not labtool's.

    There one that runs, and lets nobody in, looks as one that is off; a shell tells them apart.
    """
    if not topology.over_ssh:
        return f"labtool start {topology.name}"
    shell = f"labtool shell {topology.name} {nodes[0]}"
    return f"power on {listed(nodes)}, or check why SSH fails: {shell}"


def listed(names: Sequence[str]) -> str:
    """`m1, m2 and m3`."""
    return " and ".join(filter(None, [", ".join(names[:-1]), *names[-1:]]))


def refuse_anothers(name: str, provider: Provider, way: str) -> None:
    """Stop before a lab would take the place of another user's.

    Raises:
        UsageError: there is one; says whose.
    """
    if found := provider.others().get(name):
        raise UsageError(f"lab {name} already exists and is {found[0]}", next_step=way)
