"""Tests creating, verifying and restarting IPv6-only and dual-stack labs."""

from __future__ import annotations

import ipaddress

import pytest

from tests.helpers.e2e.harness import Lab

pytestmark = [pytest.mark.e2e, pytest.mark.cni, pytest.mark.feature("ip-families")]


def node_addresses(lab: Lab) -> dict[str, tuple[list[str], list[str]]]:
    """Return each Node's InternalIPs and podCIDRs."""
    return {
        node["metadata"]["name"]: (
            [a["address"] for a in node["status"]["addresses"] if a["type"] == "InternalIP"],
            node["spec"]["podCIDRs"],
        )
        for node in lab.kubectl("get", "nodes", "-o", "json").data["items"]
    }


def versions(values: list[str]) -> list[int]:
    """Return the IP version, 4 or 6, of each address or CIDR."""
    return [ipaddress.ip_network(value).version for value in values]


def test_dual_stack_lab_gives_nodes_both_ip_families_and_verifies_ipv6(dual_lab: Lab) -> None:
    """The other Docker networks need no IPv6. Nodes list the families in the order of the CIDRs."""
    for addresses, cidrs in node_addresses(dual_lab).values():
        assert versions(addresses) == versions(cidrs) == [4, 6]
    rows = dual_lab.verified()
    ipv6_checks = {r["name"] for r in rows if r["label"].endswith(":ipv6")}
    assert {"PROXY-POD", "PROXY-NODE-PORT", "CNI-TCP", "DNS-SERVICE"} <= ipv6_checks


def test_ipv6_lab_passes_verify_after_a_restart(ipv6_lab: Lab) -> None:
    """etcd's URLs have bracketed addresses, and a repeated `create` changes nothing."""
    for addresses, cidrs in node_addresses(ipv6_lab).values():
        assert versions(addresses) == versions(cidrs) == [6]
    members = ipv6_lab.etcdctl("m1", "member", "list").out
    assert "https://[fd00:172:30" in members
    before = node_addresses(ipv6_lab)
    ipv6_lab.run("restart")
    assert "0 changed" in ipv6_lab.create().err
    assert node_addresses(ipv6_lab) == before
    ipv6_lab.verified()
