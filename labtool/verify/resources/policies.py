"""Pods behind NetworkPolicies: a rule of each kind, each on a port of its own.

They are closed before they are there, so that nothing has to be waited for, and one client on
each node proves all kinds.
"""

from __future__ import annotations

from typing import NamedTuple

from labtool.plan.topology import Topology
from labtool.spec import networks
from labtool.verify.resources.objects import (
    HTTP,
    NAMESPACE,
    Json,
    Made,
    agnhost,
    meta,
    pod,
    pod_on,
    pod_spec,
)

POLICIES = f"/apis/networking.k8s.io/v1/namespaces/{NAMESPACE}/networkpolicies"
# The pods that a policy opens in parts, one on each node, and the one that it closes altogether.
GUARDED, ISOLATED = "guarded", "isolated"
_WORLD = {networks.IPV4: "0.0.0.0/0", networks.IPV6: "::/0"}


class Gate(NamedTuple):
    """Two ports under rules of the same kind: one lets the pods `probe` in, the other doesn't."""

    opened: int
    closed: int


NO_RULE = 8000
POD, SPACE, CIDR = Gate(8010, 8011), Gate(8020, 8021), Gate(8030, 8031)
# Open to everybody, and under no rule at all.
PORT = Gate(8040, NO_RULE)


def objects(topology: Topology) -> Made:
    """The policies, and then what they select."""
    last = topology.cluster_nodes[-1].name
    return [
        _policy(GUARDED, ingress=_ingress(topology), egress=[_rule(HTTP, "to", _pods("probe"))]),
        (POLICIES, isolation()),
        *(_server(topology, pod_on(GUARDED, n.name), GUARDED, n.name)
          for n in topology.cluster_nodes),
        # Ready when the kubelet gets through to a port that nobody else does.
        _server(topology, ISOLATED, ISOLATED, last, container_readinessProbe={
            "tcpSocket": {"port": NO_RULE}, "periodSeconds": 1,
        }),
    ]  # fmt: skip


def isolation() -> Json:
    """The policy that lets nobody in."""
    return _policy(ISOLATED, ingress=[])[1]


def _policy(app: str, **rules: list[Json]) -> tuple[str, Json]:
    """A policy for the pods with a label; a direction without any rule is closed."""
    selector = {"matchLabels": {"app": app}}
    spec = {"podSelector": selector, "policyTypes": [kind.title() for kind in rules], **rules}
    body = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": meta(app)}
    return POLICIES, {**body, "spec": spec}


def _ingress(topology: Topology) -> list[Json]:
    pods = networks.by_family(topology.pod_cidr)
    inside = [{"ipBlock": {"cidr": cidr}} for cidr in pods.values()]
    outside = [
        {"ipBlock": {"cidr": _WORLD[family], "except": [cidr]}} for family, cidr in pods.items()
    ]
    return [
        _rule(POD.opened, "from", _pods("probe")),
        _rule(POD.closed, "from", _pods("nobody")),
        _rule(SPACE.opened, "from", _space(NAMESPACE)),
        _rule(SPACE.closed, "from", _space("kube-system")),
        _rule(CIDR.opened, "from", *inside),
        _rule(CIDR.closed, "from", *outside),
        _rule(PORT.opened, "from"),
    ]


def _rule(port: int, way: str, *peers: Json) -> Json:
    """One port, for these peers; for everybody where none is named."""
    return {"ports": [{"port": port, "protocol": "TCP"}], **({way: list(peers)} if peers else {})}


def _pods(app: str) -> Json:
    return {"podSelector": {"matchLabels": {"app": app}}}


def _space(name: str) -> Json:
    return {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}}}


def _server(topology: Topology, name: str, app: str, node: str, **more: Json) -> tuple[str, Json]:
    """A pod on a node that listens on all these ports."""
    ports = {NO_RULE, *POD, *SPACE, *CIDR, *PORT}
    env = [{"name": f"SERVE_PORT_{port}", "value": name} for port in sorted(ports)]
    everywhere = [{"operator": "Exists"}]
    spec = pod_spec(
        agnhost(topology), "porter",
        nodeName=node, tolerations=everywhere, container_env=env, **more,
    )  # fmt: skip
    return pod(name, spec, app=app)
