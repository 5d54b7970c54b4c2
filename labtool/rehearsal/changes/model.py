"""Defines a planned change, and the cluster for which it is planned."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

from labtool.console import summarize
from labtool.diagnosis import examine
from labtool.diagnosis.facts.model import HOST
from labtool.diagnosis.findings.node_view import NodeView, node_views
from labtool.diagnosis.plans.actions import Action
from labtool.diagnosis.plans.model import NoRepairError
from labtool.model.plan.node import Node
from labtool.model.plan.node_layout import is_from_kubespray
from labtool.rehearsal.original import Original

ADMIN = "/etc/kubernetes/admin.conf"
# Only the node on which `kubeadm init` ran has this file.
SUPER_ADMIN = "/etc/kubernetes/super-admin.conf"


@dataclass(frozen=True)
class Block:
    """The actions of one paste, in order."""

    title: str
    actions: Sequence[Action]


@dataclass(frozen=True)
class Change:
    """Its blocks, what the user must know before and after them, and the nodes that it adds."""

    title: str
    blocks: Sequence[Block]
    before: Sequence[str] = ()
    after: Sequence[str] = ()
    new_nodes: Sequence[Node] = ()


@dataclass(frozen=True)
class Cluster:
    """A cluster as planners see it. They raise `NoRepairError` if a change is not safe."""

    original: Original

    @cached_property
    def views(self) -> dict[str, NodeView]:
        """The observed nodes, by name."""
        views = node_views(self.original.topology, self.original.observation)
        return {view.name: view for view in views}

    @property
    def masters(self) -> list[NodeView]:
        """The observed control-plane nodes."""
        return [self.views[n.name] for n in self.original.topology.masters if n.name in self.views]

    def require_health(self) -> None:
        """Refuse unless every control-plane node was read, and nothing has failed."""
        read = self.views.keys() & self.original.setup.nodes.keys()
        if unread := [n.name for n in self.original.topology.masters if n.name not in read]:
            raise NoRepairError(f"labtool could not read the control plane on {summarize(unread)}")
        for cause in examine.replay(self.original.as_inspection()).causes:
            if cause.component != HOST:
                raise NoRepairError(
                    self.original.caveat(cause) or f"the cluster has a fault: {cause.what}"
                )

    def require_kubeadm(self, alternative: str) -> None:
        """Refuse if Kubespray's next run would undo the change."""
        if is_from_kubespray(self.original.topology):
            raise NoRepairError(f"Kubespray manages this cluster, so {alternative}")
