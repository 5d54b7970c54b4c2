"""Which backups count as good, and what a run reports."""

from contextlib import nullcontext
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from labtool.console import Console
from labtool.etcd.backups import directory, run
from labtool.etcd.backups.stored_cluster import StoredCluster
from labtool.etcd.health.node_facts import NodeFacts
from labtool.operations.etcd.backup.snapshot import Download, SavedSnapshot
from labtool.verdict import Verdict

KUBERNETES = StoredCluster(b"first", api_servers=1)
ETCD, MASTER = NodeFacts("e1", has_member=True), NodeFacts("m1", has_api=True)


@pytest.fixture
def back_up(tmp_path, monkeypatch):
    """Return a function that backs up a healthy cluster, one day after the previous call."""
    member = SimpleNamespace(name="e1", url="", status=SimpleNamespace(cluster="1f"))
    lists = "members", "with_quorum", "unobserved", "endpoints", "diverged", "alarms"
    cluster = SimpleNamespace(**dict.fromkeys(lists, ()))
    days = (datetime(2026, 1, day, tzinfo=UTC) for day in range(1, 32))

    def download(_etcd, file, _console):
        file.write_bytes(b"data")
        return Download(file, "", cluster, member, "")

    monkeypatch.setattr(run, "datetime", SimpleNamespace(now=lambda _: next(days)))
    monkeypatch.setattr(run.certificates, "read", lambda _: {})
    monkeypatch.setattr(run.snapshot, "download", download)
    monkeypatch.setattr(run.snapshot, "verify", lambda *_: SavedSnapshot("", "e1", "", 4))
    monkeypatch.setattr(run.node_files, "download", lambda *_: (None, b""))
    monkeypatch.setattr(run.archive, "write", lambda *_: None)

    def call(*nodes, kubernetes=KUBERNETES, keep=1, recipients=("age1",)):
        monkeypatch.setattr(run.stored_cluster, "find", lambda _: kubernetes)
        etcd = SimpleNamespace(client=nullcontext)
        relay = SimpleNamespace(machines=nodes, members=("e1",), ssh=None)
        return run.back_up(etcd, relay, run.Request(tmp_path, keep, recipients), Console())

    return call


def test_backup_without_kubernetes_keys_does_not_replace_one_with_them(back_up, tmp_path):
    complete = back_up(ETCD, MASTER)
    partial = back_up(ETCD)
    assert (complete.verdict, partial.verdict) == (Verdict.HEALTHY, Verdict.NOT_OBSERVED)
    assert "add the control-plane nodes" in partial.summary()
    assert [e.name for e in directory.entries(tmp_path) if e.is_good] == [complete.file.name]


def test_backup_without_some_control_plane_nodes_is_unverified(back_up):
    partial = back_up(ETCD, MASTER, kubernetes=StoredCluster(b"first", api_servers=2))
    assert partial.gaps == ["the inventory lacks some of the 2 API servers; add their hosts"]


def test_etcd_without_kubernetes_needs_no_control_plane_node(back_up, capsys):
    assert back_up(ETCD, kubernetes=None).verdict is Verdict.HEALTHY
    assert "warning" not in capsys.readouterr().err


def test_backups_that_are_never_pruned_are_kept_and_named(back_up):
    plain = back_up(ETCD, MASTER, recipients=())
    before_loss = back_up(ETCD, MASTER)
    assert before_loss.other_series == [plain.file.name]

    after_loss = back_up(ETCD, MASTER, kubernetes=StoredCluster(b"second", 1))
    assert after_loss.as_dict()["other_series"] == [before_loss.file.name, plain.file.name]
    assert plain.file.name in list(after_loss.lines())[-1]
    assert (after_loss.removed, after_loss.verdict) == ([], Verdict.HEALTHY)
    assert not back_up(ETCD, MASTER, keep=0).other_series
