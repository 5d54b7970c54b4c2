"""Connects to a kubeadm cluster through the hosts of an inventory. It only reads.

`connect` inspects every host over SSH, and starts a relay on one control-plane node, which forwards
requests to that node's API server. It then matches the hosts with the cluster's Nodes.
`connect_to_lab` does the same with a lab's nodes.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

import httpx2

from labtool import parallel
from labtool.clients.kube import pages
from labtool.clients.kube.relay import Relay
from labtool.clients.nodes import inventory, services
from labtool.clients.nodes.agent import Channel
from labtool.clients.nodes.hosts import Hosts, LabHosts
from labtool.clients.nodes.remote_call import call
from labtool.diagnosis.discovery import layout
from labtool.diagnosis.discovery.hosts import ClusterHost
from labtool.diagnosis.facts.observation import RUNNING
from labtool.diagnosis.workloads.link import is_true
from labtool.errors import ProviderError, UsageError
from labtool.model import Json
from labtool.model.plan.cni import NETWORKS
from labtool.model.plan.components import CLUSTER, Role
from labtool.model.plan.discovered import DiscoveredLab, DiscoveredTopology
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.node_scripts import api_relay, cluster_probe, loader
from labtool.process import ExecResult
from labtool.provision.providers import NodeAccess, join_names

_SECONDS = 5
_LISTS = {
    "nodes": "/api/v1/nodes",
    "configmaps": "/api/v1/namespaces/kube-system/configmaps",
    "services": "/api/v1/namespaces/kube-system/services",
    "deployments": "/apis/apps/v1/namespaces/kube-system/deployments",
    "daemonsets": "/apis/apps/v1/daemonsets",
}
_NOT_LISTED = "it is not in the inventory"
# Any other error, such as a rejected key, shows that the host is running.
_NO_RESPONSE = re.compile(
    f"timed out|No route|Network is unreachable|Host is down|is not running|{_NOT_LISTED}"
)


@dataclass(frozen=True)
class InventoryNodes(httpx2.BaseTransport):
    """Runs commands on the nodes, and carries the requests to the API.

    Attributes:
        errors: why a host cannot run commands, by its name in the inventory.
        lost: the names of the nodes that neither labtool nor the API server can reach.
        blank_hosts: the hosts that wait to join the control plane. The topology omits them.
    """

    connections: Hosts
    relay: Relay | None
    errors: Mapping[str, str]
    lost: frozenset[str] = frozenset()
    blank_hosts: Sequence[ClusterHost] = ()

    @property
    def logins(self) -> Mapping[str, Sequence[str]]:
        """The command with which the user runs another as root, for each host."""
        return self.connections.logins

    def states(self, topology: Topology) -> dict[str, str]:
        """Return each node's state."""
        return {n.name: "unreachable" if n.name in self.lost else RUNNING for n in topology.nodes}

    def execute(self, _topology: Topology, node: Node, argv: Sequence[str]) -> ExecResult:
        """Run a command as root."""
        return self.connections.run(self._host(node), argv)

    def argv(self, _topology: Topology, node: Node, argv: Sequence[str]) -> list[str]:
        """Return a command line that runs `argv` with this process's streams."""
        return self.connections.argv(self._host(node), argv)

    def _host(self, node: Node) -> str:
        if node.machine in self.errors:
            raise ProviderError(self.errors[node.machine])
        return node.machine

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        """Relay a request to the API."""
        if not self.relay:
            raise httpx2.ConnectError("no reachable node has a usable /etc/kubernetes/admin.conf")
        return self.relay.handle_request(request)


@contextmanager
def connect(
    path: Path, groups: Mapping[str, str], warn: Callable[[str], None], *, accept_new: bool
) -> Iterator[tuple[Topology, InventoryNodes]]:
    """Discover the cluster, and keep its connections open for the block.

    Raises:
        UsageError: the inventory is invalid, or kubeadm did not create the cluster.
        ProviderError: no host could be inspected.
    """
    listed = inventory.read_hosts(path, groups, warn, balancers=True)
    hosts = [ClusterHost(host.name, host.destination, roles) for host, roles in listed]
    with (
        inventory.connect(path, [host for host, _ in listed], accept_new=accept_new) as connections,
        _discover(DiscoveredTopology, str(path), hosts, connections, warn) as cluster,
    ):
        yield cluster


def connect_to_lab(
    lab: Topology, access: NodeAccess, warn: Callable[[str], None]
) -> AbstractContextManager[tuple[Topology, InventoryNodes]]:
    """Like `connect`, for the cluster that runs in a lab now, whatever its user has changed."""
    hosts = [ClusterHost(node.name, node.address, {node.role}) for node in lab.nodes]
    return _discover(DiscoveredLab, lab.name, hosts, LabHosts(lab, access), warn)


@contextmanager
def _discover(
    kind: type[DiscoveredTopology],
    name: str,
    listed: Sequence[ClusterHost],
    connections: Hosts,
    warn: Callable[[str], None],
) -> Iterator[tuple[Topology, InventoryNodes]]:
    facts, errors = connections.inspect(
        lambda host: services.read(connections.python(host), cluster_probe.describe).facts
    )
    for error in filter(_NO_RESPONSE.search, errors.values()):
        warn(error)
    hosts = [replace(host, facts=facts.get(host.name, {})) for host in listed]
    _require_kubeadm(name, hosts)
    with ExitStack() as stack:
        channel = _start_relay(connections, hosts)
        relay = Relay(stack.enter_context(closing(channel))) if channel else None
        access = InventoryNodes(connections, relay, errors)
        api = httpx2.Client(base_url="https://api", transport=access, timeout=2 * _SECONDS)
        objects = _objects(api, warn)
        registered = objects.get("nodes", {})
        blank = [host for host in hosts if host.is_blank(registered)]
        nodes = _nodes([host for host in hosts if host not in blank], registered)
        for host in sorted(errors.keys() - {node.machine for node in nodes}):
            warn(f"cannot determine which Node {host} is: {errors[host]}")
        # `access` shares this mapping, so it now refuses commands for these nodes too.
        errors |= {n.machine: _NOT_LISTED for n in nodes if n.machine not in connections.names}
        silent = [node for node in nodes if _NO_RESPONSE.search(errors.get(node.machine, ""))]
        lost = _lost_nodes(api, silent, api_works=bool(objects))
        topology = layout.build(name, nodes, objects, [host.name for host in blank], kind)
        yield topology, replace(access, lost=lost, blank_hosts=blank)


def _lost_nodes(api: httpx2.Client, silent: list[Node], *, api_works: bool) -> frozenset[str]:
    """Name the nodes that are silent over SSH, unless the API server reaches their kubelet."""
    responses = parallel.each(lambda node: api_works and _responds(api, node), silent)
    return frozenset(n.name for n, responds in zip(silent, responses, strict=True) if not responds)


def _require_kubeadm(path: str, hosts: list[ClusterHost]) -> None:
    for host in hosts:
        for name in host.facts.get("distributions", ()):
            if not host.facts["kubelet"]:
                raise UsageError(
                    f"cannot inspect {path}: {host.name} runs {name}",
                    cause="labtool knows only the files and components of a kubeadm cluster",
                    next_step=f"use kubectl and the troubleshooting guide of {name}",
                )
    masters = [host for host in hosts if host.node({}).role is Role.MASTER]
    if not all(h.facts and not (h.facts["servers"] or h.facts["manifests"]) for h in masters):
        return
    next_step = "add the control-plane nodes to the inventory"
    if masters:
        next_step += (
            f". If `kubeadm reset` ran on {join_names([host.name for host in masters])}, restore "
            "/etc/kubernetes and etcd from a backup"
        )
    raise UsageError(
        f"cannot inspect {path}: it has no control-plane node that kubeadm set up",
        cause="none of its hosts has control-plane manifests or kubeconfigs in /etc/kubernetes",
        next_step=next_step,
    )


@dataclass(frozen=True)
class _ApiAccess:
    """A host's usable kubeconfig, if any, and whether its API server works with it."""

    host: ClusterHost
    kubeconfig: str
    works: bool


def _start_relay(connections: Hosts, hosts: list[ClusterHost]) -> Channel | None:
    """Relay to the first API server that works. Unlike the endpoint, it needs no load balancer."""
    masters = [host for host in hosts if host.facts and host.node({}).role is Role.MASTER]

    def test(host: ClusterHost) -> _ApiAccess:
        with suppress(ProviderError):
            python = connections.python(host.name)
            kubeconfig, works = call(python, cluster_probe.api_access, host.api_server, _SECONDS)
            return _ApiAccess(host, kubeconfig, works)
        return _ApiAccess(host, kubeconfig="", works=False)

    candidates = [access for access in parallel.each(test, masters) if access.kubeconfig]
    if not candidates:
        return None
    # If none works, a relay still shows how the API fails.
    best = next((access for access in candidates if access.works), candidates[0])
    command = loader.command(api_relay.serve, best.kubeconfig, best.host.api_server, urgent=True)
    return Channel(connections.argv(best.host.name, command))


def _objects(api: httpx2.Client, warn: Callable[[str], None]) -> layout.Objects:
    """Return all lists or none, so that an object that was not read never counts as missing."""

    def get(path: str, params: Json) -> httpx2.Response:
        return api.get(path, params=params).raise_for_status()

    def read(path: str, **query: str) -> dict[str, Json]:
        return layout.by_name(pages.read(path, get, **query))

    try:
        objects = dict(zip(_LISTS, parallel.each(read, _LISTS.values()), strict=True))
        objects["services"] |= read("/api/v1/namespaces/default/services", labelSelector="provider")
        # An operator installs its CNI plugin in another namespace.
        plugins = filter(None, (objects["daemonsets"].get(n.component) for n in NETWORKS.values()))
        for namespace in {plugin["metadata"]["namespace"] for plugin in plugins} - {"kube-system"}:
            objects["deployments"] |= read(f"/apis/apps/v1/namespaces/{namespace}/deployments")
    except (httpx2.HTTPError, ProviderError, pages.IncompleteListError) as error:
        warn(f"cannot discover Nodes and add-ons from the API: {pages.describe_failure(error)}")
        return {}
    return objects


def _nodes(hosts: list[ClusterHost], registered: Mapping[str, Json]) -> dict[Node, ClusterHost]:
    """Return a node for each host, and for each Node that the inventory lacks."""
    by_name: dict[str, tuple[Node, ClusterHost]] = {}
    for host in hosts:
        node = host.node(registered)
        if node.name in by_name:  # a cloned VM, for example
            node = replace(node, name=f"{node.name}.{host.name}")
        by_name[node.name] = node, host
    _add_unlisted_nodes(by_name, registered)
    return dict(by_name.values())


def _add_unlisted_nodes(
    by_name: dict[str, tuple[Node, ClusterHost]], registered: Mapping[str, Json]
) -> None:
    """Add the remaining Nodes. Unreachable hosts are matched with them by elimination.

    For example, if the worker `vm3` cannot report its Node's name and only the worker Node `w3`
    has no host, the entry `vm3` is replaced by `w3` on that host.
    """
    unreachable = {name: host for name, (_, host) in by_name.items() if not host.facts}
    unmatched = {name: host for name, host in unreachable.items() if name not in registered}
    unlisted = [name for name in registered if name not in by_name]
    unclaimed = []
    for name in unlisted:
        placeholder = ClusterHost(name, name, set())
        node = placeholder.node(registered)
        aliases = [a for a, host in unmatched.items() if node.role in (host.roles or CLUSTER)]
        is_plausible = len(unlisted) == 1 or not is_true(registered[name], "Ready")
        if aliases and is_plausible:
            host = unmatched.pop(aliases[0])
            del by_name[aliases[0]]
            by_name[name] = replace(node, machine=host.name), host
        else:
            by_name[name] = replace(node, machine=f"node/{name}"), placeholder
            unclaimed.append(node)
    # A remaining host may be any unclaimed Node of its role, and those are already listed.
    for node in unclaimed:
        aliases = [alias for alias, host in unmatched.items() if node.role in host.roles]
        if aliases:
            del unmatched[aliases[0]], by_name[aliases[0]]


def _responds(api: httpx2.Client, node: Node) -> bool:
    """Return whether the API server reaches a node's kubelet."""
    with suppress(httpx2.HTTPError, ProviderError):
        path = f"/api/v1/nodes/{node.name}/proxy/healthz"
        return node.role in CLUSTER and api.get(path).is_success
    return False
