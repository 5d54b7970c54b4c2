"""Records an unfinished `labtool node add`, `remove` or `replace` in the lab's state directory.

Repeating an interrupted command reads this record, the journal, and resumes the change.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Any

from pydantic import TypeAdapter

from labtool.errors import UsageError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import operations
from labtool.model.state.operations import OperationKind


class Verb(StrEnum):
    """The kind of change."""

    ADD = "add"
    REMOVE = "remove"
    REPLACE = "replace"


@dataclass(frozen=True, slots=True)
class NodeChange:
    """A node change in progress. The field names are keys in the journal file.

    Attributes:
        nodes: the nodes being added, removed or replaced.
        gone: for a replacement, whether the old node has been removed. If so, any container with
            its name is the new one.
        kept: for a replacement, the user's settings from the old Node object (see
            labtool.operations.nodes.node_objects).
    """

    verb: Verb
    nodes: tuple[Node, ...]
    gone: bool = False
    kept: dict[str, Any] = field(default_factory=dict)

    @property
    def names(self) -> str:
        """The comma-separated node names."""
        return ", ".join(n.name for n in self.nodes)


def read(topology: Topology) -> NodeChange | None:
    """Return the lab's unfinished node change, if any."""
    operation = operations.find(topology.name, OperationKind.NODES)
    return TypeAdapter(NodeChange).validate_python(operation.data) if operation else None


def write(topology: Topology, change: NodeChange) -> NodeChange:
    """Record a change and its progress."""
    operations.record(topology.name, OperationKind.NODES, asdict(change))
    return change


def clear(topology: Topology) -> None:
    """Clear the finished change, and any unfinished replacement of its etcd member."""
    operations.finish(topology.name, OperationKind.MEMBER)
    operations.finish(topology.name, OperationKind.NODES)


def allowed_operations(topology: Topology, name: str) -> frozenset[OperationKind]:
    """Return the kinds of unfinished operation that do not block a node's removal.

    These are node changes and a replacement of that node's own etcd member.
    """
    replacement = operations.find(topology.name, OperationKind.MEMBER)
    own = {OperationKind.MEMBER} if replacement and replacement.data["member"] == name else set()
    return frozenset({OperationKind.NODES, *own})


def with_pending_nodes(topology: Topology) -> Topology:
    """Return the topology including nodes in transition, if the journal is readable."""
    try:
        change = read(topology)
    except UsageError:  # an unreadable journal must not break `stop` and `start`
        return topology
    known = {n.name for n in topology.nodes}
    changing = change.nodes if change else ()
    pending = [node for node in changing if node.name not in known]
    return replace(topology, nodes=(*topology.nodes, *pending))


def conflict_error(topology: Topology, unfinished: NodeChange, requested: str) -> UsageError:
    """Build the error for a request that conflicts with an unfinished change."""
    operation = operations.find(topology.name, OperationKind.NODES)
    steps = [operation.resume_command] if operation else []
    if unfinished.verb is Verb.ADD:
        steps.append(f"or undo it: labtool node remove {topology.name} {unfinished.nodes[0].name}")
    return UsageError(
        f"lab {topology.name} has an unfinished node change: "
        f"{unfinished.verb.value} {unfinished.names}",
        cause=f"requested: {requested}",
        next_step="   ".join(steps),
    )
