"""`etcd check --inventory` on a cluster built by kubeadm, and on a Kubespray-style etcd."""

from __future__ import annotations

import os
import shutil
from contextlib import ExitStack
from xml.etree import ElementTree as ET

import pytest

from tests.helpers.e2e.harness import until
from tests.helpers.e2e.inventories import (
    API_SERVER,
    AS_KUBESPRAY,
    PKI,
    SECRET,
    state,
    write_inventory,
)

pytestmark = [pytest.mark.e2e, pytest.mark.etcd, pytest.mark.feature("etcd-audit")]


def audit(lab, directory, groups, code=0):
    """Run the audit and return its findings. Everything that SSH receives is recorded."""
    write_inventory(lab, directory, groups)
    recorder = f'set -o pipefail; {shutil.which("ssh")} "$@" | tee -a {directory}/received'
    (directory / "ssh").write_text(f"#!/bin/bash\n{recorder}\n")
    (directory / "ssh").chmod(0o700)
    # S10 measures this host's disk.
    args = ("--inventory=hosts.ini", "--accept-new", "--skip=S10", "--report=.", "--json")
    env = {"PATH": f"{directory}:{os.environ['PATH']}"}
    result = lab.cli.run("etcd", "check", *args, code=None, env=env, cwd=directory)
    assert result.out, result
    findings = result.data["findings"]
    assert result.code == code, by_check(findings, "failed", "warning")
    received = (directory / "received").read_text()
    assert "BEGIN CERTIFICATE" in received
    assert "PRIVATE KEY" not in received
    assert SECRET[:16] not in received
    return findings


def by_check(findings, *levels):
    messages = {}
    for finding in (f for f in findings if f["level"] in levels):
        messages[finding["check"]] = f"{messages.get(finding['check'], '')}{finding['what']}\n"
    return messages


def test_etcd_audit_passes_a_healthy_kubeadm_cluster_and_changes_nothing(kubeadm_lab, tmp_path):
    # A container that is still starting would count as a change.
    kubeadm_lab.kubectl("wait", "--for=condition=Ready", "pods", "--all", "-A", "--timeout=120s")
    before = state(kubeadm_lab)
    groups = {"control_plane": ["m1 zone=a", "m2 zone=b", "m3 zone=c"], "workers": ["w1"]}
    findings = audit(kubeadm_lab, tmp_path, groups)
    changed = before ^ state(kubeadm_lab)
    assert not changed, sorted(map(str, changed))
    assert {*by_check(findings, "skipped")} == {"S18"}
    assert {*by_check(findings, "warning")} <= {"S9", "S11"}  # these depend on the host's load
    assert ET.parse(tmp_path / "check.xml").getroot().get("failures") == "0"  # noqa: S314


@pytest.mark.release("variant")
def test_etcd_audit_reports_each_injected_misconfiguration(kubeadm_lab, tmp_path):
    lab, zone = kubeadm_lab, "topology.kubernetes.io/zone"
    provider = f"{{aescbc: {{keys: [{{name: k, secret: {SECRET}}}]}}}}"
    encryption = (
        "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\n"
        f"resources: [{{resources: [secrets], providers: [{provider}, {{identity: {{}}}}]}}]"
    )

    def restarted(*, encrypting):
        command = lab.script("m3", "sleep 1; cat /proc/$(pidof -s kube-apiserver)/cmdline || true")
        return "kube-apiserver" in command and ("encryption" in command) is encrypting

    def is_ready():
        pod = "pod/kube-apiserver-m3 -n kube-system -ojsonpath={.status.containerStatuses}"
        readyz = f"-s https://{lab.addresses['m3']}:6443 get --raw=/readyz"
        status = lab.script("m1", f"kubectl {readyz} && kubectl get {pod} || true")
        return '"ready":true' in status

    with ExitStack() as undo:

        def plant(node, file, command):
            saved = f"/root/{file.rpartition('/')[2]}.saved"
            lab.script(node, f"cp {file} {saved}; cd {PKI}; {command} <{saved} >/root/new")
            undo.callback(lab.script, node, f"mv {saved} {file}")
            lab.script(node, f"cat /root/new >{file}; rm /root/new")

        undo.callback(lab.script, "m3", f"rm {PKI}/encryption.yaml")
        # The kubelet of m3 uses the local API server, so the node can turn NotReady meanwhile.
        undo.callback(until, lambda: "m3" in lab.ready_nodes(), 180, "m3 is Ready")
        undo.callback(until, is_ready, 180, "the API server is ready")
        undo.callback(until, lambda: restarted(encrypting=False), 180, "the API server restarts")
        lab.script("m3", f"echo '{encryption}' >{PKI}/encryption.yaml")
        lab.kubectl("label", "nodes", "--all", "--overwrite", f"{zone}=a")
        undo.callback(
            lab.script,
            "m1",
            f"kubectl -s https://{lab.addresses['m1']}:6443 label nodes --all {zone}-",
        )
        flags = f"--etcd-servers=https://{lab.addresses['m1']}:2379"
        flags += f"\\n    - --encryption-provider-config={PKI}/encryption.yaml"
        plant("m3", API_SERVER, f"sed 's#--etcd-servers=.*#{flags}#'")
        until(lambda: restarted(encrypting=True), 180, "the API server restarts")
        plant(
            "w1",
            "/etc/kubernetes/kubelet.conf",
            f"sed 's#server: .*#server: https://{lab.addresses['m1']}:6443#'",
        )
        plant("m2", f"{PKI}/sa.key", "openssl genrsa 2048")
        plant(
            "m3",
            f"{PKI}/apiserver.crt",
            "openssl req -x509 -key apiserver.key -subj /CN=api -CA ca.crt -CAkey ca.key -days 90",
        )
        lab.script("m2", "chmod 755 /var/lib/etcd")
        undo.callback(lab.script, "m2", "chmod 700 /var/lib/etcd")
        peer = f"--peer-urls=https://{lab.addresses['w1']}:2380"
        added = lab.etcdctl("m1", "member", "add", "gone", "--learner", peer, "-w", "json").data
        undo.callback(lab.etcdctl, "m1", "member", "remove", f"{added['member']['ID']:x}")
        findings = audit(lab, tmp_path, {"ungrouped": lab.cluster_nodes}, code=1)
    failed = by_check(findings, "failed")
    for check, text in {
        "S13": "on m3 uses only the remote member",
        "S15": "on m2 has mode 0755",
        "A2": "pinned to m1",
        "A3": "tokens signed on m2 are rejected",
        "A4": "written through m3 cannot be read by m1, m2",
        "A5": "on m3 lacks the SANs",
        "A6": "is stale",
        "A8": "losing zone a",
    }.items():
        assert text in failed.get(check, ""), failed
        assert failed[check].count("\n") == 1
    assert "m3 runs with --encryption-provider-config" in by_check(findings, "warning")["A7"]


@pytest.mark.release("variant")
def test_etcd_audit_reads_etcd_settings_from_environment_variables(etcd_lab, tmp_path):
    members = ["e1", "e2", "e3"]
    revert = "rm -rf /run/systemd/system/etcd.service.d /etc/etcd.env /etc/ssl/etcd"
    groups = {"etcd": members, "kube_control_plane": ["m1"]}
    with ExitStack() as undo:
        for node in members:
            undo.callback(
                etcd_lab.script, node, f"{revert}; systemctl daemon-reload; systemctl restart etcd"
            )
            etcd_lab.script(node, AS_KUBESPRAY)
        etcd_lab.script("e2", "echo ETCD_MAX_WALS=9 >>/etc/etcd.env; systemctl restart etcd")
        findings = audit(etcd_lab, tmp_path, groups)
        assert {"S1", "S6", "S13", "S15", "A6"} <= {*by_check(findings, "ok")}
        drift = "e2 runs with --max-wals=9, others with (unset)\n"
        assert by_check(findings, "warning")["S16"] == drift
        standalone = audit(etcd_lab, tmp_path, {"etcd": members})
        assert {"S1", "S6", "A1"} <= {*by_check(standalone, "ok")}
        assert by_check(standalone, "warning")["S16"] == drift
        etcd_lab.script("e3", "systemctl stop etcd")
        failed = by_check(audit(etcd_lab, tmp_path, groups, code=1), "failed")
        assert failed["A1"] == "etcd is not running on e3\n"
        assert "A6" not in failed


@pytest.mark.feature("drill-from-data")
@pytest.mark.heavy
@pytest.mark.release("variant")
def test_validation_of_a_lab_drills_its_data_and_leaves_its_members_running(etcd_lab):
    def pids():
        return [etcd_lab.script(node, "pidof etcd") for node in ("e1", "e2", "e3")]

    before = pids()
    options = ("--skip=S10", "--drill", "--json")
    result = etcd_lab.cli.run("etcd", "check", etcd_lab.name, *options, timeout=900)
    assert "Drill: passed" in result.data["verdict"]["summary"], result.data["verdict"]
    assert result.data["drill"]["snapshot"]["keys"] > 100
    assert "/registry/" not in result.out + result.err
    assert pids() == before


@pytest.mark.feature("drill-from-data")
@pytest.mark.heavy
@pytest.mark.release("variant")
def test_validation_from_an_inventory_drills_the_nodes_settings_and_data(etcd_lab, tmp_path):
    write_inventory(etcd_lab, tmp_path, {"etcd": ["e1", "e2", "e3"], "control_plane": ["m1"]})
    etcd_lab.cli.run("etcd", "snapshot", etcd_lab.name, str(tmp_path / "backup.db"))
    options = ("--inventory=hosts.ini", "--accept-new", "--skip=S10", "--drill", "--from=backup.db")
    result = etcd_lab.cli.run(
        "etcd", "check", *options, "--json", code=None, cwd=tmp_path, timeout=900
    )
    verdict, drill = result.data["verdict"], result.data["drill"]
    assert "Drill: passed" in verdict["summary"], verdict
    assert verdict["warning"] == ""
    assert "A1" in {finding["check"] for finding in result.data["findings"]}
    assert drill["snapshot"]["keys"] > 100
    command_line = etcd_lab.script("e1", "tr '\\0' ' ' </proc/$(pidof etcd)/cmdline")
    assert f"--snapshot-count={drill['settings']['flags']['snapshot-count']} " in command_line
    assert "/registry/" not in result.out + result.err
