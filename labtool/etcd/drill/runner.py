"""Runs one etcd drill: injects faults while clients read and write, then checks consistency.

This is the core of `labtool etcd drill`. A workload is a group of clients, and the history is the
record of their operations.
"""

from __future__ import annotations

import math
import statistics
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, nullcontext, suppress
from dataclasses import dataclass

from labtool.clients.etcd.cluster_status import inspect_cluster
from labtool.clients.etcd.responses import Hash
from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.etcd import known_bugs
from labtool.etcd.drill.checkers import store_checks, violations, watch_checks
from labtool.etcd.drill.checkers.consistency import check_history
from labtool.etcd.drill.checkers.observations import Observations
from labtool.etcd.drill.failover import NoEffectError, OutageError
from labtool.etcd.drill.faults import Fault, move_leader
from labtool.etcd.drill.faults.local_faults import disposable
from labtool.etcd.drill.injectors.injector import (
    SETTLE_SECONDS,
    FaultInjector,
    slowdown,
    wait_until_ready,
)
from labtool.etcd.drill.reports import drill_result
from labtool.etcd.drill.reports.drill_result import ClientStats, DrillResult, FaultResult, RoundTrip
from labtool.etcd.drill.settings.sites import Sites
from labtool.etcd.drill.timing import transfer_seconds
from labtool.etcd.drill.workloads import leadership
from labtool.etcd.drill.workloads.leadership import LeaderTerm, longest_gap
from labtool.etcd.drill.workloads.ledger import DataLossError
from labtool.etcd.drill.workloads.store_workload import StoreWorkload
from labtool.etcd.drill.workloads.watching import Watcher
from labtool.etcd.drill.workloads.workload import Workload, key_prefix
from labtool.etcd.health.evidence import hashes
from labtool.wait import poll, retry

# The fault-free time before the first fault and after each one, for comparison.
CALM_SECONDS = 1.0
HISTORY_CHECK_SECONDS = 120.0
CATCH_UP_SECONDS = 20.0
_CLIENTS = 8
# How long an API server keeps sending requests to an external member that does not respond
# (k8s.io/apiserver, pkg/storage/storagebackend/factory/etcd3.go, keepaliveTime and its timeout).
_KEEPALIVE_SECONDS = 40


@dataclass(frozen=True, slots=True)
class Options:
    """How to run a drill. Times are in seconds; None derives them from etcd's timeouts.

    Attributes:
        clients: the number of clients, divided between etcd and the Kubernetes API. The default is
            lower on a slow lab, where a rebooted member could not catch up with the load.
        seconds: the duration of each fault.
        max_outage: how long writes may stall during a fault.
        sites: the simulated network between the members, if any.
        baseline: how long to measure before the first fault.
    """

    clients: int | None = None
    seconds: float | None = None
    max_outage: float | None = None
    baseline: float = CALM_SECONDS
    sites: Sites | None = None
    defaults: Sequence[Fault] = ()  # the default faults, including those that cannot run here


def run(
    injector: FaultInjector, faults: Sequence[Fault], console: Console, options: Options
) -> DrillResult:
    """Inject the faults one at a time under load, then check the history.

    The drill stops after a fault that the cluster does not recover from.

    Raises:
        LabtoolError: the cluster did not accept writes before the first fault.
        UsageError: a fault needs disposable members, and the cluster is not a local one.
    """
    _extended_load(injector, faults)  # fails before any change if the members are not disposable
    for flag in _unsafe_flags(injector):
        console.warn(f"etcd runs with {flag}: {flag.risk}")
    workloads = _workloads(injector, options.clients)
    for workload in workloads.values():
        retry(workload.clear, SETTLE_SECONDS * injector.target.patience, every=CALM_SECONDS)
    try:
        return _run(injector, faults, workloads, console, options)
    except BaseException:
        # Clean up after any failure. If that fails too, the next drill cleans up.
        with suppress(LabtoolError):
            wait_until_ready(injector.target, CATCH_UP_SECONDS * injector.target.patience)
            for workload in workloads.values():
                workload.clear()
        raise


def _extended_load(injector: FaultInjector, faults: Sequence[Fault]) -> StoreWorkload | None:
    return disposable(injector).store if any(f.local_only for f in faults) else None


def _unsafe_flags(injector: FaultInjector) -> tuple[known_bugs.UnsafeFlag, ...]:
    return tuple(dict.fromkeys(f for own in injector.flags for f in known_bugs.unsafe_flags(own)))


def _run(
    injector: FaultInjector,
    faults: Sequence[Fault],
    workloads: Mapping[str, Workload],
    console: Console,
    options: Options,
) -> DrillResult:
    """Run the drill's phases in order, and collect their results.

    Measure a baseline and inject faults while the clients run. Then read the final values, compare
    the members' hashes and delete the keys. Faults that require paused clients come next, and the
    history is checked last.
    """
    start_time, patience = time.monotonic(), injector.target.patience
    store, initial = _extended_load(injector, faults), inspect_cluster(injector.target)
    with leadership.LeaderMonitor(injector.target) as monitor:
        with Watcher(injector.target, injector.names, key_prefix("etcd")) as watcher:
            under_load = [f for f in faults if not f.pauses_clients]
            with ExitStack() as stack:
                for clients in filter(None, (*workloads.values(), store)):
                    stack.enter_context(clients)
                baseline_span, round_trips = _baseline(injector, console, options)
                observers = _Observers(workloads, monitor, store)
                results = _run_faults(injector, under_load, observers, console, options)
            recovered = all(w.recovered for w in results)
            retry_seconds = CATCH_UP_SECONDS * patience if recovered else 0.0
            # A cluster that did not recover may have no quorum.
            tolerant = nullcontext() if recovered else suppress(LabtoolError)
            with tolerant:
                for workload in workloads.values():
                    retry(workload.final_reads, retry_seconds, every=CALM_SECONDS)
            last_revision = max(
                (o.revision or 0 for o in workloads["etcd"].operations if o.ok), default=0
            )
            # A lost revision never arrives.
            data_lost = any(w.data_loss for w in results)
            watcher.finish(last_revision, 0 if data_lost else CATCH_UP_SECONDS * patience)
        if store:
            store.record_snapshots()
        final = inspect_cluster(injector.target)
        # Hashes cover only the revisions that all have, which may precede a split brain.
        is_split = len({status.cluster for status in final.statuses}) > 1
        same_data = not is_split and _same_data(hashes(final), len(injector.names))
        with tolerant:
            for workload in workloads.values():
                retry(workload.clear, retry_seconds, every=CALM_SECONDS)
        if recovered:
            without_load = [f for f in faults if f.pauses_clients]
            results += _run_faults(
                injector, without_load, _Observers({}, monitor), console, options
            )
        end_time = time.monotonic()
    history = [o for workload in workloads.values() for o in workload.operations]
    with console.step(f"Check {len(history)} operations for linearizability") as step:
        consistency = check_history(history, HISTORY_CHECK_SECONDS)
        step.update(consistency.verdict.value)
    observed = store.observed if store else Observations()
    registers = Observations(
        workloads["etcd"].operations, watcher.watches, snapshots=observed.snapshots
    )
    with console.step("Check the watches, transactions and leases", summary=bool(store)):
        watches = (*watch_checks.check(registers), *watch_checks.check(observed))
        violated = violations.condense([*watches, *store_checks.check(observed)])
    terms = leadership.leader_terms(
        monitor.samples, start_time, end_time, len(injector.names), patience
    )
    ran = {result.title for result in results}
    planned = [*faults, *(f for f in options.defaults if f.id not in {g.id for g in faults})]
    return DrillResult(
        name=injector.target.name,
        began=start_time,
        ended=end_time,
        windows=tuple(results),
        consistency=consistency,
        same_data=same_data,
        violations=violated,
        histories={client_kind: workload.operations for client_kind, workload in workloads.items()},
        reigns=tuple(
            LeaderTerm(r.start, r.end, monitor.names.get(r.leader, r.leader)) for r in terms
        ),
        members=len(injector.names),
        timing=injector.timing,
        baseline=_stats(workloads, *baseline_span),
        baseline_seconds=baseline_span[1] - baseline_span[0],
        unforced_elections=leadership.elections(monitor.samples, *baseline_span),
        round_trips=round_trips,
        versions=tuple(dict.fromkeys(s.version for s in initial.statuses + final.statuses)),
        unsafe_flags=_unsafe_flags(injector),
        extended_load=observed.totals() if store else {},
        seed=injector.seed,
        not_run=tuple(f"{f.name} {f.site}".strip() for f in planned if f.title not in ran),
    )


def _same_data(results: Mapping[str, Hash | str], members: int) -> bool | None:
    """Compare the members' hashes. Return None if some are missing or cover other revisions."""
    reported = [result for result in results.values() if isinstance(result, Hash)]
    if len({*reported}) > len({result.compacted for result in reported}):
        return False
    return True if len(reported) >= members and len({*reported}) == 1 else None


@dataclass(frozen=True, slots=True)
class _Observers:
    """The observers of a fault: the workloads, by kind of client, and the leader monitor."""

    workloads: Mapping[str, Workload]
    monitor: leadership.LeaderMonitor
    store: StoreWorkload | None = None


def _baseline(
    injector: FaultInjector, console: Console, options: Options
) -> tuple[tuple[float, float], tuple[RoundTrip, ...]]:
    """Let the workload run without faults; return that span and the measured round trips."""
    start_time, sites, round_trips = time.monotonic(), options.sites, []
    with console.step("Measure without faults"):
        if sites is None:
            time.sleep(options.baseline)
        else:
            links = [(sites.members[a][0], sites.members[b][0]) for a, b in sites.networks]
            samples = injector.round_trips(links, options.baseline)
            for (pair, network), times in zip(sites.networks.items(), samples, strict=True):
                round_trips.append(
                    RoundTrip(pair, network.rtt, 1000 * statistics.median(times or [0]))
                )
    return (start_time, time.monotonic()), tuple(round_trips)


def _run_faults(
    injector: FaultInjector,
    faults: Sequence[Fault],
    observers: _Observers,
    console: Console,
    options: Options,
) -> list[FaultResult]:
    """Run the faults in order, stopping after one that the cluster does not recover from."""
    results: list[FaultResult] = []
    for fault in faults:
        with console.step(f"{fault.name}: {fault.title}") as step:
            results.append(_run_fault(injector, fault, observers, options))
            step.detail, step.failed = drill_result.summary(results[-1]), bool(results[-1].error)
        if observers.store:
            observers.store.record_snapshots()
        if not results[-1].recovered:
            break
        time.sleep(CALM_SECONDS)
    return results


def _workloads(injector: FaultInjector, clients: int | None) -> dict[str, Workload]:
    if clients is None:
        clients = _CLIENTS // injector.target.patience
    clients_per_kind = max(1, clients // len(injector.connectors))
    return {
        client_kind: Workload(
            connectors,
            name=client_kind,
            clients=clients_per_kind,
            slowdown=slowdown(injector.target),
        )
        for client_kind, connectors in injector.connectors.items()
    }


def _run_fault(
    injector: FaultInjector, fault: Fault, observers: _Observers, options: Options
) -> FaultResult:
    """Inject one fault, wait for the cluster to recover, and measure the effect on clients."""
    timing, patience = injector.timing, injector.target.patience
    settle_seconds = SETTLE_SECONDS * patience + 2 * timing.round_seconds
    settle_seconds += transfer_seconds(injector.seed.status.size) if injector.seed else 0
    start_time, error, recovered = time.monotonic(), "", True
    data_loss, no_effect, downtime = None, "", None
    try:
        if options.sites and fault.site:  # test the worst case, in which the site has the leader
            move_leader(injector, options.sites.members[fault.site])
            _wait_for_writes(observers.workloads, settle_seconds)
            start_time = time.monotonic()
        try:
            with fault.inject(injector, options.seconds or timing.fault_seconds) as downtime:
                pass
        except OutageError as outage:
            error = outage.what
        except NoEffectError as reason:
            no_effect = reason.what
        reverted = time.monotonic()
        wait_until_ready(injector.target, settle_seconds)
        downtime = downtime or time.monotonic() - reverted
        _wait_for_writes(observers.workloads, settle_seconds)
    except DataLossError as loss:
        error, recovered, data_loss = loss.what, False, loss
    except LabtoolError as failure:
        error, recovered = "; ".join(filter(None, [error, failure.what, failure.cause])), False
    end_time = time.monotonic()
    terms = leadership.leader_terms(
        observers.monitor.samples, start_time, end_time, len(injector.names), patience
    )
    write_times = [at for workload in observers.workloads.values() for at in workload.acknowledged]
    stats = _stats(observers.workloads, start_time, end_time)
    limits = _outage_limits(injector, fault, options)
    return FaultResult(
        fault.id,
        fault.title,
        start_time,
        end_time,
        leadership.leaderless_seconds(terms, start_time, end_time, write_times),
        stats,
        error or _excessive_outages(stats, limits),
        leadership.elections(observers.monitor.samples, start_time, end_time),
        limits,
        fault.site,
        recovered,
        fault.probes,
        fault.tests_durability,
        data_loss,
        no_effect,
        downtime,
        name=fault.name,
    )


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


def _stats(workloads: Mapping[str, Workload], began: float, ended: float) -> dict[str, ClientStats]:
    return {kind: _client_stats(workload, began, ended) for kind, workload in workloads.items()}


def _client_stats(workload: Workload, began: float, ended: float) -> ClientStats:
    completed = [o for o in workload.operations if o.end and o.end > began and o.start < ended]
    # Requests without a response, including those sent in the second before the interval.
    unknown = [o for o in workload.operations if o.end is None and began - 1 < o.start < ended]
    write_latencies = sorted(
        o.returned - o.start for o in completed if o.writes and o.returned <= ended
    )
    return ClientStats(
        longest_gap(workload.acknowledged, began, ended),
        max((o.returned - o.start for o in completed), default=0.0),
        len(unknown),
        write_latencies[math.ceil(0.99 * len(write_latencies)) - 1] if write_latencies else None,
    )
