"""Tests creating, stopping, starting and repairing real labs, and losing a node."""

from __future__ import annotations

import base64
import csv
import io
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from labtool.paths import collections_path
from tests.helpers import pace
from tests.helpers.e2e.harness import (
    CommandResult,
    Lab,
    docker_cli,
    execute,
    press_ctrl_c,
    until,
)
from tests.helpers.e2e.writer import Writer

sys.path.append(str(collections_path()))
from ansible_collections.labtool.node.plugins.plugin_utils import sessions

pytestmark = [pytest.mark.e2e, pytest.mark.feature("debian-12")]

PRIVATE = "PRIVATE KEY"


# -- create ---------------------------------------------------------------------------


@pytest.mark.core
def test_create_reports_progress_without_leaking_secrets(ha_lab: Lab) -> None:
    """Progress goes to stderr, and stdout stays empty."""
    result = ha_lab.created
    assert result.out == ""
    for step in ("preflight checks", "(3 control-plane, load balancer)", "Ansible roles", "ready"):
        assert step in result.err
    assert f"labtool verify {ha_lab.name}" in result.err
    log = (ha_lab.state / "logs" / "create.log").read_text(encoding="utf-8")
    assert log
    for secret in secrets_of(ha_lab):
        assert secret not in result.err
        assert secret not in log


def secrets_of(lab: Lab) -> set[str]:
    """Return the lab's keys and tokens, both as plain text and as base64."""
    key_fragments = {PRIVATE, base64.b64encode(PRIVATE.encode()).decode()[:12]}
    for file in (lab.state / "pki").rglob("*.key"):
        text = file.read_text(encoding="ascii")
        key_fragments |= {text.splitlines()[1], base64.b64encode(text.encode()).decode()[60:120]}
    tokens = json.loads((lab.state / "pki" / "secrets.json").read_text(encoding="ascii"))
    return key_fragments | {
        str(value) for name, value in tokens.items() if not name.endswith("_id")
    }


@pytest.mark.core
def test_create_keeps_state_files_private_and_ports_on_loopback(ha_lab: Lab) -> None:
    assert ha_lab.state.stat().st_mode & 0o077 == 0
    assert ha_lab.state.parent.stat().st_mode & 0o077 == 0
    for file in (ha_lab.state / "pki").rglob("*"):
        if file.is_file() and file.name != ".lock":
            assert file.stat().st_mode & 0o077 == 0, file
    assert ha_lab.cli.kubeconfig.stat().st_mode & 0o777 == 0o600
    for machine in ha_lab.machines().values():
        ports = json.loads(
            docker_cli("inspect", "--format", "{{json .NetworkSettings.Ports}}", machine).out
        )
        bound = [b["HostIp"] for bindings in ports.values() for b in bindings or ()]
        assert set(bound) <= {"127.0.0.1"}


@pytest.mark.core
def test_create_again_changes_nothing(ha_lab: Lab) -> None:
    """Containers, certificates and keys are kept, nothing restarts, and no role runs."""
    before = state_of(ha_lab)
    # If an earlier test changed the lab, such as its etcd members, the first one runs the roles.
    for _ in range(2):
        assert "0 changed" in ha_lab.create().err
    for after_create, before_create in zip(state_of(ha_lab), before, strict=True):
        assert after_create == before_create
    tasks = json.loads((ha_lab.state / "logs/tasks.json").read_text(encoding="utf-8"))
    assert [task for task in tasks if " : " in task] == []


def state_of(lab: Lab) -> tuple[dict[str, str], dict[str, str], str, dict[str, str]]:
    """Return the container IDs, file digests, node start times and each pod's container IDs."""
    ids = lab.machines()
    started = docker_cli("inspect", "--format", "{{.State.StartedAt}}", *ids.values()).out
    # Query the runtimes, because a mirror pod can appear in the API after `create` has returned.
    containers = {
        container["id"]: container["labels"]["io.kubernetes.pod.name"]
        for node in lab.cluster_nodes
        for container in lab.on(node, "crictl", "ps", "-o", "json").data["containers"]
    }
    assert "etcd-m1" in containers.values()
    return ids, lab.fingerprint(), started, containers


@pytest.mark.nodes
def test_ansible_modules_run_through_a_persistent_session(small_lab: Lab) -> None:
    """A session returns a module's output, is dropped once it exits, and is never left running."""
    count_sessions = "pgrep -fc '^/usr/bin/python3 -c .*the labtool authors' || true"
    small_lab.create()
    until(
        lambda: small_lab.script("m1", count_sessions) == "0\n",
        10,
        "the session exits",
    )
    machine = small_lab.machine("m1")
    sessions.start(machine)
    session = sessions.get(machine)
    assert session
    module = b"import socket, sys\nprint(socket.gethostname() * 30000)\nsys.exit('no')"
    assert session.run(module) == (1, b"m1" * 30000 + b"\n", b"no\n")
    assert small_lab.script("m1", count_sessions).strip() == "1"
    small_lab.script("m1", "pkill -f '^/usr/bin/python3 -c .*the labtool authors'")
    until(lambda: sessions.get(machine) is None, 10, "the session is dropped")
    with pytest.raises(OSError, match=r"session ended|Broken pipe"):
        session.run(module)


@pytest.mark.settings
def test_create_rejects_conflicting_settings_for_an_existing_lab(ha_lab: Lab) -> None:
    """The error shows the current and the requested value of each field."""
    ids = ha_lab.machines()
    options = ("--proxy-mode", "iptables", "--set", "network.domain=other.local")
    rejected = ha_lab.cli.run("create", "3-master", "--name", ha_lab.name, *options, code=2)
    for expected in ("proxy_mode", "nftables", "iptables", "network", "other.local", "--name"):
        assert expected in rejected.err
    assert ha_lab.machines() == ids


@pytest.mark.nodes
def test_create_repairs_key_permissions_and_a_deleted_manifest(ha_lab: Lab) -> None:
    """The repair must not reissue any certificate."""
    before = ha_lab.fingerprint()
    ha_lab.on("m2", "chmod", "0644", "/etc/kubernetes/pki/apiserver.key")
    ha_lab.on("m3", "rm", "/etc/kubernetes/manifests/kube-scheduler.yaml")
    repaired = ha_lab.create()
    assert "0 changed" not in repaired.err
    assert ha_lab.fingerprint() == before
    mode = ha_lab.script("m2", "stat -c %a /etc/kubernetes/pki/apiserver.key")
    assert mode.strip() == "600"


# -- stop, start, restart -------------------------------------------------------------


def assert_healthy(lab: Lab, pod: str) -> None:
    """Assert that all nodes are Ready, all etcd members are healthy voters, and a pod starts."""
    masters = {n: a for n, a in lab.addresses.items() if n.startswith("m")}
    until(lambda: lab.ready_nodes() == set(lab.cluster_nodes), 60, "all nodes Ready")
    until(lambda: lab.healthy_members("m1") == set(masters.values()), 30, "all members healthy")
    for master in masters:
        assert lab.voters(master) == set(masters)
    status = lab.run("status", "--json").data
    assert (status["state"], status["api"]) == ("running", "ready")
    lab.run_pod(pod)
    lab.remove_pod(pod)


def container_addresses(lab: Lab) -> dict[str, str]:
    """Return each node's IP address as Docker reports it."""
    template = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
    return {
        n: docker_cli("inspect", "--format", template, lab.machine(n)).out.strip()
        for n in lab.states()
    }


@pytest.mark.core
def test_restart_keeps_containers_addresses_keys_and_data(ha_lab: Lab) -> None:
    before, files = (ha_lab.machines(), container_addresses(ha_lab)), ha_lab.fingerprint()
    ha_lab.kubectl("create", "configmap", "before-restart", "--from-literal=kept=yes")
    restarted = ha_lab.run("restart")
    assert restarted.out == ""
    assert (ha_lab.machines(), container_addresses(ha_lab)) == before
    assert container_addresses(ha_lab) == ha_lab.addresses
    assert ha_lab.fingerprint() == files
    kept = ha_lab.kubectl("get", "cm", "before-restart", "-o", "jsonpath={.data.kept}")
    assert kept.out == "yes"
    ha_lab.kubectl("delete", "configmap", "before-restart")
    assert_healthy(ha_lab, "after-restart")


@pytest.mark.ha
@pytest.mark.release("variant")
def test_lab_recovers_if_docker_starts_its_containers_out_of_order(ha_lab: Lab) -> None:
    """Docker starts the containers in a different order, and they must keep their addresses."""
    addresses = ha_lab.addresses
    ha_lab.run("stop")
    assert set(ha_lab.states().values()) == {"exited"}
    assert listed_state(ha_lab) == "stopped"
    stopped = ha_lab.run("status", "--json", code=1).data
    assert (stopped["state"], stopped["api"]) == ("stopped", "stopped")
    for node in ("m3", "lb1", "m2", "m1"):
        docker_cli("start", ha_lab.machine(node))
        time.sleep(1)
    assert container_addresses(ha_lab) == addresses
    ha_lab.run("start")
    assert_healthy(ha_lab, "after-odd-order")


def listed_state(lab: Lab) -> str:
    """Return the lab's state as shown by `labtool list`."""
    rows = lab.cli.run("list", "--json").data
    return next(str(row["state"]) for row in rows if row["name"] == lab.name)


@pytest.mark.ha
def test_stop_and_start_are_idempotent(small_lab: Lab) -> None:
    """The repeated command returns quickly. On the stopped lab, `verify` suggests `start`."""
    small_lab.run("stop")
    assert small_lab.run("stop").seconds < pace.scaled(5)
    verified = small_lab.run("verify", "HOST-UNITS", code=1)
    assert f"next: labtool start {small_lab.name}" in verified.err.splitlines()[0]
    small_lab.run("start")
    again = small_lab.run("start")
    assert again.seconds < pace.scaled(10)
    assert_healthy(small_lab, "after-start")


# -- loss of a control-plane node -----------------------------------------------------


def leader(lab: Lab) -> str:
    """Return the node whose etcd member is the leader."""
    rows = lab.etcdctl("m1", "endpoint", "status", "--cluster", "-w", "json").data
    by_id = {r["Status"]["header"]["member_id"]: r["Endpoint"] for r in rows}
    address = by_id[rows[0]["Status"]["leader"]].split("//")[1].split(":")[0]
    return next(n for n, a in lab.addresses.items() if a == address)


def backends(lab: Lab) -> dict[str, str]:
    """Return HAProxy's status for each control-plane node."""
    table = lab.script("lb1", "curl -sf 'http://127.0.0.1:8404/stats;csv'").removeprefix("# ")
    rows = csv.DictReader(io.StringIO(table))
    checked = [r for r in rows if r["pxname"] == "masters" and r["svname"] != "BACKEND"]
    return {r["svname"]: r["status"] for r in checked}


@pytest.mark.core
def test_api_survives_losing_the_etcd_leaders_node(ha_lab: Lab) -> None:
    """The API must recover within 6 s, and no acknowledged write may be lost."""
    victim = leader(ha_lab)
    survivor = next(n for n in ha_lab.cluster_nodes if n != victim)
    with Writer(ha_lab) as writer:
        time.sleep(2)
        docker_cli("kill", ha_lab.machine(victim))
        time.sleep(10)
    assert writer.longest_gap < pace.scaled(6), writer.errors
    assert len(writer.times) > 40, writer.errors
    writer.assert_nothing_lost()
    up = {n for n, status in backends(ha_lab).items() if status.startswith("UP")}
    assert up == set(ha_lab.cluster_nodes) - {victim}
    assert listed_state(ha_lab) == "degraded"
    rows = {r["node"]: r for r in ha_lab.run("status", "--json", code=1).data["nodes"]}
    assert rows[victim]["machine"] == "exited"
    assert ha_lab.addresses[victim] not in ha_lab.healthy_members(survivor)
    ha_lab.run("start")
    until(lambda: len(ha_lab.healthy_members(survivor)) == 3, 30, "the member is back")
    until(lambda: backends(ha_lab)[victim].startswith("UP"), 10, "the backend is up again")
    assert_healthy(ha_lab, "after-loss")


@pytest.mark.ha
@pytest.mark.release("variant")
def test_load_balancer_keeps_connections_to_a_draining_api_server(ha_lab: Lab, log: Path) -> None:
    """An API server that is shutting down gets no new connections, but its watches continue.

    On a busy host it can respond so slowly that the load balancer marks it as down.
    """
    # During this delay the API server reports that it is not ready, but keeps serving.
    flag = "--shutdown-delay-duration=600s"
    manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"
    watch = ("kubectl", ha_lab.name, "--", "get", "configmaps", "--watch")
    with ha_lab.broken():
        ha_lab.script("m2", f"sed -i 's/^\\( *- \\)kube-apiserver$/&\\n\\1{flag}/' {manifest}")
        has_flag = ("m2", "pgrep", "--full", "--", flag)
        until(lambda: ha_lab.on(*has_flag, code=None).code == 0, 60, "m2 restarts with the flag")
        until(lambda: backends(ha_lab)["m2"] == "UP", 60, "m2 is ready")
        watching = [ha_lab.cli.start(*watch, log=log) for _ in ha_lab.cluster_nodes]
        try:
            time.sleep(3)  # one watch connects through each API server
            ha_lab.script("m2", "pkill -TERM kube-apiserver")
            until(lambda: backends(ha_lab)["m2"].startswith("NOLB"), 20, "m2 is draining")
            assert not [job for job in watching if job.poll() is not None]
        finally:
            ha_lab.script("m2", f"sed -i '/{flag}/d' {manifest}; pkill -KILL kube-apiserver")
            for job in watching:
                press_ctrl_c(job)
        until(lambda: backends(ha_lab)["m2"] == "UP", 60, "m2 is back")


def names_of(listing: CommandResult) -> set[str]:
    """Return the object names in the output of `kubectl get -o name`."""
    return {line.split("/")[1] for line in listing.out.split()}


# -- a removed container, and concurrent commands ------------------------------------


@pytest.mark.nodes
@pytest.mark.release("variant")
def test_removed_container_is_reported_and_recreated(small_lab: Lab) -> None:
    docker_cli("rm", "--force", small_lab.machine("m1"))
    rows = small_lab.run("status", "--json", code=1).data["nodes"]
    assert [r["machine"] for r in rows] == ["missing"]
    small_lab.create()
    assert_healthy(small_lab, "after-loss")


@pytest.mark.nodes
def test_second_command_on_a_locked_lab_fails_quickly(ha_lab: Lab, log: Path) -> None:
    job = ha_lab.cli.start("create", *ha_lab.create_args, "--name", ha_lab.name, log=log)
    try:
        lock = ha_lab.state.parent / f".{ha_lab.name}.lock"
        held = f":{lock.stat().st_ino} "
        until(lambda: held in Path("/proc/locks").read_text(encoding="ascii"), 10, "the lock")
        os.kill(job.pid, signal.SIGSTOP)
        second = ha_lab.run("stop", code=1)
        assert "is locked by another labtool process" in second.err
        assert second.seconds < pace.scaled(10)
    finally:
        os.kill(job.pid, signal.SIGCONT)
        assert job.wait(timeout=pace.scaled(60)) == 0


# -- two labs -------------------------------------------------------------------------


@pytest.mark.nodes
@pytest.mark.release("variant")
def test_two_labs_get_separate_subnets_ports_and_contexts(worker_lab: Lab, small_lab: Lab) -> None:
    """Without a lab name, a command fails and lists both labs."""
    first, second = worker_lab.topology, small_lab.topology
    for key in ("subnet", "api_port", "endpoint"):
        assert first[key] != second[key]
    for lab in (worker_lab, small_lab):
        names = names_of(lab.kubectl("get", "nodes", "-o", "name"))
        assert names == set(lab.cluster_nodes)
        context = ("--context", f"labtool-{lab.name}")
        server = execute(
            *kubectl_command(lab), *context, "cluster-info", env=lab.cli.env, timeout=30
        )
        assert str(lab.topology["api_port"]) in server.out
    ambiguous = worker_lab.cli.run("status", code=2)
    assert worker_lab.name in ambiguous.err
    assert small_lab.name in ambiguous.err


def kubectl_command(lab: Lab) -> tuple[str, ...]:
    """Return the command that runs the cached kubectl directly, without labtool."""
    binaries = sorted(lab.cli.cache.glob("parts/kubernetes-*/kubectl"))
    return (str(binaries[-1]) if binaries else "kubectl",)


# -- Docker daemon restart ------------------------------------------------------------


@pytest.mark.ha
@pytest.mark.engine_restart
def test_lab_recovers_after_a_docker_daemon_restart(ha_lab: Lab) -> None:
    restart = daemon_restarter(ha_lab)
    before = (ha_lab.machines(), container_addresses(ha_lab))
    restart()
    until(lambda: docker_cli("info", code=None).code == 0, 60, "the daemon responds")
    running = {"running"}
    until(lambda: set(ha_lab.states().values()) == running, 60, "the containers run again")
    ha_lab.run("start")
    assert (ha_lab.machines(), container_addresses(ha_lab)) == before
    assert_healthy(ha_lab, "after-engine")


def daemon_restarter(lab: Lab) -> Callable[[], object]:
    """Return a function that restarts the daemon. Skip if that is not allowed or affects others."""
    if os.geteuid() != 0 or os.environ.get("DOCKER_HOST"):
        pytest.skip("requires root and a local Docker daemon")
    session = lab.name.rpartition("-")[0]
    run = session.rpartition("-")[0]

    def others() -> list[str]:
        names = docker_cli("ps", "--format", "{{.Names}}").out.split()
        return [name for name in names if not name.startswith(f"{session}-")]

    # Wait for the other worker of this test run. Anyone else's containers must not be disturbed.
    until(lambda: not any(n.startswith(run) for n in others()), 600, "other tests")
    if others():
        pytest.skip(f"the Docker daemon also runs {', '.join(others())}")
    if Path("/run/systemd/system").is_dir():
        return lambda: execute("systemctl", "restart", "docker")
    pid_file = Path("/var/run/docker.pid")
    pid = int(pid_file.read_text(encoding="ascii"))
    process = Path(f"/proc/{pid}")
    if process.joinpath("comm").read_text(encoding="ascii").strip() != "dockerd":
        pytest.skip("no local dockerd process")
    argv = process.joinpath("cmdline").read_bytes().decode().rstrip("\0").split("\0")
    log = lab.state.parents[1] / "dockerd.log"

    def restart() -> None:
        os.kill(pid, signal.SIGTERM)
        until(lambda: not process.exists() or is_zombie(process), 90, "dockerd exits")
        with log.open("ab") as sink:
            daemon = subprocess.Popen(
                argv, stdin=subprocess.DEVNULL, stdout=sink, stderr=sink, start_new_session=True
            )
        daemon.returncode = 0  # the daemon outlives the tests, so it is never waited for

    return restart


def is_zombie(process: Path) -> bool:
    """Return whether a process has exited, even if its parent has not reaped it."""
    try:
        return process.joinpath("stat").read_text(encoding="ascii").split(")")[1].split()[0] == "Z"
    except OSError:
        return True
