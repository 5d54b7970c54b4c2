"""Clusters configured differently from a lab's, on every supported etcd version."""

from __future__ import annotations

import json
import shutil
from xml.etree import ElementTree as ET

import pytest
from click.testing import CliRunner

from labtool.cli.commands.etcd import command
from labtool.clients.etcd.credentials import LoginState
from labtool.clients.etcd.target import of_endpoints
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
from labtool.etcd.drill.injectors import local
from labtool.operations import lookup
from labtool.operations.etcd.backup import database_copy, snapshot_check
from labtool.provision.artifacts.cache.store import file_sha256
from labtool.provision.host.host_facts import free_port
from tests.helpers.e2e import etcd_releases
from tests.helpers.e2e.harness import until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.etcd,
    pytest.mark.feature("etcd-distributions"),
    pytest.mark.feature("etcd-endpoints"),
    pytest.mark.side_queue,
]


@pytest.fixture(scope="module", params=etcd_releases.VERSIONS)
def version(request):
    return request.param


@pytest.fixture
def cluster(version, tmp_path):
    with local.cluster(
        etcd_releases.binary(version), tmp_path / "etcd", 1, ["--bcrypt-cost=4"]
    ) as local_cluster:
        yield local_cluster


def etcd(*args, env=None):
    """Run `labtool etcd`; return its exit code and output."""
    options = {"obj": Console(quiet=True), "standalone_mode": False, "catch_exceptions": False}
    result = CliRunner().invoke(command, [str(arg) for arg in args], env=env, **options)
    return result.return_value or 0, result.stdout


def access(cluster):
    tls, url = cluster.tls, cluster.members[0].client_url
    return ["--endpoints", url, "--cacert", tls.ca, "--cert", tls.cert, "--key", tls.key]


def levels(*args, code=0, env=None):
    """Run the checks and return each one's levels. S10 depends on the host, so it is skipped."""
    status, out = etcd("check", "--json", "--skip", "S10", *args, env=env)
    assert status == code, out
    by_check = {}
    for finding in json.loads(out)["findings"]:
        by_check.setdefault(finding["check"], set()).add(finding["level"])
    return by_check


def restart(cluster, *flags):
    (member,) = cluster.members
    member.kill()
    member.flags += flags
    member.start()
    until(lambda: etcd("status", *access(cluster))[0] == 0, 30, "etcd is ready")


def test_etcd_check_passes_healthy_cluster_and_fails_with_a_dead_member(version, tmp_path):
    with local.cluster(etcd_releases.binary(version), tmp_path) as cluster:
        results = levels(*access(cluster))
        assert all(results[check] == {"ok"} for check in ("S1", "S2", "S3", "S6", "S8", "S14")), (
            results
        )
        cluster.members[2].kill()
        until(lambda: "2 of 3" in etcd("status", *access(cluster))[1], 30, "the peers notice")
        assert "failed" in levels(*access(cluster), code=1)["S1"]


def test_missing_etcd_tls_options_are_not_reported_as_quorum_loss(cluster, tmp_path):
    address = cluster.members[0].client_url.removeprefix("https://")
    code, out = etcd("status", "--endpoints", address)
    assert code == 1
    assert "requires TLS" in out
    assert "quorum is unknown" in out
    assert "recovery" not in out
    for args in ([address], [f"https://{address}"], [address, "--cacert", cluster.tls.ca]):
        results = levels("--endpoints", *args, "--report", tmp_path, code=4)
        assert not [check for check, seen in results.items() if "failed" in seen]
        assert results["S7"] == {"skipped"}
    assert "Not observed" in (tmp_path / "check.html").read_text()
    assert ET.parse(tmp_path / "check.xml").getroot().get("failures") == "1"  # noqa: S314


def test_etcd_check_downloads_a_snapshot_only_if_that_check_is_selected(cluster, etcd_binaries):
    def calls(method):
        with cluster.target.client(cluster.members[0].client_url) as client:
            return client.metrics().value("grpc_server_started_total", grpc_method=method) or 0

    assert levels(*access(cluster), "--skip", "s6")["S18"] == {"skipped"}
    assert calls("Snapshot") == calls("HashKV") == 0
    assert [*levels(*access(cluster), "--only", "S18,S3")] == ["S3", "S18"]
    assert calls("Snapshot") == 1
    with pytest.raises(UsageError, match="unknown check S99"):
        levels(*access(cluster), "--only", "S99,A1")


def test_etcdctl_variables_select_the_cluster_only_if_no_lab_exists(cluster, monkeypatch):
    args = access(cluster)
    env = {f"ETCDCTL_{k[2:].upper()}": str(v) for k, v in zip(args[::2], args[1::2], strict=True)}
    monkeypatch.setattr(lookup, "labs", dict)
    assert etcd("status", env=env)[0] == etcd("alarm", env=env)[0] == 0
    monkeypatch.setattr(lookup, "labs", lambda: {"mine": None})
    assert etcd("status", *args[:2], env=env)[0] == 0
    with pytest.raises(UsageError, match="the target is ambiguous"):
        etcd("defrag", env=env)


def test_etcd_commands_work_on_a_grpc_only_client_port(cluster, version, etcd_binaries, tmp_path):
    metrics = f"http://127.0.0.1:{free_port()}"
    # As k3s and RKE2 do. Debian's 3.4 predates that flag.
    split = f"--listen-client-http-urls=https://127.0.0.1:{free_port()}"
    with cluster.target.client(cluster.members[0].client_url) as client:
        for number in range(6):
            client.put(f"large-{number}", "x" * 1024**2)
    restart(
        cluster,
        f"--listen-metrics-urls={metrics}",
        "--enable-grpc-gateway=false" if version == "3.4" else split,
    )
    results = levels(*access(cluster))
    assert results["S1"] == results["S6"] == results["S14"] == {"ok"}
    assert results["S11"] == {"ok" if version == "3.4" else "skipped"}
    assert levels(*access(cluster), "--metrics-urls", metrics)["S11"] == {"ok"}
    assert etcd("snapshot", tmp_path / "s.db", *access(cluster))[0] == 0
    assert snapshot_check.file_status(etcd_binaries, tmp_path / "s.db").keys == 6
    target = of_endpoints(cluster.target.urls, cluster.tls, LoginState())
    with target.client(target.urls[0]) as client:
        member = str(int(client.status().member, 16))
        client.call(
            "maintenance/alarm", {"action": "ACTIVATE", "memberID": member, "alarm": "NOSPACE"}
        )
    assert "n1: NOSPACE" in etcd("alarm", *access(cluster))[1]
    for args in (["defrag", "--compact"], ["alarm", "disarm"], ["alarm"]):
        assert etcd(*args, *access(cluster))[0] == 0
    restart(cluster, "--client-cert-auth=false", "--trusted-ca-file=")
    assert "failed" in levels(*access(cluster), code=1)["S14"]


@pytest.mark.parametrize(
    "certificates", [True, False], ids=["client certificates", "password only"]
)
def test_etcd_commands_authenticate_as_an_etcd_user(cluster, certificates, etcd_binaries, tmp_path):
    args = access(cluster) if certificates else access(cluster)[:4]
    if not certificates:
        restart(cluster, "--client-cert-auth=false", "--trusted-ca-file=")
    root = {"ETCDCTL_USER": "root", "ETCDCTL_PASSWORD": "s3:cret"}
    assert etcd("status", *args, env=root)[0] == 0  # authentication is still disabled
    with cluster.target.client(cluster.members[0].client_url) as client:
        client.call("auth/user/add", {"name": "root", "password": "s3:cret"}, seconds=30)
        client.call("auth/user/grant", {"user": "root", "role": "root"})
        client.call("auth/enable")
    assert levels(*args, env=root)["S6"] == {"ok"}
    code, out = etcd("snapshot", tmp_path / "s.db", *args, "--user", "root:s3:cret", "--json")
    assert (code, json.loads(out)["unproven"]) == (0, "")
    with (
        pytest.raises(LabtoolError, match="requires a password"),
        snapshot_check.serve_snapshot(etcd_binaries, tmp_path / "s.db"),
    ):
        pass
    code, out = etcd("status", *args, "--user", "root:mistyped")
    assert code == 1
    assert "quorum is unknown" in out
    assert "invalid user ID or password" in out
    assert "mistyped" not in out
    assert '"failed"' not in etcd("check", *args, "--json")[1]
    with pytest.raises(UsageError, match="no password for etcd user root"):
        etcd("status", *args, "--user", "root")
    expired = LoginState("root", "s3:cret", {cluster.target.urls[0]: "expired.1"})
    with of_endpoints(cluster.target.urls, cluster.tls, expired).client(args[1]) as client:
        assert client.get("absent") is None


@pytest.mark.release("variant")
def test_etcd_restore_accepts_a_copied_database_and_rejects_a_damaged_one(
    cluster, etcd_binaries, tmp_path
):
    (member,) = cluster.members
    with cluster.target.client(member.client_url) as client:
        client.put("kept", "x" * 50_000)
    member.stop()
    copy, snapshot = shutil.copy(member.data / "member/snap/db", tmp_path / "db"), tmp_path / "s.db"
    content = copy.read_bytes()
    assert "1 keys, revision 2" in database_copy.examine(etcd_binaries, copy)
    database_copy.to_snapshot(copy, snapshot)
    assert copy.read_bytes() == content
    assert not database_copy.is_copy(snapshot)
    assert database_copy.snapshot_sha256(copy) == file_sha256(snapshot)
    with snapshot_check.serve_snapshot(etcd_binaries, snapshot) as client:
        assert client.get("kept") == b"x" * 50_000
    for size in (100, 16384, len(content) - 1):
        copy.write_bytes(content[:size])
        with pytest.raises(LabtoolError, match="truncated"):
            database_copy.is_copy(copy)
    copy.write_bytes(content[:8192].ljust(len(content), b"\xff"))
    with pytest.raises(LabtoolError, match="corrupt etcd database"):
        database_copy.examine(etcd_binaries, copy)
