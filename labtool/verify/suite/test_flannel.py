"""Checks Flannel: its subnets, the VXLAN device, and pod addresses and MTU."""

from __future__ import annotations

import ipaddress
import json
from functools import partial

from labtool.model.plan.cni.flannel import CONFIG, FLANNEL
from labtool.model.spec import networks
from labtool.model.spec.networks import IPV4, IPV6
from labtool.verify.check_registry import check
from labtool.verify.cluster.api import CheckApi
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.cluster.pod_cidrs import pod_cidr_of
from labtool.verify.model import cluster, expect, per_family, with_network
from labtool.verify.node.node_jobs import device_job, vxlan_jobs, vxlan_link
from labtool.verify.node.node_view import NodeView
from labtool.verify.resources.objects import pod_on

VNI, PORT = 1, 8472
# Each family's key for the network in net-conf.json, and for the network and subnet in subnet.env.
FAMILY_KEYS = {
    IPV4: ("Network", "FLANNEL_NETWORK", "FLANNEL_SUBNET"),
    IPV6: ("IPv6Network", "FLANNEL_IPV6_NETWORK", "FLANNEL_IPV6_SUBNET"),
}


with_flannel = partial(with_network, FLANNEL)
flannel_check = partial(check, component="flannel", on=with_flannel(per_family(cluster)))


def subnet_env(text: str) -> dict[str, str]:
    """Parse /run/flannel/subnet.env."""
    return dict(line.partition("=")[::2] for line in text.split())


@flannel_check(
    "CNI-FLANNEL-CIDR",
    "Flannel's configuration and subnet match the pod CIDR and the node's podCIDR",
)
def test_cidr(node: NodeView, family: str, api: CheckApi) -> None:
    config_key, network_key, subnet_key = FAMILY_KEYS[family]
    cluster_cidr = networks.by_family(node.topology.pod_cidr)[family]
    network = json.loads(api.get(CONFIG)["data"]["net-conf.json"]).get(config_key)
    message = f"flannel's {config_key} is {network}, but the pod CIDR is {cluster_cidr}"
    expect(network == cluster_cidr, message, got=network)
    pod_cidr = pod_cidr_of(api, node, family)
    expect(
        networks.is_subnet(pod_cidr, cluster_cidr),
        f"podCIDR {pod_cidr} of {node.name} is not in {cluster_cidr}",
        got=pod_cidr,
    )
    env = subnet_env(node.text("/run/flannel/subnet.env"))
    subnet = env.get(subnet_key, "")
    node_subnet = str(ipaddress.ip_interface(subnet).network) if subnet else "nothing"
    expect(
        env.get(network_key) == cluster_cidr and node_subnet == pod_cidr,
        f"flanneld on {node.name} uses {node_subnet} of {env.get(network_key)}, "
        f"not {pod_cidr} of {cluster_cidr}",
        tried="cat /run/flannel/subnet.env",
        got=env,
    )


@flannel_check(
    "CNI-FLANNEL-VXLAN",
    "the VXLAN device is up with VNI 1 on port 8472, and its MTU leaves room for the header",
    probe_jobs=lambda node: vxlan_jobs(node) | device_job(node),
)
def test_vxlan(node: NodeView, family: str) -> None:
    link = vxlan_link(node, family, (VNI, PORT))
    name = FLANNEL.devices[family]
    device, device_mtu = node.device()
    # Pods have one MTU for both families, so the larger header applies.
    overhead = max(FLANNEL.headers[ip_family] for ip_family in node.topology.families)
    expect(
        link["mtu"] == device_mtu - overhead,
        f"{name} on {node.name} has MTU {link['mtu']}; {device} has {device_mtu} and the VXLAN "
        f"overhead is {overhead}",
        tried=f"ip -d link show {name}",
        got=link["mtu"],
    )


@flannel_check(
    "CNI-FLANNEL-POD-MTU",
    "pods have the MTU of the VXLAN device",
    on=with_flannel(cluster),
    uses=["probes"],
    probe_jobs=vxlan_jobs,
)
def test_pod_mtu(node: NodeView, cluster: Cluster) -> None:
    out, error = cluster.shell(pod_on("probe", node.name), "cat /sys/class/net/eth0/mtu")
    family = node.topology.families[0]
    expected = str(node.json(f"vxlan:{family}")[0]["mtu"])
    expect(
        out.strip() == expected,
        f"a pod on {node.name} has MTU {out.strip()}, but {FLANNEL.devices[family]} has {expected}",
        tried="cat /sys/class/net/eth0/mtu in a pod",
        got=out or error,
    )


@flannel_check(
    "CNI-FLANNEL-POD-ADDRESS",
    "pod IPs are in the node's podCIDR",
    uses=["probes"],
)
def test_pod_address(node: NodeView, family: str, cluster: Cluster) -> None:
    pod_cidr = pod_cidr_of(cluster.api, node, family)
    for kind in ("probe", "peer"):
        address = cluster.address(pod_on(kind, node.name), family)
        expect(
            networks.is_subnet(address, pod_cidr),
            f"pod {kind}-{node.name} has {address}, which is not in {pod_cidr}",
            tried=f"GET pods/{kind}-{node.name}",
            got=address,
        )
