"""Tests recovery after Docker prunes a stopped lab's containers, network or volumes."""

from __future__ import annotations

import signal
import time
from pathlib import Path

import pytest

from tests.helpers.e2e.harness import Lab, docker_cli, docker_resources, press_ctrl_c, until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.nodes,
    pytest.mark.feature("basic-topologies"),
    pytest.mark.heavy,
]

MASTERS = {"m1", "m2", "m3"}


def create_marker(lab: Lab, name: str) -> None:
    """Create a ConfigMap that must survive."""
    lab.kubectl("create", "configmap", name, "--from-literal=kept=yes")


def assert_marker_survived(lab: Lab, name: str) -> None:
    """Assert that the ConfigMap survived and that all nodes are Ready."""
    value = lab.kubectl("get", "configmap", name, "-o", "jsonpath={.data.kept}")
    assert value.out == "yes"
    lab.kubectl("delete", "configmap", name)
    until(lambda: lab.ready_nodes() == set(lab.cluster_nodes), 60, "all nodes Ready")


def remove_containers(lab: Lab, *nodes: str) -> None:
    """Remove node containers with `docker rm -v`. A lab has no anonymous volumes to lose."""
    docker_cli("rm", "--volumes", *(lab.machine(n) for n in nodes or lab.addresses))


def test_start_recreates_removed_containers_and_network(ha_lab: Lab, log: Path) -> None:
    """Addresses, keys and data are kept, even if `labtool start` is interrupted."""
    with ha_lab.at_risk():
        create_marker(ha_lab, "before-prune")
        addresses, keys = ha_lab.addresses, ha_lab.fingerprint()
        ha_lab.run("stop")
        volumes = docker_resources(ha_lab.name)["volumes"]
        remove_containers(ha_lab)
        docker_cli("network", "rm", ha_lab.name)
        for command in (("status",), ("verify", "HOST-UNITS")):
            stderr = ha_lab.run(*command, code=1).err
            assert "were removed outside labtool; the etcd data is intact" in stderr
            assert f"next: labtool start {ha_lab.name}\n" in stderr
        for seconds in (1, 4, 9):
            job = ha_lab.cli.start("start", ha_lab.name, log=log)
            time.sleep(seconds)
            # If Python is still importing labtool, the signal itself ends the process.
            assert press_ctrl_c(job) in {130, -signal.SIGINT}, log.read_text(encoding="utf-8")
            assert docker_resources(ha_lab.name)["volumes"] == volumes
        ha_lab.run("start", timeout=600)
        assert ha_lab.addresses == addresses
        assert ha_lab.fingerprint() == keys
        assert ha_lab.voters("m1") == MASTERS
        assert_marker_survived(ha_lab, "before-prune")


@pytest.mark.release("variant")
def test_start_recreates_a_removed_network(small_lab: Lab) -> None:
    """`docker network prune` removes the network of a stopped lab. Its containers are kept."""
    with small_lab.at_risk():
        create_marker(small_lab, "before-prune")
        small_lab.run("stop")
        machines = small_lab.machines()
        docker_cli("network", "rm", small_lab.name)
        small_lab.run("start")
        assert small_lab.machines() == machines
        assert_marker_survived(small_lab, "before-prune")


@pytest.mark.release("variant")
def test_start_resyncs_an_etcd_member_whose_volumes_were_removed(ha_lab: Lab) -> None:
    with ha_lab.at_risk():
        create_marker(ha_lab, "before-loss")
        ha_lab.run("stop")
        remove_containers(ha_lab, "m2")
        for kind in ("etcd", "kubelet", "containerd"):
            docker_cli("volume", "rm", f"{ha_lab.machine('m2')}-{kind}")
        stderr = ha_lab.run("start", timeout=600).err
        assert "the etcd data of m2 was also removed, but other members have a copy" in stderr
        assert ha_lab.voters("m1") == MASTERS
        assert_marker_survived(ha_lab, "before-loss")


@pytest.mark.release("variant")
def test_start_fails_if_all_node_volumes_were_removed(small_lab: Lab) -> None:
    """`start` must not silently replace the lab with an empty one. Only `create` does that."""
    with small_lab.broken():
        small_lab.run("stop")
        remove_containers(small_lab)
        docker_cli("volume", "rm", *docker_resources(small_lab.name)["volumes"])
        stderr = small_lab.run("start", code=1).err
        assert "its objects are lost" in stderr
        assert f"labtool saves list {small_lab.name}" in stderr
