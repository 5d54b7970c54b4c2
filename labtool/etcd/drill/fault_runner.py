"""Injects the faults of a drill one at a time, and measures how each affects the clients."""

from __future__ import annotations

import math
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.etcd.drill.failover import NoEffectError, OutageError
from labtool.etcd.drill.faults import Fault, move_leader
from labtool.etcd.drill.injectors.injector import (
    SETTLE_SECONDS,
    FaultInjector,
    wait_until_ready,
)
from labtool.etcd.drill.options import CALM_SECONDS, Options
from labtool.etcd.drill.reports import drill_result
from labtool.etcd.drill.reports.drill_result import ClientStats, FaultResult
from labtool.etcd.drill.timing import transfer_seconds
from labtool.etcd.drill.workloads import leadership
from labtool.etcd.drill.workloads.leadership import longest_gap
from labtool.etcd.drill.workloads.ledger import DataLossError
from labtool.etcd.drill.workloads.store_workload import StoreWorkload
from labtool.etcd.drill.workloads.workload import Workload
from labtool.wait import poll

# How long an API server keeps sending requests to an external member that does not respond
# (k8s.io/apiserver, pkg/storage/storagebackend/factory/etcd3.go, keepaliveTime and its timeout).
_KEEPALIVE_SECONDS = 40


@dataclass(frozen=True, slots=True)
class Observers:
    """The observers of a fault: the workloads, by kind of client, and the leader monitor."""

    workloads: Mapping[str, Workload]
    monitor: leadership.LeaderMonitor
    store: StoreWorkload | None = None


def run_faults(
    injector: FaultInjector,
    faults: Sequence[Fault],
    observers: Observers,
    console: Console,
    options: Options,
) -> list[FaultResult]:
    """Run the faults in order, stopping after one that the cluster does not recover from."""
    results: list[FaultResult] = []
    for fault in faults:
        with console.step(f"{fault.name}: {fault.title}") as step:
            result = _run_fault(injector, fault, observers, options)
            step.detail = drill_result.summary(result)
            step.failed = bool(result.error)
        results.append(result)
        if observers.store:
            observers.store.record_snapshots()
        if not result.recovered:
            break
        time.sleep(CALM_SECONDS)
    return results


def _run_fault(
    injector: FaultInjector, fault: Fault, observers: Observers, options: Options
) -> FaultResult:
    """Inject one fault, wait for the cluster to recover, and measure the effect on clients."""
    outcome = _inject_and_recover(injector, fault, observers.workloads, options)
    start, end = outcome.start, time.monotonic()
    terms = leadership.leader_terms(
        observers.monitor.samples, start, end, len(injector.names), injector.target.patience
    )
    write_times = [at for workload in observers.workloads.values() for at in workload.acknowledged]
    stats = client_stats(observers.workloads, start, end)
    limits = _outage_limits(injector, fault, options)
    return FaultResult(
        fault=fault.id,
        name=fault.name,
        title=fault.title,
        start=start,
        end=end,
        without_leader=leadership.leaderless_seconds(terms, start, end, write_times),
        seen=stats,
        error=outcome.error or _excessive_outages(stats, limits),
        elections=leadership.elections(observers.monitor.samples, start, end),
        limits=limits,
        site=fault.site,
        recovered=outcome.recovered,
        probes=fault.probes,
        tests_durability=fault.tests_durability,
        data_loss=outcome.data_loss,
        no_effect=outcome.no_effect,
        downtime=outcome.downtime,
    )


@dataclass(slots=True)
class _Outcome:
    """How the injection of a fault went. FaultResult describes the fields."""

    start: float
    error: str = ""
    recovered: bool = False
    data_loss: DataLossError | None = None
    no_effect: str = ""
    downtime: float | None = None


def _inject_and_recover(
    injector: FaultInjector, fault: Fault, workloads: Mapping[str, Workload], options: Options
) -> _Outcome:
    """Inject and revert a fault, then wait until all members are ready and writes resume.

    The cluster may still recover after an outage, or a fault that had no effect. After any other
    error, it counts as not recovered.
    """
    timing = injector.timing
    settle_seconds = SETTLE_SECONDS * injector.target.patience + 2 * timing.round_seconds
    if injector.seed:
        settle_seconds += transfer_seconds(injector.seed.status.size)
    outcome = _Outcome(start=time.monotonic())
    try:
        if options.sites and fault.site:  # test the worst case, in which the site has the leader
            move_leader(injector, options.sites.members[fault.site])
            _wait_for_writes(workloads, settle_seconds)
            outcome.start = time.monotonic()
        try:
            with fault.inject(injector, options.seconds or timing.fault_seconds) as downtime:
                outcome.downtime = downtime
        except OutageError as outage:
            outcome.error = outage.what
        except NoEffectError as reason:
            outcome.no_effect = reason.what
        reverted = time.monotonic()
        wait_until_ready(injector.target, settle_seconds)
        if not outcome.downtime:  # only some faults measure their own
            outcome.downtime = time.monotonic() - reverted
        _wait_for_writes(workloads, settle_seconds)
        outcome.recovered = True
    except DataLossError as loss:
        outcome.error = loss.what
        outcome.data_loss = loss
    except LabtoolError as failure:
        outcome.error = "; ".join(filter(None, [outcome.error, failure.what, failure.cause]))
    return outcome


def _outage_limits(injector: FaultInjector, fault: Fault, options: Options) -> dict[str, float]:
    """Return how long writes may stall during a fault, by kind of client; empty without a limit."""
    if not fault.rounds:
        return {}
    target = injector.target
    limit = options.max_outage or injector.timing.outage_limit(fault.rounds, target.patience)
    limits = dict.fromkeys(injector.connectors, limit)
    # A slow lab has too few clients to get a write through while some of their requests hang.
    slow_external = target.patience > 1 and target.topology and target.topology.etcd_external
    if slow_external and "API" in limits and not options.max_outage:
        limits["API"] += _KEEPALIVE_SECONDS
    return limits


def _excessive_outages(stats: Mapping[str, ClientStats], limits: Mapping[str, float]) -> str:
    """Describe the outages that exceed their limit."""
    return ", ".join(
        f"{kind} writes stalled for {seen.without_writes:.1f} s (limit: {limits[kind]:g} s)"
        for kind, seen in stats.items()
        if seen.without_writes > limits.get(kind, math.inf)
    )


def _wait_for_writes(workloads: Mapping[str, Workload], seconds: float) -> None:
    """Wait until every kind of client can write again. An API server recovers later than etcd.

    Raises:
        LabtoolError: writes did not resume in time.
    """
    counts = {kind: len(workload.acknowledged) for kind, workload in workloads.items()}
    for _ in poll(seconds, every=CALM_SECONDS / 20):
        stalled = [kind for kind in counts if len(workloads[kind].acknowledged) == counts[kind]]
        if not stalled:
            return
    raise LabtoolError(f"{' and '.join(stalled)} writes did not resume within {seconds:.0f} s")


def client_stats(
    workloads: Mapping[str, Workload], began: float, ended: float
) -> dict[str, ClientStats]:
    """Return what each kind of client experienced during a period."""
    return {kind: _workload_stats(workload, began, ended) for kind, workload in workloads.items()}


def _workload_stats(workload: Workload, began: float, ended: float) -> ClientStats:
    completed = [o for o in workload.operations if o.end and o.end > began and o.start < ended]
    # Requests without a response, including those sent in the second before the interval.
    unknown = [o for o in workload.operations if o.end is None and began - 1 < o.start < ended]
    write_latencies = sorted(
        o.returned - o.start for o in completed if o.writes and o.returned <= ended
    )
    return ClientStats(
        without_writes=longest_gap(workload.acknowledged, began, ended),
        slowest=max((o.returned - o.start for o in completed), default=0.0),
        unknown=len(unknown),
        write_p99=write_latencies[math.ceil(0.99 * len(write_latencies)) - 1]
        if write_latencies
        else None,
    )
