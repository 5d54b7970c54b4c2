"""The verdicts of `status`, `verify` and `etcd check` on real clusters that still serve."""

import json
import re

import pytest

from tests.helpers.e2e.accidents import Operator
from tests.helpers.e2e.harness import until

pytestmark = [pytest.mark.e2e, pytest.mark.verify, pytest.mark.feature("inventory-status")]

API_SERVER = "/etc/kubernetes/manifests/kube-apiserver.yaml"
API_SERVICE = {
    "apiVersion": "apiregistration.k8s.io/v1",
    "kind": "APIService",
    "metadata": {"name": "v1.gone.example.com"},
    "spec": {
        "group": "gone.example.com",
        "version": "v1",
        "groupPriorityMinimum": 100,
        "versionPriority": 100,
        "service": {"namespace": "default", "name": "gone"},
    },
}
SHORT_LIVED = """
printf '%s\\n' 'apiVersion: kubeadm.k8s.io/v1beta4' 'kind: ClusterConfiguration' \\
    'certificateValidityPeriod: 120h' >/root/short.yaml
for name in {names}; do kubeadm certs renew $name --config /root/short.yaml; done
"""
CLIENTS = [
    *("admin.conf", "scheduler.conf", "controller-manager.conf"),
    *("apiserver-kubelet-client", "front-proxy-client"),
]


@pytest.fixture(scope="module")
def stock(labs, tmp_path_factory):
    """A cluster that kubeadm created, and the terminal of someone who has only SSH."""
    lab = labs.create("3-master", "verdicts", "--stock")
    operator = Operator(lab, tmp_path_factory.mktemp("operator"), over_ssh=True)
    wait_until_healthy(operator)
    yield lab, operator
    lab.delete()


def wait_until_healthy(operator):
    operator.wait_until_healthy(180)


def audit(operator, *options):
    return operator.run("etcd check", "--skip=latency,elections,reads", "--json", *options)


def test_verify_reports_an_uncovered_fault_and_a_disabled_feature(labs, tmp_path):
    lab = labs.create("1-node", "verdicts")
    lab.kubectl("apply", "-f", "-", stdin=json.dumps(API_SERVICE))
    until(lambda: lab.run("status", code=None).code == 1, 60, "the APIService is a fault")
    report = lab.run("verify", "--json", f"--report={tmp_path}", code=1).data
    assert report["health"] in {"degraded", "failed"}
    assert "gone.example.com" in report["causes"][0]["what"]
    assert "gone.example.com" in (tmp_path / "verify.xml").read_text()
    assert lab.run("verify", "ETCD", "--json").data["health"] == "healthy"
    lab.kubectl("delete", "apiservice", "v1.gone.example.com")

    lab.script(
        "m1", f"sed /--audit-/d {API_SERVER} >/root/new.yaml; mv /root/new.yaml {API_SERVER}"
    )
    until(lambda: "--audit-" not in lab.script("m1", "pgrep -a kube-apiserver || :"), 60, "it ends")
    until(lambda: not lab.run("status", code=None).code, 180, "the lab is healthy")
    report = lab.run("verify", "APISERVER", "--json").data
    skipped = {row["name"]: row["skipped"] for row in report["results"] if row["skipped"]}
    assert {*skipped} == {"APISERVER-AUDIT-LOG", "APISERVER-AUDIT-FILE"}
    assert report["counts"]["skipped"] == len(skipped)
    lab.delete()


@pytest.mark.parametrize(
    "names", [CLIENTS, ["apiserver", "etcd-server"]], ids=["clients", "servers"]
)
def test_certificates_that_expire_in_five_days_are_reported_until_they_are_renewed(stock, names):
    lab, operator = stock
    lab.script("m2", SHORT_LIVED.format(names=" ".join(names)))
    status = operator.run("status", "--json")
    (note,) = (note["what"] for note in status.data["notes"] if note["urgent"])
    assert (status.code, status.data["health"], status.data["causes"]) == (1, "degraded", [])
    assert all(name in note for name in names)
    assert "on m2 expire in 5 days" in note

    check = audit(operator)
    assert (check.code, check.data["health"]) == (1, "degraded")
    advice = " ".join(f["advice"] for f in check.data["findings"] if f["impact"] == "outage")
    commands = re.findall(r"kubeadm certs renew [\w.-]+", advice)
    assert {command.split()[-1] for command in commands} == {*names}
    lab.script("m2", "\n".join(commands))
    wait_until_healthy(operator)
    assert audit(operator).code == 0


def test_node_that_cannot_be_read_has_no_verdict(stock):
    lab, operator = stock
    lab.script("m3", "mv /etc/sudoers.d/ops /root/ops")
    try:
        for result in (operator.run("status", "--json"), audit(operator)):
            assert (result.code, result.data["health"]) == (4, "not observed")
            assert "m3" in result.data["not_observed"][0]
    finally:
        lab.script("m3", "mv /root/ops /etc/sudoers.d/ops")


def test_note_names_every_node_that_has_a_firewall_rule(stock):
    lab, operator = stock
    rule = f"INPUT -s {lab.addresses['lb1']} -p tcp --dport 2379 -j DROP"
    for node in ("m1", "m2", "m3"):
        lab.script(node, f"iptables -I {rule}")
    try:
        lab.script("lb1", f"timeout 1 bash -c ': </dev/tcp/{lab.addresses['m2']}/2379' || :")
        notes = [note["what"] for note in operator.run("status", "--json").data["notes"]]
        assert any("rule on m1, m2 and m3 drops packets" in note for note in notes), notes
    finally:
        for node in ("m1", "m2", "m3"):
            lab.script(node, f"iptables -D {rule}")


def test_backup_of_another_cluster_is_a_finding(stock, labs, tmp_path):
    lab, operator = stock
    other = labs.create("1-node", "other")
    for source in (lab, other):
        lab.cli.run("etcd", "snapshot", source.name, str(tmp_path / f"{source.name}.db"))
    other.delete()
    assert audit(operator, f"--from={tmp_path}/{lab.name}.db").code == 0
    check = audit(operator, f"--from={tmp_path}/{other.name}.db")
    (finding,) = (f for f in check.data["findings"] if f["check"] == "B3")
    assert (check.code, finding["level"]) == (1, "warning")


def test_snapshot_through_one_member_says_that_the_members_were_not_compared(stock, tmp_path):
    lab, _ = stock
    files = {"cacert": "ca.crt", "cert": "healthcheck-client.crt", "key": "healthcheck-client.key"}
    for name in files.values():
        (tmp_path / name).write_text(lab.script("m1", f"cat /etc/kubernetes/pki/etcd/{name}"))
    options = [f"--{option}={tmp_path / name}" for option, name in files.items()]
    options += [f"--endpoints=https://{lab.addresses['m1']}:2379", "--json"]
    rule = f"INPUT -s {lab.topology['gateway']} -p tcp --dport 2379 -j DROP"
    for node in ("m2", "m3"):
        lab.script(node, f"iptables -I {rule}")
    try:
        saved = lab.cli.run("etcd", "snapshot", str(tmp_path / "one.db"), *options, code=4).data
    finally:
        for node in ("m2", "m3"):
            lab.script(node, f"iptables -D {rule}")
    assert "the members were not compared" in saved["unproven"]
    assert (tmp_path / "one.db").exists()


def test_summary_is_consistent_while_one_member_has_lost_its_data(stock):
    """The lab does not recover, so this test comes last."""
    lab, operator = stock
    lab.script("m3", "rm -r /var/lib/etcd/member; pkill -KILL -x etcd")
    for _ in range(5):
        result = operator.run("status")
        text = result.out + result.err
        assert "quorum" not in text.replace("keeps its quorum", ""), text
        assert len(result.out.splitlines()[-1]) < 200, text
        assert max(map(len, result.err.splitlines())) < 700, text
    assert result.out.splitlines()[-1].startswith("Degraded: "), text
