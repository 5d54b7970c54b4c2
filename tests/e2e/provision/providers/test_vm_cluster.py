"""Kubernetes on a VM node, whose kernel also has IPVS. The tests share the lab and run in order."""

from __future__ import annotations

import re

import pytest

from tests.helpers.e2e.breaks import IPVS, injection
from tests.helpers.e2e.harness import assert_no_trace

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.vm,
    pytest.mark.feature("vm-cluster"),
    pytest.mark.release("emulated guest"),
]
SLOW = {"timeout": 3600}


@pytest.fixture(scope="module")
def lab(labs):
    return labs.create("1-node", "vm-all", "--vm", "all", "--proxy-mode", "ipvs", **SLOW)


@pytest.mark.feature("ipvs")
def test_cluster_on_a_vm_passes_verify(lab):
    lab.verified(**SLOW)
    (node,) = lab.kubectl("get", "nodes", "-o", "json").data["items"]
    assert "-cloud-" in node["status"]["nodeInfo"]["kernelVersion"]


@pytest.mark.feature("ipvs")
def test_verify_detects_ipvs_faults(lab):
    try:
        injection.inject(lab, IPVS)
        report = lab.run("verify", *IPVS.only, "--json", code=1, **SLOW).data
    finally:
        injection.revert(lab, IPVS)
    failures = injection.failure_messages(report)
    assert failures.keys() == IPVS.expects.keys()
    assert all(re.search(pattern, failures[row]) for row, (pattern,) in IPVS.expects.items())


def test_status_and_logs_read_the_guest(lab):
    assert not lab.run("status", "--json").data["causes"]
    assert "kubelet" in lab.run("logs", "m1", "kubelet").out


def test_load_returns_a_stopped_vm_to_its_save(lab):
    lab.kubectl("create", "configmap", "saved")
    lab.script("m1", "echo before >/root/note")
    lab.run("save", "clean", **SLOW)
    lab.kubectl("delete", "configmap", "saved")
    lab.script("m1", "echo after >/root/note")
    lab.run("stop", **SLOW)
    lab.run("load", "clean", "--yes", **SLOW)
    lab.kubectl("get", "configmap", "saved")
    assert lab.script("m1", "cat /root/note") == "before\n"


def test_delete_removes_the_vm_and_its_disks(lab):
    lab.delete()
    assert_no_trace(lab.cli, lab.name)
