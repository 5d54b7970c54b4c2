"""Keeps add-ons from the ports of programs that a machine's owner runs.

The pod network passes a host port on before the machine's own programs see a packet: a web server
there would be cut off, and nothing would say so.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from labtool import parallel
from labtool.errors import UsageError
from labtool.machines import Provider
from labtool.plan.addons import AddOn
from labtool.plan.node import Node
from labtool.plan.topology import Topology


def refuse_known(topology: Topology, add_ons: Collection[AddOn]) -> None:
    """Stop before a new lab is made for an add-on whose port was taken when its machines were seen.

    Raises:
        UsageError: names machines and ports.
    """
    ports = _ports(add_ons)
    _refuse(
        add_ons, {n: {p for p in ports if f"tcp {p}" in n.listeners} for n in _takers(topology)}
    )


def refuse_taken(topology: Topology, provider: Provider, add_ons: Collection[AddOn]) -> None:
    """Stop before an add-on takes a port that something listens on now.

    Raises:
        UsageError: names machines and ports.
    """
    ports = _ports(add_ons)
    if not ports or not topology.over_ssh:
        return  # machines that labtool made run nothing but the lab
    wanted = " or ".join(f"sport = :{port}" for port in ports)

    def taken(node: Node) -> set[int]:
        lines = provider.execute(topology, node, ["ss", "-Hltn", wanted]).output.splitlines()
        return {int(line.split()[3].rpartition(":")[2]) for line in lines}

    nodes = _takers(topology)
    _refuse(add_ons, dict(zip(nodes, parallel.each(taken, nodes), strict=True)))


def _ports(add_ons: Collection[AddOn]) -> list[int]:
    return [port for one in add_ons for port in one.host_ports]


def _takers(topology: Topology) -> tuple[Node, ...]:
    """The nodes whose ports lead to pods of add-ons."""
    return topology.workers or topology.masters


def _refuse(add_ons: Collection[AddOn], taken: Mapping[Node, Collection[int]]) -> None:
    if not any(taken.values()):
        return
    names = ", ".join(one.name for one in add_ons if one.host_ports)
    raise UsageError(
        f"add-on {names} needs host ports that are already in use",
        cause="\n".join(
            f"{node.machine}: {', '.join(map(str, sorted(ports)))}"
            for node, ports in taken.items()
            if ports
        ),
        next_step="free the ports and retry, or omit the add-on",
    )
