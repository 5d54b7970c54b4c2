"""Tells the probes what a node should run, and which requests they should send from it."""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from typing import NamedTuple
from urllib.parse import urlsplit

from labtool.diagnosis.drift.reports import installed_files
from labtool.diagnosis.facts import dns_cache
from labtool.diagnosis.facts.model import (
    API,
    BALANCER,
    DNS,
    DNS_CACHE,
    ENDPOINT,
    ETCD,
    KUBELET,
)
from labtool.diagnosis.facts.parts import (
    HOME_CERTIFICATE,
    address_of,
    certificates_dir,
    etcd_files,
    etcd_key_pairs,
    kubeconfigs,
    pod_pattern,
    process_names,
    service_proxy,
    tests_dns,
)
from labtool.model import Json
from labtool.model.plan import api_urls, etcd_access
from labtool.model.plan.component_types import Component
from labtool.model.plan.components import CLUSTER, KUBELET_PORT, Role, RunsAs
from labtool.model.plan.node import CLIENT_PORT, PEER_PORT, Node
from labtool.model.plan.node_layout import LocalProxy, layout_of, local_proxy
from labtool.model.plan.runtimes import CRI_DOCKERD
from labtool.model.plan.topology import Topology
from labtool.model.spec.networks import IPV4, host_port

# Firewall chains and tables with these prefixes belong to the cluster, so they are not reported.
_OWN_CHAINS = ("KUBE-", "DOCKER", "LABTOOL", "labtool", "cali", "CNI-", "WEAVE", "ANTREA")
_OWN_TABLES = ("kube-", "labtool", "docker-")


class _Connection(NamedTuple):
    """The target of a TCP test. `node` is empty for the control-plane endpoint.

    With `is_service`, it is the kubernetes Service, and `component` is the node's Service proxy.
    """

    component: str
    node: str
    host: str
    port: int
    is_service: bool = False


class _Servers(NamedTuple):
    """A component on several nodes. `default_port` selects a port; 0 means its first."""

    component: str
    nodes: Sequence[Node]
    default_port: int = 0


def for_node(topology: Topology, node: Node, timeout: float, peers: Container[str]) -> Json:
    """Return the argument of the probes. The node tests its connections only to `peers`."""
    installed = {c.name: c for c in topology.components(node) if c.runs_as is not RunsAs.ENGINE}
    has_services = topology.expects(node) and topology.has_pod_network
    runtime = topology.runtime(node.name)
    proxy = local_proxy(topology, node)
    leftovers = topology.cni.leftovers
    tunnel = None
    if has_services and topology.cni.devices:
        # A refused connection also shows that the tunnel works.
        tunnel = {"devices": [topology.cni.devices[IPV4]], "port": KUBELET_PORT}
    queries = []
    if has_services and tests_dns(topology, node):
        name = f"kubernetes.default.svc.{topology.domain}"
        queries.append({"component": DNS, "node": "", "host": topology.dns_address, "name": name})
        if cache := dns_cache.address_on(topology, node):
            queries.append({"component": DNS_CACHE, "node": node.name, "host": cache, "name": name})
    return {
        "timeout": timeout,
        "node": node.name,
        "has_record": topology.configures_cluster,
        "api_server": host_port(*address_of(topology, node, API)) if API in installed else "",
        "own_hosts": None if topology.is_lab else _own_hosts(topology),
        "components": [_component(topology, node, c, proxy) for c in installed.values()],
        "etcd": etcd_access.etcd_client(topology, node) if ETCD in installed else "",
        "haproxy": api_urls.proxy_statistics(topology) if node in topology.api_proxies else "",
        "kubeconfigs": {
            path: config.resource for path, config in kubeconfigs(topology, node).items()
        },
        "cri_endpoint": runtime.endpoint if runtime is CRI_DOCKERD else "",
        "certificates_dir": certificates_dir(topology, node),
        "key_pairs": etcd_key_pairs(topology, node),
        "layout": vars(layout_of(topology, node)),
        "proxy_config": proxy.config if proxy else "",
        "paths": [HOME_CERTIFICATE, *etcd_files(topology)],
        "image_files": list(installed_files(topology, node)) if topology.is_lab else [],
        "families": ["-4" if family == IPV4 else "-6" for family in topology.families],
        "own_chains": [*_OWN_CHAINS, *leftovers.get("chains", ())],
        "own_tables": [*_OWN_TABLES, *leftovers.get("tables", ())],
        "connect": [
            target._asdict()
            for target in _connections(topology, node)
            if target.node in peers or not target.node
        ],
        "tunnel": tunnel,
        "resolve": queries,
    }


def _component(
    topology: Topology, node: Node, component: Component, proxy: LocalProxy | None
) -> Json:
    health = topology.health(component, node)
    return {
        "name": component.name,
        "proxy_manifest": proxy.manifest if proxy and proxy.name == component.name else "",
        "processes": process_names(component),
        "pods": pod_pattern(component, node),
        "health": health if health.startswith("http") else "",
    }


def _connections(topology: Topology, node: Node) -> Iterator[_Connection]:
    """Yield each connection that a node needs."""
    for servers in _needed_servers(topology, node):
        for peer in servers.nodes:
            if peer != node or servers.component == API:
                host, port = address_of(topology, peer, servers.component, servers.default_port)
                yield _Connection(servers.component, peer.name, host, port)
    # A lab's load balancer nodes are among those servers.
    tests_endpoint = topology.has_kube_vip or not topology.is_lab
    if proxy := local_proxy(topology, node):
        yield _Connection(proxy.name, node.name, host="127.0.0.1", port=proxy.port)
    elif node.role in CLUSTER and tests_endpoint and not layout_of(topology, node).local_api:
        endpoint = urlsplit(api_urls.published_api(topology))
        yield _Connection(
            ENDPOINT, node="", host=endpoint.hostname or "", port=endpoint.port or 443
        )
    if topology.expects(node) and (proxy_name := service_proxy(topology, node)):
        yield _Connection(proxy_name, node.name, topology.api_service_address, 443, is_service=True)


def _needed_servers(topology: Topology, node: Node) -> Iterator[_Servers]:
    if node in topology.etcd_members:
        yield _Servers(ETCD, topology.etcd_members, PEER_PORT)
    if node.role is Role.MASTER:
        yield _Servers(ETCD, topology.etcd_nodes, CLIENT_PORT)
        yield _Servers(KUBELET, topology.cluster_nodes)
    # A user's firewall may let workers reach only the endpoint.
    clients = CLUSTER if topology.is_lab else {Role.MASTER, Role.LOAD_BALANCER}
    has_proxy = node in topology.api_proxies or local_proxy(topology, node)
    if has_proxy or (node.role in clients and not topology.api_proxies):
        yield _Servers(API, topology.masters)
    if node.role in CLUSTER and topology.is_lab:
        yield _Servers(BALANCER, topology.balancers)


def _own_hosts(topology: Topology) -> list[str]:
    """Return the names and addresses to which a kubeconfig of the cluster may lead."""
    nodes = (*topology.masters, *topology.balancers)
    names = (name for node in nodes for name in (node.name, node.address))
    return [*names, *topology.api_sans, "localhost", topology.loopback]
