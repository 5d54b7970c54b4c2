"""A copy's blank hosts are not faults."""

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from labtool import cli
from labtool.cli.commands import _inventory, _labs, status
from labtool.clients.kube import blank, readiness
from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.model.plan import planning
from labtool.model.plan.restarted import Restarted
from labtool.operations import power
from labtool.process import ExecResult
from labtool.rehearsal.copy import layout
from tests.helpers.copies import HOST, MASTER, recorded


@pytest.fixture
def copy():
    plan = layout.plan(recorded(), "copy", "v1.36.8", (), ("new-1", "new-2"))
    return planning.plan(plan.spec, HOST, used_subnets=(), api_port=6443)


def provider(*unjoined):
    return SimpleNamespace(
        execute=lambda _, node, __: ExecResult(int(node.name not in unjoined), "", ""),
        removed=lambda _: None,
    )


def test_start_waits_only_for_the_hosts_that_have_joined(copy, monkeypatch):
    waits = []
    monkeypatch.setattr(power, "DockerProvider", lambda: provider("new-2"))
    monkeypatch.setattr(readiness, "wait_ready", lambda lab, _, since: waits.append((lab, since)))
    monkeypatch.setattr(power.alarms, "describe_alarms", lambda _: [])
    started = frozenset(node.name for node in copy.masters)
    power.wait_ready(copy, Console(), Restarted(started, datetime.now(UTC), pods=False))
    ((lab, restarted),) = waits
    assert {node.name for node in lab.masters} == restarted.nodes == {MASTER, "new-1"}


@pytest.mark.parametrize(("unjoined", "source"), [(["new-1"], "discovered"), ([], "copy")])
def test_status_discovers_the_cluster_until_every_host_has_joined(
    unjoined, source, copy, monkeypatch, capsys
):
    def inspect(topology, *_, **__):
        raise LabtoolError(f"inspected {topology.name}")

    monkeypatch.setattr(_labs, "find", lambda _: (copy, provider(*unjoined)))
    monkeypatch.setattr(_inventory, "discover", lambda *_: (SimpleNamespace(name="discovered"), 0))
    monkeypatch.setattr(status, "_inspect", inspect)
    cli.run(["status", "copy"])
    assert f"inspected {source}" in capsys.readouterr().err


def test_verify_names_the_blank_hosts_instead_of_failing_their_checks(copy, monkeypatch, capsys):
    monkeypatch.setattr(_labs, "split_lab", lambda *_, **__: (copy, provider("new-1", "new-2"), ()))
    assert cli.run(["verify", "copy"]) == 2
    assert "have joined: new-1, new-2" in capsys.readouterr().err


def test_nodes_of_a_users_cluster_are_not_queried():
    assert blank.unjoined_hosts(recorded().topology, None) == []
