"""The requests between nodes that were observed to fail, and where their packets pass."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from ipaddress import ip_network
from typing import NamedTuple

from labtool.diagnosis.facts.model import API, DNS, ENDPOINT, PROXY
from labtool.diagnosis.facts.observation import ApiFacts, Observation
from labtool.diagnosis.facts.parts import address_of
from labtool.model import Json
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology

INPUT, OUTPUT, FORWARD = "input", "output", "forward"
_TIMED_OUT, _DNS_PORT = "timed out", 53


class Flow(NamedTuple):
    """A connection to a port, a DNS query for a name or, with neither, a packet in the tunnel."""

    sender: str
    host: str
    port: int = 0
    name: str = ""


class Passage(NamedTuple):
    """The packets of a failed request, at one hook of a node's firewall.

    Attributes:
        peer: the source of incoming packets, or the destination of others.
        peer_node: the node at that address.
        error: how the request failed, or "" if that is unknown.
        is_inferred: whether only a request that depends on these packets was tested.
    """

    hook: str
    protocol: str
    port: int
    peer: str
    peer_node: str
    error: str
    is_inferred: bool = False


_Passages = Iterator[tuple[str, Passage]]


def is_within(address: str, cidrs: str) -> bool:
    """Return whether an address, or the first of a CIDR, is in one of the comma-separated CIDRs."""
    with suppress(ValueError):
        first = ip_network(address)[0]
        return any(first in ip_network(cidr, strict=False) for cidr in cidrs.split(","))
    return False


def failed_tunnels(observation: Observation, node: str) -> Iterator[tuple[str, str]]:
    """Yield the address and node of each end of the tunnel that does not respond to a node."""
    tunnels = observation.nodes[node].tunnels
    for address in (address for address, error in tunnels.items() if error == _TIMED_OUT):
        for peer, facts in observation.nodes.items():
            interfaces = (facts.interfaces or {}).values()
            owns = any(a.startswith(f"{address}/") for i in interfaces for a in i["addresses"])
            # A firewall may drop only the test connection. The tunnel itself uses UDP.
            if owns and all("udp" in rule["rule"] for rule in facts.firewall):
                yield address, peer


def failed_passages(topology: Topology, observation: Observation) -> dict[str, list[Passage]]:
    """Return the passages of all failed requests, by the node that they pass."""
    return observation.cached(_failed_passages, topology)


def _failed_passages(topology: Topology, observation: Observation) -> dict[str, list[Passage]]:
    by_node: dict[str, list[Passage]] = {}
    for sender in (node for node in topology.nodes if node.name in observation.nodes):
        for node, passage in _of_sender(topology, observation, sender):
            by_node.setdefault(node, []).append(passage)
    return by_node


def _of_sender(topology: Topology, observation: Observation, sender: Node) -> _Passages:
    facts = observation.nodes[sender.name]
    for test in (test for test in facts.connections if test["error"]):
        for receiver, port in _receivers(topology, test):
            yield from _between(sender, receiver, "tcp", port, test["error"])
    if facts.pod_connection:
        yield sender.name, _of_pods(topology, FORWARD, 0, facts.pod_connection)
        port = address_of(topology, sender, API)[1]
        yield sender.name, _of_pods(topology, INPUT, port, facts.pod_connection)
    for _, peer in failed_tunnels(observation, sender.name):
        yield from _overlay(topology, sender, topology.node(peer), "udp", is_inferred=False)
    pods = (observation.api or ApiFacts()).pods or ()
    for query in (q for q in facts.queries if q["error"] and not q["error"].isupper()):
        yield (
            sender.name,
            Passage(OUTPUT, "udp", _DNS_PORT, query["host"], "", "", is_inferred=True),
        )
        servers = {p["node"] for p in pods if p["name"].startswith(f"kube-system_{DNS}-")}
        for server in (node for node in topology.nodes if node.name in servers):
            yield server.name, _of_pods(topology, FORWARD, _DNS_PORT, query["error"], "udp")
            if not facts.tunnels:
                yield from _overlay(topology, sender, server, "udp", is_inferred=True)
    # The pods of some CNI plugins are ready only if they can connect to each other.
    plugin = facts.components.get(topology.pod_network)
    if plugin and any(p["name"].replace("_", "/") == plugin.pod and not p["ready"] for p in pods):
        for other in topology.cluster_nodes:
            yield from _overlay(topology, sender, other, "tcp", is_inferred=True)


def _receivers(topology: Topology, test: Json) -> list[tuple[Node, int]]:
    """Return the nodes and ports at which a test connection can arrive."""
    if test["component"] == PROXY:  # the kubernetes Service
        return [(node, address_of(topology, node, API)[1]) for node in topology.masters]
    if test["component"] == ENDPOINT:
        return [(node, test["port"]) for node in topology.balancers or topology.masters]
    return [(topology.node(test["node"]), test["port"])]


def _between(sender: Node, receiver: Node, protocol: str, port: int, error: str) -> _Passages:
    yield sender.name, Passage(OUTPUT, protocol, port, receiver.address, receiver.name, "")
    yield receiver.name, Passage(INPUT, protocol, port, sender.address, sender.name, error)


def _overlay(
    topology: Topology, first: Node, second: Node, protocol: str, *, is_inferred: bool
) -> _Passages:
    """Yield the passages of the CNI plugin's own traffic. Either direction may fail."""
    ports = (port for component in topology.cni.components for port in component.ports)
    for port in (port.number for port in ports if port.protocol == protocol and first != second):
        for ends in ((first, second), (second, first)):
            for node, passage in _between(*ends, protocol, port, ""):
                yield node, passage._replace(is_inferred=is_inferred)


def _of_pods(
    topology: Topology, hook: str, port: int, error: str, protocol: str = "tcp"
) -> Passage:
    is_known = topology.pod_cidr != topology.service_cidr
    pods = topology.pod_cidr.split(",")[0] if is_known else ""
    return Passage(hook, protocol, port, pods, "", error)
