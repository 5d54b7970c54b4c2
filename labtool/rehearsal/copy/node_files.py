"""Collects what one node of a copy gets from its original, and installs it."""

from __future__ import annotations

import shlex
from dataclasses import dataclass, field

from labtool.diagnosis.facts.model import ETCD
from labtool.diagnosis.facts.setup import NodeSetup
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.operations.etcd import start
from labtool.operations.restart import pods_and_units
from labtool.provision.host import uploads
from labtool.provision.providers import Provider
from labtool.provision.providers.files import run_with_input
from labtool.rehearsal.copy.translation import Translation


@dataclass(frozen=True)
class NodePair:
    """A node of a copy, and the node of the original that it is modeled on.

    Attributes:
        built: the copy's node as kubeadm left it.
    """

    topology: Topology
    node: Node
    built: NodeSetup
    original: NodeSetup
    translate: Translation


@dataclass
class Changes:
    """The changes to one node.

    Attributes:
        files: the text of each file to write, by path.
        commands: what to run afterwards, while the kubelet is stopped.
        static_pods: the components that must be restarted.
        differences: what cannot be copied, as sentences.
    """

    files: dict[str, str] = field(default_factory=dict)
    commands: list[list[str]] = field(default_factory=list)
    static_pods: set[str] = field(default_factory=set)
    differences: list[str] = field(default_factory=list)

    def copy_file(self, source: str, target: str) -> None:
        """Copy one of the node's own files, unless the target exists."""
        script = 'test -e "$2" || install -D -m 600 -- "$1" "$2"'
        self.commands.append(["sh", "-ec", script, "sh", source, target])


def install(provider: Provider, topology: Topology, node: Node, changes: Changes) -> None:
    """Apply the changes, and start the kubelet again."""
    # The API server stops before its etcd member, or it would wait for that.
    script = pods_and_units.remove_script(*sorted(changes.static_pods, reverse=True))
    lines = ["tar -xmf - -C /", *map(shlex.join, changes.commands)]
    lines.append("systemctl daemon-reload")
    if ETCD in changes.static_pods:
        lines.append(shlex.join(start.REJECT_PEERS))
    lines.append("systemctl start kubelet")
    files = {path.lstrip("/"): text.encode() for path, text in changes.files.items()}
    argv = ["sh", "-ec", f"{{ {script} }} </dev/null\n" + "\n".join(lines)]
    run_with_input(provider, topology, node, argv, uploads.as_tar(files, mode=0o600)).require(
        f"failed to install the original's files on {node.name} of lab {topology.name}",
        f"labtool delete {topology.name}",
    )
