"""Tests showing, renewing and expiring certificates, and rotating CAs while a client writes."""

from __future__ import annotations

import json
import time
from pathlib import Path
from typing import Any

import pytest

from tests.helpers import pace
from tests.helpers.e2e.harness import CommandLine, CommandResult, Lab, press_ctrl_c, until
from tests.helpers.e2e.writer import Writer

pytestmark = [pytest.mark.e2e, pytest.mark.certs, pytest.mark.feature("certs")]

MASTERS = ("m1", "m2", "m3")


def certificate_rows(lab: Lab, code: int | None = 0) -> dict[tuple[str, str], dict[str, Any]]:
    """Return the rows of `certs show` by node and name. For duplicate CAs, the last row wins."""
    rows = lab.cli.run("certs", "show", lab.name, "--json", code=code).data["certificates"]
    return {(r["node"], r["name"]): r for r in rows}


def certs(lab: Lab, verb: str, *args: str, **options: Any) -> CommandResult:
    """Run `labtool certs VERB LAB ARGS`. For `age`, the number of days precedes the lab."""
    first, rest = (args[:1], args[1:]) if verb == "age" else ((), args)
    return lab.cli.run("certs", verb, *first, lab.name, *rest, **options)


def kubeadm_expiries(lab: Lab, node: str) -> dict[str, str]:
    """Return the expiry date of each certificate according to `kubeadm certs check-expiration`."""
    output = lab.on(node, "kubeadm", "certs", "check-expiration", "-o", "json").out
    listed = json.loads(output[output.index("{") :])
    return {c["name"]: c["expirationDate"].replace("Z", "+00:00") for c in listed["certificates"]}


def test_certs_show_agrees_with_kubeadm(ha_lab: Lab) -> None:
    """The report covers both files and served certificates, on the nodes and on the host."""
    rows = certificate_rows(ha_lab)
    assert not [r for r in rows.values() if r["remarks"]]
    for node in MASTERS:
        for name, port in (("apiserver", 6443), ("etcd-server", 2379), ("kubelet-server", 10250)):
            assert rows[node, name]["ports"] == [port]
        for name, expiry in kubeadm_expiries(ha_lab, node).items():
            assert rows[node, name]["expires"] == expiry
    assert ("host", "admin.conf") in rows
    assert ("lb1", "port 6443") in rows
    for part in ("etcd-peer", "2380", "CN=kube-apiserver"):
        assert part in certs(ha_lab, "show").out


def test_renewing_all_leaf_certificates_does_not_disturb_an_api_client(
    ha_lab: Lab, log: Path
) -> None:
    """Components serve the new certificates, no write fails, and an interrupted renewal resumes."""
    before = certificate_rows(ha_lab)
    first = ha_lab.state / "pki" / "nodes" / "m1" / "etc_kubernetes_pki_apiserver.crt"
    with Writer(ha_lab, seconds=10) as writer:
        job = ha_lab.cli.start("certs", "renew", ha_lab.name, log=log)
        until(
            lambda: "✓ Issue certificates for m1" in log.read_text(encoding="utf-8"),
            90,
            "m1 is done",
        )
        assert press_ctrl_c(job) == 130
        kept = first.read_bytes()
        result = certs(ha_lab, "renew")
        time.sleep(1)
    assert first.read_bytes() == kept, "a completed step was repeated"
    assert writer.errors == []
    assert writer.longest_gap < pace.scaled(2)
    writer.assert_nothing_lost()
    assert "certificates issued on 4 nodes" in result.err
    after = certificate_rows(ha_lab)
    unchanged = {key for key in before if after[key]["serial"] == before[key]["serial"]}
    assert {name.removesuffix(".crt").rpartition("/")[2] for _, name in unchanged} == {
        "ca", "front-proxy-ca"
    }  # fmt: skip
    assert all(after[n, "apiserver"]["ports"] == [6443] for n in MASTERS)
    for node in MASTERS:
        expiries = kubeadm_expiries(ha_lab, node)
        assert {name: after[node, name]["expires"] for name in expiries} == expiries
    ha_lab.verified("PKI", "APISERVER", "ETCD", "KUBELET", "SCHEDULER", "KCM")


def test_interrupted_ca_rotation_resumes_without_disturbing_an_api_client(
    ha_lab: Lab, log: Path
) -> None:
    """Both CAs are trusted during the rotation, which is interrupted in its second stage."""
    before = certificate_rows(ha_lab)
    stage = ha_lab.state / "pki" / "rotation.json"
    with Writer(ha_lab, seconds=10) as writer:
        job = ha_lab.cli.start("certs", "renew", ha_lab.name, "--ca", "all", log=log)
        try:
            until(lambda: stage.exists() and b'"leaves"' in stage.read_bytes(), 400, "stage two")
        finally:
            code = press_ctrl_c(job)
        assert code == 130
        result = certs(ha_lab, "renew", "--ca", "all", timeout=500)
        time.sleep(1)
    assert "trust both CAs" not in result.err
    writer.assert_nothing_lost()
    after = certificate_rows(ha_lab)
    assert not {key for key in before if after[key]["serial"] == before[key]["serial"]}
    old = {r["serial"] for r in before.values()}
    assert not [r for r in after.values() if r["serial"] in old]
    ha_lab.kubectl("get", "nodes")  # uses the entry merged into the user's kubeconfig
    ha_lab.verified()
    assert writer.longest_gap < pace.scaled(6)
    assert writer.errors == []


@pytest.mark.release("variant")
def test_expiring_and_expired_certificates_are_reported_and_renewed(ha_lab: Lab) -> None:
    """`certs show` and `verify` report them, `create` keeps them, and `certs renew` fixes them."""
    before = certificate_rows(ha_lab)
    with ha_lab.broken():
        certs(ha_lab, "age", "9.7", "apiserver", "scheduler.conf", "--node", "m2")
        rows = certificate_rows(ha_lab, code=1)
        for name in ("apiserver", "scheduler.conf"):
            assert rows["m2", name]["remarks"] == ["expires in 10 days"]
        assert rows["m2", "apiserver"]["ports"] == [6443]
        failed = ha_lab.run("verify", "PKI-EXPIRY", "--json", code=1).data["results"]
        assert [r["label"] for r in failed if r["failure"]] == ["m2"]
        assert_a_wrong_certificate_is_described(ha_lab)
        created = ha_lab.create()
        assert "2 certificates keep the expiry date set by `labtool certs age`" in created.err
        assert (
            certificate_rows(ha_lab, code=1)["m2", "apiserver"]["serial"]
            == (rows["m2", "apiserver"]["serial"])
        )
        certs(ha_lab, "age", "-1", "scheduler.conf", "--node", "m2")
        text = ha_lab.script(
            "m2", "kubectl --kubeconfig /etc/kubernetes/scheduler.conf get ns 2>&1", 1
        )
        assert "Unauthorized" in text or "provide credentials" in text
        certs(ha_lab, "renew", "--node", "m2", "apiserver", "scheduler.conf")
    after = certificate_rows(ha_lab)
    changed = {key for key in before if after[key]["serial"] != before[key]["serial"]}
    # Compare only files, because the load balancer's port serves any control-plane node's
    # certificate.
    assert {key for key in changed if before[key]["path"]} == {
        ("m2", "apiserver"), ("m2", "scheduler.conf")
    }  # fmt: skip


def assert_a_wrong_certificate_is_described(lab: Lab) -> None:
    """Give m3 a peer certificate with the wrong CA, usage and SANs, and check the remarks."""
    lab.script("m3", "cd /etc/kubernetes/pki; for f in crt key; do "
               "cat apiserver-kubelet-client.$f >etcd/peer.$f; done")  # fmt: skip
    row = certificate_rows(lab, code=1)["m3", "etcd-peer"]
    assert (row["path"], row["ports"]) == ("/etc/kubernetes/pki/etcd/peer.crt", [2380])
    remarks = "; ".join(row["remarks"])
    for part in ("not signed by the CA CN=etcd-ca", "lacks the SAN m3", "usage is clientAuth"):
        assert part in remarks


@pytest.mark.release("variant")
def test_certs_renew_recovers_a_lab_whose_certificates_all_expired(small_lab: Lab) -> None:
    with small_lab.broken():
        certs(small_lab, "age", "-1")
        until(lambda: small_lab.kubectl("get", "ns", code=None).code, 30, "kubectl is rejected")
        assert all("expired" in r["remarks"][0] for r in leaf_rows(small_lab))
        certs(small_lab, "renew")
    assert not [r for r in certificate_rows(small_lab).values() if r["remarks"]]
    small_lab.verified("PKI", "APISERVER", "ETCD", "KUBELET")


def leaf_rows(lab: Lab) -> list[dict[str, Any]]:
    """Return the rows of the leaf certificates that are stored in files."""
    rows = certificate_rows(lab, code=1).values()
    return [r for r in rows if r["path"] and not r["path"].endswith("ca.crt")]


def test_certs_renew_replaces_the_kubelet_certificates_of_a_worker(worker_lab: Lab) -> None:
    """The worker got its first certificate through TLS bootstrap. Its Node object is kept."""
    node = worker_lab.kubectl("get", "node", "w1", "-o", "jsonpath={.metadata.uid}").out
    before = certificate_rows(worker_lab)
    certs(worker_lab, "renew", "--node", "w1")
    after = certificate_rows(worker_lab)
    for name in ("kubelet-client", "kubelet-server"):
        assert after["w1", name]["serial"] != before["w1", name]["serial"]
    assert worker_lab.kubectl("get", "node", "w1", "-o", "jsonpath={.metadata.uid}").out == node
    until(lambda: "w1" in worker_lab.ready_nodes(), 30, "w1 is Ready")
    worker_lab.verified("w1")


def test_certs_commands_reject_invalid_arguments(ha_lab: Lab, cli: CommandLine) -> None:
    stderr = certs(ha_lab, "renew", "etcd-pear", code=2).err
    assert "no certificate or node etcd-pear" in stderr
    assert "etcd-peer" in stderr
    assert "all nodes" in certs(ha_lab, "renew", "--ca", "etcd", "--node", "m1", code=2).err
    assert cli.run("certs", "age", "soon", code=2).err
