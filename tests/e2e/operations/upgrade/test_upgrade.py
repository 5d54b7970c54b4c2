"""Tests upgrading a real lab to the next Kubernetes release while a client writes.

If the previous release is not cached, building it takes about ten minutes on two idle cores.
"""

from __future__ import annotations

import json
import os
import re
import sys
from pathlib import Path

import pytest

from labtool.model.spec.versions import DEFAULT, NEWEST, RELEASES, is_later
from tests.helpers import pace
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import Lab, Labs, docker_cli, press_ctrl_c, until
from tests.helpers.e2e.writer import Writer
from tests.helpers.pinned import DEFAULT_MINOR, PREVIOUS, PREVIOUS_MINOR

sys.path.insert(0, str(ROOT / "molecule" / "ssh"))
import machines as stock

pytestmark = [pytest.mark.e2e, pytest.mark.upgrade]

BEFORE, AFTER = PREVIOUS, DEFAULT
MASTERS = ("m1", "m2", "m3")
BUILD_SECONDS = 3600
UPGRADE_SECONDS = 1800
# While the etcd leadership moves, the load balancer holds new requests for about 1.5 s.
GAP_SECONDS = 10


def completed_steps(lab: Lab) -> list[str]:
    """Return the steps that the current upgrade has completed."""
    record = lab.state / "upgrade.json"
    steps: list[str] = json.loads(record.read_text())["done"] if record.exists() else []
    return steps


def kubelet_versions(lab: Lab) -> dict[str, str]:
    """Return each node's kubelet version as reported by the API."""
    items = lab.kubectl("get", "nodes", "-o", "json").data["items"]
    return {n["metadata"]["name"]: n["status"]["nodeInfo"]["kubeletVersion"] for n in items}


def component_versions(lab: Lab, node: str) -> dict[str, str]:
    """Return the version that each running component on a node reports."""
    names = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy")
    script = "\n".join(f'echo {n} "$("/proc/$(pidof -s {n})/exe" --version)"' for n in names)
    return dict(line.split(" Kubernetes ") for line in lab.script(node, script).splitlines())


@pytest.mark.feature("upgrade")
def test_downgrade_and_version_change_through_create_are_rejected(ha_lab: Lab) -> None:
    """The error cites the version skew policy, and no upgrade step runs."""
    stderr = ha_lab.run("upgrade", "--to", PREVIOUS_MINOR, code=2).err
    assert "is a downgrade" in stderr
    assert "version-skew-policy" in stderr
    assert "already" in ha_lab.run("upgrade", "--to", DEFAULT_MINOR).err
    assert completed_steps(ha_lab) == []
    stderr = ha_lab.cli.run(
        "create", "3-master", "--name", ha_lab.name, "--kubernetes", PREVIOUS_MINOR, code=2
    ).err
    assert "differs in kubernetes" in stderr
    assert "labtool upgrade" not in stderr


@pytest.mark.feature("upgrade")
@pytest.mark.release("variant")
def test_interrupted_upgrade_resumes_while_the_lab_serves_writes(labs: Labs, log: Path) -> None:
    """The upgrade is interrupted once. No acknowledged write may be lost."""
    labs.cli.run("artifacts", "build", "--kubernetes", BEFORE, timeout=BUILD_SECONDS)
    labs.cli.run("artifacts", "build", "--kubernetes", AFTER, timeout=BUILD_SECONDS)
    lab = labs.create("3-master", "up", "--kubernetes", BEFORE)
    assert set(kubelet_versions(lab).values()) == {BEFORE}
    lab.kubectl("create", "deployment", "web", "--replicas=2", "--port=80",
                f"--image=registry.k8s.io/e2e-test-images/agnhost:{lab.topology['versions']['agnhost']}",
                "--", "/agnhost", "pause")  # fmt: skip
    # Files outside the volumes must survive, because the nodes are not recreated.
    lab.script("m2", "mkdir -p /srv/data; echo mine >/srv/data/file")
    machines = lab.machines()
    with Writer(lab) as writer:
        job = lab.cli.start("upgrade", lab.name, "--to", DEFAULT_MINOR, log=log)

        def halfway() -> bool:
            assert job.poll() is None, log.read_text(encoding="utf-8")
            return "controllers:m1" in completed_steps(lab)

        until(halfway, UPGRADE_SECONDS, "m1 has its control plane")
        assert press_ctrl_c(job) == 130
        assert kubelet_versions(lab)["m2"] == BEFORE
        rejection = " ".join(lab.create(code=2).err.split())
        assert "has an unfinished upgrade; finish it first" in rejection
        assert f"labtool upgrade {lab.name}" in rejection
        assert lab.run("upgrade", "--to", PREVIOUS_MINOR, code=2).err
        stderr = lab.run("upgrade", timeout=UPGRADE_SECONDS).err
    assert re.search(r"m3: .*kube-apiserver", stderr)
    assert not re.search(r"m1: .*kube-apiserver", stderr), "a completed step was repeated"
    writer.assert_nothing_lost()
    assert writer.longest_gap < pace.scaled(GAP_SECONDS), writer.errors[-5:]
    assert_upgraded(lab)
    assert lab.machines() == machines
    assert lab.script("m2", "cat /srv/data/file") == "mine\n"
    assert_snapshot_is_valid(lab)
    assert_lifecycle_works(lab)


def assert_upgraded(lab: Lab) -> None:
    """Assert that nodes, components, etcd, images and `status` all have the new version."""
    assert set(kubelet_versions(lab).values()) == {AFTER}
    for node in MASTERS:
        assert set(component_versions(lab, node).values()) == {AFTER}
        etcd = lab.etcdctl(node, "endpoint", "status", "-w", "json").data[0]["Status"]
        assert f"v{etcd['version']}" == lab.topology["versions"]["etcd"]
    images = lab.kubectl(
        "get", "pods", "-A", "-o", "jsonpath={..image}"
    ).out.split()  # fmt: skip
    assert not [i for i in images if i.endswith(f":{BEFORE}")]
    assert AFTER in lab.run("status").out
    nodes = lab.kubectl("get", "nodes", "-o", "json").data["items"]
    assert not [n for n in nodes if n["spec"].get("unschedulable")]


def assert_snapshot_is_valid(lab: Lab) -> None:
    """Assert that the snapshot taken before the upgrade is valid and readable only by its owner."""
    file, keys = sorted(lab.cli.home.glob(f"state/saves/{lab.name}/before-*.db*"))
    assert file.name.startswith(f"before-{AFTER}-")
    assert keys.name == f"{file.name}.keys"
    for path in (file, keys):
        assert path.stat().st_mode & 0o777 == 0o600
        assert path.stat().st_uid == os.getuid()
    docker_cli("cp", str(file), f"{lab.machine('m1')}:/root/snapshot.db")
    status = lab.on("m1", "etcdutl", "snapshot", "status", "/root/snapshot.db", "-w", "json").data
    assert status["totalKey"] > 100


def assert_lifecycle_works(lab: Lab) -> None:
    """Assert that `create` changes nothing, and that the lab survives a restart and a lost node."""
    lab.create_args = ("3-master", "--kubernetes", AFTER)
    assert "0 changed" in lab.create().err
    lab.run("stop")
    lab.run("start")
    lab.verified()
    docker_cli("rm", "-f", lab.machine("m3"))
    lab.create()
    assert set(kubelet_versions(lab).values()) == {AFTER}
    lab.verified()
    assert lab.run("upgrade", "--to", PREVIOUS_MINOR, code=2).err
    lab.delete()


@pytest.mark.feature("upgrade-ssh")
@pytest.mark.release("variant")
def test_upgrade_works_on_ssh_hosts(labs: Labs, tmp_path: Path) -> None:
    """The lab has a load balancer, an etcd node, a control-plane node and a worker."""
    cli, name = labs.cli, labs.name("ssh-up")
    for release in (BEFORE, AFTER):
        cli.run("artifacts", "build", "--kubernetes", release, timeout=BUILD_SECONDS)
    inventory = stock.up(name, tmp_path, dict.fromkeys(stock.GROUPS, 1))
    create = ("create", "--inventory", str(inventory), "--name", name, "--accept-new")
    try:
        cli.run(*create, "--kubernetes", BEFORE, timeout=900)
        cli.run("upgrade", name, "--to", AFTER, timeout=UPGRADE_SECONDS)
        nodes = cli.run("kubectl", name, "--", "get", "nodes", "-o", "json").data["items"]
        assert {n["status"]["nodeInfo"]["kubeletVersion"] for n in nodes} == {AFTER}
        assert "0 changed" in cli.run(*create, "--kubernetes", AFTER).err
    finally:
        cli.run("delete", name, "--yes")
        stock.down(name)


@pytest.mark.feature("upgrade-external-etcd")
def test_upgrade_with_external_etcd_keeps_manual_edits(labs: Labs) -> None:
    labs.cli.run("artifacts", "build", "--kubernetes", BEFORE, timeout=BUILD_SECONDS)
    lab = labs.create("1-master-1-etcd", "edited", "--kubernetes", BEFORE)
    scheduler = "/etc/kubernetes/manifests/kube-scheduler.yaml"
    lab.script("m1", f"sed -i 's/^    - kube-scheduler$/&\\n    - --v=3/' {scheduler}")
    lab.script("m1", "echo 'maxPods: 77' >>/var/lib/kubelet/config.yaml")
    lab.kubectl("-n", "kube-system", "set", "env", "deploy/coredns", "MINE=1")
    assert "overwrote" not in lab.run("upgrade", "--to", AFTER, timeout=UPGRADE_SECONDS).err
    assert set(component_versions(lab, "m1").values()) == {AFTER}
    etcd = lab.etcdctl("e1", "endpoint", "status", "-w", "json").data[0]["Status"]
    assert f"v{etcd['version']}" == lab.topology["versions"]["etcd"]
    assert "--v=3" in lab.on("m1", "pgrep", "-a", "kube-scheduler").out
    assert lab.kubectl("get", "node", "m1", "-o=jsonpath={.status.capacity.pods}").out == "77"
    coredns = ("-n", "kube-system", "get", "deploy/coredns", "-o=jsonpath={..env[*].name}")
    assert lab.kubectl(*coredns).out == "MINE"
    lab.delete()


@pytest.mark.feature("earlier-kubernetes")
@pytest.mark.release("temporary build")
@pytest.mark.parametrize("release", [name for name in RELEASES if is_later(BEFORE, name)])
def test_lab_with_an_earlier_pinned_release_passes_verify(labs: Labs, release: str) -> None:
    labs.cli.run("artifacts", "build", "--kubernetes", release, timeout=BUILD_SECONDS)
    lab = labs.create("1-node", "earlier", "--kubernetes", release)
    try:
        assert set(component_versions(lab, "m1").values()) == {release}
        lab.verified()
    finally:
        lab.delete()


@pytest.mark.feature("later-kubernetes")
@pytest.mark.release("temporary build")
@pytest.mark.skipif(NEWEST == DEFAULT, reason="no pinned release is later than the default")
def test_lab_upgrades_to_a_release_after_the_default(labs: Labs) -> None:
    labs.cli.run("artifacts", "build", "--kubernetes", NEWEST, timeout=BUILD_SECONDS)
    lab = labs.create("3-master", "later")
    lab.run("upgrade", "--to", NEWEST, timeout=1800)
    for node in lab.cluster_nodes:
        assert set(component_versions(lab, node).values()) == {NEWEST}
    lab.verified()
    lab.delete()


@pytest.mark.feature("later-kubernetes")
@pytest.mark.release("temporary build")
@pytest.mark.skipif(NEWEST == DEFAULT, reason="no pinned release is later than the default")
@pytest.mark.parametrize("options", [(), ("--stock",)], ids=["managed", "stock"])
def test_new_lab_with_a_release_after_the_default_is_healthy(
    labs: Labs, options: tuple[str, ...]
) -> None:
    labs.cli.run("artifacts", "build", "--kubernetes", NEWEST, timeout=BUILD_SECONDS)
    lab = labs.create("1-node", "newest", "--kubernetes", NEWEST, *options)
    assert set(component_versions(lab, "m1").values()) == {NEWEST}
    lab.verified()
    assert lab.run("status", "--json").data["health"] == "healthy"
    lab.delete()
