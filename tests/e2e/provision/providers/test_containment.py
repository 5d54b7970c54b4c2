"""Packets for the pod and Service CIDRs never reach a node's default gateway.

w1 stands in for m1's gateway: it counts and drops everything that it is asked to forward.
"""

from __future__ import annotations

import re
import uuid

import pytest

from labtool.console import Console
from labtool.model.spec.versions import DEFAULT, RELEASES
from labtool.provision import artifacts
from labtool.provision.providers.docker import DockerProvider
from tests.helpers.e2e import bare_lab

pytestmark = [pytest.mark.e2e, pytest.mark.cni, pytest.mark.feature("debian-12")]

GATEWAY = """
nft add table inet t
nft add chain inet t c '{ type filter hook prerouting priority -300; }'
nft add rule inet t c fib daddr type unicast counter drop
"""
POD = """
sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0
ip netns add pod
ip netns exec pod sysctl -qw net.ipv6.conf.default.accept_dad=0
ip link add veth0 up type veth peer eth0 netns pod
ip address add 10.244.0.1/24 dev veth0
ip address add fd00:10:244::1/64 dev veth0
ip -n pod link set eth0 up
ip -n pod address add 10.244.0.2/24 dev eth0
ip -n pod address add fd00:10:244::2/64 dev eth0
ip -n pod route add default via 10.244.0.1
ip -n pod route add default via fd00:10:244::1
"""
SERVICE = """
nft add table inet s
nft add chain inet s c '{ type nat hook output priority -100; }'
nft add rule inet s c ip daddr 10.96.0.7 dnat ip to 10.244.0.2
nft add rule inet s c ip6 daddr fd00:10:96::7 dnat ip6 to fd00:10:244::2
"""


@pytest.fixture(scope="module")
def run():
    provider, name = DockerProvider(), f"t-{uuid.uuid4().hex[:6]}"
    image = artifacts.ensure_node_image(RELEASES[DEFAULT], Console(quiet=True))

    def run(node, script):
        result = provider.execute(lab, lab.node(node), ["sh", "-euc", script])
        assert result.code == 0, result.output
        return result.output

    try:
        lab = bare_lab.create(name, image, topology="1-master-1-worker", network={"family": "dual"})
        run("w1", bare_lab.BOOTED + GATEWAY)
        run("m1", bare_lab.BOOTED + POD)
        for address in lab.node("w1").addresses:
            run("m1", f"ip route replace default via {address}; ping -c1 -w10 {address}")
        run("m1", "nft flush ruleset; iptables -F; ip6tables -F")
        yield run
    finally:
        provider.delete(name)


def leaked(run, address, sender=""):
    def count():
        return int(re.search(r"packets (\d+)", run("w1", "nft list table inet t"))[1])

    before = count()
    run("m1", f"! {sender} ping -c1 -W0.5 {address}")
    return count() - before


@pytest.mark.parametrize("sender", ["", "ip netns exec pod"], ids=["node", "pod"])
@pytest.mark.parametrize(
    ("address", "packets"),
    [
        ("10.244.9.9", 0),
        ("10.96.9.9", 0),
        ("fd00:10:244:9::9", 0),
        ("fd00:10:96::99", 0),
        ("203.0.113.9", 1),
        ("2001:db8::9", 1),
    ],
)
def test_contained_host_sends_only_external_traffic_to_its_gateway(run, sender, address, packets):
    assert leaked(run, address, sender) == packets


@pytest.mark.parametrize("address", ["10.244.0.2", "fd00:10:244::2", "10.96.0.7", "fd00:10:96::7"])
def test_pods_and_services_stay_reachable_on_a_contained_host(run, address):
    assert " 1 received" in run("m1", f"{SERVICE} ping -c1 -w5 {address}")


def test_traffic_containment_and_services_survive_a_link_flap(run):
    default = run("m1", "ip route show default")
    run("m1", f"ip link set eth0 down; ip link set eth0 up; ip route add {default}")
    assert leaked(run, "203.0.113.9") == 1
    assert leaked(run, "10.96.9.9", "ip netns exec pod") == 0
    assert " 1 received" in run("m1", f"{SERVICE} ping -c1 -w5 10.96.0.7")
