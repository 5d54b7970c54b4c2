"""Defines the topology of a kubeadm cluster that labtool discovered, and only reads."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property
from urllib.parse import urlsplit

from labtool.model.plan import api_urls, etcd_access, runtimes
from labtool.model.plan.component_types import workload
from labtool.model.plan.components import (
    CLUSTER,
    CONTROL_PLANE,
    ETCD_READY,
    Component,
    Role,
    named,
)
from labtool.model.plan.etcd_urls import is_only_override
from labtool.model.plan.listeners import configured, section_of
from labtool.model.plan.node import CLIENT_PORT, PEER_PORT, Node
from labtool.model.plan.node_layout import layout_of, local_proxy
from labtool.model.plan.topology import Topology
from labtool.model.spec.node_settings import CONTROL_PLANE_TAINT

# Unlike /readyz, every etcd 3.5 serves this.
_ETCD_HEALTH = "/health?exclude=NOSPACE&exclude=CORRUPT"
# No lab has this component.
_DNS_CACHE = workload(
    "node-local-dns", "kube-system/daemonset/node-local-dns", process="node-cache"
)


class DiscoveredTopology(Topology):
    """A user's own cluster. It has no state, and its `name` is the path of its inventory.

    `spec.discovered` describes its components.
    """

    is_lab = False
    has_inventory = True
    by_kubeadm = True
    has_pod_network = True
    # labtool cannot read the statistics of a load balancer that it did not configure.
    api_proxies = ()
    node_proxy = False

    @cached_property
    def etcd_members(self) -> tuple[Node, ...]:
        """The nodes of the main etcd cluster. An inventory may omit those of an external one."""
        api_server_flags = [self.flags(node, "kube-apiserver") for node in self.masters]
        hosts = (node for node in self.nodes if node.name in self.spec.discovered.etcd_members)
        # A member that only --etcd-servers-overrides names is of another cluster, as for events.
        return tuple(
            n
            for n in hosts
            if not is_only_override(etcd_access.etcd_endpoints(self, n), api_server_flags)
        )

    # A diagnosis asks for these once for each of thousands of nodes.

    @cached_property
    def _components(self) -> dict[str, tuple[Component, ...]]:
        return {}

    @cached_property
    def _by_role(self) -> dict[Role, tuple[Node, ...]]:
        return {role: tuple(node for node in self.nodes if node.role is role) for role in Role}

    @cached_property
    def _by_name(self) -> dict[str, Node]:
        return {node.name: node for node in self.nodes}

    @cached_property
    def cluster_nodes(self) -> tuple[Node, ...]:
        """The nodes that run a kubelet."""
        return super().cluster_nodes

    def _nodes_with_role(self, role: Role) -> tuple[Node, ...]:
        return self._by_role[role]

    def node(self, name: str) -> Node:
        """Return the node with this name, or that of this host of the inventory."""
        return self._by_name.get(name) or super().node(name)

    def default_taints(self, node: Node) -> tuple[str, ...]:
        """Return the taints that kubeadm sets."""
        return (CONTROL_PLANE_TAINT,) if node.role is Role.MASTER else ()

    def components(self, node: Node) -> tuple[Component, ...]:
        """Return the components that should run on a node, with the ports that they use there."""
        if node.name not in self._components:
            self._components[node.name] = self._configured(node)
        return self._components[node.name]

    def _configured(self, node: Node) -> tuple[Component, ...]:
        other_runtimes = set(runtimes.UNITS) - {self.runtime(node.name).unit}
        return tuple(
            configured(c, {section_of(c): self.flags(node, c.name)}).without_calls(other_runtimes)
            for c in self._installed(node)
        )

    def _installed(self, node: Node) -> Iterator[Component]:
        """Yield labtool's description of each component, adapted to what was discovered."""
        units = self.spec.discovered.units[node.name]
        if node.role is Role.MASTER:
            yield from (named(name, node.role) for name in CONTROL_PLANE)
            if manifest := layout_of(self, node).kube_vip:
                yield replace(named("kube-vip", node.role), where=manifest, ports=(), health="")
        if node.name in self.spec.discovered.etcd_members:
            yield self._etcd(node, is_unit="etcd" in units)
        if "haproxy" in units:
            haproxy = named("haproxy", Role.LOAD_BALANCER)
            api_port, _statistics_port = haproxy.ports
            port = replace(api_port, number=urlsplit(api_urls.published_api(self)).port or 443)
            yield replace(haproxy, ports=(port,), health="")
        if proxy := local_proxy(self, node):
            yield proxy.component
        if node.role in CLUSTER:
            yield self._kubelet(node)
            yield replace(self.runtime(node.name).component, ports=())
            for name, where in self.spec.discovered.workloads.items():
                component = _DNS_CACHE if name == _DNS_CACHE.name else named(name, node.role)
                # A workload lists its main port first. The others depend on its configuration.
                yield replace(component, where=where, ports=component.ports[:1])

    def _etcd(self, node: Node, *, is_unit: bool) -> Component:
        """Return etcd, which has a health URL only if it has a metrics port."""
        etcd = named("etcd", Role.ETCD if is_unit else Role.MASTER)
        if "listen-metrics-urls" in self.flags(node, "etcd"):
            return replace(etcd, health=etcd.health.replace(ETCD_READY, _ETCD_HEALTH))
        ports = tuple(port for port in etcd.ports if port.number in {CLIENT_PORT, PEER_PORT})
        return replace(etcd, health="", ports=ports)

    def _kubelet(self, node: Node) -> Component:
        """Return the kubelet. Unlike in a lab, it may connect to Docker."""
        kubelet = named("kubelet", node.role)
        if self.runtime(node.name) is runtimes.CRI_DOCKERD:
            return replace(kubelet, calls=(*kubelet.calls, runtimes.CRI_DOCKERD.unit))
        return kubelet


class DiscoveredLab(DiscoveredTopology):
    """A lab that is read and judged like a user's own cluster. Its `name` is the lab's."""

    has_inventory = False
