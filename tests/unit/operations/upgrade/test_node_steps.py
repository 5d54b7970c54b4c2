"""Tests for the actions within each upgrade step, and the checks that follow it."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from labtool.clients.kube import drain
from labtool.clients.kube.drain import DrainOptions
from labtool.errors import LabtoolError, WaitTimeoutError
from labtool.model.plan.components import CONTROL_PLANE
from labtool.model.plan.planning import with_versions
from labtool.model.plan.topology import Topology
from labtool.model.spec.versions import DEFAULT, RELEASES
from labtool.model.state import lab
from labtool.operations import timed_faults
from labtool.operations.restart import after_kubelet, leader, leases, pods_and_units
from labtool.operations.upgrade import node_binaries, node_steps
from labtool.operations.upgrade.node_steps import UpgradeContext
from labtool.provision.artifacts.node.node_archive import Bundle
from labtool.provision.providers import Provider
from tests.fakes.kube_api import StoredApi
from tests.helpers.pinned import PREVIOUS
from tests.helpers.plans import plan

OLD = PREVIOUS


class FakePlaybook:
    """A fake Playbook that records its arguments and finishes immediately."""

    actions: list[str]

    def __init__(self, name, _state, limit, tags, _skipped):
        self.actions.append(f"{name} {','.join(tags)} on {','.join(limit) or 'all'}")

    def start(self) -> FakePlaybook:
        return self

    def follow(self, on_task: Callable[[str], None]) -> None:
        on_task("a task")


class FakeReport:
    """A fake `verify` report."""

    failed: tuple[Any, ...] = ()


@pytest.fixture
def actions(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Stub out everything that a step calls, and return the ordered log of those calls."""
    log: list[str] = []

    def recorder(action: str) -> Callable[..., Any]:
        return lambda *_, **__: log.append(action)

    @contextmanager
    def pause(*_):
        log.append("stop kubelet")
        yield
        log.append("start kubelet")

    FakePlaybook.actions = log
    monkeypatch.setattr(timed_faults, "injected", pause)
    monkeypatch.setattr(leases, "release_abandoned", recorder("leases"))
    monkeypatch.setattr(node_steps, "Playbook", FakePlaybook)
    monkeypatch.setattr(leader, "transfer_leadership", recorder("move leader"))
    monkeypatch.setattr(pods_and_units, "wait_for_balancers", recorder("balancers"))
    monkeypatch.setattr(after_kubelet, "wait", recorder("static pods"))
    monkeypatch.setattr(drain, "drain", recorder("drain"))
    monkeypatch.setattr(drain, "uncordon", recorder("uncordon"))
    monkeypatch.setattr(node_steps, "_wait_for_kubelet", recorder("wait"))
    for verb in ("send", "install", "restart", "remove"):
        monkeypatch.setattr(node_binaries.NodeBinaries, verb, recorder(verb))

    def fake_verify(verified: Topology, rows: list[str]) -> tuple[Any, ...]:
        assert verified.versions.kubernetes == DEFAULT
        log.append("verify " + " ".join(sorted({r.split("-")[1] for r in rows})))
        return FakeReport().failed

    monkeypatch.setattr(node_steps.runner, "failed_checks", fake_verify)
    return log


def upgrade_context(shape: str, tmp_path: Path, cordoned: tuple[str, ...] = ()) -> UpgradeContext:
    """Build the context for upgrading a lab."""
    before = plan(shape, kubernetes=OLD, name="lab")
    archive = Bundle(tmp_path / "archive", "digest")
    archive.path.write_bytes(b"x")
    bundles = {node.name: archive for node in before.nodes}
    after = with_versions(before, RELEASES[DEFAULT])
    lab.save(before)
    return UpgradeContext(
        before, after, cast("Provider", None), bundles, DrainOptions("x"), cordoned
    )


def run_step(step: Callable[..., None], context: UpgradeContext, node: str) -> None:
    """Run a step on a node."""
    step(context, context.before.node(node), lambda _: None)


def test_stacked_etcd_is_upgraded_with_the_control_plane(actions, tmp_path):
    run_step(node_steps.upgrade_etcd, upgrade_context("3-master", tmp_path), "m2")
    assert actions == [
        "move leader", "stop kubelet", "upgrade etcd,control_plane on lab-m2", "start kubelet",
        "static pods", "balancers", "leases", "verify APISERVER ETCD KCM SCHEDULER",
    ]  # fmt: skip


@pytest.mark.parametrize(("release", "restarts"), [(OLD, True), (DEFAULT, False)])
def test_repeated_step_does_not_stop_an_upgraded_control_plane(
    tmp_path, monkeypatch, release, restarts
):
    manifest = tmp_path / "kube-apiserver.yaml"
    manifest.write_text(f"    image: registry.k8s.io/kube-apiserver:{release}\n")
    monkeypatch.setattr(node_steps, "_API_SERVER_MANIFEST", manifest)
    monkeypatch.setattr(pods_and_units, "remove_script", lambda *names: f"echo {names[-1]}; false")
    pause = node_steps._kubelet_pause(upgrade_context("3-master", tmp_path).after, with_etcd=True)
    output = subprocess.check_output(["sh", "-euc", pause.inject], text=True)
    assert output == ("etcd\n" if restarts else "")


def test_external_etcd_upgrade_installs_the_binary_and_restarts_the_unit(
    actions: list[str], tmp_path: Path
) -> None:
    run_step(node_steps.upgrade_etcd, upgrade_context("1-master-3-etcd", tmp_path), "e1")
    assert actions == ["move leader", "install", "upgrade etcd on lab-e1", "restart", "verify ETCD"]


def test_control_plane_is_verified_after_it_rejoins_the_load_balancer(actions, tmp_path):
    run_step(node_steps.upgrade_control_plane, upgrade_context("1-master-3-etcd", tmp_path), "m1")
    assert actions == [
        "stop kubelet", "upgrade control_plane on lab-m1", "start kubelet",
        "static pods", "balancers", "leases", "verify APISERVER KCM SCHEDULER",
    ]  # fmt: skip


def test_kubelet_upgrade_drains_installs_and_uncordons(actions: list[str], tmp_path: Path) -> None:
    context = upgrade_context("3-master-1-worker", tmp_path)
    run_step(node_steps.upgrade_kubelet, context, "w1")
    install = ["install", "upgrade node on lab-w1", "restart", "wait"]
    assert actions == ["drain", *install, "uncordon", "verify KUBELET RUNTIME SKEW", "remove"]
    actions.clear()
    run_step(node_steps.upgrade_kubelet, context, "m1")
    assert actions[:2] == ["drain", "move leader"]
    assert actions[5:10] == ["wait", "static pods", "balancers", "leases", "uncordon"]


@pytest.mark.parametrize(
    ("shape", "node", "is_minor", "removed"),
    [
        ("3-master", "m1", True, [*CONTROL_PLANE, "etcd"]),
        ("1-master-3-etcd", "m1", True, [*CONTROL_PLANE]),
        ("1-master-1-worker", "w1", True, []),
        ("3-master", "m1", False, []),
    ],
)
def test_static_pods_are_removed_before_a_kubelet_of_another_minor_version_starts(
    tmp_path, shape, node, is_minor, removed
):
    context = upgrade_context(shape, tmp_path)
    if not is_minor:
        context = replace(context, before=context.after)
    script = node_steps._static_pod_removal(context, context.before.node(node))
    assert re.findall(r"component=([\w-]+)", script) == removed
    assert script.endswith("\nsystemctl restart etcd-begin") is ("etcd" in removed)


def test_upgrade_keeps_a_cordoned_node_cordoned_and_does_not_drain_a_single_node(
    actions: list[str], tmp_path: Path
) -> None:
    run_step(
        node_steps.upgrade_kubelet, upgrade_context("3-master-1-worker", tmp_path, ("w1",)), "w1"
    )
    assert "uncordon" not in actions
    assert "drain" in actions
    actions.clear()
    run_step(node_steps.upgrade_kubelet, upgrade_context("1-node", tmp_path), "m1")
    assert "drain" not in actions
    assert "uncordon" not in actions


def test_failed_check_stops_the_upgrade_and_is_named(
    actions: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    failure = type("F", (), {"what": "etcd is silent"})
    row = type("R", (), {"id": "V-ETCD-HEALTH[m1]", "failure": failure})
    monkeypatch.setattr(node_steps, "SETTLE_SECONDS", 0)
    monkeypatch.setattr(FakeReport, "failed", (row,))
    with pytest.raises(LabtoolError) as caught:
        run_step(node_steps.upgrade_etcd, upgrade_context("3-master", tmp_path), "m1")
    assert "V-ETCD-HEALTH[m1]: etcd is silent" in str(caught.value)
    assert "next: fix it, then: labtool upgrade lab" in str(caught.value)
    assert actions


def test_upgrade_continues_if_a_failed_check_recovers(actions, tmp_path, monkeypatch):
    """kube-proxy restores the Service `kubernetes` some time after its only API server returns."""
    row = SimpleNamespace(id="V-ETCD-HEALTH[m1]")
    outcomes = iter([[row], [row], []])
    monkeypatch.setattr(FakeReport, "failed", property(lambda _: next(outcomes)))
    run_step(node_steps.upgrade_etcd, upgrade_context("1-node", tmp_path), "m1")
    assert actions.count("verify APISERVER ETCD KCM SCHEDULER") == 3


def test_upgrade_reports_the_last_node_status_if_the_kubelet_times_out(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = {"metadata": {"name": "m1"}, "status": {"nodeInfo": {"kubeletVersion": OLD}}}
    StoredApi(nodes=[node]).install(monkeypatch)
    monkeypatch.setattr(node_steps, "KUBELET_SECONDS", -1)
    context = upgrade_context("3-master", tmp_path)
    with pytest.raises(WaitTimeoutError, match="m1 was not Ready with kubelet") as caught:
        node_steps._wait_for_kubelet(context, context.before.node("m1"))
    assert caught.value.cause == f"current state: {OLD}, not Ready"
