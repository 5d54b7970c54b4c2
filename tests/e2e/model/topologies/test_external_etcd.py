"""Tests a lab with external etcd nodes: creation, verification, restart and member loss."""

from __future__ import annotations

import pytest

from tests.helpers.e2e.harness import Lab, docker_cli, until

pytestmark = [pytest.mark.e2e, pytest.mark.etcd, pytest.mark.feature("external-etcd")]

MEMBERS = ("e1", "e2", "e3")


def test_external_etcd_runs_only_on_its_own_nodes(etcd_lab: Lab) -> None:
    assert "Prepare nodes (1 control-plane, 3 etcd nodes)" in etcd_lab.created.err
    rows = etcd_lab.verified()
    labels = {r["label"] for r in rows if r["name"].startswith("ETCD-")}
    assert labels == {*MEMBERS, ""}
    for member in MEMBERS:
        assert etcd_lab.voters(member) == set(MEMBERS)
        etcd_lab.on(member, "systemctl", "is-active", "kubelet", "containerd", code=3)
    assert etcd_lab.on("m1", "pidof", "etcd", code=1).out == ""
    names = etcd_lab.kubectl("get", "nodes", "-o", "name").out.split()
    assert names == ["node/m1"]


def test_status_ports_and_logs_support_external_etcd_nodes(etcd_lab: Lab) -> None:
    rows = {r["node"]: r for r in etcd_lab.run("status", "--json").data["nodes"]}
    assert [(rows[m]["role"], rows[m]["kubernetes"]) for m in MEMBERS] == [("etcd", "-")] * 3
    ports = {(r["node"], r["port"]) for r in etcd_lab.run("ports", "--json").data}
    assert {("e1", "2379/tcp"), ("e3", "2380/tcp")} <= ports
    assert ("m1", "2379/tcp") not in ports
    assert '"level"' in etcd_lab.run("logs", "e1", "etcd", "-n", "5").out
    assert "components: kube-apiserver" in etcd_lab.run("logs", "m1", "etcd", code=2).err


def test_api_stays_available_without_one_external_etcd_member(etcd_lab: Lab) -> None:
    """Two of three members are a quorum. The third catches up when its node starts again."""
    label = ("label", "namespace", "default", "--overwrite")
    key = "/registry/namespaces/default"
    with etcd_lab.broken():
        docker_cli("kill", etcd_lab.machine("e2"))
        # If e2 was the leader, a write that was in flight fails.
        until(
            lambda: etcd_lab.kubectl(*label, "made=without-e2", code=None).code == 0, 30, "a write"
        )
        docker_cli("start", etcd_lab.machine("e2"))
        until(
            lambda: "without-e2" in etcd_lab.etcdctl("e2", "get", key, code=None).out,
            30,
            "e2 has caught up",
        )
    etcd_lab.kubectl(*label, "made-")


@pytest.mark.release("variant")
def test_external_etcd_lab_is_unchanged_by_create_and_restart(etcd_lab: Lab) -> None:
    """The members start one after another, and none of them times out waiting for the others."""
    before = (etcd_lab.machines(), etcd_lab.fingerprint())
    assert "0 changed" in etcd_lab.create().err
    etcd_lab.run("restart")
    assert (etcd_lab.machines(), etcd_lab.fingerprint()) == before
    etcd_lab.verified()
