"""The NetworkPolicies and server pods with which `labtool verify` tests policy enforcement.

Each kind of rule has its own ports.

The policies are created before the pods, so checks need not wait for them to take effect. One
client per node tests all kinds of rule.

The clients are the `probe` pods, which run on every node. The servers run agnhost's `porter`, which
listens on each port named by a SERVE_PORT_* variable.
"""

from __future__ import annotations

from typing import NamedTuple

from labtool.model import Json
from labtool.model.plan.topology import Topology
from labtool.model.spec import networks
from labtool.verify.resources.objects import (
    HTTP,
    NAMESPACE,
    Manifests,
    agnhost,
    manifest,
    pod,
    pod_on,
    pod_spec,
)

POLICIES = f"/apis/networking.k8s.io/v1/namespaces/{NAMESPACE}/networkpolicies"
# `guarded` pods run on every node and allow some traffic. The `isolated` pod allows none.
GUARDED, ISOLATED = "guarded", "isolated"
_ANY_ADDRESS = {networks.IPV4: "0.0.0.0/0", networks.IPV6: "::/0"}


class PortPair(NamedTuple):
    """Two ports with the same kind of rule: one allows the `probe` pods, the other denies them."""

    allowed: int
    denied: int


# A port that no ingress rule allows.
NO_RULE = 8000
BY_POD, BY_NAMESPACE, BY_CIDR = PortPair(8010, 8011), PortPair(8020, 8021), PortPair(8030, 8031)
# One port is open to all peers, and the other has no rule.
BY_PORT = PortPair(8040, NO_RULE)


def objects(topology: Topology) -> Manifests:
    """Return the policies, followed by the pods that they select."""
    nodes = [node.name for node in topology.cluster_nodes]
    # The pod is ready only if the kubelet can reach a port that is closed to all pods.
    readiness = {"tcpSocket": {"port": NO_RULE}, "periodSeconds": 1}
    return [
        _policy(GUARDED, ingress=_ingress(topology), egress=[_rule(HTTP, "to", _pods("probe"))]),
        (POLICIES, isolation()),
        *(_server(topology, pod_on(GUARDED, node), app=GUARDED, node=node) for node in nodes),
        _server(
            topology, ISOLATED, app=ISOLATED, node=nodes[-1], container_readinessProbe=readiness
        ),
    ]


def isolation() -> Json:
    """Return the policy that denies all ingress."""
    return _policy(ISOLATED, ingress=[])[1]


def _policy(app: str, **rules: list[Json]) -> tuple[str, Json]:
    """Return a policy for the pods of an app. An empty list of rules denies all traffic."""
    selector = {"matchLabels": {"app": app}}
    spec = {"podSelector": selector, "policyTypes": [kind.title() for kind in rules], **rules}
    return POLICIES, manifest("NetworkPolicy", app, "networking.k8s.io/v1", spec=spec)


def _ingress(topology: Topology) -> list[Json]:
    pod_cidrs = networks.by_family(topology.pod_cidr)
    inside = [{"ipBlock": {"cidr": cidr}} for cidr in pod_cidrs.values()]
    outside = [
        {"ipBlock": {"cidr": _ANY_ADDRESS[family], "except": [cidr]}}
        for family, cidr in pod_cidrs.items()
    ]
    return [
        _rule(BY_POD.allowed, "from", _pods("probe")),
        _rule(BY_POD.denied, "from", _pods("nobody")),
        _rule(BY_NAMESPACE.allowed, "from", _namespace(NAMESPACE)),
        _rule(BY_NAMESPACE.denied, "from", _namespace("kube-system")),
        _rule(BY_CIDR.allowed, "from", *inside),
        _rule(BY_CIDR.denied, "from", *outside),
        _rule(BY_PORT.allowed, "from"),
    ]


def _rule(port: int, direction: str, *peers: Json) -> Json:
    """Return a rule that allows a port for these peers, or for all peers if none are given."""
    return {
        "ports": [{"port": port, "protocol": "TCP"}],
        **({direction: list(peers)} if peers else {}),
    }


def _pods(app: str) -> Json:
    return {"podSelector": {"matchLabels": {"app": app}}}


def _namespace(name: str) -> Json:
    return {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}}}


def _server(topology: Topology, name: str, app: str, node: str, **fields: Json) -> tuple[str, Json]:
    """Return a pod on a node that listens on all the test ports."""
    ports = {NO_RULE, *BY_POD, *BY_NAMESPACE, *BY_CIDR, *BY_PORT}
    env = [{"name": f"SERVE_PORT_{port}", "value": name} for port in sorted(ports)]
    tolerate_all = [{"operator": "Exists"}]
    spec = pod_spec(
        agnhost(topology), "porter",
        nodeName=node, tolerations=tolerate_all, container_env=env, **fields,
    )  # fmt: skip
    return pod(name, spec, app=app)
