"""Checks the API's virtual IP, and keepalived if two load balancers share it."""

from __future__ import annotations

import re
from functools import partial
from itertools import permutations

from testinfra.host import Host

from labtool.clients.nodes.probe_job import KUBELET_CA, RETRY_UNTIL_REACHED, command, web
from labtool.diagnosis.facts.model import Kind
from labtool.model.plan.components import STATS_PORT
from labtool.verify.check_registry import check
from labtool.verify.model import balancers, cluster, expect, once, with_virtual_ip
from labtool.verify.node.http_assertions import expect_reached
from labtool.verify.node.inspection import (
    expect_service,
)
from labtool.verify.node.node_view import Lab, NodeView

KEEPALIVED = "/etc/keepalived/keepalived.conf"
# The command with which keepalived checks haproxy's health, and the user that runs it.
TRACK_SCRIPT = f"/usr/bin/curl -sf -m 2 -o /dev/null http://127.0.0.1:{STATS_PORT}/healthz"
TRACK_SCRIPT_USER = "haproxy"
# `IP 172.30.0.6 > 172.30.0.7: VRRPv3, Advertisement, vrid 51, prio 101, ...`
_ADVERTISEMENT = re.compile(r"^\S+ IP (\S+) > (\S+): VRRPv3, Advertisement", re.MULTILINE)

keepalived_check = partial(check, component="keepalived", on=with_virtual_ip(balancers))


def _addresses(host: Host) -> list[str]:
    """Return a node's IPv4 addresses, except those on loopback."""
    names = (name for name in host.interface.names() if name != "lo")
    return sorted(a for name in names for a in host.interface(name, family="inet").addresses)


def advertisements(text: str) -> set[tuple[str, str]]:
    """Return the source and destination of each VRRP advertisement in tcpdump's output."""
    return {(match[1], match[2]) for match in _ADVERTISEMENT.finditer(text)}


@keepalived_check(
    "LB-KEEPALIVED",
    "keepalived.service is running and enabled",
    presence=True,
)
def test_keepalived(node: NodeView) -> None:
    expect_service(node, "keepalived")


@keepalived_check(
    "LB-ADDRESS",
    "exactly one node has the virtual IP",
    on=with_virtual_ip(once),
)
def test_address(lab: Lab) -> None:
    nodes = lab.topology.balancers or lab.topology.masters
    kind = "control-plane node" if lab.topology.has_kube_vip else "load balancer"
    addresses = {n.name: _addresses(lab.nodes[n.name].host) for n in nodes}
    holders = [name for name, own in addresses.items() if lab.topology.virtual_address in own]
    expect(
        len(holders) == 1,
        f"exactly one {kind} must have the virtual IP {lab.topology.virtual_address}, "
        f"found {' and '.join(holders) or 'none'}",
        tried=f"ip address show on each {kind}",
        got="\n".join(f"{name}: {', '.join(own)}" for name, own in addresses.items()),
    )


@keepalived_check(
    "LB-VRRP",
    "the load balancer sees VRRP advertisements only from the owner of the virtual IP",
    # The holder of the virtual IP captures the packets it sends, the backup those it receives.
    # IP protocol 112 is VRRP.
    probe_jobs={
        "advertisements": command("timeout", "5", "tcpdump", "-nn", "-c", "4", "ip proto 112")
    },
)
def test_vrrp(where: str, lab: Lab) -> None:
    capture = lab.nodes[where]["advertisements"]
    tried = f"tcpdump -c 4 ip proto 112 on {where} for up to 5 s"
    seen = advertisements(capture["out"])
    expect(
        seen,
        f"no VRRP advertisements reach {where}",
        tried=tried,
        got=capture["err"],
        kind=Kind.ABSENT,
    )
    pair = [n.address for n in lab.topology.balancers]
    directions = set(permutations(pair, 2))
    expect(
        len(seen) == 1 and seen <= directions,
        f"{where} sees unexpected VRRP advertisements",
        tried=tried,
        got=capture["out"],
    )


@keepalived_check(
    "LB-TRACK",
    "keepalived's HAProxy health check succeeds and runs as a non-root user",
    probe_jobs={
        "tracked": command("runuser", "-u", TRACK_SCRIPT_USER, "--", *TRACK_SCRIPT.split())
    },
)
def test_track(node: NodeView) -> None:
    config = node.text(KEEPALIVED)
    required = (
        "enable_script_security",
        f"script_user {TRACK_SCRIPT_USER} ",
        f'script "{TRACK_SCRIPT}"',
    )
    for setting in required:
        expect(
            setting in config,
            f"the keepalived configuration on {node.name} is missing {setting.strip()!r}",
            tried=f"cat {KEEPALIVED}",
            got="\n".join(x.strip() for x in config.splitlines() if "script" in x),
        )
    # This raises if the health check command failed on the node.
    node.output("tracked")


@keepalived_check(
    "LB-ENDPOINT",
    "the node reaches the API through the virtual IP",
    on=with_virtual_ip(cluster),
    probe_jobs=lambda node: {
        "endpoint": web(
            f"https://{node.topology.endpoint}/readyz", ca=KUBELET_CA, **RETRY_UNTIL_REACHED
        )
    },
)
def test_endpoint(node: NodeView) -> None:
    url = f"https://{node.topology.endpoint}/readyz"
    expect_reached(node["endpoint"], url, f"the API at the virtual IP, from {node.name},")
