"""Tests the history that a workload records against a fake etcd."""

from __future__ import annotations

import base64
import threading
from typing import Any, Self

import pytest

from labtool.clients.etcd import target
from labtool.clients.etcd.etcd_errors import EtcdError, NoSpaceError, UnreachableError
from labtool.clients.etcd.responses import decode
from labtool.etcd.drill.checkers.consistency import check_history
from labtool.etcd.drill.checkers.linearizability import Verdict
from labtool.etcd.drill.workloads import workload
from labtool.etcd.drill.workloads.leadership import longest_gap
from labtool.etcd.drill.workloads.registers import etcd_connectors
from labtool.etcd.drill.workloads.workload import Workload
from tests.fakes import etcd_fakes


class FakeEtcd:
    """A fake etcd in which every tenth write raises `error`, if that is set."""

    def __init__(self, error: type[EtcdError] | None = None) -> None:
        self.lock = threading.Lock()
        self.data: dict[str, tuple[str, int]] = {}
        self.revision = 1
        self.error = error
        self.calls = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def range(self, key: str) -> dict[str, Any]:
        with self.lock:
            entry = self.data.get(key)
            header = {"revision": str(self.revision)}
        if entry is None:
            return {"header": header}
        value = base64.b64encode(entry[0].encode()).decode()
        return {"header": header, "kvs": [{"value": value, "mod_revision": str(entry[1])}]}

    def call(self, name: str, body: dict[str, Any]) -> dict[str, Any]:
        """Apply a put or a transaction. A failed one takes effect unless it never arrived."""
        with self.lock:
            self.calls += 1
            put = body if name == "kv/put" else body["success"][0]["request_put"]
            succeeded = name == "kv/put" or self._holds(body["compare"][0])
            reached = self.error is not UnreachableError or self.calls % 10
            if succeeded and reached:
                self.revision += 1
                self.data[decode(put["key"])] = (decode(put["value"]), self.revision)
            if self.error and self.calls % 10 == 0:
                raise self.error("no answer")
            return {"header": {"revision": str(self.revision)}, "succeeded": succeeded}

    def _holds(self, compare: dict[str, Any]) -> bool:
        entry = self.data.get(decode(compare["key"]))
        if compare["target"] == "VERSION":
            return entry is None
        return entry is not None and entry[0] == decode(compare["value"])


def run_workload(monkeypatch: pytest.MonkeyPatch, store: FakeEtcd) -> Workload:
    """Run a workload against the store until 100 writes have been acknowledged."""
    monkeypatch.setattr(target.Target, "client", lambda *_: store)
    monkeypatch.setattr(workload, "_REQUEST_PAUSE_SECONDS", 0.001)
    monkeypatch.setattr(workload, "_ERROR_PAUSE_SECONDS", 0.001)
    enough = threading.Event()
    etcd = etcd_fakes.target()
    with Workload(etcd_connectors(etcd), "k", clients=4, keys=2) as clients:
        while len(clients.acknowledged) < 100:
            enough.wait(0.01)
    clients.final_reads()
    return clients


@pytest.mark.parametrize("error", [None, EtcdError, NoSpaceError, UnreachableError])
def test_workload_history_of_correct_store_is_linearizable_despite_lost_responses(
    monkeypatch: pytest.MonkeyPatch, error: type[EtcdError] | None
) -> None:
    """etcd behaves this way for the write that exceeds its quota: it applies it, then fails it."""
    store = FakeEtcd(error)
    clients = run_workload(monkeypatch, store)
    unknown = [o for o in clients.operations if o.end is None]
    assert bool(unknown) is (error in {EtcdError, NoSpaceError})
    assert check_history(clients.operations, 60).verdict is Verdict.YES
    assert {o.op for o in clients.operations} == {"read", "write", "cas"}
    assert any(o.op == "cas" and not o.ok for o in clients.operations)


def test_workload_history_of_store_that_loses_writes_is_not_linearizable(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    store = FakeEtcd()
    clients = run_workload(monkeypatch, store)
    for key in store.data:
        store.data[key] = ("1", 2)
    clients.final_reads()
    assert check_history(clients.operations, 60).verdict is Verdict.NO


def test_longest_write_gap_counts_the_start_and_end_of_the_interval() -> None:
    assert longest_gap([1, 2, 5, 9], 0, 10) == 4
    assert longest_gap([-5, 20], 0, 10) == 10
    assert longest_gap([1], 0, 10) == 9
