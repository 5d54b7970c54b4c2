"""One node's facts, with the queries and the constructor that all findings about a node share."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from labtool.diagnosis import commands
from labtool.diagnosis.facts.model import API, ETCD, KUBELET, Part
from labtool.diagnosis.facts.observation import NodeFacts, Observation
from labtool.diagnosis.facts.parsing import mapping
from labtool.diagnosis.facts.parts import certificates_dir
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.model import Json
from labtool.model.flags import parse_flags
from labtool.model.plan.components import Component, RunsAs
from labtool.model.plan.node import Node
from labtool.model.plan.node_layout import LocalProxy, NodeLayout, layout_of, local_proxy
from labtool.model.plan.topology import Topology

# The file that kubeadm writes from its ConfigMap. `NodeView.layout` has the one in use.
KUBELET_CONFIG = NodeLayout.kubelet_config


@dataclass(frozen=True)
class NodeView:
    """A node of a lab, and what was observed on it."""

    topology: Topology
    node: Node
    facts: NodeFacts
    observation: Observation

    @property
    def name(self) -> str:
        """The node's name."""
        return self.node.name

    @functools.cached_property
    def runtime(self) -> str:
        """The name of the node's container runtime, as a component."""
        return self.topology.runtime(self.name).unit

    @functools.cached_property
    def layout(self) -> NodeLayout:
        """The paths that are in use on the node, and whether Kubespray manages it."""
        return layout_of(self.topology, self.node)

    @property
    def certificates_dir(self) -> str:
        """The directory of the control plane's certificates."""
        return certificates_dir(self.topology, self.node)

    @functools.cached_property
    def proxy(self) -> LocalProxy | None:
        """The static pod through which the node reaches the API servers, if any."""
        return local_proxy(self.topology, self.node)

    @property
    def api_url(self) -> str:
        """The server that the node's kubelet should use."""
        return f"https://{self.layout.local_api or self.topology.endpoint}"

    @functools.cached_property
    def unit_files(self) -> dict[str, str]:
        """The component of each configuration or environment file that a unit reads, by path."""
        layout = self.layout
        kubelet = dict.fromkeys((layout.kubelet_config, *layout.kubelet_environment), KUBELET)
        files = kubelet | dict.fromkeys(layout.etcd_environment, ETCD)
        return {path: name for path, name in files.items() if name in self.components}

    @functools.cached_property
    def components(self) -> dict[str, Component]:
        """The components that the node should run, by name."""
        planned = self.topology.components(self.node)
        return {c.name: c for c in planned if c.runs_as is not RunsAs.ENGINE}

    @functools.cached_property
    def changed_files(self) -> dict[str, Json]:
        """The deployed files that are missing or modified, by path."""
        return {row["path"]: row for row in (self.facts.drift or {}).get("files", ())}

    @functools.cached_property
    def stored(self) -> Json:
        """The configuration that kubeadm stored in the cluster. Empty if it is unknown."""
        if self.observation.api and self.observation.api.stored:
            return self.observation.api.stored
        copies = (facts.stored for facts in self.observation.nodes.values())
        texts = next((copy for copy in copies if copy.get("cluster")), {})
        return {kind: mapping(text) for kind, text in texts.items()}

    @property
    def peers(self) -> list[NodeView]:
        """The other nodes that were observed."""
        return [v for v in node_views(self.topology, self.observation) if v.name != self.name]

    @property
    def nodes(self) -> dict[str, Json]:
        """The cluster's Nodes, by name. Empty if they are unknown."""
        return (self.observation.api and self.observation.api.nodes) or {}

    def trusts(self, peer: NodeView) -> bool:
        """Return whether a repair may take files from a node. Workers run the users' pods."""
        return API in peer.components or self.node.role is peer.node.role

    def age(self, path: str) -> float:
        """Return the seconds since a configuration file was modified."""
        return float(self.facts.time - (self.facts.files or {}).get(path, {}).get("modified", 0))

    def is_new(self, path: str) -> bool:
        """Return whether a configuration file was modified after the node was set up."""
        return self.age(path) < self.facts.time - self.facts.joined

    @functools.cached_property
    def kubelet_config(self) -> Json:
        """The top-level fields of the kubelet's configuration file and its drop-ins."""
        main, directory = self.layout.kubelet_config, self.layout.kubelet_config_dir
        drop_ins = [path for path in self.facts.files or () if path.startswith(f"{directory}/")]
        files = (mapping(self.facts.text(path)) for path in (main, *drop_ins))
        return {field: value for file in files for field, value in file.items()}

    def flags(self, component: str) -> dict[str, str]:
        """Return the flags of a component's running process. Callers must not change them."""
        return self._flags.get(component, {})

    @functools.cached_property
    def _flags(self) -> dict[str, dict[str, str]]:
        processes = {name: self.facts.process(name) for name in self.facts.components}
        return {name: parse_flags(process.get("argv", ())) for name, process in processes.items()}

    def has_address(self, address: str) -> bool:
        """Return whether an interface has an address, such as that of a node-local DNS cache."""
        # In IPVS mode, every node has the addresses of all Services on this interface.
        interfaces = (
            i for name, i in (self.facts.interfaces or {}).items() if name != "kube-ipvs0"
        )
        return any(own.startswith(f"{address}/") for i in interfaces for own in i["addresses"])

    def fails_to_connect(self, component: str) -> bool:
        """Return whether the node's test of a connection to a component failed."""
        return any(t["error"] for t in self.facts.connections if t["component"] == component)

    def readers(self, path: str) -> list[str]:
        """Return the components whose manifest, configuration or flags refer to a file."""
        return [
            name
            for name, text in self._settings
            if path in text and re.search(rf"{re.escape(path)}(?![\w./-])", text)
        ]

    @functools.cached_property
    def _settings(self) -> list[tuple[str, str]]:
        """Pairs of a component and the text of one of its files, followed by its flags' values."""
        files = [(component.where, name) for name, component in self.components.items()]
        return [
            (name, f"{self.facts.text(path)} {' '.join(self.flags(name).values())}")
            for path, name in (*files, *self.unit_files.items())
        ]

    def finding(
        self,
        id_: str,
        weight: Weight,
        what: str,
        affects: Iterable[str | Part],
        shown_by: str,
        **more: Any,
    ) -> Finding:
        """Return a finding that affects components on this node, and that a shell command shows."""
        parts = (part if isinstance(part, Part) else Part(part, self.name) for part in affects)
        unique = tuple(dict.fromkeys(parts))
        more.setdefault("command", self.shell(shown_by))
        return Finding(id_, weight, what, unique, self.name, **more)

    def missing_file(
        self,
        path: str,
        affects: Iterable[str | Part],
        terms: tuple[str, ...],
        weight: Weight = Weight.DEFECT,
    ) -> Finding:
        """Return the finding for a file that the node should have."""
        what, command = f"{path} on {self.name} is missing", f"ls -l {path}"
        return self.finding("file-missing", weight, what, affects, command, terms=terms, file=path)

    def missing_input(self, file: str, field: str, path: str, affects: Iterable[str]) -> Finding:
        """Return the finding for a setting that names a path which does not exist."""
        return self.finding(
            "input-missing",
            Weight.DEFECT,
            f"{field} in {file} on {self.name} names {path}, which does not exist",
            affects,
            f"ls -l {path}",
            terms=(path,),
            file=file,
            field=field,
            actual=path,
        )

    def shell(self, command: str) -> str:
        """Return the command that runs another on this node."""
        return commands.shell(self.topology, self.name, command)


def node_views(topology: Topology, observation: Observation) -> list[NodeView]:
    """Return a view of each node that was observed."""
    return list(observation.cached(_views, topology))


def _views(topology: Topology, observation: Observation) -> list[NodeView]:
    observed = (node for node in topology.nodes if node.name in observation.nodes)
    return [NodeView(topology, n, observation.nodes[n.name], observation) for n in observed]
