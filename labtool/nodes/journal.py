"""Nodes being added or removed, recorded until that is done: the same command resumes."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Any

from labtool.errors import UsageError
from labtool.plan.components import Role
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.state import operations
from labtool.state.operations import Kind


class Verb(StrEnum):
    """The kind of change."""

    ADD = "add"
    REMOVE = "remove"
    REPLACE = "replace"


@dataclass(frozen=True, slots=True)
class NodeChange:
    """A change that has begun.

    Attributes:
        nodes: those that come or go, as they will be or were.
        gone: of a replacement: the old machine is no more, and what there is, is new.
        kept: of a replacement: what people had made of the node (labtool.nodes.node_objects).
    """

    verb: Verb
    nodes: tuple[Node, ...]
    gone: bool = False
    kept: dict[str, Any] = field(default_factory=dict)

    @property
    def names(self) -> str:
        """The nodes, in words."""
        return ", ".join(n.name for n in self.nodes)


def read(topology: Topology) -> NodeChange | None:
    """The change that is under way in a lab."""
    found = operations.find(topology.name, Kind.NODES)
    if found is None:
        return None
    kept = found.data
    nodes = tuple(
        Node(**{**n, "role": Role(n["role"]), "listeners": tuple(n["listeners"])})
        for n in kept["nodes"]
    )
    return NodeChange(Verb(kept["verb"]), nodes, kept["gone"], kept.get("kept", {}))


def write(topology: Topology, change: NodeChange) -> NodeChange:
    """Keep a change, or how far it is."""
    operations.keep(topology.name, Kind.NODES, asdict(change))
    return change


def end(topology: Topology) -> None:
    """Forget it, and what had begun with a member of etcd that went: it is done."""
    operations.end(topology.name, Kind.MEMBER)
    operations.end(topology.name, Kind.NODES)


def beside(topology: Topology, name: str) -> frozenset[Kind]:
    """What may be unfinished where a node goes: also the replacement of its own member of etcd."""
    half = operations.find(topology.name, Kind.MEMBER)
    own = {Kind.MEMBER} if half and half.data["member"] == name else set()
    return frozenset({Kind.NODES, *own})


def with_all(topology: Topology) -> Topology:
    """The lab with those nodes too that are on their way, as far as that can be read."""
    try:
        found = read(topology)
    except UsageError:  # whoever switches machines off and on must not fail for that
        return topology
    known = {n.name for n in topology.nodes}
    more = [n for n in (found.nodes if found else ()) if n.name not in known]
    return replace(topology, nodes=(*topology.nodes, *more))


def refuse_other(topology: Topology, found: NodeChange, asked: str) -> UsageError:
    """The error where another change than the one that was asked for has begun."""
    under_way = operations.find(topology.name, Kind.NODES)
    steps = [under_way.resume_command] if under_way else []
    if found.verb is Verb.ADD:
        steps.append(f"or undo it: labtool node remove {topology.name} {found.nodes[0].name}")
    return UsageError(
        f"lab {topology.name} has an unfinished node change: {found.verb.value} {found.names}",
        cause=f"requested: {asked}",
        next_step="   ".join(steps),
    )
