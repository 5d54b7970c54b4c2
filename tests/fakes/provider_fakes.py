"""A fake provider for the tests that need no real nodes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.process import ExecResult
from labtool.provision.host.owners import Owner
from labtool.provision.providers.removed import Removed


@dataclass
class FakeProvider:
    """A provider whose nodes are running, and on which every command succeeds.

    Attributes:
        own_labs: the user's labs.
        foreign_labs: other users' labs, by name.
        state: the state of each node that is not running, by name.
        respond: returns the result of a command on a node.
    """

    own_labs: list[Topology] = field(default_factory=list)
    foreign_labs: dict[str, tuple[Owner, Topology]] = field(default_factory=dict)
    state: dict[str, str] = field(default_factory=dict)
    respond: Callable[[Node, Sequence[str]], ExecResult] = lambda _node, _argv: ExecResult(0, "")

    def labs(self) -> list[Topology]:
        return self.own_labs

    def other_users_labs(self) -> dict[str, tuple[Owner, Topology]]:
        return self.foreign_labs

    def names(self) -> list[str]:
        return [topology.name for topology in self.labs()]

    def states(self, topology: Topology) -> dict[str, str]:
        return {node.name: self.state.get(node.name, "running") for node in topology.nodes}

    def removed(self, topology: Topology) -> Removed:
        return Removed(tuple(n for n, state in self.states(topology).items() if state == "missing"))

    def execute(self, _: Topology, node: Node, argv: Sequence[str]) -> ExecResult:
        return self.respond(node, argv)
