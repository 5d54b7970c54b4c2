"""Turns the processes and sockets that each node reported into a `Snapshot` for the diagram.

It compares them with the components and connections that plan/components.py lists for the lab, so
the snapshot also shows what should be running or connected but is not.

`_Instances` first matches processes to components. `_Connections` then turns each socket of those
processes into a connection, and adds the expected connections that have no socket.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from labtool.diagnosis.diagram.snapshot import (
    LEADER,
    RUNNING,
    Connection,
    Instance,
    LinkState,
    NodeState,
    Snapshot,
)
from labtool.diagnosis.facts import etcd_clusters
from labtool.diagnosis.facts.observation import NodeFacts, Observation
from labtool.diagnosis.facts.parts import process_names
from labtool.diagnosis.facts.summary import NO_LEADER
from labtool.diagnosis.logs import pod_prefix
from labtool.model import Json
from labtool.model.plan import runtimes
from labtool.model.plan.components import ELECTED, Bind, Component, Port, RunsAs
from labtool.model.plan.node import PEER_PORT, Node
from labtool.model.plan.node_layout import local_proxy
from labtool.model.plan.topology import Topology

API_SERVER, BALANCER, ETCD = "kube-apiserver", "haproxy", "etcd"
_API_ENTRY_POINTS = (API_SERVER, BALANCER)
# The flag that names the client certificate for a connection.
CERTIFICATE_FLAGS = {
    (API_SERVER, ETCD): "etcd-certfile",
    (API_SERVER, "kubelet"): "kubelet-client-certificate",
    (ETCD, ETCD): "peer-cert-file",
}
# These clients keep their connection open, as do etcd peers and API clients. For any other client,
# having no socket is normal.
_PERMANENT_CONNECTIONS = {(API_SERVER, ETCD), *(("kubelet", unit) for unit in runtimes.UNITS)}
VIRTUAL_IP_OWNERS = frozenset({"keepalived", "kube-vip"})
_OCCASIONAL_CLIENTS = {"keepalived", "headlamp"}
# A connection counts as stalled after this many TCP retransmissions, which take about 1.5 s.
_STALLED_RETRANSMITS = 3
_SEPARATE = "separate cluster"
_ROLE_PROBLEMS = {NO_LEADER: "is running without quorum", _SEPARATE: "runs a separate cluster"}
_NODE_LOCAL = {RunsAs.STATIC_POD, RunsAs.SYSTEMD_UNIT}
_LOOPBACK_BINDS = {Bind.LOOPBACK, Bind.EACH_LOOPBACK, Bind.LOOPBACK_IPV4}


@dataclass(frozen=True, slots=True)
class Sample:
    """The data that one node reported; node_agent.py defines the entries.

    Attributes:
        etcd_role: the role of the node's etcd member; empty if the member does not respond.
        etcd_cluster, etcd_members: that member's cluster ID, in hexadecimal, and its member list.
        backends: HAProxy's status of each API server, if the node runs HAProxy.
        watches: the watches that are open on the node's API server.
        common_names: the CN of each client certificate, keyed by the flag that names its file.
    """

    state: str = RUNNING
    processes: dict[str, Json] = field(default_factory=dict)
    etcd_role: str = ""
    etcd_term: int = 0
    etcd_cluster: str = ""
    etcd_members: list[Json] = field(default_factory=list)
    backends: dict[str, str] = field(default_factory=dict)
    has_virtual_ip: bool = False
    sockets: list[Json] = field(default_factory=list)
    watches: list[Json] = field(default_factory=list)
    common_names: dict[str, str] = field(default_factory=dict)


def observable(topology: Topology, node: Node) -> list[Component]:
    """Return the components of a node that have a process."""
    return [component for component in topology.components(node) if component.process]


def survey(
    topology: Topology, samples: Mapping[str, Sample], leases: Mapping[str, str]
) -> Snapshot:
    """Build a snapshot from each node's sample and the holder of each Lease."""
    instances = _Instances(topology, samples, leases)
    return Snapshot(
        lab=topology.name,
        nodes=tuple(
            NodeState(node.name, node.role.value, node.address, samples[node.name].state)
            for node in topology.nodes
        ),
        instances=tuple(instances.by_key.values()),
        connections=tuple(_Connections(topology, samples, instances).all()),
        leaders=instances.leaders(),
        backends={node.name: samples[node.name].backends for node in topology.api_proxies},
    )


def _etcd_roles(topology: Topology, samples: Mapping[str, Sample]) -> dict[str, str]:
    """Return the role of each etcd member in the lab's cluster, by node."""
    # The diagnosis can already tell clusters apart, so pass it the samples in its own format.
    views = {
        node: NodeFacts(
            etcd={
                "status": {"header": {"cluster_id": int(sample.etcd_cluster, 16)}},
                "members": {"members": sample.etcd_members},
            }
        )
        for node, sample in samples.items()
        if sample.etcd_cluster
    }
    clusters = etcd_clusters.find(topology, Observation({}, nodes=views))
    roles = {node: sample.etcd_role for node, sample in samples.items()}
    for cluster in (clusters.main, *clusters.others):
        terms = {node: samples[node].etcd_term for node in cluster.statuses}
        for node, term in terms.items():
            # An isolated leader does not know at once that another has been elected.
            if roles[node] == LEADER and term < max(terms.values()):
                roles[node] = NO_LEADER
    return roles | dict.fromkeys(clusters.separate, _SEPARATE)


def _comes_from(watch: Json, node: Node, server: str) -> bool:
    """Return whether a node opened a watch on the API server of the node named `server`."""
    if watch["user"] == f"system:node:{node.name}" or watch["address"] in node.addresses:
        return True
    return server == node.name and watch["address"] in {"127.0.0.1", "::1"}


def _is_process_of(process: Json, component: Component) -> bool:
    names = process_names(component) if process["pod"] else [component.process]
    if process["name"] not in names:
        return False
    if component.runs_as is RunsAs.SYSTEMD_UNIT:
        return not process["pod"]
    return not process["pod"] or process["pod"].startswith("/".join(pod_prefix(component)))


class _Instances:
    """The component instances on all nodes, with their state, election role and API identity.

    Attributes:
        by_key: each instance, by (component, node). The node is empty if it runs nowhere.
        by_pid: the same instances, by (node, PID).
        calls: the components that each instance should connect to, by (component, node).
    """

    def __init__(
        self, topology: Topology, samples: Mapping[str, Sample], leases: Mapping[str, str]
    ) -> None:
        self._samples, self._leases = samples, leases
        self._etcd_roles = _etcd_roles(topology, samples)
        self.components: dict[str, Component] = {}
        self.calls: dict[tuple[str, str], tuple[str, ...]] = {}
        self.by_key: dict[tuple[str, str], Instance] = {}
        self.by_pid: dict[tuple[str, str], Instance] = {}
        for node in topology.nodes:
            for component in observable(topology, node):
                self.components[component.name] = component
                self.calls[component.name, node.name] = component.calls
                self._add(node, component)
        for name in sorted(self.components.keys() - {name for name, _ in self.by_key}):
            self.by_key[name, ""] = Instance(name, "", "not running")

    def of_component(self, component: str) -> list[Instance]:
        return [instance for instance in self.by_key.values() if instance.component == component]

    def leaders(self) -> dict[str, str]:
        elected = {ETCD, *VIRTUAL_IP_OWNERS, *ELECTED, *self._leases}
        return {
            name: ", ".join(
                instance.node for instance in self.of_component(name) if instance.role == LEADER
            )
            for name in self.components
            if name in elected
        }

    def _add(self, node: Node, component: Component) -> None:
        sample = self._samples[node.name]
        processes = {
            pid: proc for pid, proc in sample.processes.items() if _is_process_of(proc, component)
        }
        if not processes and component.runs_as is RunsAs.DEPLOYMENT:
            return
        port = next(
            (p.number for p in component.ports if p.tls and p.bind not in _LOOPBACK_BINDS), 0
        )
        instance = Instance(
            component.name, node.name, _state(sample, component, processes), port=port
        )
        if instance.state == RUNNING:
            watches = list(self._watches(node, component, processes))
            role = self._role(node, component.name)
            instance = replace(
                instance,
                role=role,
                problem=_ROLE_PROBLEMS.get(role, ""),
                # The controller manager also has a service account for each controller.
                identity=min((watch["user"] for watch in watches), default=""),
                watches=tuple(sorted({watch["resource"] for watch in watches})),
            )
        self.by_key[component.name, node.name] = instance
        self.by_pid |= {(node.name, pid): instance for pid in processes}

    def _role(self, node: Node, component: str) -> str:
        sample = self._samples[node.name]
        if component == ETCD:
            return self._etcd_roles[node.name]
        if component in VIRTUAL_IP_OWNERS:
            return LEADER if sample.has_virtual_ip else "standby"
        if component in self._leases:
            return LEADER if self._leases[component] == node.effective_hostname else "standby"
        return ""

    def _watches(
        self, node: Node, component: Component, processes: dict[str, Json]
    ) -> Iterator[Json]:
        """Yield an instance's watches, matched by pod name or else by user agent and node."""
        pods = {process["pod"].partition("/")[2] for process in processes.values()}
        for server, sample in self._samples.items():
            for watch in sample.watches:
                if watch["pod"]:
                    is_own = watch["pod"] in pods
                else:
                    is_own = watch["agent"] == component.name and _comes_from(watch, node, server)
                if is_own:
                    yield watch


def _state(sample: Sample, component: Component, processes: dict[str, Json]) -> str:
    if sample.state != RUNNING:
        return sample.state
    if not processes:
        return "not running"
    if all(process["frozen"] for process in processes.values()):
        return "frozen"
    return "not responding" if component.name == ETCD and not sample.etcd_role else RUNNING


class _Expected(NamedTuple):
    """An expected connection that has no socket.

    Attributes:
        node: the target's node; empty if any instance would do.
        is_permanent: whether it should always be open, so that its absence is a fault.
    """

    target: str
    node: str
    is_permanent: bool


class _Connections:
    """The observed connections, and the expected ones that were not observed."""

    def __init__(
        self, topology: Topology, samples: Mapping[str, Sample], instances: _Instances
    ) -> None:
        self._samples, self._instances = samples, instances
        self._main_etcd = {node.name for node in topology.etcd_members}
        # The endpoint of a user's cluster may be a load balancer that labtool cannot see.
        self._is_lab = topology.is_lab
        self._proxies = {p.name: p.port for n in topology.nodes if (p := local_proxy(topology, n))}
        self._entry_points = {*_API_ENTRY_POINTS, *self._proxies}
        self._endpoint_port = topology.endpoint.rpartition(":")[2]
        self._nodes = {ip: node.name for node in topology.nodes for ip in node.addresses}
        holders = (name for name, sample in samples.items() if sample.has_virtual_ip)
        self._nodes[topology.virtual_address] = next(holders, "")
        self._listeners = {
            (instance.node, port.number): (instance.component, port)
            for instance in instances.by_key.values()
            for port in instances.components[instance.component].ports
            if port.protocol == "tcp"
        }

    def all(self) -> list[Connection]:
        """Merge the sockets into connections, then add the expected ones that have no socket."""
        observed: dict[tuple[str, ...], Connection] = {}
        for node, sample in self._samples.items():
            for socket in sample.sockets:
                link = self._observed(node, socket)
                # One working socket is enough for a connection to count as established.
                if link and (_key(link) not in observed or link.state is LinkState.ESTABLISHED):
                    observed[_key(link)] = link
        links = list(observed.values())
        absent: list[Connection] = []
        for instance in self._instances.by_key.values():
            if instance.state == RUNNING:
                absent += self._absent(instance, links)
        return sorted([*links, *absent], key=_key)

    def _observed(self, node: str, socket: Json) -> Connection | None:
        """Return a socket's connection, or None unless it links two of the lab's components."""
        source = self._instances.by_pid.get((node, socket["pid"]))
        if source is None or source.state != RUNNING:
            return None
        if "path" in socket:  # a Unix socket
            server = self._instances.by_pid.get((node, socket["server"]))
            return self._link(source, server.component, node, socket["path"]) if server else None
        address, number = socket["peer"]
        peer = node if ipaddress.ip_address(address).is_loopback else self._nodes.get(address, "")
        if (peer, number) in self._listeners:
            target, port = self._listeners[peer, number]
        elif socket["service"] or (not self._is_lab and str(number) == self._endpoint_port):
            target, port = API_SERVER, self._instances.components[API_SERVER].ports[0]
        else:
            return None
        # Ignore short-lived health probes on loopback ports, and a server's connections to itself.
        is_probe = port.bind in _LOOPBACK_BINDS
        if target in self._proxies:
            is_probe = port.number != self._proxies[target]
        if is_probe or (target, peer) == (source.component, node):
            return None
        link = replace(self._link(source, target, peer, port), service=socket["service"])
        if socket["retransmits"] >= _STALLED_RETRANSMITS and not link.reason:
            return replace(link, state=LinkState.MISSING, reason="packets are not acknowledged")
        return link

    def _link(self, source: Instance, target: str, node: str, port: Port | str) -> Connection:
        """Build a connection, which counts as established unless its target is down."""
        reason = self._why_missing(source, target, node)
        return Connection(
            source=source.component,
            source_node=source.node,
            target=target,
            target_node=node,
            port=f"{port.number}/{port.protocol}" if isinstance(port, Port) else port,
            tls=_tls_label(port) if isinstance(port, Port) else "",
            state=LinkState.MISSING if reason else LinkState.ESTABLISHED,
            identity=self._client_identity(source, target),
            reason=reason,
        )

    def _why_missing(self, source: Instance, target: str, node: str) -> str:
        """Return why a connection cannot work even if it has a socket, or "" if it can."""
        sample = self._samples[source.node]
        server = self._instances.by_key.get((target, node))
        if server and server.state != RUNNING:
            return "the target is down"
        if source.component == BALANCER and sample.backends.get(node) == "DOWN":
            return "the health check fails"
        are_etcd_peers = server and source.component == ETCD and target == ETCD
        if are_etcd_peers and sample.etcd_cluster != self._samples[node].etcd_cluster:
            return "the cluster IDs differ"
        return ""

    def _client_identity(self, source: Instance, target: str) -> str:
        if target in self._entry_points:
            return source.identity
        flag = CERTIFICATE_FLAGS.get((source.component, target), "")
        return self._samples[source.node].common_names.get(flag, "")

    def _absent(self, source: Instance, links: list[Connection]) -> Iterator[Connection]:
        """Yield an instance's expected connections that are not in `links`, as missing or idle."""
        source_key = (source.component, source.node)
        reached = {
            (x.target, x.target_node) for x in links if (x.source, x.source_node) == source_key
        }
        # Except in etcd, two peers share one connection for both directions.
        if source.component != ETCD:
            incoming = (x for x in links if (x.target, x.target_node) == source_key)
            reached |= {(x.source, x.source_node) for x in incoming if x.source == x.target}
        for target, node, permanent in self._expected(source, reached):
            link = self._link(source, target, node, self._port(source.component, target))
            if permanent or link.reason:
                yield replace(link, state=LinkState.MISSING, reason=link.reason or "no connection")
            else:
                yield replace(link, state=LinkState.IDLE)

    def _expected(self, source: Instance, reached: set[tuple[str, str]]) -> Iterator[_Expected]:
        """Yield what a source lacks, given the (component, node) pairs that it is connected to."""
        name, components = source.component, self._instances.components
        calls = self._instances.calls.get((name, source.node), components[name].calls)
        reached_components = {target for target, _ in reached}
        for target in (call for call in calls if call in components):
            nodes = self._target_nodes(source, target)
            local_node = source.node if source.node in nodes else ""
            ports = components[target].ports
            is_peer = target == name
            has_tcp_peers = is_peer and ports and ports[0].protocol == "tcp"
            if name in {BALANCER, *self._proxies} or has_tcp_peers:
                # HAProxy connects to every backend, and peers such as etcd members to each other.
                absent = [n for n in nodes if n != source.node and (target, n) not in reached]
                yield from (_Expected(target, node, is_permanent=is_peer) for node in absent)
            elif target in _API_ENTRY_POINTS and API_SERVER in calls:
                # An API client needs one connection, either direct or through the load balancer.
                if target == API_SERVER and reached_components.isdisjoint(self._entry_points):
                    node = local_node if components[name].runs_as in _NODE_LOCAL else ""
                    yield _Expected(target, node, is_permanent=name not in _OCCASIONAL_CLIENTS)
            elif target not in reached_components:
                # For any other target, a connection to one instance is enough.
                is_permanent = (name, target) in _PERMANENT_CONNECTIONS
                yield _Expected(target, local_node if is_permanent else "", is_permanent)

    def _target_nodes(self, source: Instance, target: str) -> list[str]:
        nodes = [instance.node for instance in self._instances.of_component(target)]
        if source.component == target == ETCD:
            # A second cluster, such as for Events, has its own peers.
            is_main = source.node in self._main_etcd
            return [node for node in nodes if (node in self._main_etcd) == is_main]
        return nodes

    def _port(self, source: str, target: str) -> Port | str:
        """Return the port, or the path of the Unix socket, on which `source` calls `target`."""
        component = self._instances.components[target]
        if component.health.startswith("unix://") or not component.ports:
            return component.health.removeprefix("unix://")
        peer = (port for port in component.ports if source == target and port.number == PEER_PORT)
        return next(peer, component.ports[0])


def _tls_label(port: Port) -> str:
    if port.client_certificate:
        return "mTLS"
    return "TLS" if port.tls else ""


def _key(link: Connection) -> tuple[str, ...]:
    return link.source, link.target, link.port, link.source_node, link.target_node
