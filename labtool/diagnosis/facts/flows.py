"""The requests between nodes that were observed to fail, and the firewall rules that match them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import ip_network
from typing import NamedTuple

from labtool.diagnosis.facts.model import API, DNS, ENDPOINT, PROXY
from labtool.diagnosis.facts.observation import ApiFacts, NodeFacts, Observation
from labtool.diagnosis.facts.parts import address_of
from labtool.model import Json
from labtool.model.plan.components import KUBELET_PORT
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.node_scripts.network import covers

INPUT, OUTPUT, FORWARD = "input", "output", "forward"
_TIMED_OUT, _DNS_PORT = "timed out", 53
_HOST_POLICIES = frozenset({"GlobalNetworkPolicy", "HostEndpoint"})
PORTS = re.compile(r"(! --)?dports? (!= )?(\{[\d, -]+\}|[\d:,-]+)")
_PROTOCOL = re.compile(r"(?<!! -p )\b(tcp|udp|icmp|icmpv6|igmp|sctp|vrrp|esp|gre)\b")
_ADDRESS = re.compile(r"(! )?(?:-([sd])|([sd])addr) (!= )?([\da-f]*[.:][\da-f.:/]+|\{.*?\})")
_INTERFACE = re.compile(r'(?<!! )(?:-[io]|[io]if(?:name)?) "?([\w.-]+)')
# These matches select malformed, excessive, listed or one user's traffic, or no new connection.
_OTHER_TRAFFIC = re.compile(
    r"(?i)invalid|recent|limit|addrtype|tcp.flags|ufw|owner|skuid|sport|mark\b|pkttype"
    r"|(?<!! )--(match-set|src-range|dst-range)|addr @|state (related|established)"
)
_IRRELEVANT = re.compile(r'comment ("[^"]*"|\S+)|reject(-| )with .*')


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


def is_to_service(test: Json) -> bool:
    """Return whether a test connection goes to the kubernetes Service."""
    return bool(test.get("is_service", test["component"] == PROXY))


def _may_have_host_policy(topology: Topology, observation: Observation) -> bool:
    objects = (observation.api or ApiFacts()).plugin_objects
    if objects is None:
        return bool(topology.cni.datastore)
    return any(obj["kind"] in _HOST_POLICIES for obj in objects)


def failed_tunnels(
    topology: Topology, observation: Observation, node: str
) -> Iterator[tuple[str, str]]:
    """Yield the address and node of each end of the tunnel that does not respond to a node."""
    if _may_have_host_policy(topology, observation):  # it may drop only the test connection
        return
    tunnels = observation.nodes[node].tunnels
    for address in (address for address, error in tunnels.items() if error == _TIMED_OUT):
        for peer, facts in observation.nodes.items():
            device = next(
                (d for d in facts.interfaces or () if address in _addresses(facts, d)), ""
            )
            source = next(iter(_addresses(observation.nodes[node], device)), address)
            test = Passage(INPUT, "tcp", KUBELET_PORT, source, node, _TIMED_OUT)
            # A firewall may drop only the test connection. The tunnel itself uses UDP.
            if device and not any(may_drop(facts, address, rule, test) for rule in facts.firewall):
                yield address, peer


def _addresses(facts: NodeFacts, device: str) -> list[str]:
    addresses = (facts.interfaces or {}).get(device, {}).get("addresses", ())
    return [address.partition("/")[0] for address in addresses]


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
    for _, peer in failed_tunnels(topology, observation, sender.name):
        yield from _overlay(topology, sender, topology.node(peer), "udp", is_inferred=False)
    pods = (observation.api or ApiFacts()).pods or ()
    to_service = (query for query in facts.queries if query["component"] == DNS)
    for query in (q for q in to_service if q["error"] and not q["error"].isupper()):
        yield (
            sender.name,
            Passage(OUTPUT, "udp", _DNS_PORT, query["host"], "", "", is_inferred=True),
        )
        servers = {p["node"] for p in pods if p["name"].startswith(f"kube-system_{DNS}-")}
        for server in (node for node in topology.nodes if node.name in servers):
            yield server.name, _of_pods(topology, FORWARD, _DNS_PORT, query["error"], "udp")
            if not facts.tunnels or _may_have_host_policy(topology, observation):
                yield from _overlay(topology, sender, server, "udp", is_inferred=True)
    # The pods of some CNI plugins are ready only if they can connect to each other.
    plugin = facts.components.get(topology.pod_network)
    if plugin and any(p["name"].replace("_", "/") == plugin.pod and not p["ready"] for p in pods):
        for other in topology.cluster_nodes:
            yield from _overlay(topology, sender, other, "tcp", is_inferred=True)


def _receivers(topology: Topology, test: Json) -> list[tuple[Node, int]]:
    """Return the nodes and ports at which a test connection can arrive."""
    if is_to_service(test):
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


def hook_of(rule: Json) -> str:
    """Return whether a rule filters the packets to, from or through its node."""
    text = f"{rule.get('chain', '')} {rule['rule']}".lower()
    return next((name for name in (FORWARD, OUTPUT) if name in text), INPUT)


def blocks(facts: NodeFacts, address: str, rule: Json, passage: Passage) -> bool:
    """Return whether a rule of the node with this address is known to drop a request's packets."""
    text = _IRRELEVANT.sub("", rule["rule"])
    is_silent = bool(re.search(r"(?i)\bdrop\b", text))
    conditions = (
        rule["packets"] != 0 and passage.hook == hook_of(rule),
        text.startswith("ip6tables") == (":" in passage.peer) or text.startswith("nft"),
        not passage.error or is_silent == (_TIMED_OUT in passage.error),
        _PROTOCOL.search(text) or not passage.is_inferred,
    )
    is_accepted = (_matches(facts, address, other, passage) for other in rule.get("accepted", ()))
    return all(conditions) and _matches(facts, address, text, passage) and not any(is_accepted)


def may_drop(facts: NodeFacts, address: str, rule: Json, passage: Passage) -> bool:
    """Like `blocks`, but also return true if that depends on a match that labtool cannot read."""
    text = _IRRELEVANT.sub("", rule["rule"])
    if rule["packets"] == 0 or passage.hook != hook_of(rule) or "state invalid" in text.lower():
        return False
    exceptions = (r for r in rule.get("accepted", ()) if _ADDRESS.search(r) or _INTERFACE.search(r))
    is_accepted = any(_matches(facts, address, other, passage) for other in exceptions)
    return _matches_header(address, text, passage) and not is_accepted


def _matches(facts: NodeFacts, address: str, rule: str, passage: Passage) -> bool:
    text = _IRRELEVANT.sub("", rule)

    def carries(interface: str) -> bool:
        addresses = (facts.interfaces or {}).get(interface, {}).get("addresses", ())
        return any(a.startswith(f"{address}/") or contains(passage.peer, a) for a in addresses)

    is_carried = all(map(carries, _INTERFACE.findall(text)))
    return (
        is_carried and not _OTHER_TRAFFIC.search(text) and _matches_header(address, text, passage)
    )


def _matches_header(address: str, rule: str, passage: Passage) -> bool:
    ports, protocol = PORTS.search(rule), _PROTOCOL.search(rule)
    conditions = (
        not protocol or protocol[1] == passage.protocol,
        not ports or covers(ports[3], passage.port) != bool(ports[1] or ports[2]),
        all(_has_address(address, match, passage) for match in _ADDRESS.finditer(rule)),
    )
    return all(conditions)


def _has_address(own: str, match: re.Match[str], passage: Passage) -> bool:
    is_source, is_negated = "s" in {match[2], match[3]}, bool(match[1] or match[4])
    is_peer = passage.hook == FORWARD or is_source == (passage.hook == INPUT)
    address = passage.peer if is_peer else own
    return any(contains(item.strip("{ }"), address) for item in match[5].split(",")) != is_negated


def contains(network: str, other: str) -> bool:
    """Return whether two addresses or CIDRs overlap. Any other text overlaps nothing."""
    with suppress(ValueError, TypeError):
        first, second = (ip_network(text, strict=False) for text in (network, other))
        return first.version == second.version and first.overlaps(second)
    return False
