"""Which saves a class can start from. The end-to-end test_class.py copies a real one."""

from __future__ import annotations

import pytest

from labtool.operations.saves import catalog
from labtool.training.classroom import from_save, record
from tests.fakes.stored_saves import store_save
from tests.helpers.plans import plan


@pytest.mark.parametrize("shape", ["1-node", "1-master-1-worker", "3-master-3-etcd"])
def test_class_keeps_its_save_and_reports_what_is_not_copied(run, host, monkeypatch, shape):
    copied = []
    monkeypatch.setattr(from_save, "copy_into", lambda _, lab, *__: copied.append(lab.name))
    store_save(plan(shape, name="source", patience=2, node_names={"m1": "first"}))
    output = run("create", "k8s", "--save", "source/start", "--students", 2).err
    assert "first:/etc/b" in output
    assert "/etc/a" not in output
    assert "all get the save's Secrets" in output
    assert {(s.topology, s.patience, s.node_names["m1"]) for s in host.specs} == {
        (shape, 2, "first")
    }
    catalog.remove_all("source")
    run("reset", "k8s-1", "--yes")
    assert copied == ["k8s-1", "k8s-2", "k8s-1"]
    assert (record.directory("k8s") / "save/first.tar").stat().st_size


@pytest.mark.parametrize(
    ("lab_fields", "save_fields", "options", "message"),
    [
        ({"blank": True}, {}, (), "kubeadm configured"),
        ({"stock": True}, {}, (), "kubeadm configured"),
        ({"runtime": "cri-o"}, {}, (), "between CRI-O nodes"),
        ({}, {"lacks": ("etcd is down",)}, (), "not ready: etcd is down"),
        ({}, {"state_files": ("scenario.json",)}, (), "a scenario was running"),
        ({}, {"machine": "other"}, (), "saved on other"),
        ({}, {}, ("--cni", "calico"), "cannot be used with --cni"),
    ],
)
def test_class_rejects_a_save_that_it_cannot_copy(run, lab_fields, save_fields, options, message):
    store_save(plan("1-node", **lab_fields), **save_fields)
    assert message in run("create", "k8s", "--save=start", "--students=1", *options, code=2).err
    assert not record.directory("k8s").exists()
