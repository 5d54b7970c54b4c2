"""Tests drills that start from the user's data, and `etcd check --drill`, on local processes."""

import json
import os
import shutil
import signal
import socket
import ssl
import stat
from contextlib import ExitStack, suppress
from pathlib import Path
from urllib.parse import urlsplit
from xml.etree import ElementTree as ET

import pytest

from labtool import paths
from labtool.clients.etcd.cluster_status import inspect_cluster
from labtool.console import Console
from labtool.etcd.drill.injectors import local
from labtool.etcd.drill.settings import deployment, seed
from tests.helpers.e2e import etcd_releases
from tests.helpers.e2e.harness import CommandLine, execute, until
from tests.helpers.e2e.local_etcd import MARKER, assert_no_marker, connection, plant, save

pytestmark = [pytest.mark.e2e, pytest.mark.drill, pytest.mark.feature("drill-from-data")]
QUICK = ("--local", "--for=1", "--json")
# These make etcd log every request with its key.
VERBOSE = ("--log-level=debug", "--warning-apply-duration=1ns")


@pytest.fixture
def scratch(tmp_path):
    directory = tmp_path / "too-long-for-a-unix-socket"
    directory.mkdir()
    return directory


@pytest.fixture
def user(tmp_path, scratch):
    """The command line, with its own home and temporary directory."""
    command_line = CommandLine(tmp_path / "home", paths.cache_dir())
    command_line.env["TMPDIR"] = str(scratch)
    return command_line


@pytest.fixture(scope="module")
def snapshot(tmp_path_factory):
    """A snapshot of etcd 3.7 with the planted data."""
    directory = tmp_path_factory.mktemp("source")
    with local.cluster(etcd_releases.binary("3.7"), directory / "cluster", 1) as cluster:
        plant(cluster)
        return save(cluster, directory / "backup.db")


def test_validation_only_reads_the_cluster_and_reports_none_of_its_data(user, scratch, tmp_path):
    etcd, report = etcd_releases.binary("3.6"), tmp_path / "report"
    flags = ("--election-timeout=1200", f"--quota-backend-bytes={8 * 1024**2}", *VERBOSE)
    with local.cluster(etcd, tmp_path / "real", flags=flags) as cluster:
        plant(cluster)
        assert MARKER in cluster.members[0].log.read_text()
        with cluster.target.client(cluster.members[0].client_url) as client:
            until(lambda: client.get(MARKER) is None, 30, "the lease has expired")
        before = max((s.revision, s.index) for s in inspect_cluster(cluster.target).statuses)
        options = ("--drill", "--snapshot", f"--report={report}")
        result = user.run("etcd", "check", *connection(cluster), *options)
        assert {(s.revision, s.index) for s in inspect_cluster(cluster.target).statuses} == {before}
    version = deployment.version(etcd)
    assert result.out.startswith("Healthy. Checks: healthy")
    assert f"Drill: passed on etcd {version}\n\nWhat to change" in result.out
    data = json.loads((report / "check.json").read_text())
    assert (data["passed"], data["versions"], data["verdict"]["warning"]) == (True, [version], "")
    drill = data["drill"]
    assert drill["snapshot"]["keys"] == 20
    assert drill["runbook"].keys() == {"restore", "restart", "restart_all", "replace", "defragment"}
    assert drill["settings"]["flags"]["election-timeout"] == "1200"
    assert drill["settings"]["flags"]["warning-apply-duration"] == "1ns"
    assert "no room in a quota of 8 MiB" in " ".join(data["verdict"]["not_tested"])
    assert "#18667" in " ".join(data["verdict"]["change"])
    assert [f["level"] for f in data["findings"] if f["check"] == "S18"] == ["ok"]
    names = [case.get("name") for case in ET.parse(report / "check.xml").iter("testcase")]  # noqa: S314
    assert {"S7: alarms", "X2: kill the leader"} <= {*names}
    assert_no_marker(result, report, user.home)
    assert not any(scratch.iterdir())


def test_validation_downloads_nothing_by_default_and_warns_of_another_version(user, tmp_path):
    theirs, ours = map(etcd_releases.binary, ("3.6", "3.7"))
    with local.cluster(theirs, tmp_path / "real", 1) as cluster:
        options = ("--drill", f"--etcd={ours}", "--json")
        data = user.run("etcd", "check", *connection(cluster), *options).data
        assert "sending database snapshot" not in cluster.members[0].log.read_text()
        save(cluster, tmp_path / "control.db")
        assert "sending database snapshot" in cluster.members[0].log.read_text()
    verdict = data["verdict"]
    assert f"your cluster runs {deployment.version(theirs)}" in verdict["warning"]
    assert "Does not survive the loss of a member" in verdict["survives"][-1]
    assert "the database was empty" in " ".join(verdict["not_tested"])
    assert data["drill"]["runbook"].keys() == {"restart", "defragment"}


def test_drill_restores_authentication_and_alarms_without_contacting_the_source(user, tmp_path):
    """The file is a copy of a data directory's database, so it has no checksum."""
    etcd, file = etcd_releases.binary("3.7"), tmp_path / "db"
    with local.cluster(etcd, tmp_path / "real", 1) as cluster:
        plant(cluster)
        member, etcdctl = cluster.members[0], (str(etcd.with_name("etcdctl")), *connection(cluster))
        execute(*etcdctl, "user", "add", "root:password")
        with cluster.target.client(member.client_url) as client:
            for alarm in ("NOSPACE", "CORRUPT"):
                client.call("maintenance/alarm", {"action": "ACTIVATE", "alarm": alarm})
        execute(*etcdctl, "auth", "enable")
        member.stop()
        shutil.copyfile(member.data / "member/snap/db", file)
    file.chmod(0o400)
    original = file.read_bytes()
    with ExitStack() as stack:
        ports = [urlsplit(url).port for url in (member.client_url, member.peer_url)]
        listeners = [stack.enter_context(socket.create_server((local.HOST, p))) for p in ports]
        result = user.run("etcd", "drill", "kill-leader", f"--from={file}", *QUICK)
        for listener in listeners:
            listener.setblocking(False)  # noqa: FBT003
            with pytest.raises(BlockingIOError):
                listener.accept()
    caveats = " ".join(result.data["caveats"])
    assert "The backup has no checksum" in caveats
    assert "Authentication was not tested" in caveats
    assert "disarmed CORRUPT and NOSPACE" in caveats
    assert file.read_bytes() == original
    assert_no_marker(result, user.home)


def test_real_backups_are_compared_with_their_cluster(snapshot, scratch, user, tmp_path):
    etcd = etcd_releases.binary("3.7")
    with local.cluster(etcd, tmp_path / "real", 1) as cluster:
        empty = save(cluster, tmp_path / "empty.db")
        plant(cluster)
        recent, status = save(cluster, tmp_path / "recent.db"), inspect_cluster(cluster.target)
        check = ("etcd", "check", *connection(cluster), "--only=backup-origin")
        user.run(*check, f"--from={recent}")
        assert "another cluster" in user.run(*check, f"--from={snapshot}", code=1).out
    stripped = tmp_path / "stripped.db"
    stripped.write_bytes(recent.read_bytes()[:-32])

    def problems(file):
        data = seed.copy(file, scratch, etcd, 1, Console(quiet=True))
        return " ".join(data.compare(status).problems)

    assert problems(recent) == ""
    assert "far behind" in problems(empty)
    assert "no checksum" in problems(stripped)
    restore = (str(etcd.with_name("etcdutl")), "snapshot", "restore", str(stripped))
    assert "--skip-hash-check" in execute(*restore, cwd=tmp_path, code=1).err


def test_validation_names_an_unreliable_backup_in_its_headline(user, tmp_path):
    with local.cluster(etcd_releases.binary("3.7"), tmp_path / "real", 1) as cluster:
        file = save(cluster, tmp_path / "backup.db")
        file.write_bytes(file.read_bytes()[:-32])
        plant(cluster)
        options = ("--only=alarms", "--drill", f"--from={file}", "--json")
        verdict = user.run("etcd", "check", *connection(cluster), *options).data["verdict"]
    assert "no checksum" in verdict["summary"]
    assert "far behind" in verdict["summary"]


@pytest.mark.release("variant")
def test_faults_that_copy_or_rewrite_the_data_pass_on_a_snapshot(user, snapshot, scratch, tmp_path):
    faults = ("exceed-quota", "corrupt-follower", "restore-snapshot", "compact-at-deletion")
    options = (f"--from={snapshot}", f"--report={tmp_path / 'report'}", *QUICK)
    result = user.run("etcd", "drill", *faults, *options)
    assert [fault["error"] for fault in result.data["faults"]] == [""] * len(faults)
    assert_no_marker(result, tmp_path / "report")
    assert not any(scratch.iterdir())


def test_unusable_snapshot_gets_a_clear_error_that_quotes_no_data(
    user, snapshot, scratch, tmp_path
):
    content, file = snapshot.read_bytes(), tmp_path / "bad.db"
    for damaged, version, message in (
        (content.replace(MARKER.encode(), MARKER.upper().encode(), 1), "3.7", "its checksum"),
        (content[:8192] + (MARKER.encode() * len(content))[8192 : len(content)], "3.7", "damaged"),
        (MARKER.encode() * 1000, "3.7", "is not an etcd snapshot"),
        (content, "3.6", "has storage version 3.7.0, which etcd 3.6"),
    ):
        file.write_bytes(damaged)
        options = (f"--from={file}", f"--etcd={etcd_releases.binary(version)}", *QUICK)
        result = user.run("etcd", "drill", *options, code=None)
        assert result.code in {1, 2}
        assert message in result.err
        assert_no_marker(result, user.home)
        assert not any(scratch.iterdir())


def test_log_of_a_member_that_exits_is_not_quoted(user, snapshot, tmp_path):
    etcd, wrapper = etcd_releases.binary("3.7"), tmp_path / "etcd"
    warning = json.dumps({"msg": "apply request took too long", "request": f"key:{MARKER}"})
    script = f'case "$*" in *--version) exec {etcd} "$@";; esac\necho \'{warning}\'; exit 1'
    wrapper.write_text(f"#!/bin/sh\n{script}\n")
    wrapper.chmod(0o700)
    command = ("etcd", "drill", "kill-leader", f"--etcd={wrapper}", *QUICK)
    assert MARKER in user.run(*command, code=1).err
    result = user.run(*command, f"--from={snapshot}", code=1)
    assert "exited" in result.err
    assert_no_marker(result, user.home)


def members_in(directory):
    """Return the arguments of each process that runs in a directory."""
    members = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if (process / "cwd").readlink().is_relative_to(directory):
                members.append((process / "cmdline").read_text().split("\0"))
    return members


def assert_requires_a_client_certificate(url):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    assert urlsplit(url).hostname == "127.0.0.1"
    plain = socket.create_connection((local.HOST, urlsplit(url).port), 30)
    with context.wrap_socket(plain) as secure, pytest.raises(ssl.SSLError, match="CERTIFICATE"):
        secure.recv(1)


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGKILL"])
def test_copies_are_private_and_do_not_outlive_a_signal(user, snapshot, scratch, log, name):
    options = ("--local", f"--from={snapshot}", "--baseline=10m")
    with user.start("etcd", "drill", *options, log=log) as job:
        try:
            until(lambda: "Drill with" in log.read_text(), 120, "the members have started")
            databases = [*scratch.rglob("db"), *scratch.rglob("*.db")]
            assert [stat.S_IMODE(path.stat().st_mode) for path in databases] == [0o600] * 4
            assert {stat.S_IMODE(path.stat().st_mode) for path in scratch.iterdir()} == {0o700}
            urls = [a.partition("=")[2] for m in members_in(scratch) for a in m if "--listen" in a]
            assert len(urls) == 6
            for url in urls:
                assert_requires_a_client_certificate(url)
        finally:
            os.kill(job.pid, getattr(signal, name))
    until(lambda: not members_in(scratch), 30, "the members have exited")
    if name == "SIGKILL":
        until(lambda: not any(scratch.iterdir()), 30, "the copies are removed")
    assert not any(scratch.iterdir())
