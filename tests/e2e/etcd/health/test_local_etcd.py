"""Tests the etcd commands against local etcd processes.

These tests need no containers, so they provide most of the coverage of those commands.
"""

from __future__ import annotations

import json
import shutil
import stat
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from labtool.clients.etcd import quorum
from labtool.clients.etcd.client import Client
from labtool.clients.etcd.cluster_status import inspect_cluster
from labtool.clients.etcd.etcd_errors import EtcdError
from labtool.clients.etcd.responses import Hash
from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.etcd.drill.checkers.consistency import check_history
from labtool.etcd.drill.checkers.linearizability import Verdict
from labtool.etcd.drill.injectors import local
from labtool.etcd.drill.injectors.local import LocalCluster
from labtool.etcd.drill.workloads import registers, workload
from labtool.etcd.health.checks import members
from labtool.etcd.health.evidence import Evidence
from labtool.etcd.health.finding import HealthFinding, Level
from labtool.model import Json
from labtool.model.pki import CertSpec
from labtool.model.pki.cert_specs import SERVER
from labtool.model.plan.components import ETCD_READY
from labtool.operations.etcd import executables
from labtool.operations.etcd.backup import (
    recover,
    restore_state,
    restore_steps,
    snapshot,
    snapshot_check,
)
from labtool.operations.etcd.executables import Binaries
from labtool.provision.artifacts.binaries import local_etcd
from tests.helpers.e2e.harness import CommandLine, CommandResult, execute, until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.etcd,
    pytest.mark.feature("etcd-endpoints"),
    pytest.mark.side_queue,
]

MIB = 1024**2
LARGE_VALUES = 300  # number of large values to write; only half of them fit the quota
# The flags that tie a data directory to a member.
_IDENTITY_FLAGS = ("--name=", "--data-dir=", "--initial-cluster=", "--initial-advertise-peer-urls=")


@pytest.fixture(scope="module")
def shared_cluster(
    etcd_binaries: Binaries, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[LocalCluster]:
    """Three members with TLS, a quota of 16 MiB and a corruption check."""
    flags = (f"--quota-backend-bytes={16 * MIB}", "--feature-gates=InitialCorruptCheck=true")
    directory = tmp_path_factory.mktemp("three")
    with local.cluster(etcd_binaries.etcd, directory, flags=flags) as cluster:
        yield cluster


def endpoint_options(cluster: LocalCluster, *indexes: int) -> list[str]:
    """Return the CLI options that select the given members, or all of them."""
    urls = ",".join(cluster.members[i].client_url for i in indexes or range(len(cluster.members)))
    files = {"--cacert": cluster.tls.ca, "--cert": cluster.tls.cert, "--key": cluster.tls.key}
    return ["--endpoints", urls, *(str(arg) for pair in files.items() for arg in pair)]


def run_etcd(
    cli: CommandLine, cluster: LocalCluster, *args: str, code: int | None = 0
) -> CommandResult:
    """Run `labtool etcd ARGS` against the cluster."""
    return cli.run("etcd", *args, *endpoint_options(cluster), code=code)


def first_client(cluster: LocalCluster) -> Client:
    """Return a client for the first member."""
    return cluster.target.client(cluster.members[0].client_url)


def partition_first_and_wipe_others(cluster: LocalCluster) -> None:
    """Partition the first member, then wipe and restart the other two."""
    with first_client(cluster) as client:
        for i in range(100):
            client.put("kept", str(i))
    cluster.links.cut(cluster.links.of_member("n1"))
    for member in cluster.members[1:]:
        member.kill()
        shutil.rmtree(member.data)
    for member in cluster.members[1:]:
        member.start()


def create_data_mismatch(cluster: LocalCluster, etcd_binaries: Binaries, directory: Path) -> None:
    """Give the first member some writes and the others none, under the same cluster ID and log.

    This reliably reproduces the state after wiped members agree to start empty
    (docs/etcd/recovery.md).
    """
    empty_snapshot, full_snapshot = directory / "nothing.db", directory / "written.db"
    source = snapshot_check.choose_source(inspect_cluster(cluster.target))
    assert source
    snapshot_check.save(cluster.target, source, empty_snapshot)
    with first_client(cluster) as client:
        for i in range(100):
            client.put("kept", str(i))
    snapshot_check.save(cluster.target, source, full_snapshot)
    for member in cluster.members:
        member.kill()
        shutil.rmtree(member.data)
        snapshot = full_snapshot if member.name == "n1" else empty_snapshot
        identity_flags = [f for f in member.flags if f.startswith(_IDENTITY_FLAGS)]
        execute(str(etcd_binaries.etcdutl), "snapshot", "restore", str(snapshot), *identity_flags)
    for member in cluster.members:
        member.start()
    cluster.wait()


def test_etcd_members_that_started_empty_are_reported_as_data_mismatch(
    cli: CommandLine, etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """The empty members respond normally, but lack writes that another member has."""
    with local.cluster(etcd_binaries.etcd, tmp_path) as cluster:
        create_data_mismatch(cluster, etcd_binaries, tmp_path)
        until(lambda: inspect_cluster(cluster.target).diverged, 60, "no election is in progress")
        output = run_etcd(cli, cluster, "status", code=1).out
        assert (
            "DATA MISMATCH on n2, n3: missing writes that n1 had applied by revision 101" in output
        )
        assert "they started empty" in output
        assert [*failed_checks(run_etcd(cli, cluster, "check", "--json", code=1))] == ["S6"]
        assert "DATA MISMATCH" in run_etcd(cli, cluster, "check", code=1).out
        assert "DATA MISMATCH" in run_etcd(cli, cluster, "defrag", code=1).err


def test_wiped_etcd_members_resync_instead_of_forming_a_new_cluster(
    etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """With `--initial-cluster-state=existing`, as in a lab, they wait for a member with data."""
    with local.cluster(etcd_binaries.etcd, tmp_path) as cluster:
        for member in cluster.members:
            member.flags.append("--initial-cluster-state=existing")
        partition_first_and_wipe_others(cluster)
        waiting = "cannot fetch cluster info from peer urls"
        until(lambda: all(waiting in m.log.read_text() for m in cluster.members[1:]), 60, waiting)
        cluster.links.cut(frozenset())
        # Start them one at a time: two empty members may query each other first, and time out after
        # 10 s.
        for at in (1, 2):
            until(lambda at=at: restart_and_probe(cluster, at), 60, "it accepts writes")  # type: ignore[misc]
        with cluster.target.client(cluster.members[1].client_url) as client:
            assert client.get("kept") == b"99"
        assert not inspect_cluster(cluster.target).diverged


def restart_and_probe(cluster: LocalCluster, index: int) -> bool:
    """Start a member if it has exited, as a kubelet would. Return whether it accepts writes."""
    cluster.members[index].start()
    return write_succeeds(cluster, "back", "", index)


@contextmanager
def killed(cluster: LocalCluster, *indexes: int) -> Iterator[None]:
    """Kill the given members for the duration of the block."""
    for i in indexes:
        cluster.members[i].kill()
    try:
        yield
    finally:
        # Members that started together would wait for each other's hash.
        for i in indexes:
            cluster.members[i].start()
            until(lambda at=i: write_succeeds(cluster, "back", "", at), 60, "it accepts writes")  # type: ignore[misc]


def failed_checks(report: CommandResult) -> dict[str, list[str]]:
    """Return the failure messages in an `etcd check` report, by check ID."""
    failures: dict[str, list[str]] = {}
    for row in report.data["findings"]:
        if row["level"] == "failed":
            failures.setdefault(row["check"], []).append(row["what"])
    return failures


def test_etcd_status_and_check_discover_all_members_from_one_endpoint(
    cli: CommandLine, shared_cluster: LocalCluster
) -> None:
    """The member list reveals the other members. Neither command writes anything."""
    status = cli.run("etcd", "status", *endpoint_options(shared_cluster, 1), "--json").data
    assert status["healthy"]
    assert sorted(m["member"] for m in status["members"]) == ["n1", "n2", "n3"]
    assert {m["role"] for m in status["members"]} == {"leader", "follower"}
    assert status["quorum"]["needed"] == 2
    revision = max(m["revision"] for m in status["members"])
    report = cli.run("etcd", "check", *endpoint_options(shared_cluster, 1), "--snapshot", "--json")
    # S10 measures this host's disk, not labtool.
    assert not {*failed_checks(report)} - {"S10"}, report
    levels = {(r["check"], r["level"]) for r in report.data["findings"]}
    assert {("S6", "ok"), ("S17", "ok"), ("S18", "ok"), ("S13", "skipped")} <= levels
    after = cli.run("etcd", "status", *endpoint_options(shared_cluster, 1), "--json").data
    assert max(m["revision"] for m in after["members"]) == revision
    screen = cli.run("etcd", "status", *endpoint_options(shared_cluster)).out
    assert "3 of 3 voting members available, 2 required; failure tolerance: 1" in screen
    assert (
        "S18" in cli.run("etcd", "check", *endpoint_options(shared_cluster), "--all", code=None).out
    )


def test_etcd_quorum_loss_is_reported_and_blocks_maintenance(
    cli: CommandLine, shared_cluster: LocalCluster, tmp_path: Path
) -> None:
    """A snapshot of the survivor still works, but maintenance commands are rejected."""
    with killed(shared_cluster, 0, 1):
        status = run_etcd(cli, shared_cluster, "status", code=1)
        assert "quorum is LOST: 1 of 3 voting members available, 2 required" in status.out
        assert "writes fail; serializable reads and snapshots still work on n3" in status.out
        checked = run_etcd(cli, shared_cluster, "check", "--json", code=1)
        assert {"S1", "S3", "S4", "S9"} <= {*failed_checks(checked)}
        assert "quorum is LOST" in run_etcd(cli, shared_cluster, "defrag", code=1).err
        assert "quorum is LOST" in run_etcd(cli, shared_cluster, "alarm", code=1).err
        saved = run_etcd(cli, shared_cluster, "snapshot", str(tmp_path / "s.db"), "--json", code=4)
        assert "no quorum: n3" in saved.err
        assert "not compared" in saved.data["unproven"]
        assert saved.data["member"] == "n3"
    assert run_etcd(cli, shared_cluster, "status", "--json").data["healthy"]
    with killed(shared_cluster, 0):
        assert (
            "n1 unavailable; taking another" in run_etcd(cli, shared_cluster, "defrag", code=1).err
        )


def test_partitioned_etcd_member_counts_as_unavailable(
    cli: CommandLine, shared_cluster: LocalCluster
) -> None:
    """The member's client port still responds, but taking down another member is now unsafe."""
    shared_cluster.links.cut(shared_cluster.links.of_member("n3"))
    try:
        output = until(lambda: degraded_status(cli, shared_cluster), 60, "the other two agree")
        assert "n3: responds but cannot reach a quorum" in output
        rejection = "n3 unavailable; taking another"  # reported once no election is in progress
        until(
            lambda: rejection in run_etcd(cli, shared_cluster, "defrag", code=1).err,
            60,
            "defrag names n3",
        )
    finally:
        shared_cluster.links.cut(frozenset())
    until(lambda: write_succeeds(shared_cluster, "back", "", 2), 60, "n3 rejoins the cluster")


def degraded_status(cli: CommandLine, cluster: LocalCluster) -> str:
    """Return the output of `status` if it reports one unavailable member, otherwise ""."""
    status = run_etcd(cli, cluster, "status", code=None)
    expected = "2 of 3 voting members available, 2 required; failure tolerance: 0"
    return status.out if status.code == 1 and expected in status.out else ""


def test_etcd_check_reports_peer_certificate_without_the_member_address(
    cli: CommandLine, shared_cluster: LocalCluster
) -> None:
    """The finding names the member, the file and the missing SAN."""
    member = shared_cluster.members[2]
    local.write_certificate(
        member.directory / "peer", shared_cluster.authority, local.member_cert_spec("peer", ("n3",))
    )
    try:
        failures = failed_checks(run_etcd(cli, shared_cluster, "check", "--json", code=1))["S1"]
        assert (
            f"lacks the SAN {local.HOST}; its peers reject it (its --peer-cert-file)" in failures[0]
        )
        assert "n3" in failures[0]
    finally:
        local.write_certificate(
            member.directory / "peer", shared_cluster.authority, local.member_cert_spec("peer")
        )
    assert "S1" not in failed_checks(run_etcd(cli, shared_cluster, "check", "--json", code=None))


def test_etcd_check_reports_member_that_was_added_but_never_started(
    cli: CommandLine, shared_cluster: LocalCluster
) -> None:
    """A member counts towards the quorum as soon as it is added."""
    with first_client(shared_cluster) as client:
        # etcd rejects new members until all existing ones have been connected for five seconds.
        added = until(
            lambda: add_member(client, "https://127.0.0.1:1"), 60, "etcd accepts a new member"
        )
        try:
            report = run_etcd(cli, shared_cluster, "check", "--json", code=1)
            assert any("was added and never started" in w for w in failed_checks(report)["S3"])
            warned = [r["what"] for r in report.data["findings"] if r["level"] == "warning"]
            assert any("4 voting members, failure tolerance 1" in w for w in warned)
        finally:
            client.call("cluster/member/remove", {"ID": added["member"]["ID"]})


def add_member(client: Client, url: str) -> Json | None:
    """Add a member, or return None if etcd rejects the request for now."""
    with suppress(EtcdError):
        return client.call("cluster/member/add", {"peerURLs": [url]})
    return None


def test_etcd_snapshot_is_verified_private_and_never_overwritten(
    cli: CommandLine, shared_cluster: LocalCluster, etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """The reported hash, revision and key count must match etcdutl's."""
    with first_client(shared_cluster) as client:
        for i in range(20):
            client.put(f"key-{i}", "x" * 1000)
    file = tmp_path / "saved.db"
    saved = run_etcd(cli, shared_cluster, "snapshot", str(file), "--json").data
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    assert [p.name for p in tmp_path.iterdir()] == ["saved.db"]
    expected = execute(
        str(etcd_binaries.etcdutl), "snapshot", "status", str(file), "-w", "json"
    ).data
    assert (saved["hash"], saved["revision"], saved["keys"]) == (
        f"{expected['hash']:08x}",
        expected["revision"],
        expected["totalKey"],
    )
    assert not saved["unproven"]
    assert "exists" in run_etcd(cli, shared_cluster, "snapshot", str(file), code=2).err
    # The hash may differ, because it covers the whole file, which holds more than the keys.
    again = run_etcd(cli, shared_cluster, "snapshot", str(tmp_path / "b.db")).out
    assert f"revision {saved['revision']}, {saved['keys']} keys" in again


def patch_hash_responses(monkeypatch: pytest.MonkeyPatch, change: Callable[[Json], Json]) -> None:
    """Alter the members' HashKV responses, but not those of the test restore."""
    original_call = Client.call

    def call(self: Client, name: str, body: Json | None = None, *, seconds: float = 0) -> Json:
        response = original_call(self, name, body, seconds=seconds)
        old = name == "maintenance/hashkv" and self.url.startswith("https:")
        return change(response) if old else response

    monkeypatch.setattr(Client, "call", call)


@pytest.mark.etcd
def test_etcd_snapshot_is_verified_if_etcd_reports_no_hash_revision(
    shared_cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """etcd 3.6 added `hash_revision`, so verification must work without it on 3.4 and 3.5."""
    patch_hash_responses(
        monkeypatch, lambda a: {k: v for k, v in a.items() if k != "hash_revision"}
    )
    saved = snapshot.save(shared_cluster.target, tmp_path / "s.db", Console(quiet=True))
    assert not saved.unproven
    assert saved.keys


def test_etcd_snapshot_of_idle_compacted_cluster_is_verified(
    cli: CommandLine, shared_cluster: LocalCluster, tmp_path: Path
) -> None:
    """Compaction does not change the hash of the latest revision."""
    with first_client(shared_cluster) as client:
        client.put("before", "1")
        client.put("before", "2")
    run_etcd(cli, shared_cluster, "defrag", "--compact")
    assert not snapshot.save(shared_cluster.target, tmp_path / "s.db", Console(quiet=True)).unproven


@pytest.mark.etcd
def test_etcd_snapshot_is_kept_if_it_cannot_be_compared_with_its_source(
    shared_cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The JSON gateway has no HashKV endpoint in 3.4, or in 3.5 before 3.5.10."""

    def absent(_: Json) -> Json:
        raise EtcdError("it answered /v3/maintenance/hashkv with an error: Not Found")

    patch_hash_responses(monkeypatch, absent)
    trial = snapshot_check.trial_restore(inspect_cluster(shared_cluster.target))
    assert "could not be compared" in trial.skipped
    saved = snapshot.save(shared_cluster.target, tmp_path / "s.db", Console(quiet=True))
    assert "could not be compared" in saved.unproven
    assert (tmp_path / "s.db").stat().st_size == saved.size


def test_etcd_snapshot_is_kept_if_the_test_restore_times_out(
    shared_cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The snapshot may be the only remaining copy of the data."""
    monkeypatch.setattr(local_etcd, "START_SECONDS", 0)
    saved = snapshot.save(shared_cluster.target, tmp_path / "s.db", Console(quiet=True))
    assert saved.unproven.startswith(
        "the test restore could not run: etcd did not become ready within"
    )
    assert (tmp_path / "s.db").exists()


@pytest.mark.etcd
def test_etcd_snapshot_that_differs_from_its_source_is_rejected(
    shared_cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Hashes are compared if both sides report one and run the same etcd version."""
    patch_hash_responses(monkeypatch, lambda a: {**a, "hash": 1})
    with pytest.raises(LabtoolError, match="differs from its source"):
        snapshot.save(shared_cluster.target, tmp_path / "s.db", Console(quiet=True))
    assert [path.suffix for path in tmp_path.iterdir()] == [".unverified"]


def test_damaged_etcd_snapshot_is_rejected(
    shared_cluster: LocalCluster, etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """The checksum detects a flipped byte, and the status detects a file that is no database."""
    observation = recover.inspect_cluster(shared_cluster.target)
    source = snapshot_check.choose_source(observation)
    assert source
    assert source.status
    assert not source.status.is_leader
    file = tmp_path / "s.db"
    snapshot_check.save(shared_cluster.target, source, file)
    content = bytearray(file.read_bytes())
    content[len(content) // 2] ^= 255
    file.write_bytes(content)
    with (
        pytest.raises(LabtoolError, match="cannot be restored"),
        snapshot_check.serve_snapshot(etcd_binaries, file),
    ):
        pass
    file.write_bytes(b"no database")
    with pytest.raises(LabtoolError, match="is not a valid etcd snapshot"):
        snapshot_check.file_status(etcd_binaries, file)


def test_etcd_restore_bumps_the_revision_and_marks_older_ones_compacted(
    shared_cluster: LocalCluster, etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """The revision exceeds any that clients have seen, and older revisions count as compacted."""
    with first_client(shared_cluster) as client:
        client.put("key-1", "x" * 1000)
    source = snapshot_check.choose_source(recover.inspect_cluster(shared_cluster.target))
    assert source
    snapshot_check.save(shared_cluster.target, source, tmp_path / "s.db")
    saved = snapshot_check.file_status(etcd_binaries, tmp_path / "s.db")
    with snapshot_check.serve_snapshot(
        etcd_binaries, tmp_path / "s.db", restore_state.BUMP
    ) as client:
        assert client.status().revision == saved.revision + restore_state.BUMP
        with pytest.raises(EtcdError, match="compacted"):
            client.range("key-1", revision=saved.revision)
        assert client.get("key-1") == b"x" * 1000


def test_etcd_nospace_alarm_is_reported_and_disarmed_only_after_freeing_space(
    cli: CommandLine, shared_cluster: LocalCluster
) -> None:
    with first_client(shared_cluster) as client:
        with pytest.raises(EtcdError, match="space exceeded"):
            fill(client)
        listed = run_etcd(cli, shared_cluster, "alarm", code=1)
        assert "NOSPACE: etcd has exceeded its space quota and rejects writes" in listed.out
        assert "delete ConfigMaps, Secrets and Events" in " ".join(listed.out.split())
        assert "S7" in failed_checks(run_etcd(cli, shared_cluster, "check", "--json", code=1))
        assert "alarm NOSPACE" in run_etcd(cli, shared_cluster, "status", code=1).out
        rejection = run_etcd(cli, shared_cluster, "alarm", "disarm", code=2).err
        assert "database is still full" in rejection
        assert "labtool etcd defrag --compact --endpoints" in rejection
        for i in range(LARGE_VALUES):
            client.delete(f"big-{i}")
        rows = run_etcd(cli, shared_cluster, "defrag", "--compact", "--json").data
        assert sorted(r["member"] for r in rows) == ["n1", "n2", "n3"]
        assert all(r["after"] < r["before"] / 4 for r in rows), rows
        run_etcd(cli, shared_cluster, "alarm", "disarm")
        assert "no alarm" in run_etcd(cli, shared_cluster, "alarm").out
        client.put("small", "again")
    assert not {*failed_checks(run_etcd(cli, shared_cluster, "check", "--json", code=None))} - {
        "S10"
    }


@pytest.mark.etcd
@pytest.mark.parametrize("kind", ["NOSPACE", "CORRUPT"])
def test_etcd_member_stays_ready_during_an_alarm(shared_cluster: LocalCluster, kind: str) -> None:
    """etcd's /health fails during an alarm, so labtool checks whether the member can commit."""
    with first_client(shared_cluster) as client:
        raised = {"action": "ACTIVATE", "memberID": str(int(client.status().member, 16))}
        client.call("maintenance/alarm", {**raised, "alarm": kind})
        try:
            assert client.status().alarms == (kind,)
            with pytest.raises(EtcdError, match=f"ALARM {kind}"):
                client._send("GET", "/health")
            assert client._send("GET", ETCD_READY).is_success
        finally:
            for alarm in client.alarms():
                client.disarm(alarm)


@pytest.mark.etcd
def test_idle_etcd_cluster_can_be_compacted_and_defragmented_twice(
    cli: CommandLine, shared_cluster: LocalCluster
) -> None:
    """The second run finds the latest revision already compacted, which is not an error."""
    for _ in range(2):
        rows = run_etcd(cli, shared_cluster, "defrag", "--compact", "--json").data
        assert sorted(r["member"] for r in rows) == ["n1", "n2", "n3"]


def fill(client: Client) -> None:
    """Write past the quota, in values small enough to leave little free space."""
    for i in range(LARGE_VALUES):
        client.put(f"big-{i}", "x" * (MIB // 8))


def test_etcd_defrag_processes_the_leader_last(
    cli: CommandLine, shared_cluster: LocalCluster
) -> None:
    rows = run_etcd(cli, shared_cluster, "defrag", "--json").data
    leader = run_etcd(cli, shared_cluster, "status", "--json").data["leader"]
    assert rows[-1]["member"] == leader


def test_invalid_etcd_connection_options_are_rejected_with_advice(
    cli: CommandLine, shared_cluster: LocalCluster, tmp_path: Path
) -> None:
    url = shared_cluster.members[0].client_url
    assert "https" in cli.run("etcd", "status", "--endpoints", "nonsense", code=2).err
    without_endpoints = cli.run("etcd", "status", "--cacert", str(shared_cluster.tls.ca), code=2)
    assert "can only be used with --endpoints" in without_endpoints.err
    cert_without_key = ("--endpoints", url, "--cert", str(shared_cluster.tls.cert))
    assert "must be used together" in cli.run("etcd", "status", *cert_without_key, code=2).err
    unauthenticated = cli.run(
        "etcd", "status", "--endpoints", url, "--cacert", str(shared_cluster.tls.ca), code=1
    )
    assert "quorum is unknown: the cluster cannot be observed from here" in unauthenticated.out
    assert "LOST" not in unauthenticated.out
    assert (
        "expected a lab name or `disarm`"
        in run_etcd(cli, shared_cluster, "alarm", "arm", code=2).err
    )
    bad = tmp_path / "bad.pem"
    bad.write_text("no certificate")
    assert (
        "failed to load TLS files"
        in cli.run("etcd", "check", "--endpoints", url, "--cacert", str(bad), code=2).err
    )


@pytest.mark.etcd
def test_etcd_commands_work_with_a_server_auth_only_certificate(
    cli: CommandLine, etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """Such a member serves etcdctl but not its own JSON gateway, so labtool must use gRPC too."""
    with local.cluster(etcd_binaries.etcd, tmp_path, 1) as cluster:
        (member,) = cluster.members
        server_only = CertSpec("server", "etcd-ca", "server", usages=(SERVER,), names=(local.HOST,))
        local.write_certificate(member.directory / "server", cluster.authority, server_only)
        member.stop()
        member.start()
        until(
            lambda: run_etcd(cli, cluster, "status", code=None).code == 0,
            60,
            "the member is ready again",
        )
        for command in ("check", "alarm", "defrag"):
            run_etcd(cli, cluster, command)
        assert run_etcd(cli, cluster, "status", "--json").data["healthy"]


# -- restore steps, on local directories ---------------------------------------------------------


PLAN = restore_state.RestoreState("20260101T000000Z", "s.db", "", 0, 0, 0, 0)


def run_install_script(
    directory: Path, etcd_binaries: Binaries, *, old: bool = True
) -> CommandResult:
    """Run the script that swaps the restored data for the old data in a test directory."""
    url = "http://127.0.0.1:1"
    flags = f"--name=n --initial-cluster=n={url} --initial-advertise-peer-urls={url}"
    script = restore_steps._INSTALL.format(
        data=directory, old=PLAN.old_dir, new=PLAN.new_dir, flags=flags
    )
    path = f"{etcd_binaries.etcdutl.parent}:/usr/bin:/bin"
    if old:
        (directory / "member").mkdir(exist_ok=True)
    return execute("sh", "-euc", script, env={"PATH": path}, code=None)


def stage_snapshot(directory: Path, cluster: LocalCluster) -> None:
    """Save a snapshot where the restore script expects it."""
    (directory / PLAN.new_dir).mkdir()
    source = snapshot_check.choose_source(recover.inspect_cluster(cluster.target))
    assert source
    snapshot_check.save(cluster.target, source, directory / PLAN.new_dir / "snapshot.db")


def test_etcd_restore_script_swaps_data_only_once(
    shared_cluster: LocalCluster, etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """The old data is set aside, and a second run keeps what was written after the first."""
    (tmp_path / "member").mkdir()
    (tmp_path / "member" / "old").touch()
    stage_snapshot(tmp_path, shared_cluster)
    assert run_install_script(tmp_path, etcd_binaries).code == 0
    assert (tmp_path / PLAN.old_dir / "old").exists()
    assert (tmp_path / "member" / "snap" / "db").exists()
    (tmp_path / "member" / "written-since").touch()
    assert run_install_script(tmp_path, etcd_binaries).code == 0
    assert (tmp_path / "member" / "written-since").exists()


def test_etcd_restore_script_resumes_an_interrupted_swap(
    shared_cluster: LocalCluster, etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """The swap is interrupted between its two renames, and etcd starts empty in the meantime."""
    stage_snapshot(tmp_path, shared_cluster)
    (tmp_path / "member").mkdir()
    assert run_install_script(tmp_path, etcd_binaries).code == 0
    # Recreate the interrupted state: the restored data is staged, and an empty member is in its
    # place.
    (tmp_path / "member").rename(tmp_path / PLAN.new_dir / "data" / "member")
    (tmp_path / "member").mkdir()
    (tmp_path / "member" / "fresh").touch()
    assert run_install_script(tmp_path, etcd_binaries).code == 0
    assert (tmp_path / "member" / "snap" / "db").exists()
    assert list((tmp_path / PLAN.old_dir).glob("began-in-between-*/fresh"))


def test_etcd_restore_script_installs_data_on_a_member_without_any(
    shared_cluster: LocalCluster, etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """An empty directory for the old data records that the swap is complete."""
    stage_snapshot(tmp_path, shared_cluster)
    assert run_install_script(tmp_path, etcd_binaries, old=False).code == 0
    assert (tmp_path / "member" / "snap" / "db").exists()
    assert not list((tmp_path / PLAN.old_dir).iterdir())


def test_etcd_restore_script_keeps_old_data_if_the_snapshot_is_invalid(
    etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """Nothing is moved until the restored data is complete."""
    (tmp_path / PLAN.new_dir).mkdir()
    (tmp_path / PLAN.new_dir / "snapshot.db").write_bytes(b"x" * 5000)
    failed = run_install_script(tmp_path, etcd_binaries)
    assert failed.code != 0
    assert failed.out
    assert (tmp_path / "member").exists()
    assert not (tmp_path / PLAN.old_dir).exists()


def write_succeeds(cluster: LocalCluster, key: str, value: str, index: int = 0) -> bool:
    """Return whether the member at the given index acknowledges a write."""
    with cluster.target.client(cluster.members[index].client_url) as client, suppress(EtcdError):
        return client.put(key, value) > 0
    return False


class FakeLab:
    """A fake lab that reads member data from the directories of stopped local members."""

    def __init__(self, cluster: LocalCluster) -> None:
        self.cluster = cluster
        self.topology = self

    versions = None

    @property
    def etcd_members(self) -> tuple[local.LocalMember, ...]:
        """The local members, in place of a lab's etcd nodes."""
        return self.cluster.members

    name = "local"

    def stop_etcd(self, **_: bool) -> None:
        """Do nothing, because the test has stopped the members."""

    stop_control_plane = stop_etcd

    def fetch_data(self, node: local.LocalMember, into: Path) -> bool:
        """Copy a member's data."""
        if not (node.data / "member").exists():
            return False
        subprocess.run(["cp", "-a", node.data / "member", into], check=True)
        return True


def test_etcd_recover_replays_the_most_up_to_date_stopped_member(
    etcd_binaries: Binaries, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """All members are down, and one went down earlier, so it lacks the last write."""
    monkeypatch.setattr(executables, "find", lambda _: etcd_binaries)
    with local.cluster(etcd_binaries.etcd, tmp_path / "c") as cluster:
        assert write_succeeds(cluster, "early", "1")
        cluster.members[2].kill()
        until(lambda: write_succeeds(cluster, "late", "2"), 60, "a leader among the others")
        # Stop them cleanly. Killed members would not have recorded the commit
        # (labtool.operations.etcd.backup.recover).
        for member in cluster.members:
            member.stop()
        file = tmp_path / "s.db"
        recover._stop_and_snapshot_newest(FakeLab(cluster), file, Console(quiet=True))  # type: ignore[arg-type]
        with snapshot_check.serve_snapshot(etcd_binaries, file) as restored:
            assert restored.get("late") == b"2"
            assert isinstance(restored.hash_kv(), Hash)
    assert json.dumps(snapshot_check.file_status(etcd_binaries, file).keys) == "2"


def test_wiped_etcd_members_form_no_second_cluster_after_a_restore(
    etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """After a restore, the other members recognize a member only by the cluster token.

    Without the token, two wiped members form a new, empty cluster, which labtool must report.
    """
    token = "--initial-cluster-token=restored"
    with local.cluster(etcd_binaries.etcd, tmp_path / "c") as cluster:
        assert write_succeeds(cluster, "k", "1")
        restore_all(cluster, etcd_binaries, tmp_path / "s.db", token)
        assert write_succeeds(cluster, "k", "2")
        others = cluster.members[1:]
        wipe(others)
        until(lambda: not any(m.running for m in others), 60, "both wiped members exit")
        assert all("already been bootstrapped" in m.log.read_text() for m in others)
        for member in others:
            member.flags.remove(token)
            member.start()
        until(lambda: write_succeeds(cluster, "k", "3", 1), 60, "the wiped members form a cluster")
        observation = recover.inspect_cluster(cluster.target)
        assert [s.name for s in observation.in_cluster] == ["n1"]
        lines = quorum.describe(observation)
        assert "1 of 3 voting members available, 2 required" in lines[0]
        assert "n2: belongs to another cluster" in lines[1]


def wipe(members: Sequence[local.LocalMember]) -> None:
    """Delete the members' data and restart them."""
    for member in members:
        member.kill()
        shutil.rmtree(member.data)
    for member in members:
        member.start()


def restore_all(cluster: LocalCluster, etcd_binaries: Binaries, file: Path, token: str) -> None:
    """Restore every member from one snapshot with a new cluster token, as labtool does."""
    source = snapshot_check.choose_source(recover.inspect_cluster(cluster.target))
    assert source
    snapshot_check.save(cluster.target, source, file)
    peers = ",".join(f"{m.name}={m.peer_url}" for m in cluster.members)
    for member in cluster.members:
        member.stop()
        shutil.rmtree(member.data)
        flags = (f"--data-dir={member.data}", f"--name={member.name}", token)
        peer = (f"--initial-cluster={peers}", f"--initial-advertise-peer-urls={member.peer_url}")
        execute(str(etcd_binaries.etcdutl), "snapshot", "restore", str(file), *flags, *peer)
        member.flags.append(token)
    for member in cluster.members:
        member.start()
    cluster.wait()


# -- two clusters ---------------------------------------------------------------------------------


def test_etcd_split_brain_is_detected_by_operation_history_and_by_etcd_check(
    etcd_binaries: Binaries, tmp_path: Path
) -> None:
    """One member is restored alone and serves next to the others, which breaks linearizability."""
    with local.cluster(etcd_binaries.etcd, tmp_path / "c") as cluster:
        clients = registers.etcd_connectors(cluster.target)
        with workload.Workload(clients, "k", clients=6, keys=2) as load:
            until(lambda: len(load.acknowledged) > 50, 60, "some writes")
            restore_one_member(cluster, cluster.members[2], etcd_binaries, tmp_path / "s.db")
            until(lambda: write_succeeds(cluster, "x", "1", 2), 60, "a second cluster")
            acknowledged = len(load.acknowledged)
            until(lambda: len(load.acknowledged) > acknowledged + 100, 60, "writes to both")
        assert check_history(load.operations, 60).verdict is Verdict.NO
        findings = cluster_mismatches(Evidence(recover.inspect_cluster(cluster.target)))
        assert any(f.what.startswith("cluster mismatch: n1: ") for f in findings), findings


def restore_one_member(
    cluster: LocalCluster, member: local.LocalMember, etcd_binaries: Binaries, file: Path
) -> None:
    """Restore only one member, which wrongly makes it a separate cluster."""
    member.stop()
    source = snapshot_check.choose_source(recover.inspect_cluster(cluster.target))
    assert source
    snapshot_check.save(cluster.target, source, file)
    shutil.rmtree(member.data)
    flags = (f"--data-dir={member.data}", f"--name={member.name}", "--initial-cluster-token=own")
    peer = (f"--initial-cluster={member.name}={member.peer_url}",
            f"--initial-advertise-peer-urls={member.peer_url}")  # fmt: skip
    execute(str(etcd_binaries.etcdutl), "snapshot", "restore", str(file), *flags, *peer)
    member.start()


def cluster_mismatches(evidence: Evidence) -> list[HealthFinding]:
    """Return the failures of check S4."""
    findings = members.one_cluster(evidence)
    return [f for f in findings if f.level is Level.FAILED]
