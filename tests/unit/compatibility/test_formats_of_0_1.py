"""Tests that this version still reads the files written by earlier releases.

`tests/released/0.1-early/` (commit 1b655f1) contains files written by that commit: the topology and
unfinished-operation records of a lab with three control-plane nodes and a worker, and the output of
`labtool saves export`. Commit 007a6692 wrote `tests/released/0.1/`, in which the bundle's files and
the keys are placeholders. Never regenerate them.
"""

from __future__ import annotations

import base64
import json
import shutil
import sys
from importlib import import_module
from typing import Any

import pytest

from labtool import paths
from labtool.console import Console
from labtool.diagnosis.drift import objects
from labtool.errors import UsageError
from labtool.model.plan.topology import Topology
from labtool.model.spec import lab_yaml
from labtool.model.spec.versions import DEFAULT, RELEASES
from labtool.model.state import lab
from labtool.operations.etcd.backup import snapshot_keys
from labtool.operations.lifecycle import target
from labtool.operations.saves import archive, catalog, offline_bundle
from labtool.process import ExecResult
from labtool.provision.artifacts import older_releases
from tests.helpers.checkout import ROOT

sys.path.append(str(paths.collections_path()))
records = import_module("ansible_collections.labtool.node.plugins.module_utils.deployment.records")
RELEASED_FILES = ROOT / "tests/released/0.1-early"
QUIET = Console(quiet=True)


@pytest.fixture
def old_lab() -> Topology:
    """The earlier release's lab, loaded from its state directory."""
    state_dir = lab.paths.lab_dir("then")
    (state_dir / "pki").mkdir(parents=True)
    (state_dir / "pki" / "ca.key").touch()
    shutil.copy(RELEASED_FILES / "topology.json", state_dir)
    return lab.find("then")


def test_topology_from_earlier_release_keeps_its_nodes_and_version(old_lab: Topology) -> None:
    assert [n.name for n in old_lab.nodes] == ["lb1", "m1", "m2", "m3", "w1"]
    assert old_lab.versions.kubernetes == "v1.37.2"
    assert lab.current(old_lab) == old_lab


@pytest.mark.parametrize("overrides", [{}, {"kubernetes": "v1.37.2"}, {"kubernetes": "1.37"}])
def test_repeating_create_on_lab_from_earlier_release_changes_nothing(
    old_lab: Topology, overrides: dict[str, Any]
) -> None:
    """The lab keeps its Kubernetes version, whatever the current default is."""
    requested = lab_yaml.build({"topology": "3-master-1-worker", "name": "then", **overrides})
    assert target.apply_changes(requested, old_lab, QUIET) == old_lab


def test_create_with_newer_patch_on_old_lab_suggests_upgrade(old_lab: Topology) -> None:
    """A patch version that is requested explicitly must not be ignored."""
    requested = lab_yaml.build(
        {"topology": "3-master-1-worker", "name": "then", "kubernetes": DEFAULT}
    )
    with pytest.raises(UsageError, match="differs in kubernetes") as raised:
        target.apply_changes(requested, old_lab, QUIET)
    assert f"labtool upgrade then --to {DEFAULT}" in raised.value.next_step


def test_save_exported_by_earlier_release_is_imported() -> None:
    save = archive.import_save(RELEASED_FILES / "kept-first.labtool", QUIET)
    catalog.verify_checksums(save)
    assert catalog.find("kept", "first") == save
    assert save.images == {"m1": "labtool/node:v1.37.2-95c081c9fb1f"}
    assert save.topology.versions.kubernetes == "v1.37.2"
    # This holds for as long as the save's minor version is supported.
    assert older_releases.replacement_release(save.topology.versions) in RELEASES.values()


def test_bundle_from_earlier_release_is_unpacked(tmp_path) -> None:
    with archive.read(ROOT / "tests/released/0.1/offline.bundle", "bundle", "") as tar:
        contents = offline_bundle.Contents.read(archive.read_manifest(tar, offline_bundle.CONTENTS))
        (tmp_path / "parts").mkdir()
        archive.extract(tar, contents.kept, tmp_path, print)
    assert contents.images == ("labtool/node:v1.37.3-0123456789ab",)
    assert (tmp_path / "images/0.tar").read_text() == "placeholder\n"


def test_snapshot_key_file_keeps_its_keys() -> None:
    keys = snapshot_keys.read(ROOT / "tests/released/0.1/snapshot.db")
    assert keys == snapshot_keys.Keys(base64.b64encode(b"1" * 32).decode(), "placeholder\n")


@pytest.mark.parametrize(("text", "is_base"), [(b"timeout: 10\n", True), (b"timeout: 1\n", False)])
def test_node_record_takes_only_an_unedited_file_as_its_merge_base(
    tmp_path, monkeypatch, text, is_base
):
    file = tmp_path / "crictl.yaml"
    file.write_bytes(text)
    released = (ROOT / "tests/released/0.1/containerd.json").read_text()
    (tmp_path / "containerd.json").write_text(released.replace("/etc", str(tmp_path)))
    monkeypatch.setattr(records, "RECORDS", tmp_path)
    record = records.load("containerd")
    (entry,) = record["files"]
    assert entry.get("content") == (base64.b64encode(text).decode() if is_base else None)
    assert (record["units"], record["stale"]) == (["containerd.service"], {})


def config_map(**data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "dns"}, "data": data}


class EditedCluster:
    """Responds like a node whose manifest is newer than its object, which the user has edited."""

    def __init__(self):
        self.live = config_map(port="53", cache="mine \N{ROCKET}")
        applied = json.dumps(config_map(port="53", cache="30"))
        self.live["metadata"]["annotations"] = {
            "kubectl.kubernetes.io/last-applied-configuration": applied
        }

    def __call__(self, argv, stdin):
        if "find" in argv[-1]:
            return ExecResult(0, json.dumps(config_map(port="5353", cache="30")), "")
        if "get" in argv:
            return ExecResult(0, json.dumps(self.live, indent=1), "")
        if "replace" in argv and "--dry-run=server" not in argv:
            self.live = json.loads(stdin)
        return ExecResult(0, stdin.decode(), "")


def test_lab_without_a_baseline_gets_one_once_and_keeps_its_edited_objects(tmp_path):
    node = EditedCluster()
    cluster = objects.Cluster(node, "", tmp_path)
    cluster.ensure_baseline()
    assert cluster.merge("/backups", "/pending") == ({}, False)
    assert node.live["data"] == {"port": "5353", "cache": "mine \N{ROCKET}"}
    cluster.ensure_baseline()  # the annotation has changed since
    assert cluster.compare()["configmap/dns"].applied == config_map(port="53", cache="30")
