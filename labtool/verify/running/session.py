"""Starts the checks of one `labtool verify` run, in an order that does not overload the lab.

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
from contextlib import suppress
from functools import partial
from typing import Any

from labtool.verify.check_registry import declared_jobs
from labtool.verify.cluster import admission
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import MAX_FULL_MESH_NODES, CheckFailed, CheckSkipped, Row
from labtool.verify.running.arguments import CheckArguments
from labtool.verify.running.child import Instructions
from labtool.verify.running.disabled_features import is_disabled
from labtool.verify.running.failures import Failures
from labtool.verify.running.pool import RowPool
from labtool.verify.running.retries import Retries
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
    """One run of the selected checks: `start`, their `outcome`, a `retry`, and `clean_up`."""

    def __init__(self, order: Instructions) -> None:
        self.topology = order.topology
        # The budget limits the total time that checks spend on waits that time out.
        BUDGET.scale(order.topology.patience)
        self.selected_ids = order.rows
        self.functions: dict[str, Any] = {}
        self.arguments = CheckArguments(order.topology, order.off)
        self.retries = Retries(order.off)
        self.failures = Failures(order.topology, order.off)
        self._pool = RowPool()
        self._is_slow = order.topology.patience > 1
        self._threads = THREADS_ON_SLOW_NODES if self._is_slow else THREADS
        self._events = order.events
        self._events_lock = threading.Lock()

    def emit(self, event: str, **fields: Any) -> None:
        """Send an event to the parent process. Ignore errors, because it may have exited."""
        line = json.dumps({"event": event, **fields}) + "\n"
        with suppress(OSError), self._events_lock:
            os.write(self._events, line.encode())

    def uses_api(self, row: Row) -> bool:
        """Return whether a check uses the Kubernetes API, and therefore mostly waits."""
        return bool({"api", "cluster"} & self._parameters(row))

    def _parameters(self, row: Row) -> set[str]:
        return set(inspect.signature(self.functions[row.id]).parameters)

    def start(self, rows: list[Row]) -> None:
        """Start the probes, the creation of test objects, and the checks."""
        self._start_probes(rows)
        self._start_node_checks(rows)
        api_rows = [row for row in rows if self.uses_api(row)]
        if not api_rows:
            return
        self._wait_for_probes()
        try:
            self._create_test_objects(api_rows)
        except CheckFailed as error:
            self._pool.fail(api_rows, error)
            return
        self._start_api_checks(api_rows)

    def _start_probes(self, rows: list[Row]) -> None:
        """Start the jobs that these checks declare. Further jobs run on demand."""
        views = self.arguments.nodes
        probing_rows = [row for row in rows if {"node", "lab"} & self._parameters(row)]
        checks = {row.check.name for row in probing_rows}
        for name in {name for row in probing_rows for name in row.nodes or views}:
            view = views[name]
            view.start_probe(declared_jobs(self.topology, view.node, only=checks))

    def _start_node_checks(self, rows: list[Row]) -> None:
        """Start the checks that do not use the API, in one thread for each node or pair."""
        node_rows = [row for row in rows if not self.uses_api(row)]
        for nodes in {row.nodes for row in node_rows}:
            self._run_in_background([row for row in node_rows if row.nodes == nodes], threads=1)

    def _wait_for_probes(self) -> None:
        # Starting pods would starve the probes, and kube-proxy, which requests no CPU. On a few
        # fast nodes, a probe that takes long is only waiting for something broken.
        views = self.arguments.nodes.values()
        is_small = not self._is_slow and len(views) <= MAX_FULL_MESH_NODES
        until = time.monotonic() + HEAD_START_SECONDS if is_small else math.inf
        for view in views:
            view.settle(until)

    def _create_test_objects(self, rows: list[Row]) -> None:
        arguments = self.arguments
        uses = [name for row in rows for name in row.check.uses]
        cluster = Cluster(arguments.running_topology(), arguments.api, uses, arguments.stopped)
        arguments.cluster = cluster
        cluster.start()
        if self._is_slow:
            cluster.settle()

    def _start_api_checks(self, rows: list[Row]) -> None:
        if self._is_slow:
            self._run_in_background(rows, self._threads)
            return
        # Cluster-wide checks, such as a rolling update, are long sequences of waits. They get
        # their own threads, so that they neither start last nor hold up the short checks.
        long_rows = [row for row in rows if not row.label]
        short_rows = [row for row in rows if row.label]
        self._run_in_background(long_rows, threads=len(long_rows))
        self._run_in_background(short_rows, self._threads)

    def _run_in_background(self, rows: list[Row], threads: int, until: float = math.inf) -> None:
        attempt = partial(self.retries.attempt, run=self.run, until=until)
        self._pool.start(rows, attempt, threads)

    def run(self, row: Row) -> float:
        """Run one check, and return its duration in seconds."""
        started_at = time.monotonic()
        arguments, uses = self.arguments, row.check.uses
        if node := self.failures.stopped_node(row):
            raise CheckFailed(f"{node} {arguments.stopped[node]}", node=node, final=True)
        if uses and arguments.cluster is not None:
            arguments.cluster.require(uses)
        function = self.functions[row.id]
        try:
            function(**{name: arguments.value(name, row) for name in self._parameters(row)})
        except CheckFailed as error:
            # This is decided only after a failure, so that passing checks wait for no other node.
            if is_disabled(row, arguments):
                raise CheckSkipped(f"its feature was turned off by hand: {error}") from error
            if isinstance(error, CheckTimeout) and uses and arguments.cluster is not None:
                # A pod that could not start is a more useful failure than a timeout.
                arguments.cluster.expect_started(uses, row.nodes)
            raise
        return time.monotonic() - started_at

    def outcome(self, row: Row) -> float:
        """Wait for a check; return its duration or raise its failure."""
        return self._pool.wait(row, ROW_SECONDS * self.topology.patience)

    def queue_retry(self, row: Row, error: BaseException) -> bool:
        """Queue a failed row for a retry if it is eligible, and return whether it was queued."""
        if not self.retries.is_eligible(row, error):
            return False
        self.retries.add(row, error, uses_api=self.uses_api(row))
        return True

    def retry(self) -> None:
        """Run the queued rows again, with fresh probe results."""
        BUDGET.start_retries()
        rows = self.retries.rows
        self.arguments.reset_connections()
        self._start_probes(rows)
        self._start_node_checks(rows)
        if self.arguments.cluster is not None:
            self.arguments.cluster.clear_cache()
        until = time.monotonic() + RETRY_ROUND_SECONDS * self.topology.patience
        self._run_in_background([row for row in rows if self.uses_api(row)], self._threads, until)

    def clean_up(self) -> None:
        """Report the test objects that admission mutated, and delete all test objects."""
        for view in self.arguments.nodes.values():
            view.close()
        cluster = self.arguments.cluster
        if cluster is None:
            return
        if changes := cluster.mutations():
            self.emit("changed", sets=changes, by=admission.list_mutators(self.arguments.api))
        if not cluster.clean_up():
            self.emit(
                "left",
                what="failed to delete namespace labtool-verify; the next run will delete it",
            )
