"""Runs one etcd drill: injects faults while clients read and write, then checks consistency.

This is the core of `labtool etcd drill`. A workload is a group of clients, and the history is the
record of their operations.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass

from labtool.clients.etcd.cluster_status import inspect_cluster
from labtool.clients.etcd.data_hashes import hashes
from labtool.clients.etcd.responses import Hash
from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.etcd import known_bugs
from labtool.etcd.drill.checkers import store_checks, violations, watch_checks
from labtool.etcd.drill.checkers.consistency import Consistency, check_history
from labtool.etcd.drill.checkers.observations import Observations
from labtool.etcd.drill.fault_runner import Observers, client_stats, run_faults
from labtool.etcd.drill.faults import Fault
from labtool.etcd.drill.faults.local_faults import disposable
from labtool.etcd.drill.injectors.injector import (
    SETTLE_SECONDS,
    FaultInjector,
    slowdown,
    wait_until_ready,
)
from labtool.etcd.drill.options import CALM_SECONDS, Options
from labtool.etcd.drill.reports.drill_result import DrillResult, FaultResult, RoundTrip
from labtool.etcd.drill.workloads import leadership
from labtool.etcd.drill.workloads.leadership import LeaderTerm
from labtool.etcd.drill.workloads.store_workload import StoreWorkload
from labtool.etcd.drill.workloads.watching import Watcher
from labtool.etcd.drill.workloads.workload import Workload, key_prefix
from labtool.wait import retry

HISTORY_CHECK_SECONDS = 120.0
CATCH_UP_SECONDS = 20.0
_CLIENTS = 8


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
        return _Drill(injector, faults, workloads, console, options).run()
    except BaseException:
        # Clean up after any failure. If that fails too, the next drill cleans up.
        with suppress(LabtoolError):
            wait_until_ready(injector.target, CATCH_UP_SECONDS * injector.target.patience)
            for workload in workloads.values():
                workload.clear()
        raise


def _extended_load(injector: FaultInjector, faults: Sequence[Fault]) -> StoreWorkload | None:
    """Return the additional clients that local faults need: transactions, leases and watches."""
    return disposable(injector).store if any(f.local_only for f in faults) else None


def _unsafe_flags(injector: FaultInjector) -> tuple[known_bugs.UnsafeFlag, ...]:
    return tuple(dict.fromkeys(f for own in injector.flags for f in known_bugs.unsafe_flags(own)))


class _Drill:
    """The phases of one drill, and the results that they have produced so far."""

    def __init__(
        self,
        injector: FaultInjector,
        faults: Sequence[Fault],
        workloads: Mapping[str, Workload],
        console: Console,
        options: Options,
    ) -> None:
        self._injector = injector
        self._target = injector.target
        self._faults = faults
        self._workloads = workloads
        self._console = console
        self._options = options
        self._store = _extended_load(injector, faults)
        self._catch_up_seconds = CATCH_UP_SECONDS * injector.target.patience
        self._results: list[FaultResult] = []

    def run(self) -> DrillResult:
        """Run the phases in order.

        Measure a baseline and inject faults while the clients run. Then read the final values,
        compare the members' hashes and delete the keys. Faults that require paused clients come
        next, and the history is checked last.
        """
        injector = self._injector
        workloads = self._workloads
        store = self._store
        start_time = time.monotonic()
        initial = inspect_cluster(self._target)
        with leadership.LeaderMonitor(self._target) as monitor:
            with Watcher(self._target, injector.names, key_prefix("etcd")) as watcher:
                baseline = self._inject_under_load(monitor)
                self._retry_each(workload.final_reads for workload in workloads.values())
                self._finish_watches(watcher)
            if store:
                store.record_snapshots()
            final = inspect_cluster(self._target)
            # Hashes cover only the revisions that all have, which may precede a split brain.
            is_split = len({status.cluster for status in final.statuses}) > 1
            same_data = not is_split and _same_data(hashes(final), len(injector.names))
            self._retry_each(workload.clear for workload in workloads.values())
            if self._has_recovered():
                self._inject([f for f in self._faults if f.pauses_clients], Observers({}, monitor))
            end_time = time.monotonic()
        consistency = self._check_history()
        violated = self._check_guarantees(watcher)
        return DrillResult(
            name=self._target.name,
            began=start_time,
            ended=end_time,
            windows=tuple(self._results),
            consistency=consistency,
            same_data=same_data,
            violations=violated,
            histories={kind: workload.operations for kind, workload in workloads.items()},
            reigns=self._leader_terms(monitor, start_time, end_time),
            members=len(injector.names),
            timing=injector.timing,
            baseline=client_stats(workloads, baseline.start, baseline.end),
            baseline_seconds=baseline.end - baseline.start,
            unforced_elections=leadership.elections(monitor.samples, baseline.start, baseline.end),
            round_trips=baseline.round_trips,
            versions=tuple(dict.fromkeys(s.version for s in initial.statuses + final.statuses)),
            unsafe_flags=_unsafe_flags(injector),
            extended_load=store.observed.totals() if store else {},
            seed=injector.seed,
            not_run=self._faults_not_run(),
        )

    def _inject_under_load(self, monitor: leadership.LeaderMonitor) -> _Baseline:
        """Run the clients, first without faults and then with them."""
        with ExitStack() as stack:
            for workload in self._workloads.values():
                stack.enter_context(workload)
            if self._store:
                stack.enter_context(self._store)
            baseline = _measure_baseline(self._injector, self._console, self._options)
            faults = [fault for fault in self._faults if not fault.pauses_clients]
            self._inject(faults, Observers(self._workloads, monitor, self._store))
        return baseline

    def _inject(self, faults: Sequence[Fault], observers: Observers) -> None:
        self._results += run_faults(self._injector, faults, observers, self._console, self._options)

    def _has_recovered(self) -> bool:
        return all(result.recovered for result in self._results)

    def _retry_each(self, requests: Iterable[Callable[[], object]]) -> None:
        """Repeat each request until it succeeds, if the cluster has recovered."""
        recovered = self._has_recovered()
        seconds = self._catch_up_seconds if recovered else 0.0
        try:
            for request in requests:
                retry(request, seconds, every=CALM_SECONDS)
        except LabtoolError:
            # A cluster that did not recover may have no quorum.
            if recovered:
                raise

    def _finish_watches(self, watcher: Watcher) -> None:
        """Wait until the watches have received the last acknowledged revision."""
        acknowledged = [o for o in self._workloads["etcd"].operations if o.ok]
        last_revision = max((o.revision or 0 for o in acknowledged), default=0)
        # A lost revision never arrives.
        data_lost = any(result.data_loss for result in self._results)
        watcher.finish(last_revision, 0 if data_lost else self._catch_up_seconds)

    def _check_history(self) -> Consistency:
        history = [o for workload in self._workloads.values() for o in workload.operations]
        with self._console.step(f"Check {len(history)} operations for linearizability") as step:
            consistency = check_history(history, HISTORY_CHECK_SECONDS)
            step.update(consistency.verdict.value)
        return consistency

    def _check_guarantees(self, watcher: Watcher) -> tuple[violations.Violation, ...]:
        store = self._store
        observed = store.observed if store else Observations()
        registers = Observations(
            self._workloads["etcd"].operations, watcher.watches, snapshots=observed.snapshots
        )
        with self._console.step("Check the watches, transactions and leases", summary=bool(store)):
            watches = (*watch_checks.check(registers), *watch_checks.check(observed))
            return violations.condense([*watches, *store_checks.check(observed)])

    def _leader_terms(
        self, monitor: leadership.LeaderMonitor, start: float, end: float
    ) -> tuple[LeaderTerm, ...]:
        """Return who led when, with the members' names in place of their IDs."""
        members = len(self._injector.names)
        terms = leadership.leader_terms(monitor.samples, start, end, members, self._target.patience)
        return tuple(
            LeaderTerm(term.start, term.end, monitor.names.get(term.leader, term.leader))
            for term in terms
        )

    def _faults_not_run(self) -> tuple[str, ...]:
        """Return the labels of the selected and default faults that have no result."""
        selected_ids = {fault.id for fault in self._faults}
        unselected = [fault for fault in self._options.defaults if fault.id not in selected_ids]
        titles_run = {result.title for result in self._results}
        return tuple(
            f"{fault.name} {fault.site}".strip()
            for fault in (*self._faults, *unselected)
            if fault.title not in titles_run
        )


def _same_data(results: Mapping[str, Hash | str], members: int) -> bool | None:
    """Compare the members' hashes. Return None if some are missing or cover other revisions."""
    reported = [result for result in results.values() if isinstance(result, Hash)]
    distinct_hashes = set(reported)
    compacted_revisions = {result.compacted for result in reported}
    # Members that were compacted at the same revision must have the same hash.
    if len(distinct_hashes) > len(compacted_revisions):
        return False
    if len(reported) >= members and len(distinct_hashes) == 1:
        return True
    return None


@dataclass(frozen=True, slots=True)
class _Baseline:
    """The period without faults, and the round-trip times between the sites in it."""

    start: float
    end: float
    round_trips: tuple[RoundTrip, ...]


def _measure_baseline(injector: FaultInjector, console: Console, options: Options) -> _Baseline:
    start_time = time.monotonic()
    sites = options.sites
    round_trips = []
    with console.step("Measure without faults"):
        if sites is None:
            time.sleep(options.baseline)
        else:
            links = [(sites.members[a][0], sites.members[b][0]) for a, b in sites.networks]
            samples = injector.round_trips(links, options.baseline)
            for (pair, network), times in zip(sites.networks.items(), samples, strict=True):
                measured_ms = 1000 * statistics.median(times or [0])
                round_trips.append(RoundTrip(pair, network.rtt, measured_ms))
    return _Baseline(start_time, time.monotonic(), tuple(round_trips))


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
