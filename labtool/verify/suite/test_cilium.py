"""Checks Cilium: the agents, the VXLAN tunnel, pod endpoints and the operator."""

from __future__ import annotations

import json
from functools import partial

from labtool.model.plan.cni.cilium import CILIUM
from labtool.model.spec import networks
from labtool.verify.check_registry import check
from labtool.verify.cluster.api import CheckApi
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.cluster.pod_cidrs import pod_cidr_of
from labtool.verify.model import (
    cluster,
    expect,
    once,
    per_family,
    with_network,
)
from labtool.verify.node.http_assertions import expect_ok
from labtool.verify.node.node_jobs import cni_ready_jobs, device_job, vxlan_jobs, vxlan_link
from labtool.verify.node.node_view import Lab, NodeView
from labtool.verify.resources.objects import NAMESPACE, pod_on
from labtool.verify.suite.test_scheduler import expect_holder
from labtool.verify.waits import poll

PORT = 8472
ENDPOINT_SECONDS = 8
_OBJECTS = "/apis/cilium.io/v2"


with_cilium = partial(with_network, CILIUM)
agent_check = partial(check, component="cilium-agent", on=with_cilium(cluster))


@agent_check(
    "CNI-CILIUM-READY",
    "the Cilium agent reports that it is healthy",
    health=True,
    probe_jobs=cni_ready_jobs,
)
def test_ready(node: NodeView) -> None:
    url = f"http://{node.loopback}:9879/healthz"
    expect_ok(node["ready:cilium-agent"], url, f"the Cilium agent on {node.name}")


@agent_check(
    "CNI-CILIUM-NODE-ADDRESS",
    "Cilium uses the node's InternalIP",
    on=with_cilium(per_family(cluster)),
)
def test_node_address(node: NodeView, family: str, api: CheckApi) -> None:
    entries = api.get(f"{_OBJECTS}/ciliumnodes/{node.name}")["spec"].get("addresses", [])
    actual = [entry["ip"] for entry in entries if entry["type"] == "InternalIP"]
    expected = node.address_for(family)
    expect(
        expected in actual,
        f"Cilium's address for {node.name} is {', '.join(actual) or 'unset'}, not {expected}",
        tried=f"GET ciliumnodes/{node.name}",
        got=entries,
    )


@agent_check(
    "CNI-CILIUM-VXLAN",
    "the VXLAN device is up on port 8472 in external mode",
    probe_jobs=vxlan_jobs,
)
def test_vxlan(node: NodeView) -> None:
    family = node.topology.families[0]
    name = CILIUM.devices[family]
    data = vxlan_link(node, family)["linkinfo"]["info_data"]
    expect(
        data.get("port") == PORT and data.get("external"),
        f"{name} on {node.name} has the wrong port ({data.get('port')}) or is not in external mode",
        tried=f"ip -d link show {name}",
        got=data,
    )


@agent_check(
    "CNI-CILIUM-POD-MTU",
    "the MTU of a pod's default route allows for the VXLAN header",
    uses=["probes"],
    probe_jobs=device_job,
)
def test_pod_mtu(node: NodeView, cluster: Cluster) -> None:
    _, device_mtu = node.device()
    family = node.topology.families[0]
    max_mtu = device_mtu - CILIUM.headers[family]
    command = f"ip -{family[-1]} -j route show default"
    out, error = cluster.shell(pod_on("probe", node.name), command)
    routes = json.loads(out or "[]")
    mtus = [metric.get("mtu") for route in routes for metric in route.get("metrics", [])]
    # It can be lower, because Cilium uses the smallest MTU of the node's interfaces.
    expect(
        len(mtus) == 1 and mtus[0] <= max_mtu,
        f"a pod on {node.name} has route MTU {mtus or 'unset'}, expected at most {max_mtu}",
        tried=f"{command} in a pod",
        got=out or error,
    )


@agent_check(
    "CNI-CILIUM-POD-ADDRESS",
    "pod IPs are in the node's podCIDR and match their CiliumEndpoints",
    on=with_cilium(per_family(cluster)),
    uses=["probes"],
)
def test_pod_address(node: NodeView, family: str, cluster: Cluster) -> None:
    pod_cidr = pod_cidr_of(cluster.api, node, family)
    for kind in ("probe", "peer"):
        name = pod_on(kind, node.name)
        address = cluster.address(name, family)
        subject = f"pod {name} has {address}"
        expect(networks.is_subnet(address, pod_cidr), f"{subject}, not in {pod_cidr}", got=address)
        _expect_endpoint(cluster.api, name, address)


def _expect_endpoint(api: CheckApi, name: str, address: str) -> None:
    """Fail unless the pod gets a CiliumEndpoint, which appears shortly after the pod starts."""
    path = f"{_OBJECTS}/namespaces/{NAMESPACE}/ciliumendpoints"

    def endpoint_addresses() -> list[str]:
        statuses = {item["metadata"]["name"]: item.get("status", {}) for item in api.items(path)}
        addresses = statuses.get(name, {}).get("networking", {}).get("addressing", [])
        return [value for item in addresses for value in item.values()]

    actual = poll(endpoint_addresses, lambda listed: address in listed, seconds=ENDPOINT_SECONDS)
    expect(
        address in actual,
        f"CiliumEndpoint of pod {name} ({address}) lists {', '.join(actual) or 'no address'}",
        tried=f"GET ciliumendpoints in {NAMESPACE}",
        got=actual,
    )


@check(
    "CNI-CILIUM-OPERATOR",
    "one Cilium operator holds and renews the leader Lease",
    component="cilium-operator",
    on=with_cilium(once),
)
def test_operator(lab: Lab, api: CheckApi) -> None:
    lease = "cilium-operator-resource-lock"
    expect_holder(lab, api, lease, ("kube-system", lease))
