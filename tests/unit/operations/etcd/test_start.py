"""Tests starting several etcd members at the same time."""

from __future__ import annotations

import subprocess
from typing import Any, cast

import pytest

from labtool.clients.kube import readiness
from labtool.model.plan.topology import Topology
from labtool.operations.etcd import start
from labtool.process import ExecResult
from labtool.provision.providers import Provider
from tests.fakes.provider_fakes import FakeProvider
from tests.helpers.checkout import ROOT

GOLDEN = ROOT / "tests/golden/3-master/m1/usr/local/sbin/etcd-begin"


def test_etcd_startup_firewall_is_applied_on_each_node_before_its_member_starts(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A node on which etcd-begin fails still starts its member."""
    calls: list[tuple[str, str]] = []

    def fail_on_m2(node: Any, argv: list[str]) -> ExecResult:
        calls.append((node.name, " ".join(argv)))
        return ExecResult(int(node.name == "m2"), "")

    monkeypatch.setattr(
        readiness, "wait_for_member", lambda _, n: calls.append((n.name, "wait until ready"))
    )
    provider = cast("Provider", FakeProvider(respond=fail_on_m2))
    masters = three_masters.masters
    start.together(three_masters, provider, masters, lambda n: calls.append((n.name, "start")))
    for node in masters:
        steps = [step for name, step in calls if name == node.name]
        assert steps == ["systemctl restart etcd-begin", "start", "wait until ready"]


def test_etcd_startup_firewall_script_is_valid_and_allows_loopback_connections() -> None:
    """Without its own loopback connections, an API server is not ready for a minute."""
    text = GOLDEN.read_text("utf-8")
    subprocess.run(["bash", "-n"], input=text, text=True, check=True)
    before, after = text.split("tcp dport @api")
    assert "ip daddr 127.0.0.0/8 accept" in before
    assert "ip6 daddr ::1 accept" in before
    assert after.startswith(" ct state new reject")


def test_temporary_unit_runs_the_script_of_a_managed_lab(three_masters, tmp_path):
    def run_below_tmp_path(node, argv):
        root = tmp_path / node.name
        (root / "run/systemd/system").mkdir(parents=True)
        script = argv[-1].replace(" /run/labtool\n", " run/labtool\n").replace(">/run/", ">run/")
        subprocess.run(["sh", "-euc", f"systemctl() {{ :; }}\n{script}"], cwd=root, check=True)
        return ExecResult(0, "")

    start.install_temporary_unit(three_masters, FakeProvider(respond=run_below_tmp_path))
    for node in three_masters.etcd_members:
        run = tmp_path / node.name / "run"
        assert (run / "labtool/etcd-begin").read_text().strip() == GOLDEN.read_text().strip()
        unit = (run / "systemd/system/etcd-begin.service").read_text()
        assert "ExecStart=-/bin/bash /run/labtool/etcd-begin wait\n" in unit
