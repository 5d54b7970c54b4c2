"""The verdicts of `etcd check` and `etcd snapshot`."""

import datetime as dt
import json
from dataclasses import replace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.hashes import SHA256

from labtool import cli
from labtool.cli.commands.etcd import snapshot as snapshot_command
from labtool.clients.etcd.responses import Hash
from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.etcd.health import checks
from labtool.etcd.health.check_report import Report
from labtool.etcd.health.node_facts import NodeFacts
from labtool.operations.etcd.backup import snapshot
from labtool.operations.etcd.backup.contents import Contents
from labtool.operations.etcd.backup.reader.catalog import KeyName
from labtool.operations.etcd.backup.reader.objects import Obstacle, Reason
from labtool.operations.etcd.backup.reader.readability import Readability, ResourceType
from tests.fakes import etcd_fakes
from tests.fakes.etcd_fakes import CA, cluster_status, fake_node, member_status

NODES = tuple(map(fake_node, (1, 2, 3)))
CERTIFICATE = etcd_fakes.port_probes(2379)["m1"].certificate
EXTERNAL = cluster_status(topology=None)


def report(check, **evidence):
    selected = checks.select([check], [], audit=True, reading=check == "B1", has_backup=True)
    return Report.of(etcd_fakes.evidence(**evidence), [c for c in selected if c.id == check])


def assert_verdict(result, health, directory):
    data, junit, page = (file.read_text() for file in result.write(directory))
    assert (json.loads(data)["health"], result.passed) == (health, health == "healthy")
    assert ("<failure" in junit) == (health != "healthy")
    assert f">{health.capitalize()}: " in page


def expiring(original, days=5):
    now = dt.datetime.now(dt.UTC)
    identity = (original.issuer, original.subject, original.public_key(), 1)
    builder = x509.CertificateBuilder(*identity, extensions=[*original.extensions])
    builder = builder.not_valid_before(now - dt.timedelta(1))
    return builder.not_valid_after(now + dt.timedelta(days)).sign(CA.key, SHA256())


def test_urgent_warning_makes_etcd_degraded(tmp_path):
    assert_verdict(report("S19", machines=NODES), "healthy", tmp_path)
    unsafe = tuple(replace(n, etcd={**n.etcd, "unsafe-no-fsync": "true"}) for n in NODES)
    assert_verdict(report("S19", machines=unsafe), "degraded", tmp_path)


def test_audit_is_incomplete_without_a_listed_worker(tmp_path):
    nodes = (*NODES, NodeFacts("w1", error="Permission denied (publickey)"))
    result = report("A1", machines=nodes)
    assert_verdict(result, "not observed", tmp_path)
    assert result.gaps == ["w1 was not inspected: Permission denied (publickey)"]
    assert report("S19", machines=nodes).passed


def test_backup_whose_secrets_need_kms_is_not_observed(tmp_path):
    secrets = ResourceType("secrets", "", 0, {Obstacle(Reason.KMS, KeyName("kms", "vault")): 40})
    backup = Readability("v1.37.3", (ResourceType("pods", "", 9, {}), secrets))
    assert_verdict(report("B1", backup=backup), "not observed", tmp_path)


@pytest.mark.parametrize("name", ["admin.conf", "front-proxy-client"])
def test_client_certificate_of_the_control_plane_that_expires_is_urgent(name):
    node = replace(NODES[0], control_plane={name: [expiring(CERTIFICATE)]})
    result = report("A9", machines=(node,))
    assert result.health == "degraded"
    assert f"kubeadm certs renew {name}" in result.problems[0].advice


def test_member_certificate_that_only_expires_is_renewed_and_not_reissued():
    probe = etcd_fakes.port_probes(2379)["m1"]
    clients = {"m1": replace(probe, certificate=expiring(CERTIFICATE))}
    result = report("S1", cluster=EXTERNAL, clients=clients)
    assert result.health == "degraded"
    assert "kubeadm certs renew etcd-server" in result.problems[0].advice


@pytest.mark.parametrize(
    ("is_member", "revision", "problem"),
    [(True, 1, ""), (False, 1, "none of the current members"), (True, 10**9, "ahead of")],
)
def test_backup_of_another_cluster_is_an_urgent_finding(is_member, revision, problem):
    members = {EXTERNAL.members[0].id if is_member else "other": False}
    data = Contents("old.db", 0, 0, {}, {}, {}, 0, 0, members, revision)
    result = report("B3", contents=data)
    assert [problem in finding.what for finding in result.problems] == [True] * bool(problem)
    assert result.health == ("degraded" if problem else "healthy")


def test_snapshot_that_was_not_verified_is_kept_but_exits_with_4(tmp_path, monkeypatch):
    def download(_target, _member, file):
        file.write_bytes(b"data")
        return "0" * 64

    def no_binaries(*_):
        raise LabtoolError("etcd and etcdutl were not found")

    target = etcd_fakes.target(None)
    monkeypatch.setattr(snapshot_command, "target_and_args", lambda args, *_: (target, args))
    monkeypatch.setattr(snapshot, "inspect_cluster", lambda _: EXTERNAL)
    monkeypatch.setattr(snapshot.data_hashes, "hashes", lambda _: {})
    monkeypatch.setattr(snapshot.snapshot_check, "save", download)
    monkeypatch.setattr(snapshot.executables, "find", no_binaries)
    assert cli.run(["etcd", "snapshot", f"{tmp_path}/nightly.db"]) == 4
    assert (tmp_path / "nightly.db").read_bytes() == b"data"


@pytest.mark.parametrize(
    ("values", "doubt"),
    [((7,), "not compared"), ((7, 7), ""), ((7, 8), "different data"), ((7, 7, 8), "")],
)
def test_snapshot_is_unproven_unless_another_member_has_the_same_data(values, doubt, monkeypatch):
    hashes = {
        f"m{n}": Hash(value=value, revision=9, compacted=1) for n, value in enumerate(values, 1)
    }
    monkeypatch.setattr(snapshot.data_hashes, "hashes", lambda _: hashes)
    members = [
        member_status(n) if f"m{n}" in hashes else etcd_fakes.unreachable(n) for n in (1, 2, 3)
    ]
    _, reason = snapshot._compare_members(cluster_status(*members), Console(quiet=True))
    assert doubt in reason
    assert bool(doubt) == bool(reason)
