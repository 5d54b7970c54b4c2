"""The link from each node's address to a NodePort or LoadBalancer Service.

Each request comes from another node, if there is one. kube-proxy exempts a node's own requests from
`externalTrafficPolicy: Local`, and they do not pass the firewall rules for incoming traffic.
"""

from __future__ import annotations

from labtool.diagnosis.workloads import network, policies
from labtool.diagnosis.workloads.facts import ObjectFacts, on_node
from labtool.diagnosis.workloads.fixes.fix import decision
from labtool.diagnosis.workloads.link import Link, LinkBuilder, Links, LinkStatus, is_true
from labtool.diagnosis.workloads.names import describe_command, kubectl, listed, name_of
from labtool.diagnosis.workloads.policies import Flow
from labtool.model import Json
from labtool.model.spec.networks import host_port


def links(
    facts: ObjectFacts, service: Json, port: Json, hosts: set[str], flows: list[Flow]
) -> Links:
    """Connect to one NodePort on every ready node.

    Args:
        facts: the collected data.
        service: the Service.
        port: one of its ports, which has a `nodePort`.
        hosts: the nodes that have a ready endpoint.
        flows: a flow to one of its pods, or none if the user wrote its endpoints.
    """
    check, number = LinkBuilder("node-port", service), port["nodePort"]
    subject = f"NodePort {number}/{port['protocol']}"
    if port["protocol"] != "TCP":
        yield check.unknown(f"{subject} is not tested, because it is not TCP", skipped=True)
        return
    nodes = [name_of(node) for node in facts.items("nodes")]
    addresses = _addresses(facts, service)
    local = service["spec"].get("externalTrafficPolicy") == "Local"
    dropping = {node for node in addresses if local and node not in hosts}
    connected, failures = [], {}
    for node, address in addresses.items():
        client = on_node(next((other for other in addresses if other != node), node))
        wait = 0 if node in dropping else network.PROXY_SECONDS
        result = facts.connect(client, address, number, wait)
        if result.get("connected"):
            connected.append(node)
        elif result:
            failures[node] = network.attempt(client, address, number, result)
    if connected:
        reached = (f"{host_port(addresses[node], number)} ({node})" for node in connected)
        yield check.ok(f"connected to {listed(reached)}")
    if untested := [node for node in nodes if node not in {*connected, *failures}]:
        summary = f"{subject} could not be tested on {listed(untested)}"
        yield check.unknown(
            summary, skipped=bool(connected) and addresses.keys().isdisjoint(untested)
        )
    if dropped := {node: failures[node] for node in sorted(failures) if node in dropping}:
        yield _dropped(service, subject, dropped, reachable=bool(hosts))
    if unexpected := {node: error for node, error in failures.items() if node not in dropping}:
        yield _failure(facts, service, subject, unexpected, flows)


def _addresses(facts: ObjectFacts, service: Json) -> dict[str, str]:
    """Return the address of each ready node, in the Service's primary IP family."""
    ipv6 = ":" in service["spec"]["clusterIP"]
    return {
        name_of(node): item["address"]
        for node in facts.items("nodes")
        if is_true(node, "Ready")
        for item in reversed(node["status"].get("addresses", ()))  # the first one wins
        if item["type"] == "InternalIP" and (":" in item["address"]) == ipv6
    }


def _dropped(service: Json, subject: str, attempts: dict[str, str], *, reachable: bool) -> Link:
    check = LinkBuilder("node-port", service)
    summary = (
        f"externalTrafficPolicy is Local, so {subject} does not respond on nodes without an "
        f"endpoint: {listed(attempts)}"
    )
    if reachable and service["spec"]["type"] == "LoadBalancer":
        return check.ok(f"{summary}; a load balancer avoids those nodes")
    return check.link(
        LinkStatus.WARNING if reachable else LinkStatus.BROKEN,
        summary,
        *attempts.values(),
        commands=(kubectl(service, "get pods -o wide"),),
        fix=decision(
            "connect to a node that runs an endpoint, or set externalTrafficPolicy to Cluster"
        ),
    )


def _failure(
    facts: ObjectFacts, service: Json, subject: str, attempts: dict[str, str], flows: list[Flow]
) -> Link:
    check = LinkBuilder("node-port", service)
    summary = f"{subject} accepts no connection on {listed(attempts)}"
    for flow in flows:
        isolating = policies.isolating(facts, flow.server, "Ingress")
        peers = [rule.get("from") for rule in policies.rules(isolating, "Ingress", flow)]
        restricts_clients = isolating and all(peers)  # a rule without peers admits everyone
        if restricts_clients and facts.lab["enforces_policies"]:
            # An ipBlock may admit the real clients, although it does not admit this one.
            by_address = any("ipBlock" in peer for rule in peers for peer in rule or ())
            return check.link(
                LinkStatus.WARNING if by_address else LinkStatus.BROKEN,
                f"{summary}: NetworkPolicy {listed(map(name_of, isolating))} allows "
                + ("only some addresses" if by_address else "no client outside the cluster"),
                *attempts.values(),
                *(policies.describe(policy, "Ingress") for policy in isolating),
                commands=(describe_command(isolating[0]),),
                fix=decision("allow the clients' addresses with an ipBlock"),
            )
    shell = f"{facts.on_lab('labtool shell {}', 'ssh')} {next(iter(attempts))}"
    return check.broken(
        f"{summary}, although the pods respond" if flows else summary,
        *attempts.values(),
        commands=("kubectl -n kube-system get pods -o wide", f"{shell} -- nft list ruleset"),
        cluster=bool(flows),
        identified=False,
    )
