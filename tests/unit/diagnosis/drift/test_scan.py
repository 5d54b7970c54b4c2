"""Tests which differences on a node count as manual changes."""

import base64

import pytest

from labtool.diagnosis.drift import scan
from labtool.model.state import lab
from labtool.node_scripts import drift_probe
from tests.helpers.plans import plan


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def test_drift_probe_detects_changed_sysctl_with_hyphens_in_name(monkeypatch):
    name = "net.bridge.bridge-nf-call-iptables"
    monkeypatch.setattr(drift_probe, "read_bytes", lambda _: b"0\n")
    row = {"path": "/etc/sysctl.d/60-kubernetes.conf", "content": encoded(f"-{name} = 1\n")}
    assert drift_probe.sysctl_changes([row]) == {name: ["1", "0"]}


@pytest.mark.parametrize(
    ("token", "listed"), [("restored", False), ("mine", True), ("restored\n- --debug", True)]
)
def test_cluster_token_set_by_etcd_restore_is_not_a_manual_change(
    monkeypatch, tmp_path, token, listed
):
    monkeypatch.setenv("LABTOOL_HOME", str(tmp_path))
    topology = plan()
    lab.save(topology)
    lab.save_etcd_token(topology, "restored")
    row = {
        "role": "etcd",
        "path": "/etc/kubernetes/manifests/etcd.yaml",
        "change": "modified",
        "content": encoded("- --initial-cluster-token=first\n"),
        "current": encoded(f"- --initial-cluster-token={token}\n"),
    }
    report = {key: {} for key in ("added", "units", "sysctls", "installed", "roles")}
    report |= {"files": [row], "images": None, "cni": True}
    monkeypatch.setattr(scan, "probe", lambda *_: {topology.masters[0]: report})
    monkeypatch.setattr(scan, "api_differences", lambda *_: [])
    names = [difference.name for difference in scan.scan(topology, None).differences]
    assert (row["path"] in names) == listed


@pytest.mark.parametrize(
    ("cni", "configured", "missing"),
    [
        ("calico", True, ["/opt/cni/bin/calico-ipam"]),
        ("calico", False, []),
        ("cilium", True, ["/opt/cni/bin/cilium-cni"]),
        ("flannel", True, []),
    ],
)
def test_missing_binary_of_a_cni_pod_is_a_difference(monkeypatch, cni, configured, missing):
    topology = plan(cni=cni)
    report = {key: {} for key in ("files", "added", "units", "sysctls", "installed", "roles")}
    report |= {"images": None, "cni": configured, "cni_binaries": ["/opt/cni/bin/calico"]}
    monkeypatch.setattr(scan, "probe", lambda *_: {topology.masters[0]: report})
    monkeypatch.setattr(scan, "api_differences", lambda *_: [])
    monkeypatch.setattr(scan, "installed_files", lambda *_: {})
    differences = scan.scan(topology, None).differences
    assert [d.name for d in differences if d.kind == "binary"] == missing
