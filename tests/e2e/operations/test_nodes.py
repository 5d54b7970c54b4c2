"""Tests adding, removing and replacing nodes on real labs while a client writes continuously."""

from __future__ import annotations

import math
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.helpers import pace
from tests.helpers.e2e.harness import AGNHOST, CommandResult, Lab, docker_cli, press_ctrl_c, until
from tests.helpers.e2e.writer import Writer

pytestmark = [pytest.mark.e2e, pytest.mark.nodes, pytest.mark.feature("node-changes")]

MASTERS = {"m1", "m2", "m3"}
ROLES_DONE = "✓ Run Ansible roles:"


def node(lab: Lab, verb: str, *args: str, **options: Any) -> CommandResult:
    """Run `labtool node VERB LAB ARGS`."""
    yes = () if verb == "add" else ("--yes",)
    return lab.cli.run("node", verb, lab.name, *args, *yes, **options)


def node_names(lab: Lab) -> set[str]:
    """Return the names of the Node objects."""
    items = lab.kubectl("get", "nodes", "-o", "json").data["items"]
    return {n["metadata"]["name"] for n in items}


def etcd_servers(lab: Lab) -> dict[str, set[str]]:
    """Return the `--etcd-servers` of the API server on each control-plane node."""
    script = "tr '\\0' '\\n' </proc/$(pidof kube-apiserver)/cmdline | grep ^--etcd-servers="
    flags = {n: lab.script(n, script) for n in lab.addresses if n.startswith("m")}
    return {n: set(text.strip().partition("=")[2].split(",")) for n, text in flags.items()}


def backends(lab: Lab) -> set[str]:
    """Return the control-plane nodes that HAProxy reports as up."""
    rows = lab.on("lb1", "curl", "-sS", "http://127.0.0.1:8404/stats;csv").out.splitlines()
    cells = [row.split(",") for row in rows]
    return {row[1] for row in cells if row[0] == "masters" and "UP" in row} - {"BACKEND"}


def assert_control_plane(lab: Lab, masters: set[str]) -> None:
    """Assert that exactly these nodes are etcd voters and backends, each using its local etcd."""
    last_node = max(masters)
    assert lab.voters(last_node) == masters
    members = lab.etcdctl(last_node, "member", "list", "-w", "json").data["members"]
    assert len(members) == len(masters)
    assert etcd_servers(lab) == {m: {"https://127.0.0.1:2379"} for m in masters}
    assert backends(lab) == masters
    assert "0 changed" in lab.create().err


@pytest.fixture
def lab(ha_lab: Lab) -> Iterator[Lab]:
    """The shared HA lab. It is recreated if a test leaves it with different nodes."""
    original_nodes = ha_lab.topology["nodes"]
    yield ha_lab
    names = [[n["name"] for n in nodes] for nodes in (original_nodes, ha_lab.topology["nodes"])]
    if names[0] != names[1] or (ha_lab.state / "change.json").exists():
        ha_lab.delete()
        ha_lab.create()


@contextmanager
def writing(lab: Lab, gap: float, *, max_errors: float = 3) -> Iterator[Writer]:
    """Write during the block. Assert that few requests fail and no acknowledged write is lost.

    A request on a reused connection can fail when its API server shuts down, once for each of the
    three servers. It is then rejected or its response is lost, and the client retries.
    """
    with Writer(lab, seconds=10) as writer:
        yield writer
    assert len(writer.errors) <= max_errors, writer.errors[-5:]
    assert writer.longest_gap < pace.scaled(gap)
    writer.assert_nothing_lost()


@pytest.mark.release("variant")
def test_node_add_removes_a_stray_learner_and_resumes_after_interruption(
    lab: Lab, log: Path
) -> None:
    """The addition is interrupted and the new node is deleted, but the command still resumes."""
    network = lab.addresses["m1"].rpartition(".")[0]
    stray_address, new_peer_url = f"{network}.99", f"https://{network}.14:2380"
    lab.etcdctl(
        "m1", "member", "add", "ghost", "--learner", f"--peer-urls=https://{stray_address}:2380"
    )
    with writing(lab, 4):
        job = lab.cli.start("node", "add", lab.name, "master", log=log)
        try:
            until(
                lambda: new_peer_url in lab.etcdctl("m1", "member", "list").out, 90, "m4 joins etcd"
            )
        finally:
            code = press_ctrl_c(job)
        assert code == 130
        assert (
            f"Removing unknown learner (not started) at https://{stray_address}:2380"
            in log.read_text()
        )
        assert lab.voters("m1") == MASTERS
        resume = f"unfinished node change. next: labtool node add {lab.name} master"
        assert resume in " ".join(lab.run("status", code=None).err.split())
        docker_cli("rm", "--force", "--volumes", lab.machine("m4"), code=None)
        added = node(lab, "add", "master")
        assert "Resuming the addition of m4" in added.err
        assert_control_plane(lab, MASTERS | {"m4"})
        lab.verified("ETCD", "APISERVER", "LB", "PKI")
        node(lab, "remove", "m4")
    assert_control_plane(lab, MASTERS)
    assert node_names(lab) == MASTERS


@pytest.mark.release("variant")
def test_node_replace_rebuilds_a_destroyed_control_plane_node(
    lab: Lab,
) -> None:
    """Until the dead member is replaced, changes that would lose quorum are rejected."""
    machines = lab.machines()
    with lab.broken(), writing(lab, 12):
        docker_cli("rm", "--force", lab.machine("m3"))
        for volume in ("etcd", "kubelet", "containerd"):
            docker_cli("volume", "rm", f"{lab.machine('m3')}-{volume}")
        remove_error = node(lab, "remove", "m2", code=2).err
        assert "2 of 3 voting members need 2 for quorum, with only 1" in remove_error
        add_error = node(lab, "add", "master", code=1).err
        assert "cannot add an etcd member while m3 is not responding" in add_error
        node(lab, "replace", "m3")
        assert_control_plane(lab, MASTERS)
    new = lab.machines()
    assert {n for n in new if new[n] != machines[n]} == {"m3"}
    lab.verified()


@pytest.mark.release("variant")
def test_worker_removal_respects_disruption_budgets(worker_lab: Lab) -> None:
    """A blocked drain names the budget and leaves the node unchanged."""
    run, machine = worker_lab.kubectl, worker_lab.machines()["w1"]
    master_taints = ("get", "node", "m1", "-o", "jsonpath={.spec.taints[*].key}")
    with worker_lab.at_risk():
        worker_lab.run_pod("alone", '--overrides={"spec":{"nodeName":"w1"}}')
        assert "default/alone" in node(worker_lab, "remove", "w1", code=2).err
        worker_lab.remove_pod("alone")
        run("create", "deployment", "kept", f"--image={AGNHOST}", "--", "/agnhost", "pause")
        worker_lab.await_condition("Available", "deployment/kept")
        run("create", "pdb", "kept", "--selector=app=kept", "--min-available=1")
        failed = node(worker_lab, "remove", "w1", "--timeout", "5", code=1).err
        assert "The disruption budget kept needs 1 healthy pods and has 1 currently" in failed
        assert run("get", "node", "w1", "-o", "jsonpath={.spec.unschedulable}").out == ""
        assert run(*master_taints).out == "node-role.kubernetes.io/control-plane"
        run("delete", "pdb", "kept")
        node(worker_lab, "remove", "w1")
        assert node_names(worker_lab) == {"m1"}
        worker_lab.await_condition("Available", "deployment/kept")
        node(worker_lab, "add", "worker")
        assert worker_lab.machines()["w1"] != machine
        run("delete", "deployment", "kept")
        assert "0 changed" in worker_lab.create().err
    assert run(*master_taints).out == "node-role.kubernetes.io/control-plane"
    worker_lab.verified("w1")


def interrupt_after(lab: Lab, log: Path, moment: str, *args: str) -> None:
    """Start `labtool node`, interrupt it once it prints `moment`, and check the etcd voters."""
    job = lab.cli.start("node", args[0], lab.name, *args[1:], log=log)
    try:
        until(lambda: moment in log.read_text() or job.poll() is not None, 240, moment)
    finally:
        code = press_ctrl_c(job)
    assert code == 130, log.read_text()
    # A node that is being replaced has already left etcd by then.
    assert lab.voters("m1") >= MASTERS - set(args)


@pytest.mark.release("variant")
def test_node_add_and_remove_resume_after_interruption_at_each_step(lab: Lab, log: Path) -> None:
    """Each run gets one step further than the previous one, and the last run completes."""
    with writing(lab, 6):
        for moment in ("Create m4", "Configure m4", "promote etcd member m4", ROLES_DONE):
            interrupt_after(lab, log, moment, "add", "master")
        node(lab, "add", "master")
        assert_control_plane(lab, MASTERS | {"m4"})
        for moment in ("Drain m4", "Remove m4", ROLES_DONE):
            interrupt_after(lab, log, moment, "remove", "m4", "--yes")
        node(lab, "remove", "m4")
        assert_control_plane(lab, MASTERS)


@pytest.mark.release("variant")
def test_interrupted_node_replace_blocks_other_changes_and_resumes(lab: Lab, log: Path) -> None:
    with writing(lab, 6):
        interrupt_after(lab, log, "Remove m2", "replace", "m2", "--yes")
        # No other node may be changed until the replacement is complete.
        assert "replace m2" in node(lab, "remove", "m3", code=2).err
        node(lab, "replace", "m2")
        assert_control_plane(lab, MASTERS)
    lab.verified()


@pytest.mark.release("variant")
def test_external_etcd_lab_works_normally_after_node_changes(etcd_lab: Lab) -> None:
    """After a replacement and additions, stop, start, renewal and removal all still work."""
    # The only API server restarts whenever the member list changes, and requests fail until it is
    # ready.
    with etcd_lab.broken(), writing(etcd_lab, 12, max_errors=math.inf):
        docker_cli("rm", "--force", etcd_lab.machine("e1"))
        node(etcd_lab, "replace", "e1")
        node(etcd_lab, "add", "etcd", "--count", "2")
        node(etcd_lab, "add", "worker")
        assert etcd_lab.voters("e5") == {"e1", "e2", "e3", "e4", "e5"}
    etcd_lab.verified()
    etcd_lab.run("stop")
    etcd_lab.run("start")
    etcd_lab.cli.run("certs", "renew", etcd_lab.name, "--node", "e4", "--node", "w1")
    assert "0 changed" in etcd_lab.create().err
    etcd_lab.verified()
    for name in ("e5", "e4", "w1"):
        node(etcd_lab, "remove", name)
    assert etcd_lab.voters("e3") == {"e1", "e2", "e3"}
    etcd_lab.verified("ETCD", "APISERVER", "SCHEDULER")


def test_adding_removing_and_replacing_nodes_loses_no_writes(lab: Lab) -> None:
    """etcd, the load balancer and verify follow each change. Removed nodes leave nothing behind."""
    with writing(lab, 4):
        node(lab, "add", "worker")
        added = node(lab, "add", "master")
        assert "4 voting etcd members need 3 for quorum and tolerate the loss of 1" in added.err
        assert_control_plane(lab, MASTERS | {"m4"})
        assert lab.ready_nodes() == MASTERS | {"m4", "w1"}
    lab.verified()
    with writing(lab, 4):
        node(lab, "remove", "m4")
        node(lab, "remove", "w1")
        node(lab, "replace", "m1")
    assert_control_plane(lab, MASTERS)
    assert node_names(lab) == MASTERS
    for name in ("m4", "w1"):
        for kind in ("ps", "volume"):
            args = ("-aq",) if kind == "ps" else ("ls", "-q")
            name_filter = ("--filter", f"name={lab.machine(name)}")
            assert docker_cli(kind, *args, *name_filter).out == ""
        assert not (lab.state / "pki" / "nodes" / name).exists()
    taint = lab.kubectl("get", "node", "m1", "-o", "jsonpath={.spec.taints}").out
    assert taint == "", "the control plane should be schedulable again"
