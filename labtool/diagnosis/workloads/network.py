"""The links that real requests check: listening ports, connections between pods, and DNS."""

from __future__ import annotations

import ipaddress

from labtool.diagnosis.workloads import policies, resolvers
from labtool.diagnosis.workloads.facts import Listing, ObjectFacts, on_node
from labtool.diagnosis.workloads.fixes import network_policies
from labtool.diagnosis.workloads.labels import format_labels, labels_of
from labtool.diagnosis.workloads.link import Link, LinkBuilder, Links, is_true
from labtool.diagnosis.workloads.names import (
    describe_command,
    listed,
    name_of,
    namespace_of,
)
from labtool.diagnosis.workloads.policies import Flow
from labtool.model import Json
from labtool.model.plan.cni import NETWORKS
from labtool.model.spec.networks import host_port

_PLUGIN_POLICIES = [network.policy_kind for network in NETWORKS.values() if network.policy_kind]
_DNS_PORT = 53
# After NOERROR or NXDOMAIN, a resolver does not try its next server.
_FINAL_CODES = (0, 3)
# How long kube-proxy may take to program a change.
PROXY_SECONDS = 3


def is_running(pod: Json) -> bool:
    """Return whether requests can be made from a pod, which may still be initializing."""
    status = pod["status"]
    alive = status.get("phase") in {"Pending", "Running"} and bool(status.get("podIP"))
    return alive and "deletionTimestamp" not in pod["metadata"]


def full_name(pod: Json) -> str:
    return f"{namespace_of(pod)}/{name_of(pod)}".lstrip("/")


def listener_problem(listeners: list[Json] | None, port: int, protocol: str, where: str) -> str:
    """Explain why a pod's sockets accept nothing on a port; "" if they do, or are unknown.

    The text continues a sentence that has named the port.
    """
    if listeners is None:
        return ""
    on_port = [item for item in listeners if item["port"] == port]
    addresses = [item["address"] for item in on_port if item["protocol"] == protocol]
    if any(item == "*" or not ipaddress.ip_address(item).is_loopback for item in addresses):
        return ""
    if addresses:
        return f"that port is open only on {listed(addresses)} in {where}, not on the pod's IP"
    if on_port:
        return f"that port is open for {on_port[0]['protocol']} in {where}, not for {protocol}"
    ports = listed(sorted(f"{item['port']}/{item['protocol']}" for item in listeners))
    return f"nothing listens on that port in {where} (open ports: {ports})"


def attempt(client: Json, address: str, port: int, result: Json) -> str:
    """Describe a connection that failed."""
    is_on_node = client["spec"].get("hostNetwork")
    source = f"node {client['spec']['nodeName']}" if is_on_node else f"pod {full_name(client)}"
    return (
        f"connect from {source} to {host_port(address, port)}: {result['error']}" if result else ""
    )


def connection(facts: ObjectFacts, owner: Json, flow: Flow) -> Link:
    """Connect from one pod to another, and name the NetworkPolicies that prevent it."""
    direction, denying = policies.denying(facts, flow)
    address, client = flow.server["status"]["podIP"], full_name(flow.client)
    route = f"from pod {client} to port {flow.port} of pod {name_of(flow.server)}"
    result = facts.connect(flow.client, address, flow.port) if flow.protocol == "TCP" else {}
    check = LinkBuilder("policy" if denying else "network", owner)
    names = listed(map(name_of, denying))
    if denying and (result.get("connected") or not facts.lab["enforces_policies"]):
        summary = f"NetworkPolicy {names} denies connections {route}, but is not enforced"
        return check.warning(summary, commands=("kubectl get pods -n kube-system",))
    if denying:
        return check.broken(
            f"NetworkPolicy {names} blocks connections {route}",
            attempt(flow.client, address, flow.port, result) or "not confirmed by a connection",
            *(policies.describe(policy, direction) for policy in denying),
            f"pod {client} has the labels {format_labels(labels_of(flow.client))}",
            commands=(describe_command(denying[0]),),
        )
    if not result:
        summary = f"no {flow.protocol} connection was made {route}"
        return check.unknown(summary, skipped=flow.protocol != "TCP")
    if result.get("connected"):
        return check.ok(f"connected {route}")
    unread = [kind for kind in _PLUGIN_POLICIES if facts.resource(kind)]
    return check.broken(
        f"the pod network does not carry connections {route}, and no NetworkPolicy denies them",
        attempt(flow.client, address, flow.port, result),
        *(f"labtool does not evaluate {kind}, which may deny them" for kind in unread),
        commands=("kubectl get pods -n kube-system -o wide",),
        cluster=not unread,
    )


def dns_denial(facts: ObjectFacts, client: Json, server: str) -> tuple[str, list[Json]]:
    """Return the direction and the policies that keep a pod from a name server."""
    if not resolvers.is_service(facts, server):
        denying = policies.denying_address(facts, client, server, _DNS_PORT, "UDP")
        return "Egress" if denying else "", denying
    denials = [policies.denying(facts, Flow(client, s, _DNS_PORT, "UDP")) for s in _dns_pods(facts)]
    return denials[0] if denials and all(direction for direction, _ in denials) else ("", [])


def _dns_pods(facts: ObjectFacts) -> list[Json]:
    return facts.select(
        Listing("pods", "kube-system", "k8s-app=kube-dns"),
        "ready",
        lambda pod: labels_of(pod).get("k8s-app") == "kube-dns" and is_true(pod, "Ready"),
    )


def pod_dns(facts: ObjectFacts, pod: Json) -> Links:
    """Check that a running pod can resolve the names of Services, if its spec asks for that."""
    uses_node = not resolvers.is_cluster_first(pod) and pod["spec"].get("dnsPolicy") != "None"
    if is_running(pod) and not uses_node and resolvers.cluster_servers(facts, pod):
        yield dns(facts, pod, pod, "kubernetes.default")


def dns(facts: ObjectFacts, owner: Json, client: Json, service: str) -> Link:
    """Resolve the name of a Service, given as `NAME.NAMESPACE`, with a pod's own name servers."""
    check, name = LinkBuilder("dns", owner), f"{service}.svc.{facts.lab['domain']}"
    source, servers = f"pod {full_name(client)}", resolvers.cluster_servers(facts, client)
    if not servers:
        summary = f"no query was sent, because {source} does not use the cluster's DNS"
        return check.unknown(summary, skipped=True)
    server, result = _resolve(facts, client, name, servers)
    if not result:
        return check.unknown(f"no query could be sent from {source}")
    if addresses := result.get("addresses"):
        return check.ok(f"{name} resolves to {listed(addresses)} in {source}")
    evidence = [_describe_query(name, source, server, result)]
    direction, denying = dns_denial(facts, client, server)
    is_service, node = resolvers.is_service(facts, server), client["spec"]["nodeName"]
    # No policy applies to the node, so its query shows whether the server itself works.
    from_node = {} if is_service else facts.resolve(on_node(node), name, server)
    if denying and "error" in result and "error" not in from_node:
        return check.broken(
            f"NetworkPolicy {listed(map(name_of, denying))} blocks the DNS queries of {source}",
            *evidence,
            *(policies.describe(policy, direction) for policy in denying),
            commands=(describe_command(denying[0]),),
            fix=network_policies.dns(facts, denying[0], direction, server),
        )
    problem = "does not respond" if "error" in result else f"does not resolve {name}"
    summary = f"the cluster's DNS {problem if _dns_pods(facts) else 'has no ready pod'}"
    command = "kubectl -n kube-system get pods -l k8s-app=kube-dns"
    if not is_service:
        address = facts.lab["dns_address"]
        from_service = facts.resolve(on_node(node), name, address)
        for target, outcome in ((server, from_node), (address, from_service)):
            evidence += [_describe_query(name, f"node {node}", target, outcome)] if outcome else []
        if from_service.get("addresses"):
            kind = "the DNS cache" if resolvers.is_cache(facts, server) else "the name server"
            summary = f"{kind} {server}, which {source} uses on node {node}, {problem}"
            command = f"kubectl -n kube-system get pods --field-selector spec.nodeName={node}"
    return check.broken(summary, *evidence, commands=(command,), cluster=True)


def _resolve(facts: ObjectFacts, client: Json, name: str, servers: list[str]) -> tuple[str, Json]:
    """Return the first server that returns addresses and its result, or else the first server's."""
    results = []
    for server in servers:
        result = facts.resolve(client, name, server)
        if result.get("addresses"):
            return server, result
        results.append(result)
        if result.get("code") in _FINAL_CODES:
            break
    return servers[0], results[0]


def _describe_query(name: str, source: str, server: str, result: Json) -> str:
    if addresses := result.get("addresses"):
        outcome = listed(addresses)
    else:
        outcome = result.get("error") or f"no address, response code {result['code']}"
    return f"query for {name} from {source} to {server}: {outcome}"
