"""Runs the checks of one `labtool verify` run, supplies their arguments and retries failures.

A row is one run of a check on one target, such as a node. The probe is a script that runs a batch
of commands and requests (jobs) on a node.

Checks spend most of their time waiting, so they run in background threads, and pytest (`plugin.py`)
collects their results.
"""

from __future__ import annotations

import inspect
import json
import math
import os
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import replace
from typing import Any

from labtool import parallel
from labtool.diagnosis.root_cause.model import Kind
from labtool.model.plan.cni.pod_network import Tunnel
from labtool.model.plan.topology import Topology
from labtool.verify import configuration
from labtool.verify.check_registry import declared_jobs
from labtool.verify.cluster import admission
from labtool.verify.cluster.api import CheckApi
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import MAX_FULL_MESH_NODES, CheckFailed, Row, family_of
from labtool.verify.node.node_view import Lab, NodeView, StoppedView
from labtool.verify.running.child import Instructions
from labtool.verify.running.failures import Failures
from labtool.verify.waits import BUDGET, CheckTimeout

THREADS = 16
THREADS_ON_SLOW_NODES = 2
# The timeout of one row. The autoscaler check alone takes over a minute.
ROW_SECONDS = 150.0
# How long the test objects of a small lab wait for the probes to finish.
HEAD_START_SECONDS = 15.0
# No API check starts later than this in the retry round, because a badly broken lab has many.
RETRY_ROUND_SECONDS = 20.0


class Session:
    """Runs checks in background threads, and supplies their fixtures."""

    def __init__(self, order: Instructions) -> None:
        self.topology = order.topology
        # The budget limits the total time that checks spend on waits that time out.
        BUDGET.scale(order.topology.patience)
        self.selected_ids = order.rows
        self._off = order.off
        self._events = order.events
        self._lock = threading.Lock()
        # A view gives checks access to a node, and caches its probe results.
        self.nodes: dict[str, NodeView] = {}
        self._reset_views()
        self.functions: dict[str, Any] = {}
        self._api: CheckApi | None = None
        self._cluster: Cluster | None = None
        self._futures: dict[str, Future[float]] = {}
        self.retry_rows: list[Row] = []
        self._first_errors: dict[str, BaseException] = {}
        self.failures = Failures(order.topology, order.off)

    def emit(self, event: str, **fields: Any) -> None:
        """Send an event to the parent process. Ignore errors, because it may have exited."""
        line = json.dumps({"event": event, **fields}) + "\n"
        with suppress(OSError), self._lock:
            os.write(self._events, line.encode())

    # --- fixtures --------------------------------------------------------------

    @property
    def api(self) -> CheckApi:
        """The lab's API client."""
        with self._lock:
            if self._api is None:
                self._api = CheckApi.for_lab(self.topology)
            return self._api

    def _reset_views(self) -> None:
        """Replace the views of all nodes, discarding their cached results."""
        for node in self.topology.nodes:
            if node.name in self.nodes:
                self.nodes[node.name].close()
            self.nodes[node.name] = (
                # A stopped node gets a stand-in that fails every check without contacting it.
                StoppedView(self.topology, node)
                if node.name in self._off
                else NodeView(self.topology, node, peers=self.nodes)
            )

    def fixture(self, name: str, row: Row) -> Any:
        """Return the value of a check's parameter."""
        row_values = {
            "where": row.label,
            "family": family_of(self.topology, row.label),
            "script": row.check.script,
        }
        if name in row_values:
            return row_values[name]
        if name == "node":
            return self.nodes[row.nodes[0]]
        if name == "host":
            return self.nodes[row.nodes[0]].host
        if name == "lab":
            return Lab(self.topology, self.nodes)
        if name == "api":
            return self.api
        if name == "cluster":
            if self._cluster is None:
                raise CheckFailed(
                    "no test objects were created", got=f"{row.id} declares no test objects"
                )
            return self._cluster
        raise LookupError(f"{row.check.function}: unknown check parameter {name!r}")

    def uses_api(self, row: Row) -> bool:
        """Return whether a check uses the Kubernetes API, and therefore mostly waits."""
        return bool({"api", "cluster"} & self._parameters(row))

    def _parameters(self, row: Row) -> set[str]:
        return set(inspect.signature(self.functions[row.id]).parameters)

    def run(self, row: Row) -> float:
        """Run one check, and return its duration in seconds."""
        started_at = time.monotonic()
        if stopped := self.failures.stopped_node(row):
            raise CheckFailed(f"{stopped} {self._off[stopped]}", node=stopped, final=True)
        if row.check.uses and self._cluster is not None:
            self._cluster.require(row.check.uses)
        function = self.functions[row.id]
        try:
            function(**{name: self.fixture(name, row) for name in self._parameters(row)})
        except CheckFailed as error:
            # This is decided only after a failure, so that passing checks wait for no other node.
            if not self._is_disabled(row):
                if isinstance(error, CheckTimeout) and self._cluster is not None and row.check.uses:
                    self._cluster.expect_started(row.check.uses, row.nodes)
                raise
        return time.monotonic() - started_at

    def _is_disabled(self, row: Row) -> bool:
        """Return whether the user has manually disabled the feature that a check tests."""
        name, deciding = row.check.name, list[str]()
        tunnel = self.topology.cni.tunnel
        if tunnel and configuration.needs_default_backend(tunnel, name, row.label):
            return self._has_other_backend(tunnel)
        if name in configuration.OPTIONAL_PER_NODE:
            deciding = list(row.nodes)
        elif name in configuration.OPTIONAL_PER_CLUSTER:
            deciding = [master.name for master in self._running_topology().masters]
        if name.endswith("-LEADER") and len(self.topology.masters) > 1:
            return False  # without leader election, all instances would be active at once
        return bool(deciding) and all(
            name in configuration.inapplicable(self.nodes[node].running) for node in deciding
        )

    def _has_other_backend(self, tunnel: Tunnel) -> bool:
        """Return whether the user has changed the tunnel's backend. The traffic checks test it."""
        with suppress(CheckFailed, KeyError, TypeError, ValueError):
            text = self.api.get(tunnel.config)["data"]["net-conf.json"]
            return not configuration.is_default_backend(tunnel, text)
        return False

    def _start_probes(self, rows: list[Row]) -> None:
        """Start the probes on all needed nodes, and the checks that do not use the API.

        Only the jobs that these checks declare are started. Further jobs run on demand.
        """
        probing_rows = [row for row in rows if {"node", "lab"} & self._parameters(row)]
        checks = {row.check.name for row in probing_rows}
        for name in {name for row in probing_rows for name in row.nodes or self.nodes}:
            view = self.nodes[name]
            view.start_probe(declared_jobs(self.topology, view.node, only=checks))
        rows_without_api = [row for row in rows if not self.uses_api(row)]
        for nodes in {row.nodes for row in rows_without_api}:
            self._run_in_background(
                [row for row in rows_without_api if row.nodes == nodes], threads=1
            )

    # --- running checks ---------------------------------------------------------

    def start(self, rows: list[Row]) -> None:
        """Start the probes, the creation of test objects, and the checks."""
        self._start_probes(rows)
        api_rows = [row for row in rows if self.uses_api(row)]
        if not api_rows:
            return
        slow = self.topology.patience > 1
        # Starting pods would starve the probes, and kube-proxy, which requests no CPU. On a few
        # fast nodes, a probe that takes long is only waiting for something broken.
        is_small = not slow and len(self.nodes) <= MAX_FULL_MESH_NODES
        until = time.monotonic() + HEAD_START_SECONDS if is_small else math.inf
        for view in self.nodes.values():
            view.settle(until)
        try:
            uses = [name for row in api_rows for name in row.check.uses]
            self._cluster = Cluster(self._running_topology(), self.api, uses, self._off)
            self._cluster.start()
            if slow:
                self._cluster.settle()
        except CheckFailed as error:
            for row in api_rows:
                self._futures[row.id] = Future()
                self._futures[row.id].set_exception(error)
            return
        # Cluster-wide checks, such as a rolling update, are long sequences of waits. They get
        # their own threads, so that they neither start last nor hold up the short checks.
        long_rows = [] if slow else [row for row in api_rows if not row.label]
        self._run_in_background(long_rows, threads=len(long_rows))
        self._run_in_background([row for row in api_rows if slow or row.label])

    def _run_in_background(
        self, rows: list[Row], until: float = math.inf, threads: int = 0
    ) -> None:
        """Run checks in a limited number of threads. Start no retry after `until`."""
        futures: dict[str, Future[float]] = {row.id: Future() for row in rows}
        self._futures |= futures
        queue = iter([(row, futures[row.id]) for row in rows])
        for _ in range(
            threads or (THREADS_ON_SLOW_NODES if self.topology.patience > 1 else THREADS)
        ):
            parallel.start(self._worker, queue, until)

    def _worker(self, queue: Iterator[tuple[Row, Future[float]]], until: float) -> None:
        while True:
            with self._lock:
                row, future = next(queue, (None, None))
            if row is None or future is None:
                return
            first_error, started_at = self._first_errors.get(row.id), time.monotonic()
            if first_error and started_at > until:
                future.set_exception(first_error)
                continue
            try:
                future.set_result(self.run(row))
            except BaseException as error:  # noqa: BLE001 - passed on to pytest
                # The first attempt may have consumed the test objects, so report its error.
                reported = first_error or error
                reported.seconds = time.monotonic() - started_at  # type: ignore[attr-defined]
                future.set_exception(reported)

    def outcome(self, row: Row) -> float:
        """Wait for a check; return its duration or raise its failure."""
        future = self._futures[row.id]
        timeout = ROW_SECONDS * self.topology.patience
        try:
            return future.result(timeout=timeout)
        except TimeoutError as error:
            raise CheckFailed(
                f"the check timed out after {timeout:.0f} s", kind=Kind.TIMEOUT
            ) from error

    def queue_retry(self, row: Row, error: BaseException) -> bool:
        """Queue a failed row for a retry if it is eligible, and return whether it was queued."""
        node_stopped = getattr(error, "node", "") in self._off
        if node_stopped or row in self.retry_rows or getattr(error, "final", False):
            return False
        self.retry_rows.append(row)
        if self.uses_api(row):
            self._first_errors[row.id] = error
        return True

    def retry(self) -> None:
        """Run the queued rows again, with fresh probe results."""
        BUDGET.start_retries()
        if self._api is not None:
            self._api.reset_reachability()
        rows = self.retry_rows
        self._reset_views()
        self._start_probes(rows)
        if self._cluster is not None:
            self._cluster.clear_cache()
        until = time.monotonic() + RETRY_ROUND_SECONDS * self.topology.patience
        self._run_in_background([row for row in rows if self.uses_api(row)], until)

    def _running_topology(self) -> Topology:
        """Return the topology without its stopped nodes, so that no check waits for their pods."""
        nodes = tuple(n for n in self.topology.nodes if n.name not in self._off)
        return replace(self.topology, nodes=nodes)

    def clean_up(self) -> None:
        """Report the test objects that admission mutated, and delete all test objects."""
        for view in self.nodes.values():
            view.close()
        if self._cluster is not None and (changes := self._cluster.mutations()):
            self.emit("changed", sets=changes, by=admission.list_mutators(self.api))
        if self._cluster is not None and not self._cluster.clean_up():
            self.emit(
                "left",
                what="failed to delete namespace labtool-verify; the next run will delete it",
            )
