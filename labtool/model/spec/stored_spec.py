"""Defines `StoredSpec`, the settings that a lab has. lab_spec.py describes each of them.

`LabSpec` validates a request against this host, such as that its files exist. A lab's settings must
stay readable if that no longer holds, and without the time that it takes to import pydantic.

The defaults stand for settings that are absent: a saved observation omits the private ones, and a
user's own cluster has only a few.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, fields
from typing import Any

from labtool.model import Json

Flags = dict[str, str]


@dataclass(frozen=True, slots=True)
class Ssh:
    """SSH access to existing hosts."""

    inventory: str = ""
    groups: dict[str, str] = field(default_factory=dict)
    accept_new: bool = False
    api: str = ""


@dataclass(frozen=True, slots=True)
class Vm:
    """The nodes that are virtual machines, and their sizes."""

    roles: tuple[str, ...] = ()
    cpus: int = 0
    memory: int = 0
    disk: int = 0


@dataclass(frozen=True, slots=True)
class Limits:
    """The resources that each container node may use. 0 is unlimited."""

    memory: int = 0
    cpus: float = 0
    processes: int = 0


@dataclass(frozen=True, slots=True)
class Calico:
    """Calico's routing between nodes."""

    routing: str = ""
    mtu: int = 0


@dataclass(frozen=True, slots=True)
class Port:
    """A node's port that is published on the host."""

    host_port: int
    node_port: int
    protocol: str
    node: str


@dataclass(frozen=True, slots=True)
class Mount:
    """A path of the host in the named nodes, or else in every Kubernetes node."""

    host_path: str
    node_path: str
    read_only: bool
    nodes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Network:
    """The requested IP family, CIDRs, DNS domain and isolation."""

    family: str = ""
    pods: str = ""
    services: str = ""
    nodes: str = ""
    domain: str = ""
    isolated: bool = False
    allow: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Pki:
    """Certificate settings."""

    algorithm: str = ""
    extra_sans: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class NodeSettings:
    """The settings of one node. `taints` and `runtime` are None if it has the lab's."""

    labels: dict[str, str] = field(default_factory=dict)
    taints: tuple[str, ...] | None = None
    kubelet_args: Flags = field(default_factory=dict)
    runtime: str | None = None


@dataclass(frozen=True, slots=True)
class Registry:
    """How nodes reach a container registry."""

    mirrors: tuple[str, ...] = ()
    ca: str = ""
    plain_http: bool = False
    skip_verify: bool = False
    credentials: str = ""


@dataclass(frozen=True, slots=True)
class Proxy:
    """The HTTP proxies through which nodes pull images."""

    http: str = ""
    https: str = ""
    credentials: str = ""
    no_proxy: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Discovered:
    """The discovered settings of a user's own cluster. They are empty for a lab.

    Attributes:
        workloads: the location of each DaemonSet or Deployment that labtool knows, by component.
        units: each node's systemd units.
        flags: the flags of each node's components.
        layouts: the fields of each node's `NodeLayout`.
        local_proxies: the fields of each node's `LocalProxy`, if it has one.
        dns_cache_addresses: those on which NodeLocal DNSCache serves each node, if known.
        blank_hosts: the hosts of the inventory's control-plane group that have not joined.
    """

    workloads: dict[str, str] = field(default_factory=dict)
    etcd_members: tuple[str, ...] = ()
    units: dict[str, list[str]] = field(default_factory=dict)
    flags: dict[str, dict[str, Flags]] = field(default_factory=dict)
    layouts: dict[str, Json] = field(default_factory=dict)
    local_proxies: dict[str, Json] = field(default_factory=dict)
    has_dns_cache: bool = False
    dns_cache_addresses: tuple[str, ...] = ()
    blank_hosts: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class StoredSpec:
    """The settings of lab.yaml that a lab stores. The last two fields are not among them.

    Attributes:
        control_plane_endpoint: what `verify` found in the configuration of a kubeadm cluster.
    """

    name: str = ""
    topology: str = ""
    provider: str = "docker"
    ssh: Ssh = field(default_factory=Ssh)
    vm: Vm = Vm()
    limits: Limits = Limits()
    blank: bool = False
    stock: bool = False
    kubernetes: str = ""
    cni: str = "none"
    calico: Calico = Calico()
    runtime: str = "containerd"
    proxy_mode: str = ""
    addons: tuple[str, ...] = ()
    network_policies: str = "none"
    api_port: int = 0
    lb: int = 1
    node_names: dict[str, str] = field(default_factory=dict)
    ports: tuple[Port, ...] = ()
    mounts: tuple[Mount, ...] = ()
    network: Network = Network()
    pki: Pki = Pki()
    overrides: str = ""
    patience: int = 1
    extra_args: dict[str, Flags] = field(default_factory=dict)
    extra_volumes: dict[str, list[Json]] = field(default_factory=dict)
    kubelet_config: Json = field(default_factory=dict)
    kube_proxy_config: Json = field(default_factory=dict)
    nodes: dict[str, NodeSettings] = field(default_factory=dict)
    feature_gates: dict[str, bool] = field(default_factory=dict)
    images: tuple[str, ...] = ()
    registries: dict[str, Registry] = field(default_factory=dict)
    proxy: Proxy = Proxy()
    control_plane_endpoint: str = ""
    discovered: Discovered = field(default_factory=Discovered)

    def node(self, name: str) -> NodeSettings:
        """Return the settings of the node with this name."""
        return self.nodes.get(name, NodeSettings())

    def as_dict(self) -> Json:
        """Return a copy of the settings as JSON data, with the keys of lab.yaml."""
        data: Json = json.loads(json.dumps(asdict(self)))
        discovered = data.pop("discovered")
        if not self.control_plane_endpoint:
            del data["control_plane_endpoint"]
        if self.discovered == Discovered():
            return data
        return {
            "provider": self.provider,
            "ssh": {"inventory": self.ssh.inventory, "api": self.ssh.api},
            "patience": self.patience,
            "cni": self.cni,
            "nodes": {name: {"runtime": node.runtime} for name, node in self.nodes.items()},
            **discovered,
        }

    @classmethod
    def from_dict(cls, data: Mapping[str, Any]) -> StoredSpec:
        """Build the settings from the output of `as_dict`, without validating their values."""
        values = {**data, "discovered": _build(Discovered, data)}
        for name, kind in _SECTIONS.items():
            values[name] = _build(kind, data.get(name, {}))
        for name, kind in _LISTS.items():
            values[name] = [_build(kind, item) for item in data.get(name, ())]
        for name, kind in _MAPPINGS.items():
            values[name] = {key: _build(kind, item) for key, item in data.get(name, {}).items()}
        return _build(cls, values)


_SECTIONS: dict[str, type] = {
    "ssh": Ssh, "vm": Vm, "limits": Limits, "calico": Calico, "network": Network, "pki": Pki,
    "proxy": Proxy,
}  # fmt: skip
_LISTS: dict[str, type] = {"ports": Port, "mounts": Mount}
_MAPPINGS: dict[str, type] = {"nodes": NodeSettings, "registries": Registry}


def _build[Section](kind: type[Section], data: Mapping[str, Any]) -> Section:
    """Build a dataclass from the keys that it knows, with tuples in place of lists."""
    names = {known.name for known in fields(kind)}  # type: ignore[arg-type]
    return kind(
        **{k: tuple(v) if isinstance(v, list) else v for k, v in data.items() if k in names}
    )
