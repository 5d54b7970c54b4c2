"""Measures the impact on API clients while a node or component fails.

    python bench/failover.py [--topology 3-master] [--lab NAME] [--rows paused ...] [--repeat 1]
                             [--seconds 20] [--json FILE] [--list]

Each row of the output is one fault. Clients read, write and watch through the load balancer, over
both new and reused connections. Another client uses the `kubernetes` Service from a pod's network.
Clients do not retry, so every failed request is counted. A fault starts 3 s after the clients,
lasts for --seconds, and is undone while they are still running. docs/etcd/failover.md explains the
delays.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent))
from api_clients import IN_FLIGHT, NAMESPACE
from failover_clients import (
    HEARTBEATS,
    POD,
    REQUEST_CLIENTS,
    WATCH,
    NewPod,
    start_client_pods,
    start_clients,
)
from failover_faults import FAULTS, Row, Testbed, applicable_rows, target_node

from labtool.clients.kube import json_client, readiness
from labtool.clients.kube.json_client import resource_path
from labtool.clients.kube.retries import RequestError
from labtool.model.plan.topology import Topology

NAME = "bench-failover"
BEFORE_SECONDS = 3
# Requests that start this long after the fault should no longer be affected by it.
RECOVERY_SECONDS = 6
AFTER_SECONDS = 4
NEW_POD = "failover-new"
NOT_FAILED = {"ok", IN_FLIGHT}


@dataclass(frozen=True, slots=True)
class Run:
    """The raw observations from one fault.

    Attributes:
        began: when the fault started, as a Unix time.
        lanes: the results of each client thread.
        stored: the names of the written objects that existed in the API afterwards.
        pod: the seconds until a new pod was Ready, or 0 if it never was.
    """

    row: Row
    node: str
    began: float
    lanes: Sequence[dict[str, Any]]
    stored: set[str]
    pod: float


@dataclass(frozen=True, slots=True)
class Figures:
    """The summary of one fault, as written by --json. Durations are in seconds.

    Attributes:
        node: the node that had the fault.
        before: each client's slowest request before the fault.
        slowest: each client's slowest request among those that the fault could have affected.
        late: each client's slowest request that started at least NOTICED_SECONDS after the fault.
        refused: the number of failed requests.
        asked: the total number of requests.
        errors: how often each error occurred.
        gap: the longest time between two acknowledged writes.
        lost: acknowledged writes that were missing afterwards.
        watch: the longest time between two events in a watch on the written objects.
        beat: the longest time between two heartbeats of a healthy kubelet.
        pod: the time until a pod that was requested during the fault was Ready, or 0.
    """

    row: str
    node: str
    before: dict[str, float]
    slowest: dict[str, float]
    late: dict[str, float]
    refused: int
    asked: int
    errors: dict[str, int]
    gap: float
    lost: list[str]
    watch: float
    beat: float
    pod: float


def measure(stage: Testbed, row: Row, seconds: float) -> Figures:
    """Inject a fault while the clients run, then wait until the lab has recovered."""
    topology = stage.topology
    start_client_pods(topology)
    node = target_node(stage, row)
    client_node = next(m for m in topology.masters if m != node)
    processes = start_clients(stage, client_node)
    new_pod = NewPod(topology, NEW_POD, node)
    try:
        time.sleep(BEFORE_SECONDS)
        began = time.time()
        with FAULTS[row.fault][1](stage, node):
            new_pod.start()
            time.sleep(max(began + seconds - time.time(), 0))
        time.sleep(AFTER_SECONDS)
    finally:
        lanes = [lane for clients in processes for lane in clients.stop()]
        pod = new_pod.stop() if new_pod.ident else 0.0
    readiness.wait_ready(topology, lambda _: None)
    return summarize(Run(row, node.name, began, lanes, delete_written_objects(topology), pod))


def delete_written_objects(topology: Topology) -> set[str]:
    """Delete the objects that the clients created, and return the ConfigMaps' names."""
    with json_client.connect(topology, 60, retry=True) as api:
        names = set(api.names("v1", "configmaps", NAMESPACE))
        api.delete(resource_path("v1", "configmaps", NAMESPACE))
        api.delete(
            resource_path("v1", "pods", NAMESPACE, NEW_POD), params={"gracePeriodSeconds": 0}
        )
    return names


def summarize(run: Run) -> Figures:
    """Summarize the clients' observations."""
    request_lanes = [lane for lane in run.lanes if lane["client"] in {*REQUEST_CLIENTS, POD}]
    rows = [(lane["client"], *request) for lane in request_lanes for request in lane["seen"]]
    before_fault = [request for request in rows if request[1] + request[2] < run.began]
    late = [request for request in rows if request[1] >= run.began + RECOVERY_SECONDS]
    errors = Counter(
        f"{client}: {outcome}" for client, _, _, outcome in rows if outcome not in NOT_FAILED
    )
    written = [
        at + duration
        for client, at, duration, outcome in rows
        if "write" in client and outcome == "ok"
    ]
    events = {name: [lane["seen"] for lane in run.lanes if lane["client"] == name]
              for name in (WATCH, HEARTBEATS)}  # fmt: skip
    beats: dict[str, list[float]] = {}
    for at, _, kubelet in events[HEARTBEATS][0]:
        beats.setdefault(kubelet, []).append(at)
    beats.pop(run.node, None)
    return Figures(
        row=str(run.row),
        node=run.node,
        before=slowest(before_fault),
        slowest=slowest(request for request in rows if request not in before_fault),
        late=slowest(late),
        refused=errors.total(),
        asked=len(rows),
        errors=dict(errors),
        gap=longest_gap(written),
        lost=sorted({name for lane in request_lanes for name in lane["written"]} - run.stored),
        watch=max(longest_gap(at for at, _, _ in seen) for seen in events[WATCH]),
        beat=max(map(longest_gap, beats.values()), default=0.0),
        pod=run.pod,
    )


def slowest(rows: Iterable[tuple[str, float, float, str]]) -> dict[str, float]:
    """Return the duration of each client's slowest request."""
    durations = dict.fromkeys([*REQUEST_CLIENTS, POD], 0.0)
    for client, _, duration, _ in rows:
        durations[client] = max(durations[client], duration)
    return durations


def longest_gap(timestamps: Iterable[float]) -> float:
    """Return the longest interval between consecutive timestamps."""
    return max((b - a for a, b in pairwise(sorted(timestamps))), default=0.0)


def show(summary: Figures, title: str) -> None:
    """Print one row of the table."""
    cells = [f"{summary.slowest[name]:.1f}" for name in (*REQUEST_CLIENTS, POD)]
    cells += [
        f"{max(r[name] for name in REQUEST_CLIENTS):.1f}" for r in (summary.late, summary.before)
    ]
    cells.append(f"{summary.refused}/{summary.asked}")
    cells += [
        f"{summary.gap:.1f}",
        f"{len(summary.lost)}",
        f"{summary.watch:.1f}",
        f"{summary.beat:.0f}",
    ]
    cells += [f"{summary.pod:.1f}" if summary.pod else "never"]
    print(f"| {title} | {' | '.join(cells)} |", flush=True)


def print_header() -> None:
    """Print the table's header."""
    names = [
        *REQUEST_CLIENTS,
        POD,
        f"after {RECOVERY_SECONDS} s",
        "before",
        "failed",
        "gap",
        "lost",
    ]
    names += ["watch", "kubelets", "new pod"]
    print(f"| | {' | '.join(names)} |\n|--|{'--|' * len(names)}", flush=True)


def labtool(*args: str) -> None:
    """Run a labtool command. If it fails, exit with its error output."""
    argv = [sys.executable, "-m", "labtool", *args]
    result = subprocess.run(argv, capture_output=True, text=True, check=False)
    if result.returncode:
        sys.exit(f"{' '.join(args)} failed:\n{result.stderr}")


def select_rows(topology: Topology, selectors: Sequence[str]) -> list[Row]:
    """Return the rows selected as `FAULT` or `FAULT:TARGET`, or all rows if none is selected."""
    available = applicable_rows(topology)
    selected = [row for row in available if not selectors or {row.fault, str(row)} & set(selectors)]
    if unknown := set(selectors) - {str(r) for r in available} - {r.fault for r in available}:
        choices = ", ".join(map(str, available))
        sys.exit(f"no such row: {', '.join(sorted(unknown))}; available: {choices}")
    return selected


def parse_arguments() -> argparse.Namespace:
    """Parse the command line."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--topology", default="3-master", help="topology of the temporary lab")
    parser.add_argument("--set", action="append", default=[], help="passed to `labtool create`")
    parser.add_argument("--lab", help="use this existing lab and keep it")
    parser.add_argument(
        "--rows", nargs="+", default=[], help="FAULT or FAULT:TARGET (default: all)"
    )
    parser.add_argument("--repeat", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=20, help="how long each fault lasts")
    parser.add_argument("--json", type=Path, help="write all results to this file")
    parser.add_argument("--list", action="store_true", help="list the rows and exit")
    return parser.parse_args()


def main() -> None:
    """Measure each selected fault and print the table."""
    args = parse_arguments()
    name = args.lab or NAME
    if not args.lab:
        options = [argument for pair in args.set for argument in ("--set", pair)]
        labtool("create", args.topology, "--name", name, "--no-kubeconfig", *options)
    stage = Testbed.open(name)
    try:
        rows = select_rows(stage.topology, args.rows)
        if args.list:
            print("\n".join(map(str, rows)))
            return
        print_header()
        summaries = []
        for row in rows * args.repeat:
            summaries.append(measure(stage, row, args.seconds))
            show(summaries[-1], row.title)
            if args.json:
                args.json.write_text(json.dumps([asdict(f) for f in summaries], indent=1))
    finally:
        if args.lab:
            with suppress(RequestError), json_client.connect(stage.topology, retry=True) as api:
                api.delete(resource_path("v1", "namespaces", name=NAMESPACE))
        else:
            labtool("delete", name, "--yes")


if __name__ == "__main__":
    main()
