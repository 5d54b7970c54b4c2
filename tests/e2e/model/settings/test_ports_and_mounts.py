"""Changes the ports and mounts of running labs, and runs a pod in a user namespace."""

from __future__ import annotations

import json
import socket
from pathlib import Path

import pytest

from labtool.provision.host.host_facts import free_port
from tests.helpers.e2e.harness import AGNHOST, Labs, docker_cli, until
from tests.helpers.e2e.writer import Writer

pytestmark = [pytest.mark.e2e, pytest.mark.settings, pytest.mark.feature("changed-settings")]


def reaches_ssh(port: int) -> bool:
    """Return whether a port on 127.0.0.1 leads to a node's SSH server."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=5) as connection:
            return connection.recv(4) == b"SSH-"
    except OSError:
        return False


def test_pod_in_a_user_namespace_runs_and_owns_its_files(labs: Labs) -> None:
    lab = labs.create("1-node", "userns")
    lab.run_pod("isolated", f"--overrides={json.dumps({'spec': {'hostUsers': False}})}")
    script = "touch /etc/new; stat -c %u /etc/passwd; cat /proc/self/uid_map"
    output = lab.kubectl("exec", "isolated", "--", "sh", "-ec", script).out
    owner, inside, outside, _ = output.split()
    assert (owner, inside) == ("0", "0")
    assert outside != "0"
    lab.run_pod("ordinary")
    lab.delete()


@pytest.mark.release("variant")
def test_added_port_and_mount_survive_restart_load_and_node_add(labs: Labs, tmp_path: Path) -> None:
    lab, port = labs.create("1-node", "access"), free_port()
    (tmp_path / "file").write_text("host")
    image = f"{AGNHOST}-mine"
    lab.script("m1", f"echo mine >/root/file; ctr -n k8s.io images tag {AGNHOST} {image}")
    original = lab.create_args
    lab.create_args += ("--set", f"ports={port}:22", "--set", f"mounts={tmp_path}:/mnt/data:ro")
    with socket.create_server(("127.0.0.1", port)):
        before = lab.machines()
        assert f"127.0.0.1:{port}/tcp is already in use" in lab.create(code=None).err
        assert (lab.machines(), lab.topology["spec"]["ports"]) == (before, [])
    lab.create()
    assert "0 changed" in lab.create().err
    lab.run("restart")
    lab.run("save", "changed")
    lab.run("load", "changed", "--yes")
    assert reaches_ssh(port)
    assert lab.script("m1", "cat /root/file /mnt/data/file") == "mine\nhost"
    assert image in lab.script("m1", "ctr -n k8s.io images ls -q")
    lab.cli.run("node", "add", lab.name, "worker")
    assert lab.script("w1", "cat /mnt/data/file") == "host"
    lab.create_args = (*original, "--unset=ports", "--unset=mounts")
    lab.create()
    assert not reaches_ssh(port)
    assert [lab.script(node, "ls /mnt") for node in ("m1", "w1")] == ["", ""]
    lab.delete()


@pytest.mark.release("variant")
def test_api_stays_available_while_nodes_get_a_mount_and_start_resumes(
    labs: Labs, tmp_path: Path, log: Path
) -> None:
    port, file = free_port(), tmp_path / "lab.yaml"
    published = {"host_port": port, "node_port": 22}
    file.write_text(json.dumps({"ports": [{**published, "node": "m3"}]}))
    lab = labs.create("3-master", "rolling", "-f", str(file))
    lab.script("m2", "echo mine >/root/file")
    before = lab.machines()
    # The port moves to a node that is replaced before the one that releases it.
    mounts = [f"{tmp_path}:/mnt/data"]
    file.write_text(json.dumps({"ports": [{**published, "node": "m2"}], "mounts": mounts}))
    with Writer(lab) as writer:
        job = lab.cli.start("create", *lab.create_args, "--name", lab.name, log=log)
        until((lab.state / "migration" / "m2.json").exists, 180, "m2 is backed up")
        job.kill()
        job.wait()
        assert f"labtool start {lab.name}" in lab.run("save", "partial", code=2).err
        lab.run("start", timeout=400)
    assert writer.longest_gap < 10, writer
    writer.assert_nothing_lost()
    assert [name for name, id_ in lab.machines().items() if id_ == before[name]] == ["lb1"]
    assert all(lab.script(node, "ls /mnt/data/lab.yaml") for node in lab.cluster_nodes)
    assert lab.script("m2", "cat /root/file") == "mine\n"
    assert reaches_ssh(port)
    assert str(port) in docker_cli("port", lab.machine("m2")).out
    assert "0 changed" in lab.create().err
    lab.delete()
