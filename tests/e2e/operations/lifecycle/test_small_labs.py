"""Tests on private one-node labs: interrupting `create`, little CPU time, and no CNI.

They run in parallel with the tests of larger labs (tests/plugins/scheduling.py).
"""

from __future__ import annotations

import re
import shutil
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.helpers import pace
from tests.helpers.e2e.breaks import NO_CNI
from tests.helpers.e2e.harness import (
    CommandLine,
    Labs,
    assert_no_trace,
    docker_cli,
    docker_resources,
    press_ctrl_c,
    processes_of,
    until,
)

pytestmark = [pytest.mark.e2e, pytest.mark.feature("debian-12"), pytest.mark.side_queue]

# -- interrupted ----------------------------------------------------------------------

Moment = Callable[[Path, Path], bool]


def in_log(text: str) -> Moment:
    """Return a condition that holds once Ansible's log contains this text."""

    def reached(state: Path, stderr: Path) -> bool:
        log = state / "logs" / "create.log"
        return log.exists() and text in log.read_text(encoding="utf-8", errors="replace")

    return reached


def container_exists(state: Path, stderr: Path) -> bool:
    """Return whether the lab's first container exists."""
    return "containers" in docker_resources(state.name)


def network_exists(state: Path, stderr: Path) -> bool:
    """Return whether the lab's network exists."""
    return "networks" in docker_resources(state.name)


def roles_done(state: Path, stderr: Path) -> bool:
    """Return whether the Ansible roles have finished, so `create` only waits for the cluster."""
    return "Ansible roles" in stderr.read_text(encoding="utf-8")


MOMENTS: dict[str, Moment] = {
    "network": network_exists,
    "machine": container_exists,
    "keys": in_log("TASK [pki :"),
    "control-plane": in_log("TASK [control_plane :"),
    "objects": in_log("TASK [addons :"),
    "waiting": roles_done,
}


def stop_creation_at(
    moment: str, cli: CommandLine, lab: str, log: Path, *, power_off: bool = False
) -> int:
    """Start `create`, stop it at a stage with SIGINT or SIGKILL, and return the exit code."""
    state = cli.state(lab)
    # `create` starts a new log file just before it creates the first container.
    create_log = state / "logs" / "create.log"
    create_log.unlink(missing_ok=True)
    job = cli.start("create", "1-node", "--name", lab, log=log)
    try:
        while job.poll() is None and not (create_log.exists() and MOMENTS[moment](state, log)):
            time.sleep(0.05)
        if job.poll() is not None:
            # A single node gets ready so fast that the final wait can end between two polls.
            assert moment == "waiting", f"exited too early: {log.read_text(encoding='utf-8')}"
            return job.wait()
        if power_off:
            job.kill()
            return job.wait()
        return press_ctrl_c(job)
    finally:
        if job.poll() is None:
            job.kill()
            job.wait()


@pytest.mark.nodes
def test_create_resumes_after_interruption_at_each_stage(labs: Labs, log: Path) -> None:
    """Each run is interrupted one stage later, and one is also killed with SIGKILL.

    After the final `create`, the state directory is removed. `delete` must still find everything,
    and a second `delete` must succeed.
    """
    name = labs.name("stage")
    labs.cli.run("delete", name, "--yes", code=None)  # left by an earlier attempt
    for moment in MOMENTS:
        code = stop_creation_at(moment, labs.cli, name, log)
        stderr = log.read_text(encoding="utf-8")
        finished = moment == "waiting" and ("is ready" in stderr or "already running" in stderr)
        assert finished or (code == 130 and "interrupted" in stderr), f"{moment}: {code}, {stderr}"
        assert "Traceback" not in stderr
        assert_ansible_ended(labs.cli, name)
        if moment == "control-plane":
            code = stop_creation_at(moment, labs.cli, name, log, power_off=True)
            assert code == -signal.SIGKILL
            assert_ansible_ended(labs.cli, name)
    lab = labs.create("1-node", "stage")
    assert lab.ready_nodes() == {"m1"}
    lab.run_pod("at-last")
    shutil.rmtree(lab.state)
    assert name in {row["name"] for row in labs.cli.run("list", "--json").data}
    assert "state directory is missing" in lab.run("status", code=1).err
    deleted = lab.delete()
    assert deleted.out == ""
    assert_no_trace(lab.cli, name)
    assert "nothing to delete" in lab.delete().err


def assert_ansible_ended(cli: CommandLine, lab: str) -> None:
    """Wait until Ansible has exited. A module that is still running may take a moment."""
    until(lambda: not processes_of(cli.state(lab)), 20, "Ansible exits with labtool")


@pytest.mark.nodes
@pytest.mark.parametrize("moment", ["network", "machine", "keys"])
def test_partly_created_lab_is_listed_as_partial_and_can_be_deleted(
    labs: Labs, log: Path, moment: str
) -> None:
    name = labs.name("half")
    assert stop_creation_at(moment, labs.cli, name, log) == 130
    states = {row["name"]: row["state"] for row in labs.cli.run("list", "--json").data}
    assert states[name] == "partial"
    deleted = labs.cli.run("delete", name, "--yes")
    assert deleted.seconds < pace.scaled(20)
    assert_no_trace(labs.cli, name)


# -- unusual labs ---------------------------------------------------------------------


@pytest.mark.verify
@pytest.mark.release("variant")
def test_verify_waits_for_pods_that_start_slowly_on_a_throttled_node(labs: Labs) -> None:
    lab = labs.create("1-node", "throttled")
    docker_cli("update", "--cpus", "0.4", lab.machine("m1"))
    assert lab.run("verify", "--json", timeout=900).data["passed_on_retry"] == {}
    lab.delete()


@pytest.mark.verify
@pytest.mark.release("variant")
def test_verify_waits_for_kube_proxy_only_while_pods_are_starting(labs: Labs) -> None:
    lab = labs.create("1-node", "late-proxy")
    namespace = "--namespace=labtool-verify"
    lab.script("m1", "kill -STOP $(pidof kube-proxy)")
    with ThreadPoolExecutor() as pool:
        verify = pool.submit(lab.run, "verify", "PROXY-NODE", "--json")
        lab.kubectl("wait", "--for=create", "namespace/labtool-verify", "--timeout=90s")
        pod = lab.kubectl("wait", namespace, "--for=create", "pod/probe-m1", "-o", "json").data
        image = pod["spec"]["containers"][0]["image"]
        # This takes longer than the node's first requests, which give up after 20 seconds.
        for number in range(7):
            lab.kubectl("run", namespace, f"late-{number}", f"--image={image}")
            time.sleep(5)
        lab.script("m1", "kill -CONT $(pidof kube-proxy)")
        assert verify.result().data["passed_on_retry"] == {}
    lab.script("m1", "kill -STOP $(pidof kube-proxy)")
    rows = lab.run("verify", "PROXY-NODE", "--json", code=1).data["results"]
    assert "V-PROXY-NODE[m1]" in {row["id"] for row in rows if row["failure"]}
    lab.delete()


@pytest.mark.cni
def test_lab_without_a_cni_fails_only_the_checks_that_need_one(labs: Labs) -> None:
    lab = labs.create("1-node", "no-cni", "--cni", "none")
    nodes = lab.kubectl("get", "nodes", "-o", "json").data["items"]
    (ready,) = (c for c in nodes[0]["status"]["conditions"] if c["type"] == "Ready")
    assert ready["status"] == "False"
    assert "cni" in ready["message"].lower()
    assert lab.kubectl("get", "ns", "kube-flannel", code=None).code == 1
    rows = lab.run("verify", "--json", code=1).data["results"]
    failed = {row["id"]: row["failure"]["what"] for row in rows if row["failure"]}
    assert failed.keys() == NO_CNI.expects.keys(), failed
    assert all(re.search(pattern, failed[row]) for row in failed for pattern in NO_CNI.expects[row])
    assert "0 changed" in lab.create().err
    lab.run("delete", "--yes")
    assert_no_trace(labs.cli, lab.name)


@pytest.mark.nodes
@pytest.mark.release("variant")
def test_harness_recreates_a_lab_that_create_cannot_repair_and_fails(labs: Labs) -> None:
    lab = labs.create("1-node", "heal")
    before = lab.machines()
    shutil.rmtree(lab.state / "pki")
    with pytest.raises(AssertionError, match="create did not repair the lab"):
        lab.heal()
    assert lab.machines() != before
    assert lab.ready_nodes() == {"m1"}
    lab.delete()
