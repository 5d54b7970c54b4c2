"""Fixes NetworkPolicies. Allowing any traffic other than DNS is the user's decision."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator, Sequence

from labtool.diagnosis.workloads import policies, resolvers
from labtool.diagnosis.workloads.facts import Listing, ObjectFacts
from labtool.diagnosis.workloads.fixes import patches, spelling
from labtool.diagnosis.workloads.fixes.fix import Fix, decision
from labtool.diagnosis.workloads.fixes.patches import Edit, find, value_at
from labtool.diagnosis.workloads.labels import labels_of
from labtool.diagnosis.workloads.names import name_of, namespace_of
from labtool.diagnosis.workloads.policies import Flow
from labtool.model import Json

_NAME_LABEL = "kubernetes.io/metadata.name"
_DNS_PODS = {
    "namespaceSelector": {"matchLabels": {_NAME_LABEL: "kube-system"}},
    "podSelector": {"matchLabels": {"k8s-app": "kube-dns"}},
}
_DNS_PORTS = [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}]


def dns(facts: ObjectFacts, policy: Json, direction: str, server: str) -> Fix | None:
    """Allow the pods of an egress policy to query their name server."""
    services = facts.items("services", "kube-system")
    is_service = any(service["spec"].get("clusterIP") == server for service in services)
    is_service &= resolvers.is_service(facts, server)
    peer: Json = {"ipBlock": {"cidr": str(ipaddress.ip_network(server))}}
    advice = f"allow port 53, UDP and TCP, to {server}"
    if is_service or direction != "Egress":
        peer = _DNS_PODS
        advice = "allow port 53, UDP and TCP, to the pods with k8s-app=kube-dns in kube-system"
    if direction != "Egress" or not (is_service or resolvers.is_cache(facts, server)):
        return decision(advice)
    rules = policy["spec"].get("egress", ())
    if not any(map(_may_use_names, rules)):
        return decision(advice)  # such as a quarantine, out of which DNS queries could carry data
    edit = Edit(("spec", "egress", len(rules)), {"to": [peer], "ports": _DNS_PORTS})
    aftermath = patches.Aftermath("All pods that it selects can then query DNS")
    return patches.patch(facts, policy, [edit], aftermath)


def _may_use_names(rule: Json) -> bool:
    """Return whether an egress rule allows more than fixed addresses."""
    return not rule.get("to") or any("ipBlock" not in peer for peer in rule["to"])


def service_port(facts: ObjectFacts, policy: Json, rule: Json, flows: Sequence[Flow]) -> Fix | None:
    """Fix a rule that names a Service's port instead of its targetPort.

    `flows` has every open port of the pods that the rule concerns.
    """
    edits = []
    for path, port in find(policy, "spec.ingress.*.ports.*", "spec.egress.*.ports.*"):
        if value_at(policy, path[:-2]) is not rule or "endPort" in port:
            continue
        wrong = port.get("port"), port["protocol"]
        if right := spelling.only(x.port for x in flows if wrong in _service_ports(facts, x)):
            edits.append(Edit((*path, "port"), right))
    return patches.patch(facts, policy, edits)


def _service_ports(facts: ObjectFacts, flow: Flow) -> Iterator[tuple[int, str]]:
    """Yield the number and protocol of the Service ports that lead to a flow's destination."""
    pod = flow.server

    def selects_pod(service: Json) -> bool:
        selector = service["spec"].get("selector")
        return bool(selector and selector.items() <= labels_of(pod).items())

    listing = Listing("services", namespace_of(pod))
    for service in facts.select(listing, f"that select {name_of(pod)}", selects_pod):
        for port in service["spec"].get("ports", ()):
            protocol = port["protocol"]
            target = policies.port_number(pod["spec"]["containers"], port["targetPort"], protocol)
            if (target, protocol) == (flow.port, flow.protocol):
                yield port["port"], protocol


def namespace_label(facts: ObjectFacts, policy: Json, selector: Json) -> Fix | None:
    """Fix a selector that expects a namespace to have its name in the label `name`."""
    name = value_at(selector, ("matchLabels", "name"))
    if selector != {"matchLabels": {"name": name}} or not facts.get("namespaces", "", name):
        return None
    right = {"matchLabels": {_NAME_LABEL: name}}
    edits = []
    for peers in ("spec.ingress.*.from.*", "spec.egress.*.to.*"):
        edits += patches.replacements(policy, f"{peers}.namespaceSelector", selector, right)
    return patches.patch(facts, policy, edits)
