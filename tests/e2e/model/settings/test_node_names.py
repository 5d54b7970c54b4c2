"""Tests a real lab whose nodes have custom names."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.helpers.e2e.harness import Lab, Labs, docker_resources

pytestmark = [pytest.mark.e2e, pytest.mark.nodes, pytest.mark.feature("node-changes")]

TOPOLOGY = "1-master-1-worker"
NAMES = ("controlplane", "node01")


def shell(lab: Lab, node: str, *argv: str) -> str:
    return lab.run("shell", node, "--", *argv).out.strip()


def assert_ssh_works(lab: Lab, source: str, target: str) -> None:
    """Batch mode fails instead of asking about an unknown host key."""
    assert shell(lab, source, "ssh", "-o", "BatchMode=yes", target, "hostname") == target


def test_custom_names_are_the_real_names_in_every_command(labs: Labs, tmp_path: Path) -> None:
    options = ("--node-names", ",".join(NAMES), "--set", "nodes.node01.labels=disk=ssd")
    lab = labs.create(TOPOLOGY, "names", *options)

    assert lab.ready_nodes() == set(NAMES)
    assert lab.kubectl("get", "nodes", "-l", "disk=ssd", "-o", "name").out.split() == [
        "node/node01"
    ]
    assert lab.voters("controlplane") == {"controlplane"}
    lab.kubectl("get", "pod", "-n", "kube-system", "kube-apiserver-controlplane")
    assert [shell(lab, node, "hostname") for node in (*NAMES, "m1")] == [*NAMES, "controlplane"]
    assert_ssh_works(lab, "controlplane", "node01")
    assert_ssh_works(lab, "node01", "controlplane")

    assert any(row["id"].endswith("[controlplane>node01]") for row in lab.verified())
    status = lab.run("status").out
    assert all(name in status for name in NAMES)
    lab.run("diff")
    assert lab.run("logs", "controlplane", "etcd").out
    lab.run("cp", "node01:/etc/hostname", str(tmp_path / "hostname"))
    assert (tmp_path / "hostname").read_text().strip() == "node01"
    assert "controlplane" in lab.cli.run("etcd", "status", lab.name).out
    assert "on 1 node" in lab.cli.run("certs", "renew", lab.name, "--node", "node01").err

    lab.cli.run("node", "add", lab.name, "worker")
    assert lab.ready_nodes() == {*NAMES, "node02"}
    assert_ssh_works(lab, "controlplane", "node02")
    assert_ssh_works(lab, "node02", "node01")
    assert "0 changed" in lab.create().err
    renamed = lab.cli.run("create", TOPOLOGY, "--name", lab.name, "--node-names", "a,b", code=2)
    assert "cannot be renamed" in renamed.err

    lab.cli.run("node", "remove", lab.name, "node02", "--yes")
    assert lab.ready_nodes() == set(NAMES)
    assert "node02" not in str(docker_resources(lab.name))

    lab.run("save", "named")
    lab.run("load", "named", "--yes")
    assert lab.ready_nodes() == set(NAMES)
    assert_ssh_works(lab, "controlplane", "node01")
    lab.delete()
