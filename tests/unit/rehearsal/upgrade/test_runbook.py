"""Tests the commands of the runbook, and what a shell does with them."""

import re
import subprocess
from contextlib import suppress
from dataclasses import replace

import pytest

from labtool.errors import LabtoolError
from labtool.rehearsal import check
from labtool.rehearsal.check.result import Severity
from labtool.rehearsal.copy.record import Record
from labtool.rehearsal.upgrade import runbook
from labtool.rehearsal.upgrade.availability import Availability
from labtool.rehearsal.upgrade.report import Outcome, Report
from tests.helpers import linters
from tests.helpers.copies import MASTER, WORKER, copy_of, edit_stored, recorded, with_workers

HOSTILE = "a b'c\"$(touch x);`touch x`*"


def write(original, versions=("v1.37.3",), corrections=(), not_rehearsed=(), findings=()):
    outcomes = tuple(Outcome(version, 60, Availability(9, 0, 0, 0)) for version in versions)
    prediction = check.Result("v1.36.8", versions, findings)
    report = Report("hosts.ini", "copy", prediction, outcomes, corrections, not_rehearsed, ())
    patches = {name: check.patches_directory(original, name) for name in original.setup.nodes}
    return runbook.write(Record(original, original, {}, (), {}), report, patches)


def blocks(text):
    return re.findall(r"(?ms)^```sh\n(.*?)^```$", text)


def with_packages(manager, directory="/etc/kubernetes/patches"):
    original = recorded()
    for node in original.setup.nodes.values():
        node.host.update(packages=manager, repositories=[f"{directory}/kubernetes.list"])
    original.setup.nodes[MASTER].patches[f"{directory}/etcd.yaml"] = "spec: {}\n"
    return original


def paste(block, directory, status=0):
    """Run a block with an `ssh` that only prints its input, and return the output."""
    script = f"ssh() {{ cat; return {status}; }}; labtool() {{ return {status}; }}\n{block}"
    options = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True}
    return subprocess.run(["bash", "-c", script], cwd=directory, check=False, **options).stdout


@pytest.mark.parametrize("manager", ["apt", "dnf", ""])
def test_blocks_and_their_remote_scripts_are_valid_with_hostile_names(manager, tmp_path):
    pasted = blocks(write(with_workers(with_packages(manager, f"/{HOSTILE}"), HOSTILE)))
    remote = [s for block in pasted for s in re.findall(r"(?ms)<<'END'.*?\n(.*?)^END$", block)]
    assert len(remote) > len(pasted) > 5
    for script in {*pasted, *remote}:
        subprocess.run(["bash", "-n"], input=script, text=True, check=True)
    # SC2016 reports the `$` of a name that is correctly quoted.
    header = "#!/bin/bash\n# shellcheck disable=SC2016\n"
    (tmp_path / "all.sh").write_text(header + "".join(dict.fromkeys([*pasted, *remote])))
    assert linters.shell_problems(tmp_path, ["all.sh"]) == []
    paste("".join(pasted), tmp_path)
    assert not (tmp_path / "x").exists()


def test_line_break_in_a_path_does_not_end_a_remote_script(tmp_path):
    with suppress(LabtoolError):  # rejecting the path is correct too
        for block in blocks(write(with_packages("apt", "/p\nEND\ntouch x\n"))):
            paste(block, tmp_path)
    assert not (tmp_path / "x").exists()


def test_block_prints_ok_only_if_its_commands_succeed(tmp_path):
    checked = [block for block in blocks(write(recorded())) if "echo OK" in block]
    assert len(checked) > 5
    for block in checked:
        assert "OK" in paste(block, tmp_path).splitlines()
        assert "OK" not in paste(block, tmp_path, status=1).splitlines()


def test_only_the_user_can_read_the_downloaded_snapshot(tmp_path):
    paste("".join(blocks(write(recorded()))), tmp_path)
    (snapshot,) = tmp_path.glob("*.db")
    assert snapshot.stat().st_mode & 0o777 == 0o600


def test_backup_comes_first_and_each_version_follows_kubernetes_procedure():
    text = write(recorded(), ("v1.37.3", "v1.38.1")).partition("## The way back")[0]
    steps = re.findall(r"snapshot save|upgrade (?:apply \S+|node)|(?:drain|uncordon) [cn]\S+", text)
    nodes = ["drain cp-a", "uncordon cp-a", "upgrade node", "drain node-1", "uncordon node-1"]
    first, second = (f"upgrade apply {version}" for version in ("v1.37.3", "v1.38.1"))
    assert steps == ["snapshot save", first, *nodes, second, *nodes]


def test_patches_are_passed_only_on_the_nodes_that_have_them():
    text = write(with_packages("apt"))
    assert "kubeadm upgrade apply v1.37.3 --yes --patches=/etc/kubernetes/patches\n" in text
    assert "kubeadm upgrade node\n" in text


def test_cordoned_node_stays_cordoned():
    original = recorded()
    original.setup.find("nodes", WORKER)["spec"]["unschedulable"] = True
    assert re.findall(r"uncordon (\S+)", write(original)) == [MASTER]


def test_repository_is_switched_to_the_targets_minor_version(tmp_path):
    file = tmp_path / "kubernetes.list"
    file.write_text("deb https://pkgs.k8s.io/core:/stable:/v1.36/deb/ /\n")
    commands = re.findall(r"(?m)^sed .*", write(with_packages("apt", tmp_path)))
    # BSD's sed has another syntax for -i.
    printing = commands[0].replace("sed -i", "sed")
    assert paste(printing, tmp_path) == "deb https://pkgs.k8s.io/core:/stable:/v1.37/deb/ /\n"


def test_way_back_starts_with_the_workers_and_keeps_etcds_version():
    block = blocks(write(recorded()).partition("## The way back")[2])[0]
    assert block.index(WORKER) < block.index(MASTER)
    assert "kubelet=1.36.8-" in block
    assert "manifests/kube-apiserver.yaml" in block
    assert "manifests/etcd.yaml" not in block


def with_external_etcd():
    """Return a cluster whose etcd runs on a host without kubeadm."""
    original = with_workers(recorded(), "etcd-1")
    nodes, topology = original.setup.nodes, original.topology
    nodes["etcd-1"].etcd.update(nodes[MASTER].etcd)
    nodes["etcd-1"].host["kubeadm"] = ""
    nodes[MASTER].etcd.clear()
    vars(topology)["etcd_members"] = (topology.node("etcd-1"),)
    edit_stored(original, "local:", "external: {endpoints: ['https://192.0.2.2:2379']}\n  unused:")
    return original


@pytest.mark.parametrize("cluster", [recorded, with_external_etcd])
def test_snapshot_is_renewed_only_until_the_upgrade_begins(cluster, tmp_path):
    (block,) = (block for block in blocks(write(cluster())) if "snapshot save" in block)
    block = block.replace("/root/", f"{tmp_path}/").replace("/var/lib/etcd/", f"{tmp_path}/pod-")

    def snapshot_after(version, data):
        tools = f"""
            ssh() {{ eval "${{@: -1}}"; }}
            kubeadm() {{ echo {version}; }}
            etcdctl() {{ echo {data} >"${{@: -1}}"; }}
            kubectl() {{ etcdctl "$@"; }}
            export -f kubeadm etcdctl kubectl
        """
        paste(f"{tools}\n{block}", tmp_path)
        return next(tmp_path.glob("labtool-upgrade-*.db")).read_text().strip()

    assert snapshot_after("v1.36.8", "monday") == "monday"
    assert snapshot_after("v1.36.8", "friday") == "friday"
    assert snapshot_after("v1.37.3", "upgraded") == "friday"


@pytest.mark.parametrize("cluster", [recorded, with_external_etcd])
def test_clean_up_deletes_each_backup_only_if_the_cluster_is_healthy(cluster, tmp_path):
    text = write(cluster())
    (block,) = blocks(text.partition("## Clean up")[2])
    creating = "".join(b for b in blocks(text) if "install -d" in b)
    hosts = re.compile(r"(?m)^ssh -- (\S+)")
    assert set(hosts.findall(block)) == set(hosts.findall(creating)) != set()

    backup = tmp_path / re.search(r"install -d -m 700 /root/(\S+)", text)[1]
    backup.mkdir()
    local = 'ssh() { eval "${@: -1}"; }\n' + block.replace("/root/", f"{tmp_path}/")
    assert "OK" not in paste(local, tmp_path, status=1)
    assert backup.exists()
    assert paste(local, tmp_path) == "OK\n"
    assert not backup.exists()


def test_file_of_a_correction_is_a_block_of_text_and_gaps_are_named():
    correction = "/p/etcd.yaml was added:\nspec: {}\n```sh\ntouch x\n```"
    text = write(recorded(), corrections=(correction,), not_rehearsed=("a drain",))
    assert "- /p/etcd.yaml was added:\n\n      spec: {}\n" in text
    assert blocks(text) == blocks(write(recorded()))
    assert "did not cover:\n\n- a drain\n" in text


def test_unknown_repository_must_be_prepared_except_on_a_lab():
    original = recorded()
    assert "make the package repository" in write(original)
    lab = replace(original, topology=copy_of(original)[0])
    assert "make the package repository" not in write(lab)


def test_preflight_check_is_ignored_only_where_and_since_it_rejects_the_host():
    versions = "v1.37.3", "v1.38.0"
    finding = check.Finding("upgrade-system-verification", Severity.WARNING, "", "", (WORKER,))
    text = write(recorded(), versions, findings=(replace(finding, step=versions[1]),))
    (block,) = [block for block in blocks(text) if "--ignore-preflight-errors" in block]
    assert "kubeadm upgrade node --ignore-preflight-errors=SystemVerification" in block
    assert versions[1] in block
