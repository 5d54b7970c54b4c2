"""Tests the checks of a Calico lab that uses BGP, which has one BIRD for each IP family."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from labtool.verify import check_registry
from labtool.verify.model import family_of
from labtool.verify.node.node_view import NodeView
from labtool.verify.suite import test_calico, test_ports
from tests.helpers.plans import plan

POD = {"metadata": {"name": "p"}, "spec": {"nodeName": "m1"}, "status": {"phase": "Running"}}
DAEMONS = [("ipv4", ["bird"]), ("ipv6", ["bird6"]), ("dual", ["bird", "bird6"])]


def bgp_lab(family):
    return plan("3-master", cni="calico", calico={"routing": "bgp"}, network={"family": family})


def failures(lab, down=""):
    """Run m1's rows of CNI-CALICO-BGP. The daemon that is `down` has lost its session with m3."""

    def execute(_, command):
        daemon = command[2].removeprefix("/var/run/calico/").removesuffix(".ctl")
        separator = {"bird": ".", "bird6": ":"}[daemon]
        return "\n".join(
            f"Mesh_{address.replace(separator, '_')} BGP master up 10:00:00 "
            + ("Active" if (daemon, node.name) == (down, "m3") else "Established")
            for node in lab.masters[1:]
            for address in node.addresses
            if separator in address
        )

    api = SimpleNamespace(items=lambda _: [POD], execute=execute)
    (check,) = (c for c in check_registry.checks() if c.name == "CNI-CALICO-BGP")
    for where in (label for label in check.where(lab) if label.startswith("m1")):
        try:
            test_calico.test_bgp(NodeView(lab, lab.node("m1")), family_of(lab, where), api)
        except AssertionError as error:
            yield check.subject(lab, where), str(error).splitlines()[0]


@pytest.mark.parametrize(("family", "daemons"), DAEMONS)
def test_bgp_check_queries_the_bird_of_each_family(family, daemons):
    lab = bgp_lab(family)
    assert not list(failures(lab))
    for daemon in daemons:
        assert list(failures(lab, daemon)) == [(daemon, f"{daemon} on m1 has no session with m3")]


@pytest.mark.parametrize(("family", "daemons"), DAEMONS)
def test_port_checks_expect_the_bird_of_each_family(family, daemons):
    lab = bgp_lab(family)
    ports = test_ports.expected_ports(lab, lab.node("m1"))
    assert [component.process for component, port in ports if port.number == 179] == daemons
