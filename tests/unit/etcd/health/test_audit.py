"""Tests the audit on layouts that a kubeadm lab lacks, and that the probe leaks no secrets."""

from __future__ import annotations

import base64
import json
import shutil
import subprocess
import sys
from contextlib import ExitStack

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from labtool.etcd.health import node_facts
from labtool.etcd.health.checks import audit
from labtool.etcd.health.node_facts import NodeFacts
from labtool.model.pki.certificates import certificate_pem, key_pem
from labtool.node_scripts import etcd_probe
from labtool.process import ExecResult
from tests.fakes.etcd_fakes import CA, NODES, URLS, cluster_status, evidence, fake_node

ADDRESSES = [node.address for node in NODES]


def levels(check, *machines):
    return [
        str(f.level)
        for f in check(evidence(cluster=cluster_status(topology=None), machines=machines))
    ]


@pytest.mark.parametrize(
    ("addresses", "level"),
    [
        pytest.param(["192.0.2.1"], "ok", id="VIP"),
        pytest.param(["127.0.0.1", "::1"], "ok", id="node-local proxy"),
        pytest.param(ADDRESSES, "ok", id="DNS round robin"),
        pytest.param([ADDRESSES[0], "2001:db8::1"], "failed", id="name of a dual-stack node"),
    ],
)
def test_etcd_audit_fails_kubelet_api_endpoint_only_if_pinned_to_one_node(addresses, level):
    servers = [fake_node(i, apiserver={"advertise-address": a}) for i, a in enumerate(ADDRESSES, 1)]
    worker = NodeFacts("w1", endpoint={"url": "https://api:6443", "addresses": addresses})
    assert levels(audit.kubelets, *servers, worker) == [level]


def test_etcd_audit_passes_service_account_key_rotation_only_if_both_keys_are_trusted():
    new = fake_node(1, signs=["new"], verifies=["old", "new"])
    for trusted, level in ((["old", "new"], "ok"), (["old"], "failed")):
        old = fake_node(2, signs=["old"], verifies=trusted)
        assert levels(audit.service_account_keys, new, old) == [level, "ok"]


def redacted(directory, keys, dump=yaml.dump):
    listed = [{"name": name, "secret": secret} for name, secret in keys]
    rule = {"resources": ["secrets"], "providers": [{"aescbc": {"keys": listed}}]}
    (directory / "config").write_text(dump({"resources": [rule]}))
    return etcd_probe.encryption(directory / "config")


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        pytest.param(["b2", "a1"], ["ok", "ok"], id="rotation"),
        pytest.param(["a9", "b2"], ["failed", "failed"], id="different secret"),
        pytest.param(["c1", "a1"], ["ok", "failed"], id="different name"),
    ],
)
def test_etcd_audit_requires_all_api_servers_to_read_each_others_encryption_keys(
    tmp_path, keys, expected
):
    texts = [redacted(tmp_path, ["a1", "b2"], json.dumps), redacted(tmp_path, keys)]
    flags = {"encryption-provider-config": "/config"}
    servers = [
        fake_node(i, apiserver=flags, encryption=yaml.safe_load(t)) for i, t in enumerate(texts, 1)
    ]
    assert levels(audit.encryption_keys, *servers) == expected


@given(key=st.binary(min_size=16, max_size=32))
@settings(max_examples=30)
def test_etcd_audit_never_reads_encryption_key_material_off_a_node(tmp_path_factory, key):
    secret = base64.b64encode(key).decode()
    text = redacted(tmp_path_factory.getbasetemp(), [("k", secret)])
    assert not any(secret[i : i + 8] in text for i in range(len(secret) - 8))


def test_etcd_audit_omits_private_key_when_reading_combined_pem_file(tmp_path):
    file = tmp_path / "both.pem"
    file.write_bytes(key_pem(CA.key) + certificate_pem(CA.certificate))
    assert etcd_probe.certificates(file) == certificate_pem(CA.certificate).decode().strip()
    key_digest, certificate_digest = etcd_probe.public_keys(file)
    assert key_digest == certificate_digest


@pytest.mark.parametrize("path", ["kv/put", "maintenance/snapshot"])
def test_etcd_audit_node_script_rejects_etcd_requests_that_write(path):
    with pytest.raises(ValueError, match="not a read-only request"):
        etcd_probe.request(f"/v3/{path}", "{}", [], 1)


@pytest.mark.parametrize(
    ("zones", "expected"),
    [("abc", ["ok"] * 3), ("aab", ["failed", "ok"]), (["a", "b", ""], ["skipped"])],
)
def test_etcd_audit_zone_check_fails_if_one_zone_holds_a_majority(zones, expected):
    nodes = [
        fake_node(i + 1, etcd={"advertise-client-urls": URLS[i]}, zone=z)
        for i, z in enumerate(zones)
    ]
    assert levels(audit.zones, *nodes) == expected


def test_etcd_audit_warns_but_does_not_fail_for_unreachable_node():
    hidden = NodeFacts("m3", "timed out", has_member=True, has_api=True)
    assert {*levels(audit.components, fake_node(1), fake_node(2), hidden)} == {"ok", "warning"}
    assert "failed" not in levels(audit.stale_members, hidden)


def test_etcd_audit_reads_node_facts_from_files_named_by_process_flags(tmp_path):
    (tmp_path / "etcd.yml").write_text(
        "data-dir: .\nclient-transport-security: {trusted-ca-file: ca.pem}"
    )
    (tmp_path / "ca.pem").write_bytes(key_pem(CA.key) + certificate_pem(CA.certificate))
    (tmp_path / "conf").write_text('# server: old\n- cluster: {server: "https://127.0.0.1:6443"}')
    commands = {
        "etcd": "--config-file etcd.yml --name=ignored",
        "kube-apiserver": f"--service-account-key-file ca.pem "
        f"--service-account-key-file={tmp_path}/ca.pem",
        "kubelet": "--kubeconfig=conf",
    }
    (tmp_path / "proc").mkdir()

    def python(source):
        # Other tests run real etcd processes on this host.
        source = source.replace('Path("/proc")', f'Path("{tmp_path}/proc")')
        return ExecResult(
            0, subprocess.check_output([sys.executable, "-ISB"], input=source, text=True)
        )

    with ExitStack() as stack:
        for name, flags in commands.items():
            (tmp_path / name).symlink_to(shutil.which("sh"))
            argv = [tmp_path / name, "-c", "read line", *flags.split()]
            pid = stack.enter_context(
                subprocess.Popen(argv, stdin=subprocess.PIPE, cwd=tmp_path)
            ).pid
            (tmp_path / f"proc/{pid}").symlink_to(f"/proc/{pid}")
        facts = node_facts.collect(python, NodeFacts("node", zone="a"), audit=True)
        (tmp_path / "etcd.yml").write_text("[")
        (tmp_path / "conf").unlink()
        unreadable = node_facts.collect(python, NodeFacts("other", zone="a"), audit=True)
    assert unreadable.etcd == {}
    assert levels(audit.kubelets, facts, unreadable) == ["skipped", "ok"]
    assert facts.etcd == {"name": "default", "data-dir": ".", "trusted-ca-file": "ca.pem"}
    assert (facts.has_member, facts.has_api, facts.data_dir["mode"]) == (True, True, "0700")
    assert facts.trusted == [CA.certificate]
    assert len(facts.verifies) == 4
    assert facts.endpoint["addresses"] == ["127.0.0.1"]
