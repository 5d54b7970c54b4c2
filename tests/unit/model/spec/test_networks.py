"""Tests for CIDR validation and address helpers in both IP families."""

from __future__ import annotations

import ipaddress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labtool.errors import SpecError
from labtool.model.plan.node import ROLE_LAYOUT
from labtool.model.spec import lab_spec, lab_yaml, networks, topology_name

PODS6, SERVICES6 = "fd00:10:244::/56", "fd00:10:96::/112"


def network(**fields: str) -> lab_spec.Network:
    """Validate a `network` section."""
    return lab_yaml.build({"network": fields}).network


def validation_error(**fields: str) -> str:
    """Return the validation error for a `network` section."""
    with pytest.raises(SpecError) as caught:
        network(**fields)
    return str(caught.value)


@given(st.ip_addresses(), st.integers(1, 65535))
def test_host_and_port_formatting_brackets_only_ipv6_addresses(
    address: ipaddress.IPv4Address, port: int
) -> None:
    written = networks.host_port(str(address), port)
    host, _, read = written.rpartition(":")
    assert (host.strip("[]"), int(read)) == (str(address), port)
    assert host.startswith("[") is (address.version == 6)


@given(st.integers(1, 59))
def test_node_address_ends_in_its_host_number_even_in_the_smallest_subnets(number: int) -> None:
    for small in ("192.0.2.0/26", "2001:db8::/120"):
        address = networks.host_address(small, number)
        assert ipaddress.ip_address(address) in ipaddress.ip_network(small)
        assert address.replace(":", ".").rpartition(".")[2] == str(number)


@pytest.mark.parametrize(
    ("network", "expected"),
    [
        ("172.30.0.0/24", "172.30.0.224-172.30.0.254"),
        ("192.0.2.64/26", "192.0.2.120-192.0.2.126"),
        ("10.0.0.0/8", "10.0.0.224-10.0.0.254"),
        ("2001:db8::/64", "2001:db8::e0-2001:db8::fe"),
    ],
)
def test_service_pool_never_overlaps_node_addresses(network: str, expected: str) -> None:
    assert networks.service_pool(network) == expected
    first, last = (ipaddress.ip_address(address) for address in expected.split("-"))
    highest = max(offset for _, offset in ROLE_LAYOUT.values()) + topology_name.NODES_MAX
    assert (
        int(ipaddress.ip_address(networks.host_address(network, highest))) < int(first) < int(last)
    )
    assert last in ipaddress.ip_network(network)


@pytest.mark.parametrize(
    ("family", "pods", "services"),
    [
        ("ipv4", "10.244.0.0/16", "10.96.0.0/16"),
        ("ipv6", PODS6, SERVICES6),
        ("dual", f"10.244.0.0/16,{PODS6}", f"10.96.0.0/16,{SERVICES6}"),
    ],
)
def test_default_cidrs_match_the_ip_family(family: str, pods: str, services: str) -> None:
    section = network(family=family)
    assert (section.pods, section.services, section.nodes) == (pods, services, "auto")


def test_default_cidrs_match_the_pod_cidr_family_order() -> None:
    section = network(family="dual", pods="fd01::/56, 10.1.0.0/16")
    assert section.pods == "fd01::/56,10.1.0.0/16"
    assert section.services == f"{SERVICES6},10.96.0.0/16"


def test_mismatched_primary_ip_families_are_rejected() -> None:
    """kube-controller-manager would allocate addresses from the wrong family first."""
    pods, services = f"10.244.0.0/16,{PODS6}", f"{SERVICES6},10.96.0.0/16"
    error = validation_error(family="dual", pods=pods, services=services)
    assert f"network.services {services} starts with IPv6" in error
    assert f"network.pods {pods} with IPv4" in error
    error = validation_error(family="dual", nodes="fd03::/64,192.0.2.0/24")
    assert "network.nodes fd03::/64,192.0.2.0/24 starts with IPv6" in error


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"pods": "fd01::/56"}, "is IPv6, but network.family is ipv4: specify one IPv4 CIDR"),
        ({"family": "ipv6", "pods": "10.1.0.0/16"}, "is IPv4, but network.family is ipv6"),
        (
            {"family": "dual", "pods": "10.1.0.0/16"},
            "an IPv4 and an IPv6 CIDR, separated by a comma",
        ),
        ({"family": "dual", "pods": "10.1.0.0/16,10.2.0.0/16"}, "is IPv4 and IPv4"),
        ({"family": "dual", "pods": "fd01::/56,10.1.0.0/16,fd02::/56"}, "network.family is dual"),
        ({"family": "ipv6", "pods": "fd01::/40"}, "too large: the controller manager allocates"),
        ({"family": "ipv6", "pods": "fd01::/60"}, "too small: each node needs a /64"),
        ({"family": "ipv6", "services": "fd01::/107"}, "too large: kubeadm allows at most 20"),
        ({"family": "ipv6", "services": "fd01::/121"}, "use a /120 or larger"),
        ({"pods": "10.244.0.0/24"}, "too small"),
        ({"services": "10.96.0.0/28"}, "too small"),
        ({"nodes": "10.96.1.0/24"}, "overlap"),
        ({"services": "10.0.0.0/8"}, "use a /12 or smaller"),
        ({"family": "ipv6", "nodes": "fd01::/48"}, "an IPv6 subnet has 64 host bits"),
        ({"family": "ipv6", "nodes": "fd01::/124"}, "use a /120 or larger"),
        ({"family": "ipv6", "services": "fd00:10:244::/112"}, "network.pods fd00:10:244::/56 over"),
        ({"family": "dual", "services": "10.244.9.0/24,fd02::/112"}, "overlap"),
        ({"family": "ipv6", "pods": "fd01::1/56"}, "has host bits set"),
        ({"family": "ipv7"}, "'ipv4', 'ipv6' or 'dual'"),
    ],
)
def test_cidrs_of_the_wrong_family_or_size_or_overlapping_are_rejected(
    fields: dict[str, str], message: str
) -> None:
    assert message in validation_error(**fields)


def test_cidrs_of_different_families_never_overlap() -> None:
    assert not networks.overlap("0.0.0.0/0", "::/0")
    assert networks.overlap("192.0.2.0/24,2001:db8::/32", "2001:db8:1::/48")
    assert not networks.is_subnet("10.0.0.1", "::/0")


def test_all_network_setting_errors_are_reported_with_their_positions(tmp_path: Path) -> None:
    file = tmp_path / "lab.yaml"
    file.write_text(
        "network:\n"
        "  family: dual\n"
        "  pods: 10.244.0.0/16\n"
        "  services: fd02::/64,10.96.0.0/30\n"
        "  nodes: fd02::/64,192.0.2.0/24\n"
        "  domain: Lab\n",
        encoding="utf-8",
    )
    with pytest.raises(SpecError) as caught:
        lab_yaml.load(file)
    positions = [error.split(": ")[:2] for error in caught.value.mistakes]
    assert positions == [
        ["3:3", "network.pods"],
        ["4:3", "network.services"],
        ["6:3", "network.domain"],
    ]
    services = next(m for m in caught.value.mistakes if "network.services:" in m)
    assert "too large" in services
    assert "too small" in services
