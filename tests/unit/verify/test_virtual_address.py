"""Tests the keepalived checks: the holder of the virtual IP, VRRP and the track script."""

from __future__ import annotations

from typing import Any

import pytest
from testinfra.host import Host

from labtool.model.plan.topology import Topology
from labtool.verify import check_registry
from labtool.verify.model import CheckFailed
from labtool.verify.node.node_view import Lab, NodeView
from labtool.verify.suite import test_virtual_address as suite
from labtool.verify.suite.test_virtual_address import KEEPALIVED, TRACK_SCRIPT, TRACK_SCRIPT_USER
from tests.fakes.node_views import Scripted, view_of
from tests.helpers.plans import plan

CONFIG = (
    "enable_script_security\n"
    f"script_user {TRACK_SCRIPT_USER} {TRACK_SCRIPT_USER}\n"
    f'script "{TRACK_SCRIPT}"\n'
)


@pytest.fixture
def keepalived_lab() -> Topology:
    """Return the topology of a lab with two load balancers."""
    return plan("2-master-1-etcd", lb=2)


def command_result(out: str, code: int = 0) -> dict[str, Any]:
    """Return the probe's result for a command."""
    return {"code": code, "out": out, "err": ""}


class Interfaces(Scripted):
    """Also responds to `ip`, for a node whose eth0 has the addresses in `state`."""

    def run(self, command, *args):
        line = self.get_command(command, *args)
        outputs = {
            "ip -o link show": "1: lo: <LOOPBACK,UP>\n2: eth0@if7: <BROADCAST,UP>",
            "ip -f inet addr show eth0": "\n".join(f"  inet {a}/24" for a in self.state["eth0"]),
        }
        return self.result(0, b"", outputs[line], "") if line in outputs else super().run(line)


def lab_with_addresses(pair: Topology, *addresses: list[str]) -> Lab:
    """Return a lab whose load balancers have these addresses."""
    lab = lab_with_results(pair, {}, {})
    for view, own in zip(lab.nodes.values(), addresses, strict=True):
        view._host = Host(Interfaces({"eth0": own}))
    return lab


def tcpdump_output(*directions: tuple[str, str]) -> dict[str, Any]:
    """Return tcpdump's output for advertisements between these addresses."""
    line = "12:00:00.1 IP {} > {}: VRRPv3, Advertisement, vrid 51, prio 101, intvl 50cs, length 12"
    return command_result("\n".join(line.format(*direction) for direction in directions))


def lab_with_results(pair: Topology, lb1: dict[str, Any], lb2: dict[str, Any]) -> Lab:
    """Return a lab with canned probe results for both load balancers."""
    views = {"lb1": lb1, "lb2": lb2}
    return Lab(pair, {name: view_of(pair, pair.node(name), view) for name, view in views.items()})


def test_virtual_ip_check_requires_exactly_one_load_balancer_to_hold_it(
    keepalived_lab: Topology,
) -> None:
    lb1, lb2 = (n.address for n in keepalived_lab.balancers)
    with_vip, without_vip = [lb1, keepalived_lab.virtual_address], [lb2]
    suite.test_address(lab_with_addresses(keepalived_lab, with_vip, without_vip))
    for first, second, holders in (
        (with_vip, with_vip, "lb1 and lb2"),
        (without_vip, without_vip, "none"),
    ):
        lab = lab_with_addresses(keepalived_lab, first, second)
        with pytest.raises(CheckFailed, match=f"virtual IP 172.30.0.5, found {holders}$"):
            suite.test_address(lab)


def test_vrrp_check_requires_exactly_one_known_advertiser(keepalived_lab: Topology) -> None:
    """The check fails for no advertisements, two advertisers, or an unknown sender."""
    lb1, lb2 = (n.address for n in keepalived_lab.balancers)
    good = tcpdump_output((lb1, lb2), (lb1, lb2))
    suite.test_vrrp("lb2", lab_with_results(keepalived_lab, {}, {"advertisements": good}))
    wrong = {
        "no VRRP advertisements reach lb2": command_result("", 124),
        "lb2 sees unexpected VRRP advertisements": tcpdump_output((lb1, lb2), (lb2, lb1)),
        "unexpected VRRP advertisements": tcpdump_output(("172.30.0.99", lb2)),
    }
    for message, capture in wrong.items():
        with pytest.raises(CheckFailed, match=message):
            suite.test_vrrp(
                "lb2", lab_with_results(keepalived_lab, {}, {"advertisements": capture})
            )


@pytest.mark.parametrize("missing", CONFIG.splitlines())
def test_keepalived_check_requires_configured_and_working_health_script(
    keepalived_lab: Topology, missing: str
) -> None:
    """The script must succeed as its non-root user."""

    def view(config: str, code: int = 0) -> NodeView:
        results = {"text": {KEEPALIVED: config}, "tracked": command_result("", code)}
        return view_of(keepalived_lab, keepalived_lab.node("lb1"), results)

    suite.test_track(view(CONFIG))
    with pytest.raises(CheckFailed, match="configuration on lb1 is missing"):
        suite.test_track(view(CONFIG.replace(missing, "")))
    with pytest.raises(CheckFailed, match="runuser failed on lb1"):
        suite.test_track(view(CONFIG, 7))


def test_keepalived_checks_exist_only_with_two_load_balancers(
    keepalived_lab: Topology, three_masters: Topology
) -> None:
    added = {row.id for row in check_registry.rows(keepalived_lab)} - {
        row.id.replace("m3", "m2") for row in check_registry.rows(three_masters)
    }
    expected = {
        "V-LB-ADDRESS", "V-LB-VRRP[lb1]", "V-LB-KEEPALIVED[lb2]", "V-LB-TRACK[lb1]",
        "V-LB-ENDPOINT[m2]", "V-PORTS-OPEN[lb1:112]", "V-LB-BACKENDS[lb2]",
    }  # fmt: skip
    assert expected <= added
    rows = {row.id for row in check_registry.rows(three_masters)}
    assert not expected & rows
