"""Grows a class, and measures the host's CPU use and the students' waits at each size.

    python bench/class_size.py [--topology 1-node] [--seconds 90] [SIZE ...]

Under load, each student repeats the first lesson with a command every 10 seconds, and has the
live diagram open. The host sustains a size if no command fails, no container of the cluster
restarts, and 95% of the `kubectl get` commands take less than 2 seconds.
"""

from __future__ import annotations

import argparse
import itertools
import json
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import httpx2
import measurement
import usage
from measurement import labtool

from labtool.provision.host import host_facts
from labtool.training.classroom import record

NAME = "bench"
SETTLE_SECONDS, IDLE_SECONDS, PAUSE_SECONDS, SLOW_SECONDS = 35, 20, 10, 2
GET = "kubectl get pods -o wide"
COMMANDS = (
    "kubectl apply -f /tour/web.yaml", GET, "kubectl wait pod web --for=condition=Ready", GET,
    "kubectl delete pod web", GET,
)  # fmt: skip
RESTARTS = "kubectl get pods -A -o jsonpath='{..containerStatuses[*].restartCount}'"


def on_node(lab: str, command: str) -> subprocess.CompletedProcess[str]:
    """Run a command on a lab's first node."""
    argv = ["docker", "exec", f"{lab}-m1", "bash", "-lc", command]
    return subprocess.run(argv, capture_output=True, text=True, check=False)


def restarts(labs: list[str]) -> int:
    """Return how often the containers of all labs have restarted."""
    return sum(int(count) for lab in labs for count in on_node(lab, RESTARTS).stdout.split())


def cores(seconds: float) -> float:
    """Return how many cores the host uses during the next seconds."""
    before = usage.host_cpu()
    time.sleep(seconds)
    return (usage.host_cpu() - before) / seconds


def type_commands(lab: str, delay: float, done: threading.Event) -> tuple[list[float], int]:
    """Return the durations of a student's `kubectl get` commands, and the number of failures."""
    durations, failures = [], 0
    done.wait(delay)
    for command in itertools.cycle(COMMANDS):
        started = time.monotonic()
        failures += bool(on_node(lab, command).returncode)
        if command == GET:
            durations.append(time.monotonic() - started)
        if done.wait(PAUSE_SECONDS):
            break
    return durations, failures


def keep_open(link: str, paths: tuple[str, ...], pause: float, done: threading.Event) -> None:
    """Send the requests of an open page."""
    base, _, token = link.partition("#token=")
    headers, version = {"Authorization": f"Bearer {token}"}, ""
    with httpx2.Client(headers=headers, trust_env=False, timeout=120) as http:
        while not done.wait(pause):
            for path in paths:
                reply = http.get(f"{base}api/{path}", params={"after": version})
                version = reply.json().get("version", version)


def work(seconds: float) -> tuple[float, list[float], int]:
    """Return the cores in use, the durations of `kubectl get`, and the number of failures."""
    links, done = json.loads(labtool("class", "links", NAME, "--json").stdout), threading.Event()
    students = links["students"]
    pages: list[Callable[[threading.Event], None]] = [
        partial(keep_open, links["trainer"], ("progress",), 3),
        *(partial(keep_open, s["link"], ("lab", "practice/state"), 10) for s in students),
        *(partial(keep_open, s["link"], ("cluster/snapshot",), 0.3) for s in students),
    ]
    with ThreadPoolExecutor(len(pages) + len(students)) as pool:
        requests = [pool.submit(page, done) for page in pages]
        typing = [
            pool.submit(type_commands, s["lab"], PAUSE_SECONDS * number / len(students), done)
            for number, s in enumerate(students)
        ]
        try:
            used = cores(seconds)
        finally:
            done.set()
    results = [student.result() for student in typing]
    failures = sum(count for _, count in results) + sum(bool(r.exception()) for r in requests)
    return used, [duration for durations, _ in results for duration in durations], failures


def measure(size: int, seconds: float) -> None:
    """Print one line about a class whose labs exist."""
    labs = [student.lab for student in record.read(NAME).students]
    before = restarts(labs)
    assigned = measurement.command("class", "assign", NAME, "tour/1", "--yes")
    time.sleep(SETTLE_SECONDS)  # the server stops sampling the labs of closed pages
    idle = cores(IDLE_SECONDS)
    used, durations, failures = work(seconds)
    free_mib = host_facts.gather().memory_bytes >> 20
    slow, restarted = statistics.quantiles(durations, n=20)[-1], restarts(labs) - before
    verdict = "not sustained" if failures or restarted or slow >= SLOW_SECONDS else "sustained"
    print(
        f"{size} students: {verdict}; cores idle {idle:.2f}, under load {used:.2f}; kubectl get "
        f"median {statistics.median(durations):.2f} s, p95 {slow:.2f} s; {failures} failures, "
        f"{restarted} restarts; assign {assigned.wall:.0f} s; {free_mib} MiB available",
        flush=True,
    )


def main() -> None:
    """Measure each size, and delete the class."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("sizes", nargs="*", metavar="SIZE", type=int, default=[4, 6, 7, 8])
    parser.add_argument("--topology", default="1-node")
    parser.add_argument("--seconds", type=int, default=90)
    options = parser.parse_args()
    if record.file(NAME).exists():
        sys.exit(f"class {NAME} already exists; to remove it: labtool class delete {NAME}")
    print(f"no class: cores {cores(5):.2f}; {host_facts.gather().memory_bytes >> 20} MiB available")
    server = None
    try:
        for size in options.sizes:
            created = measurement.command(
                "class", "create", NAME, options.topology, f"--students={size}"
            )
            print(f"created in {created.wall:.0f} s, with {created.host_cpu:.0f} CPU seconds")
            serve = [sys.executable, "-m", "labtool", "class", "serve", NAME, "--service"]
            server = server or subprocess.Popen([*serve, "--port=0"], stderr=subprocess.DEVNULL)
            measure(size, options.seconds)
    finally:
        if record.file(NAME).exists():
            labtool("class", "delete", NAME, "--yes")
        if server:
            server.wait()


if __name__ == "__main__":
    main()
