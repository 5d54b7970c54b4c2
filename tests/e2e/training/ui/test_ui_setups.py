"""The web UI and its trace on other networks, on SSH hosts and in Firefox."""

from __future__ import annotations

import sys

import pytest

from tests.helpers.checkout import ROOT
from tests.helpers.e2e import browsers

sys.path.insert(0, str(ROOT / "molecule" / "ssh"))
import machines

pytestmark = [pytest.mark.e2e, pytest.mark.observe]


@pytest.mark.feature("ui-setups")
@pytest.mark.release("variant")
def test_ui_and_trace_work_in_firefox_with_iptables_mode(small_lab, tmp_path):
    browsers.assert_ui_works(small_lab.cli, small_lab.name, tmp_path, browsers.firefox)


@pytest.mark.feature("ui-setups")
@pytest.mark.release("variant")
def test_ui_and_trace_work_on_an_ipv6_lab(ipv6_lab, tmp_path):
    browsers.assert_ui_works(ipv6_lab.cli, ipv6_lab.name, tmp_path)


@pytest.mark.feature("ui-calico")
@pytest.mark.release("temporary build")
def test_ui_and_trace_work_on_a_calico_lab(calico_lab, tmp_path):
    browsers.assert_ui_works(calico_lab.cli, calico_lab.name, tmp_path)


@pytest.mark.feature("ui-ssh")
@pytest.mark.release("variant")
def test_ui_and_trace_work_on_ssh_hosts(labs, tmp_path):
    name = labs.name("sshd")
    try:
        inventory = machines.up(name, tmp_path, {"m": 1, "w": 1}, prepared=True)
        create = ("create", "--inventory", str(inventory), "--name", name, "--accept-new")
        labs.cli.run(*create, timeout=500)
        browsers.assert_ui_works(labs.cli, name, tmp_path)
    finally:
        labs.cli.run("delete", name, "--yes", code=None)
        machines.down(name)
