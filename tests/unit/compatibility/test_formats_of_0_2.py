"""Tests that this version still reads the formats that labtool 0.2 introduced.

Commit f51d9d26 wrote the files in `tests/released/0.2/`, except `sites.yaml`, which is its manual's
example. `applied.yaml` has only the CoreDNS objects, and the inventory's path in
`etcd-topology.json` is replaced.
"""

from __future__ import annotations

import base64
import json
import shutil
import sys
from importlib import import_module

from labtool import paths
from labtool.diagnosis.drift import objects
from labtool.etcd.drill.settings import sites
from labtool.operations.lifecycle import standalone
from labtool.process import ExecResult
from tests.helpers.checkout import ROOT

sys.path.append(str(paths.collections_path()))
_DEPLOYMENT = "ansible_collections.labtool.node.plugins.module_utils.deployment"
records, edits = (import_module(f"{_DEPLOYMENT}.{name}") for name in ("records", "edits"))
FILES = ROOT / "tests/released/0.2"


def test_node_record_detects_an_edit_and_provides_the_merge_base(tmp_path, monkeypatch):
    monkeypatch.setattr(records, "RECORDS", FILES)
    file = tmp_path / "config.toml"
    (entry,) = (entry | {"path": str(file)} for entry in records.load("containerd")["files"])
    file.write_bytes(base64.b64decode(entry["content"]))
    assert not records.is_modified(entry)
    file.write_text("edited")
    new = entry | {"content": base64.b64encode(b"new").decode()}
    planned = edits.Edits({"name": "containerd", "keep_edits": True}, [new], [entry])
    assert planned.unmerged[str(file)]["base"] == entry["content"]


def test_baseline_lists_the_objects_that_an_empty_cluster_lacks():
    cluster = objects.Cluster(lambda *_: ExecResult(0, "", ""), "", FILES)
    compared = cluster.compare()
    assert len(compared) == 6
    deployment = compared["deployment/kube-system/coredns"]
    assert deployment.applied["spec"]["selector"]
    assert not deployment.live


def test_sites_file_describes_the_same_network():
    loaded = sites.load(FILES / "sites.yaml", ["m1", "m2", "m3"])
    assert loaded.members == {"A": ("m1", "m2"), "B": ("m3",)}
    network = loaded.networks["A", "B"]
    assert (network.rtt, network.jitter, network.loss) == (40, 4, 0.001)


def test_standalone_etcd_keeps_its_members():
    state = standalone._state_dir("etcd", kubernetes=False)
    assert state == paths.state_dir() / "etcd-clusters/etcd"
    state.mkdir(parents=True)
    written = json.loads(
        shutil.copy(FILES / "etcd-topology.json", state / "topology.json").read_text()
    )
    topology = standalone._stored_topology(state)
    assert not topology.masters
    assert [(n.name, n.address) for n in topology.etcd_members] == [
        (n["name"], n["address"]) for n in written["nodes"]
    ]
    assert topology.as_dict()["etcd_initial_cluster"] == written["etcd_initial_cluster"]
