"""Defines `Topology`, the complete plan of a lab.

labtool.model.plan.planning builds it before anything is created, and other code only reads it. Its
addresses are static, which lets the cluster survive restarts.
"""

from __future__ import annotations

import json
import shlex
from dataclasses import asdict, dataclass, field, replace
from typing import Any, ClassVar

from labtool.errors import NewerFormatError, PreflightError, UsageError
from labtool.model.plan import capabilities
from labtool.model.plan.capabilities import Capabilities, Feature
from labtool.model.plan.component_types import CLUSTER, Component, Role
from labtool.model.plan.migrations import TOPOLOGY
from labtool.model.plan.node import (
    NODE_PROXY_ENDPOINT,
    Node,
    initial_cluster,
)
from labtool.model.spec import addon_names, networks, node_names
from labtool.model.spec.stored_spec import StoredSpec
from labtool.model.spec.versions import Versions
lazy from labtool.model.plan.addons import ADD_ONS, AddOn
lazy from labtool.model.plan.cni import NETWORKS, PodNetwork
lazy from labtool.model.plan.components import COMPONENTS
lazy from labtool.model.plan.listeners import configured
lazy from labtool.model.plan.runtimes import CRI_O, KNOWN, RUNTIMES, Runtime
lazy from labtool.model.spec import settings
lazy from labtool.model.spec.component_config import effective_flags
lazy from labtool.model.spec.node_settings import CONTROL_PLANE_TAINT
lazy from labtool.model.spec.vm import includes_role

EXAM_IMAGES = ("docker.io/library/busybox:latest", "docker.io/library/nginx:latest")


@dataclass(frozen=True, slots=True)
class Topology:
    """A lab's nodes, addresses and settings. `as_dict` and `from_dict` serialize it.

    What only some jobs need is in functions that take a topology, such as those of api_urls.py.

    In a dual-stack lab, `subnet`, `gateway`, `pod_cidr` and `service_cidr` each hold two
    comma-separated values, primary first (see labtool.model.spec.networks). All other addresses are
    in the primary IP family.

    Attributes:
        spec: the user's configuration, with defaults filled in.
        subnet: the node subnet. `gateway` is its first address.
        endpoint: the `address:port` that nodes use to reach the API.
        api_port: the API's port on the host's 127.0.0.1, or 0 if there is a virtual IP.
        api_sans: the subject alternative names of the API server certificate.
        virtual_address: the API's virtual IP. Empty without two load balancers or kube-vip.
        etcd_initial_cluster: the original etcd members, in `--initial-cluster` format.
        host_address: the user's computer as nodes reach it, with one value per IP family. Empty in
            SSH labs and in labs of earlier releases.
        all_node_addresses: NodePorts respond on every address of a node. False in labs of earlier
            releases, and on SSH hosts, which may have public addresses.
        registry_port: the registry add-on's port on the host's 127.0.0.1, or 0.
        own_addons: each `addon_directory.Record` of the user's own add-ons, by name.
        exam_images: an exam's add-on set has preloaded `EXAM_IMAGES`.
        shared_volume: all Kubernetes nodes mount one Docker volume, for ReadWriteMany claims. False
            in labs of earlier releases, and in labs with VMs or SSH hosts.
        mtu: the node network's MTU if it was below 1500 when the lab was planned, or else 0.
    """

    name: str
    spec: StoredSpec
    versions: Versions
    nodes: tuple[Node, ...]
    subnet: str
    gateway: str
    pod_cidr: str
    service_cidr: str
    api_service_address: str
    dns_address: str
    domain: str
    endpoint: str
    api_port: int
    api_sans: tuple[str, ...]
    cgroup_version: int
    nameservers: tuple[str, ...]
    virtual_address: str = ""
    etcd_initial_cluster: str = ""
    mtu: int = 0
    host_address: str = ""
    all_node_addresses: bool = False
    registry_port: int = 0
    own_addons: dict[str, dict[str, Any]] = field(default_factory=dict)
    exam_images: bool = False
    shared_volume: bool = False
    # False for a user's own cluster, which has no state directory and must not be changed.
    is_lab: ClassVar[bool] = True
    # Whether commands reach the nodes through an inventory, instead of a lab's name.
    has_inventory: ClassVar[bool] = False

    # Groups of nodes

    @property
    def masters(self) -> tuple[Node, ...]:
        """The control-plane nodes. Cluster objects are applied from the first one."""
        return self._nodes_with_role(Role.MASTER)

    @property
    def workers(self) -> tuple[Node, ...]:
        """The worker nodes."""
        return self._nodes_with_role(Role.WORKER)

    @property
    def etcd_nodes(self) -> tuple[Node, ...]:
        """The nodes that run only etcd. A lab with stacked etcd has none."""
        return self._nodes_with_role(Role.ETCD)

    @property
    def balancers(self) -> tuple[Node, ...]:
        """The load balancer nodes. A lab created with one control-plane node has none."""
        return self._nodes_with_role(Role.LOAD_BALANCER)

    @property
    def cluster_nodes(self) -> tuple[Node, ...]:
        """The nodes that run a kubelet."""
        return tuple(n for n in self.nodes if n.role in CLUSTER)

    @property
    def expected_nodes(self) -> tuple[Node, ...]:
        """The nodes that labtool joins to the cluster. The user may not have joined the others."""
        return tuple(filter(self.expects, self.nodes))

    def expects(self, node: Node) -> bool:
        """Return whether a node is one of `expected_nodes`."""
        return self.creates_cluster and node.role in CLUSTER

    @property
    def vm_nodes(self) -> tuple[Node, ...]:
        """The nodes that are virtual machines."""
        return tuple(n for n in self.nodes if self.capabilities(n).virtual_hardware)

    @property
    def cri_o_nodes(self) -> tuple[Node, ...]:
        """The nodes that run CRI-O."""
        return tuple(n for n in self.cluster_nodes if self.runtime(n.name) is CRI_O)

    @property
    def groups(self) -> dict[str, tuple[Node, ...]]:
        """The nodes by Ansible inventory group."""
        return {
            "masters": self.masters,
            "workers": self.workers,
            "etcd": self.etcd_members,
            "load_balancers": self.balancers,
            "node_proxies": self.api_proxies if self.node_proxy else (),
            "bootstrap": self.masters[:1],
        }

    def _nodes_with_role(self, role: Role) -> tuple[Node, ...]:
        return tuple(n for n in self.nodes if n.role is role)

    # Names

    @property
    def selector(self) -> str:
        """The arguments that select this cluster in a command, such as `labtool status`."""
        return f"-i {shlex.quote(self.name)}" if self.has_inventory else self.name

    @property
    def context(self) -> str:
        """The kubeconfig context's name."""
        return f"labtool-{self.name}"

    @property
    def node_names(self) -> dict[str, str]:
        """The custom node names, by default name. Some may belong to no current node."""
        return dict(self.spec.node_names)

    def default_name(self, node: Node) -> str:
        """Return the name that a node would have without `node_names`, such as `m1`."""
        return node_names.default_of(self.node_names, node.name)

    def node_name(self, name: str) -> str:
        """Return a node's actual name, given that name, its container's name or its default name.

        Any other text is returned unchanged.
        """
        matches = (n.name for n in self.nodes if name in {n.name, n.machine})
        return next(matches, node_names.resolve(self.node_names, name))

    def node(self, name: str) -> Node:
        """Return the node with this name, in any form that `node_name` accepts.

        Raises:
            PreflightError: there is no such node. The error lists the available ones.
        """
        for node in self.nodes:
            if node.name == self.node_name(name):
                return node
        available = ", ".join(n.name for n in self.nodes)
        raise PreflightError(
            f"lab {self.name} has no node {name!r}", cause=f"available nodes: {available}"
        )

    # The kind of lab, and what labtool can do with it

    @property
    def over_ssh(self) -> bool:
        """Whether the lab runs on existing hosts that are reached over SSH."""
        return self.spec.provider == "ssh"

    @property
    def blank(self) -> bool:
        """Whether labtool only prepares the nodes, and the user runs kubeadm."""
        return self.spec.blank

    @property
    def stock(self) -> bool:
        """Whether labtool creates the cluster by running kubeadm with its default settings."""
        return self.spec.stock

    @property
    def by_kubeadm(self) -> bool:
        """Whether kubeadm, not labtool, writes the cluster's keys and configuration."""
        return self.blank or self.stock

    @property
    def has_containers(self) -> bool:
        """Whether each node has a container, which labtool can start, stop and recreate."""
        return not self.over_ssh

    @property
    def shares_host(self) -> bool:
        """Whether the nodes use this host's kernel, CPUs, disk, DNS servers and address space."""
        return not self.over_ssh

    @property
    def owns_nodes(self) -> bool:
        """Whether the nodes exist only for the lab, so that no name, port or file is the user's."""
        return not self.over_ssh

    @property
    def owns_pki(self) -> bool:
        """Whether labtool issues the cluster's keys. Otherwise it copies the CAs from a node."""
        return not self.by_kubeadm

    @property
    def configures_cluster(self) -> bool:
        """Whether labtool deploys, and has a record of, the components' files and objects."""
        return not self.by_kubeadm

    @property
    def creates_cluster(self) -> bool:
        """Whether `create` builds the cluster. Otherwise it may be incomplete, or not exist yet."""
        return not self.blank

    def capabilities(self, node: Node) -> Capabilities:
        """Return what labtool can do with a node."""
        if self.over_ssh:
            return capabilities.SSH_HOST
        if not self.spec.vm.roles:
            return capabilities.CONTAINER
        is_vm = includes_role(self.spec.vm.roles, node.role)
        return capabilities.VIRTUAL_MACHINE if is_vm else capabilities.CONTAINER

    def supports(self, feature: Feature) -> bool:
        """Return whether a feature works in this lab."""
        return feature not in self._unsupported

    def require(self, feature: Feature, **details: str) -> None:
        """Raise UsageError unless a feature works in this lab. `details` completes the message."""
        if texts := self._unsupported.get(feature):
            what, next_step = (text.format(lab=self.name, **details) for text in texts)
            raise UsageError(what, next_step=next_step)

    @property
    def _unsupported(self) -> dict[Feature, tuple[str, str]]:
        if self.blank:
            kind = "blank"
        elif self.stock:
            kind = "stock"
        else:
            kind = self.spec.provider
        return capabilities.UNSUPPORTED.get(kind, {})

    # Load balancing

    @property
    def node_proxy(self) -> bool:
        """Whether each Kubernetes node reaches the API through its own HAProxy."""
        return self.endpoint == NODE_PROXY_ENDPOINT

    @property
    def has_kube_vip(self) -> bool:
        """Whether labtool runs kube-vip, so that the control-plane nodes share the virtual IP."""
        return addon_names.KUBE_VIP in self.spec.addons

    @property
    def api_proxies(self) -> tuple[Node, ...]:
        """The nodes that run HAProxy."""
        return self.cluster_nodes if self.node_proxy else self.balancers

    # etcd

    @property
    def etcd_external(self) -> bool:
        """Whether etcd runs on dedicated nodes instead of the control-plane nodes."""
        return bool(self.etcd_nodes)

    @property
    def etcd_members(self) -> tuple[Node, ...]:
        """The nodes that run etcd: the dedicated ones, or else the control-plane nodes."""
        return self.etcd_nodes or self.masters

    # Networking

    @property
    def families(self) -> tuple[str, ...]:
        """The lab's IP families, primary first."""
        return networks.families(self.pod_cidr)

    @property
    def loopback(self) -> str:
        """The loopback address that node-local components listen on."""
        return networks.LOOPBACK[self.families[0]]

    @property
    def cni(self) -> PodNetwork:
        """The lab's CNI plugin."""
        return NETWORKS[self.spec.cni]

    @property
    def pod_network(self) -> str:
        """The name of the component that provides the pod network, or "" if there is none."""
        return self.cni.component

    @property
    def has_pod_network(self) -> bool:
        """Whether pods should have a network, even if labtool does not know the CNI plugin."""
        return bool(self.pod_network)

    @property
    def policy_enforcer(self) -> str:
        """The name of the component that enforces NetworkPolicies, or "" if none does."""
        if self.cni.enforces_policies or not self.pod_network:
            return self.pod_network
        wanted = self.spec.network_policies != "none" and not self.blank
        return "kube-network-policies" if wanted and self.versions.kube_network_policies else ""

    # Add-ons and images

    @property
    def addons(self) -> tuple[AddOn, ...]:
        """The installed built-in add-ons."""
        return tuple(ADD_ONS[name] for name in self.spec.addons)

    @property
    def addon_names(self) -> tuple[str, ...]:
        """The names of the installed add-ons, including the user's own."""
        return (*self.spec.addons, *self.own_addons)

    @property
    def images(self) -> list[str]:
        """The images to preload: those of lab.yaml, of the user's own add-ons and for exams."""
        needed = (image for record in self.own_addons.values() for image in record["images"])
        for_exams = EXAM_IMAGES if self.exam_images else ()
        return list(dict.fromkeys((*self.spec.images, *needed, *for_exams)))

    @property
    def lacks_exam_images(self) -> bool:
        """Whether a pod of nginx or busybox needs a registry."""
        return not set(EXAM_IMAGES).issubset(self.images)

    @property
    def registry(self) -> str:
        """The registry add-on's name in image references, or "" if it is not installed."""
        return f"localhost:{self.registry_port}" if self.registry_port else ""

    # Settings and components of nodes

    @property
    def patience(self) -> int:
        """The multiplier for all timeouts that involve the lab's nodes."""
        return self.spec.patience

    def runtime(self, node: str) -> Runtime:
        """Return the container runtime of the node with this name."""
        return KNOWN[self.spec.node(node).runtime or self.spec.runtime]

    @property
    def cgroup_driver(self) -> str:
        """The driver for the kubelet and runc. In a container, `systemd` requires cgroup v2."""
        return "systemd" if self.cgroup_version == 2 else "cgroupfs"  # noqa: PLR2004

    def default_taints(self, node: Node) -> tuple[str, ...]:
        """Return the taints of a node for which lab.yaml lists none."""
        dedicated = node.role is Role.MASTER and self.workers and not node.schedulable
        return (CONTROL_PLANE_TAINT,) if dedicated else ()

    def flags(self, node: Node, component: str) -> dict[str, str]:
        """Return the discovered flags of a component. A lab has none."""
        return dict(self.spec.discovered.flags.get(node.name, {}).get(component, {}))

    def health(self, component: Component, node: Node) -> str:
        """Return the health URL of a component on a node."""
        return component.health.format(
            address=node.url_host, loopback=networks.in_url(self.loopback)
        )

    def components(self, node: Node) -> tuple[Component, ...]:
        """Return the components that run on a node, in boot order."""
        absent = self._disabled_components(node)
        other_runtimes = {r.unit for r in RUNTIMES.values()} - {self.runtime(node.name).unit}
        absent |= other_runtimes
        present = (
            c.without_calls(other_runtimes)
            for c in COMPONENTS
            if node.role in c.roles and c.name not in absent
        )
        extra_args = effective_flags(self.spec)
        families = self.families
        return tuple(configured(c.for_families(families), extra_args) for c in present)

    def _disabled_components(self, node: Node) -> set[str]:
        """Return the components of the CNI plugins, add-ons and options that a node lacks."""
        other_cnis = (network for network in NETWORKS.values() if network is not self.cni)
        disabled = {c.name for network in other_cnis for c in network.components}
        disabled |= self.cni.unused_components(self.spec)
        installed = {c.name for add_on in self.addons for c in add_on.components}
        disabled |= {c.name for add_on in ADD_ONS.values() for c in add_on.components} - installed
        optional = {
            "kube-network-policies": self.policy_enforcer == "kube-network-policies",
            "docker-dns": not self.capabilities(node).own_kernel,
            "kube-proxy": self.spec.proxy_mode != "none",
            "keepalived": bool(self.virtual_address),
            "haproxy": node in self.api_proxies,
            "etcd": node in self.etcd_members,
        }
        return disabled | {name for name, runs in optional.items() if not runs}

    # Serialization

    def as_dict(self) -> dict[str, Any]:
        """Return the topology as JSON-compatible data."""
        return TOPOLOGY.dump(asdict(self) | {"spec": self.spec.as_dict()})

    def as_json(self) -> str:
        """Return the topology as a single line of canonical JSON."""
        return json.dumps(self.as_dict(), sort_keys=True, separators=(",", ":"))

    def immutable_fields(self) -> dict[str, Any]:
        """Return the fields that cannot change after the lab is created, as plain data."""
        data: dict[str, Any] = json.loads(self.as_json())
        # Upgrades change the versions, `labtool node` changes the nodes, and moving the host to
        # another network changes the nameservers.
        del data["api_sans"], data["nodes"], data["versions"], data["nameservers"]
        del data["registry_port"], data["own_addons"], data["exam_images"]
        spec_fields = settings.flatten(data["spec"])
        changeable = {*settings.CHANGEABLE, "kubernetes", "node_names"}
        return data | {"spec": {k: v for k, v in spec_fields.items() if k not in changeable}}

    @classmethod
    def read(cls, text: str) -> Topology | None:
        """Parse a topology from JSON. Return None if it is damaged, or a later release wrote it."""
        try:
            return cls.from_dict(json.loads(text))
        except NewerFormatError, ValueError, TypeError, KeyError, AttributeError:
            return None

    @classmethod
    def from_dict(cls, data: dict[str, Any]) -> Topology:
        """Build a topology from what `as_dict` returned in this or an earlier release.

        Raises:
            NewerFormatError: a later release wrote it.
        """
        data = TOPOLOGY.load(data, "the lab's topology")
        nodes = tuple(
            Node(**{**n, "role": Role(n["role"]), "listeners": tuple(n["listeners"])})
            for n in data["nodes"]
        )
        values = {
            **data,
            "spec": StoredSpec.from_dict(data["spec"]),
            "nodes": nodes,
            "versions": Versions(**data["versions"]),
            "api_sans": tuple(data["api_sans"]),
            "nameservers": tuple(data["nameservers"]),
        }
        return cls(**values)


def with_initial_cluster(topology: Topology) -> Topology:
    """Record the current etcd members as the initial cluster."""
    return replace(topology, etcd_initial_cluster=initial_cluster(topology.etcd_members))
