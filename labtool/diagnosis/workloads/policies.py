"""Evaluates NetworkPolicies for a connection between two pods."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator
from dataclasses import dataclass

from labtool.diagnosis.workloads.facts import Listing, ObjectFacts
from labtool.diagnosis.workloads.labels import format_selector, label_query, labels_of, selects
from labtool.diagnosis.workloads.names import name_of, namespace_of
from labtool.model import Json

_PEERS = {"Ingress": "from", "Egress": "to"}


@dataclass(frozen=True, slots=True)
class Flow:
    """A connection from one pod to a port of another."""

    client: Json
    server: Json
    port: int
    protocol: str

    @property
    def destination(self) -> str:
        """The server and its port, such as `shop/web:80/TCP`."""
        return f"{namespace_of(self.server)}/{name_of(self.server)}:{self.port}/{self.protocol}"


def isolating(facts: ObjectFacts, pod: Json, direction: str) -> list[Json]:
    """Return the policies that restrict a pod's `Ingress` or `Egress`."""
    return [
        policy
        for policy in facts.items("networkpolicies", namespace_of(pod))
        if direction in policy["spec"]["policyTypes"]
        and selects(policy["spec"].get("podSelector", {}), labels_of(pod))
        and not pod["spec"].get("hostNetwork")
    ]


def denying(facts: ObjectFacts, flow: Flow) -> tuple[str, list[Json]]:
    """Return the direction in which a flow is denied, and the policies that apply to it."""
    for direction, pod, peer in (
        ("Egress", flow.client, flow.server),
        ("Ingress", flow.server, flow.client),
    ):
        policies = isolating(facts, pod, direction)
        is_admitted = any(
            _admits(facts, rule.get(_PEERS[direction]), namespace_of(pod), peer)
            for rule in rules(policies, direction, flow)
        )
        if policies and not is_admitted:
            return direction, policies
    return "", []


def denying_address(
    facts: ObjectFacts, client: Json, address: str, port: int, protocol: str
) -> list[Json]:
    """Return the policies that keep a pod from an address that no pod has, such as a node's."""
    server = {"spec": {"containers": []}, "status": {"podIP": address}}
    policies = isolating(facts, client, "Egress")
    for rule in rules(policies, "Egress", Flow(client, server, port, protocol)):
        blocks = (peer for peer in rule.get("to") or () if "ipBlock" in peer)
        if not rule.get("to") or any(matches(facts, peer, "", server) for peer in blocks):
            return []
    return policies


def _admits(facts: ObjectFacts, peers: list[Json] | None, namespace: str, pod: Json) -> bool:
    if not peers:  # such a rule admits everything
        return True
    return any(matches(facts, peer, namespace, pod) for peer in peers)


def is_denied(facts: ObjectFacts, flow: Flow) -> bool:
    """Return whether the policies at either end deny a flow."""
    _, policies = denying(facts, flow)
    return bool(policies)


def rules(policies: list[Json], direction: str, flow: Flow) -> Iterator[Json]:
    """Yield the rules that cover the port of a flow, whatever their peers are."""
    for policy in policies:
        yield from (r for r in policy["spec"].get(direction.lower(), ()) if covers(r, flow))


def limits_dns_to_pods(policy: Json) -> bool:
    """Return whether a policy admits all pods to CoreDNS, but not the nodes."""
    if namespace_of(policy) != "kube-system":
        return False
    if not selects(policy["spec"].get("podSelector", {}), {"k8s-app": "kube-dns"}):
        return False
    server = {"spec": {"containers": [{"ports": [{"name": "dns", "containerPort": 53}]}]}}
    dns_rules = list(rules([policy], "Ingress", Flow({}, server, 53, "UDP")))
    if not all(rule.get("from") for rule in dns_rules):
        return False  # a rule without peers admits the nodes too
    return any(_is_every_pod(peer) for rule in dns_rules for peer in rule["from"])


def _is_every_pod(peer: Json) -> bool:
    return "namespaceSelector" in peer and not any(peer.values())


def port_number(containers: list[Json], port: int | str, protocol: str) -> int | None:
    """Resolve a port's name with the ports that these containers declare."""
    if isinstance(port, int):
        return port
    for container in containers:
        for declared in container.get("ports", ()):
            if declared.get("name") == port and declared.get("protocol", protocol) == protocol:
                return int(declared["containerPort"])
    return None


def covers(rule: Json, flow: Flow) -> bool:
    """Return whether a rule applies to the port of a flow."""

    def has_port(item: Json) -> bool:
        containers = flow.server["spec"]["containers"]
        port = port_number(containers, item.get("port", flow.port), flow.protocol)
        in_range = port and port <= flow.port <= item.get("endPort", port)
        return bool(in_range and item.get("protocol", "TCP") == flow.protocol)

    return not rule.get("ports") or any(map(has_port, rule["ports"]))


def matches(facts: ObjectFacts, peer: Json, namespace: str, pod: Json) -> bool:
    """Return whether a peer, an item of `from` or `to` in a policy in `namespace`, has this pod."""
    if block := peer.get("ipBlock"):
        address = ipaddress.ip_address(pod["status"]["podIP"])
        inside, *excluded = (
            address in ipaddress.ip_network(cidr, strict=False)
            for cidr in (block["cidr"], *block.get("except", ()))
        )
        return inside and not any(excluded)
    if not selects(peer.get("podSelector", {}), labels_of(pod)):
        return False
    if "namespaceSelector" not in peer:
        return namespace_of(pod) == namespace
    if not peer["namespaceSelector"]:
        return True
    labels = labels_of(facts.get("namespaces", "", namespace_of(pod)))
    return selects(peer["namespaceSelector"], labels)


def peer_listings(facts: ObjectFacts, peer: Json, namespace: str) -> list[Listing]:
    """Return the lists that contain every pod that a peer of a policy in `namespace` can match."""
    if "ipBlock" in peer or peer.get("namespaceSelector") == {}:
        namespaces = [""]
    elif "namespaceSelector" in peer:
        namespaces = selected_namespaces(facts, peer["namespaceSelector"])
    else:
        namespaces = [namespace]
    labels = label_query(peer.get("podSelector", {}))
    return [Listing("pods", name, labels) for name in namespaces]


def selected_namespaces(facts: ObjectFacts, selector: Json) -> list[str]:
    """Return the names of the namespaces that a LabelSelector matches."""
    return facts.scan(
        Listing("namespaces", labels=label_query(selector)),
        f"matching {format_selector(selector)}",
        lambda stream: (name_of(item) for item in stream if selects(selector, labels_of(item))),
    )


def describe(policy: Json, direction: str) -> str:
    """Describe what a policy allows in one direction."""
    allowed = []
    for rule in policy["spec"].get(direction.lower(), ()):
        peers = " or ".join(map(describe_peer, rule.get(_PEERS[direction]) or ())) or "anywhere"
        ports = ", ".join(map(_describe_port, rule.get("ports") or ())) or "any port"
        allowed.append(f"{_PEERS[direction]} {peers} on {ports}")
    what = f"{direction.lower()} {'; '.join(allowed)}" if allowed else f"no {direction.lower()}"
    return f"{name_of(policy)} allows {what}"


def _describe_port(item: Json) -> str:
    end = f"-{item['endPort']}" if "endPort" in item else ""
    return f"{item.get('port', 'any port')}{end}/{item.get('protocol', 'TCP')}"


def describe_peer(peer: Json) -> str:
    if block := peer.get("ipBlock"):
        return " except ".join((block["cidr"], *block.get("except", ())))
    pods = format_selector(peer.get("podSelector", {}))
    where = "its own namespace"
    if "namespaceSelector" in peer:
        namespaces = format_selector(peer["namespaceSelector"])
        where = f"namespaces with {namespaces}" if namespaces else "any namespace"
    return f"pods with {pods} in {where}" if pods else f"all pods in {where}"
