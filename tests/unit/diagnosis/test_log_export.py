"""Tests the redaction of logs, and the archive that `logs --export` writes."""

from __future__ import annotations

import base64
import gzip
import io
import json
import sys
import tarfile
import time

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labtool import cli, process
from labtool.diagnosis import log_export
from labtool.model import pki
from labtool.model.pki.certificates import key_pem, new_key
from labtool.model.state import lab
from labtool.model.state.redaction import Redactor
from labtool.provision.providers.selection import provider_for
from tests.helpers import plans

PASSWORD = 'p@ss w/"ord'
FOREIGN_KEY = key_pem(new_key("ecdsa")).decode()
JWT = "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0.c2lnbmF0dXJl"


@pytest.fixture
def topology(tmp_path):
    login = tmp_path / "login.yaml"
    login.write_text(json.dumps({"username": "ann", "password": PASSWORD}))
    login.chmod(0o600)
    planned = plans.plan("1-node", proxy={"http": "http://proxy.test", "credentials": str(login)})
    pki.Store(lab.save(planned) / "pki")
    return planned


def contents(path):
    with tarfile.open(path) as tar:
        return {m.name.partition("/")[2]: tar.extractfile(m).read().decode() for m in tar}


def test_log_export_redacts_the_labs_secrets_in_every_encoding(topology):
    store = pki.Store(lab.state(topology) / "pki")
    previous = store.secrets["encryption_key"]
    store.adopt(base64.b64encode(b"k" * 32).decode(), b"")
    token = store.secrets["bootstrap_token_secret"]
    redact = Redactor(topology)
    for secret in (
        *(previous, store.secrets["encryption_key"], token),
        *(PASSWORD, json.dumps(PASSWORD)[1:-1], "p%40ss%20w%2F%22ord"),
        base64.b64encode(f"ann:{PASSWORD}".encode()).decode().rstrip("="),
        base64.b64encode(token.encode()).decode().rstrip("="),
        store.service_account().key.decode().splitlines()[5],
    ):
        assert redact(f"a {secret} b".encode()) == b"a [REDACTED] b"


@pytest.mark.parametrize(
    ("text", "secret"),
    [
        (FOREIGN_KEY, FOREIGN_KEY.splitlines()[2]),
        (json.dumps(FOREIGN_KEY), FOREIGN_KEY.splitlines()[2]),
        (FOREIGN_KEY.replace("\n", "\n12:00:00Z stdout F "), FOREIGN_KEY.splitlines()[2]),
        (FOREIGN_KEY.replace("\n", " "), FOREIGN_KEY.splitlines()[2]),
        (base64.b64encode(FOREIGN_KEY.encode()).decode(), "LS0t"),
        (f"got {JWT}", "c2lnbmF0dXJl"),
        ("kubeadm join abc123.0123456789abcdef", "0123456789abcdef"),
        ("kubeadm join --certificate-key 00ff00ff", "00ff00ff"),
        ("via http://bob:hun@ter2@proxy.test/", "ter2"),
        ('{"DB_PASSWORD": "hunter2"}', "hunter2"),
        ("GET /?access_token=hunter2&a=b", "hunter2"),
        ("Authorization: Bearer hunter2", "hunter2"),
    ],
    ids=range(12),
)
def test_log_export_redacts_text_that_looks_like_a_secret(topology, text, secret):
    result = Redactor(topology)(f"before\n{text}\nthe end.\n".encode()).decode()
    assert secret not in result
    assert result.startswith("before\n")
    assert result.endswith("\nthe end.\n")


def test_log_export_leaves_ordinary_lines_unchanged(topology):
    text = (
        b'GET https://10.0.0.1:6443/api?x=a@b failed: "token has expired" sha256:' + b"0a" * 32
        + b"\n--token-auth-file=/etc/tokens.csv system.networkingpolicy io.k8s.api\n"
    )  # fmt: skip
    assert Redactor(topology)(text) == text


@pytest.mark.parametrize("unit", ["eyJ", "://a:", "-----BEGIN PRIVATE KEY-----\n", "token=", "a"])
def test_log_export_redacts_repetitive_input_quickly(topology, unit):
    redact, started = Redactor(topology), time.process_time()
    redact(unit.encode() * 100_000)
    assert time.process_time() - started < 5


def test_log_export_redacts_a_password_within_any_surrounding_bytes(topology):
    redact = Redactor(topology)

    @given(st.binary(), st.binary())
    @settings(max_examples=40, derandomize=True)
    def check(before, after):
        assert PASSWORD.encode() not in redact(before + PASSWORD.encode() + after)

    check()


def test_exported_node_logs_are_decompressed_limited_and_stripped_of_audit_bodies(
    topology, tmp_path, monkeypatch
):
    monkeypatch.setattr(log_export, "_MAX_MIB", 1)
    event = {"verb": "create", "requestObject": {"data": "c2VjcmV0"}, "responseObject": {}}
    event["requestReceivedTimestamp"] = "now"
    files = {
        "log/pods/a/0.log.1.gz": gzip.compress(PASSWORD.encode()),
        "log/pods/a/0.log.2.gz": b"damaged",
        "log/pods/a/0.log": b"line\n" * 300_000 + b"last\n",
        "log/kubernetes/audit.log": json.dumps(event, separators=(",", ":")).encode(),
        "log/wtmp": b"not a log of the lab",
    }
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode="w") as tar:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
    with tarfile.open(tmp_path / "a.tar", "w") as tar:
        archive = log_export.Archive(tar, topology)
        archive.add_log_directories("m1", stream)
    result = contents(tmp_path / "a.tar")
    assert result.pop("m1/pods/a/0.log").endswith("line\nlast\n")
    assert result == {
        "m1/pods/a/0.log.1": "[REDACTED]",
        "m1/kubernetes/audit.log": '{"verb":"create","requestReceivedTimestamp":"now"}',
    }
    assert [line.partition(":")[0] for line in archive.missing] == [
        "m1/pods/a/0.log.2.gz",
        "m1/pods/a/0.log",
    ]


def test_log_export_without_docker_keeps_local_logs_and_reports_the_rest(
    topology, tmp_path, monkeypatch
):
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/absent.sock")
    monkeypatch.chdir(tmp_path)
    (lab.state(topology) / "logs").mkdir()
    (lab.state(topology) / "logs" / "create.log").write_text(f"failed with {PASSWORD}")
    output = process.run([sys.executable, "-m", "labtool", "logs", "--export"])
    path = tmp_path / output.stdout.strip()
    assert path.stat().st_mode & 0o777 == 0o600
    assert contents(path)["labtool/create.log"] == "failed with [REDACTED]"
    assert "Recognizable secrets are redacted" in output.stderr
    for text in (output.stderr, contents(path)["summary.txt"]):
        assert "all nodes: cannot connect to the Docker daemon" in text


def test_log_export_reports_an_unreadable_credentials_file(topology, tmp_path):
    (tmp_path / "login.yaml").unlink()
    (problem,) = Redactor(topology).problems
    assert "login.yaml" in problem


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["m1", "etcd", "--export"], "takes no node"),
        (["-f", "--export"], "takes no node"),
        (["--export", "1-node"], "expected the name of a .tar.gz file"),
    ],
)
def test_log_export_rejects_arguments_that_it_would_ignore(args, message, capsys):
    assert cli.run(["logs", *args]) == 2
    assert message in capsys.readouterr().err


def test_log_export_has_no_signed_url_or_header_of_the_settings(tmp_path, monkeypatch):
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/absent.sock")
    flags = {
        "manifest-url": "https://store.test/pods.yaml?sig=hunter2",
        "manifest-url-header": "X-Id:hunter2",
        "max-pods": "50",
    }
    planned = plans.plan("1-node", extra_args={"kubelet": flags})
    lab.save(planned)
    log_export.export(planned, provider_for, tmp_path / "logs.tar.gz")
    described = contents(tmp_path / "logs.tar.gz")["topology.json"]
    assert "hunter2" not in described
    exported = json.loads(described)["spec"]["extra_args"]["kubelet"]
    assert exported["manifest-url"] == "https://store.test/pods.yaml?sig=[REDACTED]"
    assert exported["max-pods"] == "50"
