"""Models which parts of a lab depend on which, so that symptoms can be traced to a cause.

A part is a component on a node, such as etcd on m1, a whole node, or something cluster-wide. For
example, a static pod needs its node's kubelet. The graph is derived from
labtool.model.plan.components.
"""

from __future__ import annotations

import itertools
import re
from collections import defaultdict
from collections.abc import Iterable
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from functools import cached_property
from pathlib import PurePosixPath

from labtool.diagnosis.facts.model import (
    API,
    BALANCER,
    CERTIFICATES,
    CONTROLLER_MANAGER,
    DNS,
    DNS_CACHE,
    ENDPOINT,
    ETCD,
    KERNEL,
    KUBE_VIP,
    KUBECTL,
    KUBELET,
    NODE,
    PROXY,
    SCHEDULER,
    Part,
)
from labtool.model.pki.cert_specs import PKI
from labtool.model.pki.user_access import SHELL_ADMIN
from labtool.model.plan import runtimes
from labtool.model.plan.cni import NETWORKS
from labtool.model.plan.components import CLUSTER, Component, Role, RunsAs
from labtool.model.plan.node import Node
from labtool.model.plan.node_layout import PROXY_PODS, layout_of, local_proxy
from labtool.model.plan.topology import Topology
from labtool.model.spec.networks import host_port, is_loopback
from labtool.model.spec.quorum import quorum_size

# Lowest layer first. If two parts are broken, the lower one is analysed first.
LAYERS = (
    *(NODE, CERTIFICATES, KERNEL, *runtimes.UNITS, KUBELET, ETCD, API),
    *(BALANCER, KUBE_VIP, ENDPOINT),
    *PROXY_PODS.values(),
    # the CNI plugins
    *(network.component for network in NETWORKS.values()),
    *(PROXY, DNS, DNS_CACHE),
)
# If one of these is broken, no pod works on that node.
NEEDED_BY_PODS = {NODE, *runtimes.UNITS, KUBELET}
# `labtool verify` creates its test objects in namespaces that start with this name.
TEST_NAMESPACE = "labtool-verify"
_IN_PODS = {RunsAs.STATIC_POD, RunsAs.DAEMON_SET, RunsAs.DEPLOYMENT}


def layer(part: Part) -> int:
    """Return a part's index in `LAYERS`. Unlisted parts come last."""
    return LAYERS.index(part.component) if part.component in LAYERS else len(LAYERS)


def pod_pattern(component: Component, node: Node) -> str:
    """Return a regular expression for the `namespace_name` of a component's pods, or "" if none.

    The probe replaces HOSTNAME with the node's current host name.
    """
    if component.runs_as is RunsAs.STATIC_POD:
        return f"kube-system_{component.name}-({re.escape(node.name)}|HOSTNAME)"
    if component.runs_as not in _IN_PODS:
        return ""
    namespace, kind, name = component.where.split("/")
    return f"{namespace}_{name}{'-[a-z0-9]{6,10}' if kind == 'deployment' else ''}-[a-z0-9]{{5}}"


def process_names(component: Component) -> list[str]:
    """Return the names that a component's process has in different versions, labtool's first."""
    renamed = (network.renamed_processes.get(component.name) for network in NETWORKS.values())
    return [component.process, *filter(None, renamed)]


def address_of(topology: Topology, node: Node, name: str, default: int = 0) -> tuple[str, int]:
    """Return where other nodes reach a component's first port, or the one with this default."""
    ports = [p for c in topology.components(node) if c.name == name for p in c.ports]
    for port in (port for port in ports if default in {0, port.default, port.number}):
        return next((a for a in port.addresses if not is_loopback(a)), node.address), port.number
    return node.address, default


def api_entry(topology: Topology, node: Node) -> Part:
    """Return the part to which a node of a user's cluster sends its API requests."""
    if proxy := local_proxy(topology, node):
        return Part(proxy.name, node.name)
    return Part(API, node.name) if layout_of(topology, node).local_api else Part(ENDPOINT)


def etcd_key_pairs(topology: Topology, node: Node) -> dict[str, str]:
    """Return the key of each certificate that etcd, or the API server as its client, presents."""
    etcd, api = topology.flags(node, ETCD), topology.flags(node, API)
    pairs = (
        (etcd.get("cert-file"), etcd.get("key-file")),
        (etcd.get("peer-cert-file"), etcd.get("peer-key-file")),
        (api.get("etcd-certfile"), api.get("etcd-keyfile")),
    )
    return {certificate: key for certificate, key in pairs if certificate and key}


def etcd_files(topology: Topology) -> list[str]:
    """Return the TLS files of the etcd members that Kubespray manages. It gives each a full set."""
    paths: set[str] = set()
    for node in topology.etcd_members:
        if layout_of(topology, node).by_kubespray:
            flags = topology.flags(node, ETCD) | topology.flags(node, API)
            paths |= {path for path in flags.values() if re.fullmatch(r"/.*/etcd/.*\.pem", path)}
    return sorted(paths)


def namespaces(topology: Topology) -> list[str]:
    """Return the namespaces in which the lab's components run."""
    components = (c for node in topology.cluster_nodes for c in topology.components(node))
    workloads = (c for c in components if c.runs_as in {RunsAs.DAEMON_SET, RunsAs.DEPLOYMENT})
    return sorted({"kube-system", *(c.where.partition("/")[0] for c in workloads)})


def service_proxy(topology: Topology, node: Node) -> str:
    """Return the component that serves a node's own requests to Services, or "" if unknown."""
    names = {component.name for component in topology.components(node)}
    if PROXY in names:
        return PROXY
    # Cilium and Calico can replace kube-proxy.
    return topology.pod_network if topology.pod_network in names and not topology.is_lab else ""


def tests_dns(topology: Topology, node: Node) -> bool:
    """Return whether a node itself should be able to query the DNS Service."""
    has_dns = any(component.name == DNS for component in topology.components(node))
    return has_dns and bool(service_proxy(topology, node))


def certificates_dir(topology: Topology, node: Node) -> str:
    """Return a node's `certificatesDir`. One edited flag of its API server does not change it."""
    paths = (PurePosixPath(v) for v in topology.flags(node, API).values() if v.startswith("/"))
    directories = [str(path.parent) for path in paths if path.stem in {"ca", "sa", "apiserver"}]
    return max([PKI, *directories], key=directories.count)


HOME_KUBECONFIG = "/root/.kube/config"
# labtool installs this client certificate together with HOME_KUBECONFIG.
HOME_CERTIFICATE = f"{SHELL_ADMIN.path}.pem"


@dataclass(frozen=True, slots=True)
class Kubeconfig:
    """A kubeconfig's component, and a resource that its user must be able to read."""

    component: str
    resource: str


def kubeconfigs(topology: Topology, node: Node) -> dict[str, Kubeconfig]:
    """Return the kubeconfigs that a node needs, by path."""
    leases = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
    paths = {}
    if node.role in CLUSTER:
        kubelet = layout_of(topology, node).kubelet_kubeconfig
        paths[kubelet] = Kubeconfig(KUBELET, "/api/v1/services?limit=1")
    if node.role is Role.MASTER:
        for name, file in ((SCHEDULER, "scheduler"), (CONTROLLER_MANAGER, "controller-manager")):
            paths[f"/etc/kubernetes/{file}.conf"] = Kubeconfig(name, f"{leases}/{name}")
        paths["/etc/kubernetes/admin.conf"] = admin = Kubeconfig(KUBECTL, "/api/v1/nodes?limit=1")
        if topology.owns_nodes:  # otherwise it is the user's, and may be for another cluster
            paths[HOME_KUBECONFIG] = admin
    return paths


class Dependencies:
    """The dependency graph of one lab."""

    def __init__(self, topology: Topology) -> None:
        self._topology = topology
        self._components = {
            n.name: {c.name: c for c in topology.components(n)} for n in topology.nodes
        }
        self._needs: dict[Part, frozenset[Part]] = {}

    def instances(self, component: str) -> tuple[Part, ...]:
        """Return one part for each node that runs the component."""
        return tuple(
            Part(component, node)
            for node, components in self._components.items()
            if component in components
        )

    def needs(self, part: Part) -> frozenset[Part]:
        """Return the part and its transitive dependencies."""
        if part not in self._needs:
            required, pending = {part}, [part]
            while pending:
                added = set(self.direct_dependencies(pending.pop())) - required
                required |= added
                pending += added
            self._needs[part] = frozenset(required)
        return self._needs[part]

    def direct_dependencies(self, part: Part) -> Iterable[Part]:
        """Return a part's node, what runs its pod, and the components that it calls."""
        if part.component == ENDPOINT:
            # An HAProxy that is a node's local proxy does not serve the endpoint.
            has_proxies = self._topology.spec.discovered.local_proxies
            return [Part(API)] if has_proxies else [Part(API), Part(BALANCER)]
        component = self._components.get(part.node, {}).get(part.component)
        if component is None:
            return [Part(NODE, part.node)] if part.node and part.component != NODE else []
        required = [Part(NODE, part.node)]
        if component.runs_as in _IN_PODS:
            runtime = self._topology.runtime(part.node).unit
            required += [Part(KUBELET, part.node), Part(runtime, part.node)]
        return required + [self._callee(component, name, part.node) for name in component.calls]

    def _callee(self, caller: Component, name: str, node: str) -> Part:
        """Return the instance that a component calls: the local one if it exists, otherwise any."""
        if name == BALANCER and not self._topology.is_lab:
            return api_entry(self._topology, self._topology.node(node))
        is_local = name in self._components[node] and name != caller.name
        return Part(name, node if is_local else "")

    def unavailable_parts(self, broken: Iterable[Part]) -> frozenset[Part]:
        """Return the broken parts, plus a node-less part for each component that is unavailable."""
        return frozenset(Unavailability(self).add(broken))

    @cached_property
    def _serving(self) -> dict[str, tuple[Part, ...]]:
        """The instances of each component, without the members of a second etcd, as for Events."""
        names = {name for components in self._components.values() for name in components}
        members = tuple(Part(ETCD, node.name) for node in self._topology.etcd_members)
        return {name: members if name == ETCD else self.instances(name) for name in names}

    @cached_property
    def tolerance(self) -> dict[str, int]:
        """How many instances each component can lose. etcd needs a quorum, and others only one."""
        return {
            name: len(instances) - (quorum_size(len(instances)) if name == ETCD else 1)
            for name, instances in self._serving.items()
        }

    @cached_property
    def dependents(self) -> dict[Part, list[Part]]:
        """The instances that need each part."""
        dependents = defaultdict(list)
        for instance in itertools.chain(*self._serving.values()):
            for part in self.needs(instance):
                dependents[part].append(instance)
        return dependents


class Unavailability:
    """Tracks which components are unavailable as more parts turn out to be broken."""

    def __init__(self, dependencies: Dependencies) -> None:
        self._dependencies = dependencies
        self._parts: set[Part] = set()
        self._lost: dict[str, set[Part]] = defaultdict(set)

    def add(self, broken: Iterable[Part]) -> AbstractSet[Part]:
        """Add broken parts. Return all of them, and a node-less part for each lost component."""
        pending = list(broken)
        while pending:
            if (part := pending.pop()) in self._parts:
                continue
            self._parts.add(part)
            for instance in self._dependencies.dependents.get(part, ()):
                name = instance.component
                self._lost[name].add(instance)
                if len(self._lost[name]) > self._dependencies.tolerance[name]:
                    pending.append(Part(name))
        return self._parts


def api_servers(topology: Topology) -> list[str]:
    """Return the address and port of each API server."""
    return [host_port(*address_of(topology, node, API)) for node in topology.masters]
