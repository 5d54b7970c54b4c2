"""Tests the order of component restarts, waiting for readiness and etcd leadership transfer."""

from __future__ import annotations

import json
import subprocess
import time
from pathlib import Path
from typing import Any, cast
from unittest import mock

import pytest

from labtool.errors import WaitTimeoutError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.operations.nodes import retire
from labtool.operations.restart import leader, pods_and_units
from labtool.operations.restart.pods_and_units import Restart
from labtool.provision.providers import Provider
from tests.helpers.plans import plan

Answers = dict[str, Any]


class FakeNodes:
    """Fake nodes that record each action. By default, m2's etcd member is the leader."""

    def __init__(self) -> None:
        self.actions: list[str] = []
        self.status = 200
        self.leader_name = "m2"

    def ask(self, _: Provider, __: Topology, node: Node, jobs: dict[str, Any]) -> Answers:
        """Return canned results for the probe's jobs."""
        answers: Answers = {}
        for name, job in jobs.items():
            if name == "restart":
                stops = [s["argv"] for s in job["steps"] if s["kind"] == "run"]
                waits = [s["url"] for s in job["steps"] if s["kind"] == "web"]
                self.actions.append(f"{node.name}: {len(stops)} stopped, {len(waits)} awaited")
                results = [{} for _ in stops] + [{"status": self.status} for _ in waits]
                answers[name] = {"answers": results}
            elif name == "stats":
                answers[name] = {"body": f"# pxname,svname,status\nmasters,{self.up},UP\n"}
            else:
                answers[name] = self._etcd(node, name, job["argv"])
        return answers

    up = "m2"
    extra_members: tuple[Answers, ...] = ()

    def _etcd(self, node: Node, name: str, argv: list[str]) -> Answers:
        ids = {"m1": 17, "m2": 34, "m3": 51}
        if name == "status":
            status: Answers = {"header": {"member_id": ids[node.name]}}
            status |= {"leader": ids[self.leader_name]} if self.leader_name else {}
            return {"code": 0, "out": json.dumps([{"Status": status}])}
        if name == "list":
            return {"code": 0, "out": json.dumps({"members": [
                *({"name": n, "ID": i} for n, i in ids.items()), *self.extra_members
            ]})}  # fmt: skip
        self.actions.append(f"{node.name}: {' '.join(argv[:3])}")
        return {"code": 0, "out": ""}


@pytest.fixture
def fake_nodes(monkeypatch: pytest.MonkeyPatch) -> FakeNodes:
    """Fake nodes that replace the probe in both modules, with `time.sleep` disabled."""
    nodes = FakeNodes()
    for module in (leader, pods_and_units):
        monkeypatch.setattr(module, "run_probe_jobs", nodes.ask)
    monkeypatch.setattr(time, "sleep", lambda _: None)
    return nodes


PROVIDER = cast("Provider", None)


@pytest.mark.parametrize(("leader_name", "successor"), [("m1", "33"), ("m2", "11"), ("m3", "22")])
def test_etcd_leadership_moves_to_preceding_member_before_restart(
    leader_name: str, successor: str, fake_nodes: FakeNodes, three_masters: Topology
) -> None:
    """That member has already been restarted. The load balancer pauses during the transfer."""
    fake_nodes.leader_name = leader_name
    assert leader.transfer_leadership(PROVIDER, three_masters, three_masters.node(leader_name))
    hold, move = sorted(fake_nodes.actions)
    assert hold.startswith("lb1: sh -c systemctl kill -s STOP haproxy; sleep")
    assert hold.endswith("systemctl kill -s CONT haproxy")
    assert move == f"{leader_name}: etcdctl move-leader {successor}"


def test_leadership_transfer_tolerates_unstarted_learner(
    fake_nodes: FakeNodes, three_masters: Topology
) -> None:
    """etcdctl omits such a member's name and client URLs."""
    fake_nodes.extra_members = (
        {"ID": 68, "peerURLs": ["https://10.0.0.9:2380"], "isLearner": True},
    )
    assert leader.transfer_leadership(PROVIDER, three_masters, three_masters.node("m2"))


def test_etcd_leadership_is_not_transferred_if_there_is_no_leader(
    fake_nodes: FakeNodes, three_masters: Topology
) -> None:
    """etcdctl omits the leader field in that case."""
    fake_nodes.leader_name = ""
    assert not leader.transfer_leadership(PROVIDER, three_masters, three_masters.node("m2"))


def test_etcd_leadership_is_not_transferred_from_a_follower(
    fake_nodes: FakeNodes, three_masters: Topology
) -> None:
    assert not leader.transfer_leadership(PROVIDER, three_masters, three_masters.node("m1"))
    assert fake_nodes.actions == []


@pytest.mark.parametrize("wait_for_ready", [True, False])
def test_api_server_and_etcd_restart_before_other_components(
    *, wait_for_ready: bool, fake_nodes: FakeNodes, three_masters: Topology
) -> None:
    """Both are ready before the others restart, unless waiting is turned off."""
    progress: list[str] = []
    names = {"kube-scheduler", "kubelet", "etcd"}
    restart = Restart(PROVIDER, three_masters, three_masters.node("m2"), wait_for_ready)
    restarted = restart.components(names, progress.append)
    assert restarted[:2] == ["kube-apiserver", "etcd"]
    assert set(restarted) == {*names, "kube-apiserver"}
    stops = [line for line in fake_nodes.actions if "stopped" in line]
    assert stops == [f"m2: 2 stopped, {2 if wait_for_ready else 0} awaited"] * 2
    assert ("transferring etcd leadership" in progress) is wait_for_ready
    assert ("the load balancer" in progress) is wait_for_ready


def test_component_restart_timeout_names_component_node_and_logs_command(
    fake_nodes: FakeNodes, three_masters: Topology
) -> None:
    fake_nodes.status = 500
    restart = Restart(PROVIDER, three_masters, three_masters.node("m2"), wait_for_ready=True)
    with pytest.raises(
        WaitTimeoutError, match="kube-scheduler on m2 did not become ready"
    ) as failed:
        restart.components({"kube-scheduler"}, lambda _: None)
    assert failed.value.next_step == "labtool logs 3-master m2 kube-scheduler"
    assert "10259/readyz: 500" in failed.value.cause or "10259/healthz: 500" in failed.value.cause


class Shell:
    """A shell with fake `crictl` and `systemctl` binaries that log their arguments."""

    def __init__(self, directory: Path, running: str = "") -> None:
        self.log = directory / "notes"
        for name in ("crictl", "systemctl"):
            ps_output = f'[ "$1" != ps ] || printf "{running}"'
            binary = directory / name
            binary.write_text(f'#!/bin/sh\necho "{name} $*" >>{self.log}\n{ps_output}\n')
            binary.chmod(0o755)
        self.environment = {"PATH": f"{directory}:/usr/bin:/bin"}

    def calls_made_by(self, *argv: str) -> list[str]:
        """Run a command and return the logged calls, except `crictl ps`."""
        self.log.write_text("")
        subprocess.run(argv, env=self.environment, check=True)
        return [line for line in self.log.read_text().splitlines() if " ps " not in line]


def test_component_restart_uses_crictl_for_static_pods_and_systemctl_for_units(
    three_masters: Topology, tmp_path: Path
) -> None:
    commands = {
        c.name: pods_and_units.restart_command(c)
        for n in three_masters.nodes
        for c in three_masters.components(n)
    }
    shell = Shell(tmp_path, running="abc")
    assert shell.calls_made_by(*commands["etcd"]) == ["crictl stop -t 3 abc", "crictl rm abc"]
    assert shell.calls_made_by(*commands["kube-scheduler"])[0] == "crictl stop -t 30 abc"
    assert Shell(tmp_path).calls_made_by(*commands["etcd"]) == ["systemctl restart kubelet"]
    assert commands["kubelet"] == ["systemctl", "restart", "kubelet"]
    assert commands["haproxy"] == ["systemctl", "reload-or-restart", "haproxy"]


@pytest.mark.parametrize(
    ("topology", "name", "expected"),
    [
        ("3-master", "m2", ["stop kubelet", "3", "30", "30", "stop kubelet", "3"]),
        ("3-master-1-worker", "w1", ["stop kubelet"]),
        ("1-master-3-etcd", "e1", ["stop etcd"]),
    ],
)
def test_removed_node_stops_kubelet_then_pods_then_etcd(
    topology: str, name: str, expected: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The kubelet stops first, because it would restart the pods."""
    lab, shell, calls = plan(topology), Shell(tmp_path, running="abc"), []
    monkeypatch.setattr(leader, "transfer_leadership", lambda *_: True)
    provider = mock.Mock(execute=lambda *args: calls.extend(shell.calls_made_by(*args[2])))
    retire.stop_components(provider, lab, lab.node(name), member=lab.node(name) in lab.etcd_members)
    short = [line.removeprefix("systemctl ").removeprefix("crictl stop -t ") for line in calls]
    assert [line.removesuffix(" abc") for line in short] == expected


def test_backend_status_is_parsed_from_haproxy_statistics(three_masters: Topology) -> None:
    table = "# pxname,svname,status\nmasters,m1,UP\nmasters,m2,DOWN 1/2\nx,m2,UP\n"
    up = [n.name for n in three_masters.masters if pods_and_units.is_backend_up({"body": table}, n)]
    assert up == ["m1"]
    assert not pods_and_units.is_backend_up({"error": "refused"}, three_masters.node("m1"))
