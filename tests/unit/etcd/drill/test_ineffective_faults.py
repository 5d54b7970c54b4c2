"""Tests that a fault does not pass if its injection did nothing."""

from __future__ import annotations

import time
from contextlib import nullcontext
from dataclasses import replace
from unittest.mock import MagicMock, Mock

import pytest

from labtool.clients.etcd.etcd_errors import CompactedError, NoResponseError, UnreachableError
from labtool.clients.etcd.metrics import Metrics
from labtool.errors import LabtoolError
from labtool.etcd.drill import failover, faults
from labtool.etcd.drill.failover import NoEffectError
from labtool.etcd.drill.faults import effects, repairs
from labtool.etcd.drill.injectors.lab_injector import LabInjector
from labtool.etcd.drill.timing import Timing
from labtool.operations.etcd import maintenance
from tests.fakes import etcd_fakes

STARTING = '{"level":"info","logger":"bbolt","caller":"bbolt@v1.5.0/db.go:327","msg":"Opening"}'
PANIC = "panic: assertion failed: Page expected to be: 7, but self identifies as 5721925861487269"
SIGNAL = "fatal error: fault\ngo.etcd.io/bbolt.(*Tx).forEachPage(0xc0001a2000)"


@pytest.fixture
def injector(monkeypatch):
    """An injector that does nothing, for a healthy cluster that m1 leads."""
    for module in (failover, maintenance, repairs):
        monkeypatch.setattr(module, "inspect_cluster", lambda _: etcd_fakes.cluster_status())
    monkeypatch.setattr(repairs, "_POLL_SECONDS", 0.001)
    monkeypatch.setattr(repairs, "SETTLE_SECONDS", 0.5)
    fake = MagicMock(LabInjector, names=("m1", "m2", "m3"), timing=Timing(), client=Mock())
    fake.target = Mock(urls=etcd_fakes.URLS, patience=1, client=lambda _: nullcontext(fake.client))
    return fake


def run(fault, injector, seconds=0.001):
    with faults.find(fault).inject(injector, seconds):
        pass


@pytest.mark.parametrize(
    ("fault", "members"),
    [("kill-follower", "m2"), ("kill-majority", "m1, m2"), ("kill-all", "m1, m2, m3")],
)
def test_kill_has_no_effect_if_a_member_still_serves_reads(injector, fault, members):
    with pytest.raises(NoEffectError, match=f"^{members} still served reads"):
        run(fault, injector)
    injector.client.get.side_effect = UnreachableError("connection refused")
    run(fault, injector)


def test_replacement_fails_if_the_member_keeps_its_id(injector):
    injector.client.members.return_value = etcd_fakes.MEMBERS
    with pytest.raises(LabtoolError, match="m2 was not removed"):
        run("replace-member", injector)


@pytest.mark.parametrize("error", [PANIC, SIGNAL])
def test_corruption_lasts_until_the_member_has_rejected_its_database(injector, error):
    injector.client.get.side_effect = UnreachableError("connection refused")
    log = Mock(side_effect=["", "", STARTING, error])
    injector.corrupt.return_value = nullcontext(log)
    run("corrupt-follower", injector)
    assert log.call_count == 4


def test_corruption_has_no_effect_if_the_member_never_opens_its_database(injector):
    injector.client.get.side_effect = UnreachableError("connection refused")
    injector.corrupt.return_value = nullcontext(lambda: STARTING)
    with pytest.raises(NoEffectError, match="m2 did not open the corrupt database"):
        run("corrupt-follower", injector)


def test_corruption_fails_if_the_member_serves_a_local_read(injector):
    with pytest.raises(LabtoolError, match="m2 serves reads from a corrupt database"):
        run("corrupt-follower", injector)
    assert injector.client.get.call_args.kwargs == {"serializable": True}


def test_timeout_is_no_proof_that_a_restore_compacted_the_old_revisions(injector):
    injector.client.get.side_effect = lambda key: b"1" if "before" in key else None
    injector.client.status.return_value = etcd_fakes.status(1, revision=10**9)
    injector.client.range.side_effect = [CompactedError("compacted"), NoResponseError("timed out")]
    assert not [*repairs._restore_problems(injector.target, {"old"}, 100)]
    with pytest.raises(NoResponseError):
        [*repairs._restore_problems(injector.target, {"old"}, 100)]


@pytest.mark.parametrize(
    ("serial", "uptime", "error"),
    [(1, 3600, "old certificate is still served"), (2, 5, "m2 restarted"), (2, 3600, "")],
)
def test_renewal_needs_new_certificates_from_the_same_processes(
    injector, monkeypatch, serial, uptime, error
):
    before = etcd_fakes.cluster_status()
    m1, m2, m3 = before.endpoints
    after = replace(before, endpoints=(m1, replace(m2, metrics=etcd_fakes.metrics(up=uptime)), m3))
    monkeypatch.setattr(maintenance, "inspect_cluster", Mock(side_effect=[before, after]))
    certificate = injector.target.inspect.return_value.certificate
    certificate.serial_number = 1
    injector.renew.side_effect = lambda: setattr(certificate, "serial_number", serial)
    with pytest.raises(LabtoolError, match=error) if error else nullcontext():
        run("renew-certificates", injector)
    injector.renew.assert_called_once()


def syncs(*durations):
    """Return the metrics of a member whose syncs took these times, with etcd's buckets."""
    name = "etcd_disk_wal_fsync_duration_seconds"
    bounds = {**{str(2**n / 1000): 2**n / 1000 for n in range(14)}, "+Inf": float("inf")}
    lines = [
        f'{name}_bucket{{le="{label}"}} {sum(duration <= bound for duration in durations)}'
        for label, bound in bounds.items()
    ]
    return Metrics.parse("\n".join([*lines, f"{name}_count {len(durations)}"]))


@pytest.mark.parametrize(
    ("leader", "has_effect"),
    [
        ([0.1] * 50, True),
        ([0.002] * 300 + [4.9], True),
        ([0.002] * 2000 + [0.2], False),
        ([], False),
    ],
    ids=["slow", "stalled", "fast", "idle"],
)
def test_throttling_has_an_effect_only_if_both_members_wait_for_their_disks(
    injector, monkeypatch, leader, has_effect
):
    monkeypatch.setattr(effects, "time", Mock())
    earlier = [3.0] * 10
    scrapes = [syncs(), syncs(*[0.2] * 25), syncs(*earlier), syncs(*earlier, *leader)]
    injector.client.metrics.side_effect = scrapes
    with nullcontext() if has_effect else pytest.raises(NoEffectError, match=r"writes of m1$"):
        run("throttle-disks", injector, seconds=5)
    assert [call.args for call in injector.throttle_disk.call_args_list] == [("m2",), ("m1",)]


@pytest.mark.parametrize(("fault", "member"), [("degrade-network", "m2"), ("break-link", "m3")])
@pytest.mark.parametrize("patience", [1, 5])
def test_network_fault_has_an_effect_only_if_reads_wait(
    injector, monkeypatch, fault, member, patience
):
    clock, injector.target.patience = [0.0], patience

    def wait(seconds):
        clock[0] += seconds

    def time_out(*_, seconds):
        wait(seconds)
        raise NoResponseError("timed out")

    monkeypatch.setattr(effects, "time", Mock(monotonic=lambda: clock[0], sleep=wait))
    for read in (lambda *_, **__: wait(0.15), time_out):
        injector.client.call.side_effect = read
        run(fault, injector, seconds=5)
    injector.client.call.side_effect = lambda *_, **__: wait(0.005)
    with pytest.raises(NoEffectError, match=f"^{member} still served linearizable reads"):
        run(fault, injector, seconds=5)


def test_clock_step_has_an_effect_only_if_the_clock_stays_ahead(injector):
    injector.clock.return_value = time.time() + 3600
    run("step-clock", injector)
    injector.clock.return_value = time.time()
    with pytest.raises(NoEffectError, match="the clock of m1"):
        run("step-clock", injector)


def test_slow_virtual_disk_has_an_effect_only_if_the_leader_waits_for_it(injector):
    injector.client.metrics.side_effect = [syncs(), syncs(0.2), syncs(), syncs(0.002)]
    run("slow-disk", injector)
    with pytest.raises(NoEffectError, match=r"writes of m1$"):
        run("slow-disk", injector)
