"""Measures the trainer's server of a class with simulated students on simulated hosts.

    python bench/class_hosts.py [--seconds 60] [SIZE ...]

Each host has ten students, and runs a real sshd and labtool without labs. Each student types three
keys a second, and sends the requests of both the Practice and the Cluster view. One size is
measured again with a frozen host, whose students are then not counted. There is no TLS or network
delay, but the hosts and the students share the server's cores.
"""

from __future__ import annotations

import argparse
import asyncio
import math
import os
import re
import subprocess
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import usage
from tornado.httpclient import HTTPClientError, HTTPRequest
from tornado.websocket import WebSocketError, websocket_connect

from labtool import cli, paths, process
from labtool.training.classroom import record
from labtool.training.scenarios import library, progress
from labtool.training.ui.security import path_prefix

sys.path.append(str(Path(__file__).resolve().parents[1]))
from tests.fakes import simulated_hosts

NAME = "bench"
SERVE = [sys.executable, "-m", "labtool", "class", "serve", NAME, "--port=0"]
PER_HOST, SOLVED_TASKS, FROZEN_SIZE = 10, 10, 100
KEY_SECONDS, RAMP_SECONDS, TIMEOUT_SECONDS, START_SECONDS = 1 / 3, 10, 15, 300
# The pauses are those of labtool/training/ui/static. The diagram's request waits for a change.
POLLS = (
    ("API", "lab", 10),
    ("API", "practice/state", 10),
    ("API", "cluster/diagnosis", 1),
    ("diagram", "cluster/snapshot", 0.05),
)
FAILURES = (OSError, EOFError, HTTPClientError, WebSocketError)


class Pages:
    """Simulates open pages, and records durations and failures except for the `ignored` tokens."""

    def __init__(self, origin: str) -> None:
        self._origin, self._url = origin, urlsplit(origin)
        self.durations: dict[str, list[float]] = defaultdict(list)
        self.failures: Counter[str] = Counter()
        self.ignored: set[str] = set()

    def _record(self, token: str, kind: str, started: float) -> None:
        if token not in self.ignored:
            self.durations[kind].append(time.monotonic() - started)

    async def poll(self, token: str, kind: str, path: str, pause: float | None) -> None:
        """Send a request, and repeat it after each pause. An HTTP library would use more CPU."""
        request = (
            f"GET {path_prefix(token)}/api/{path}?lang=en HTTP/1.1\r\n"
            f"Host: {self._url.netloc}\r\nAuthorization: Bearer {token}\r\n\r\n"
        )
        reader, writer = await asyncio.open_connection(self._url.hostname, self._url.port)
        with closing(writer):
            while True:
                started = time.monotonic()
                writer.write(request.encode())
                async with asyncio.timeout(TIMEOUT_SECONDS):
                    head = (await reader.readuntil(b"\r\n\r\n")).decode()
                    await reader.readexactly(int(re.findall(r"Content-Length: (\d+)", head)[0]))
                if (status := head.split()[1]) != "200":
                    raise HTTPClientError(int(status))
                self._record(token, kind, started)
                if pause is None:
                    return
                await asyncio.sleep(pause)

    async def type_keys(self, token: str) -> None:
        """Type into a terminal, and wait for the echo of each key."""
        url = f"ws://{self._url.netloc}{path_prefix(token)}/terminal?node=m1"
        request = HTTPRequest(
            url, headers={"Origin": self._origin, "Authorization": f"Bearer {token}"}
        )
        with closing(await websocket_connect(request)) as terminal:
            await asyncio.wait_for(terminal.read_message(), TIMEOUT_SECONDS)  # the prompt
            while True:
                started = time.monotonic()
                await terminal.write_message(b"x", binary=True)
                if await asyncio.wait_for(terminal.read_message(), TIMEOUT_SECONDS) != b"x":
                    raise EOFError("the terminal was closed")
                self._record(token, "echo", started)
                await asyncio.sleep(started + KEY_SECONDS - time.monotonic())

    async def keep(self, action: Callable[[str], Awaitable[None]], token: str, wait: float) -> None:
        """Start an action after `wait` seconds, and again after each failure."""
        await asyncio.sleep(wait)
        while True:
            try:
                await action(token)
            except FAILURES as error:
                if token not in self.ignored:
                    self.failures[str(error) or type(error).__name__] += 1
            await asyncio.sleep(2)

    async def wait_for_lab(self, token: str) -> None:
        """Wait until the server has connected to a student's host."""
        while True:
            with suppress(*FAILURES):
                return await self.poll(token, "API", "lab", None)
            await asyncio.sleep(0.5)

    def summary(self, kind: str) -> str:
        """Return the median and the 95th percentile of one kind of duration."""
        values = sorted(self.durations[kind]) or [math.nan]
        median, slow = (1000 * values[int(len(values) * part)] for part in (0.5, 0.95))
        return f"{kind} {median:.0f}/{slow:.0f}"


def memory_mib(pid: int) -> float:
    """Return a process's proportional set size, or 0 if it has exited."""
    with suppress(OSError, IndexError):
        text = Path(f"/proc/{pid}/smaps_rollup").read_text()
        return int(re.findall(r"\nPss: +(\d+)", text)[0]) / 1024
    return 0


async def report(title: str, pages: Pages, server: int, seconds: float) -> None:
    """Print one line about the next seconds. The server's children are its ssh clients."""
    before, host_before, started = usage.process_cpu(), usage.host_cpu(), time.monotonic()
    pages.durations.clear()
    await asyncio.sleep(seconds)
    elapsed, clients = time.monotonic() - started, simulated_hosts.children(server)
    cores = {
        int(k[0]): (used - before.get(k, 0)) / elapsed for k, used in usage.process_cpu().items()
    }
    print(
        f"{title}: server {cores[server]:.2f} cores, {memory_mib(server):.0f} MiB; "
        f"ssh {sum(cores.get(pid, 0) for pid in clients):.2f} cores, "
        f"{sum(map(memory_mib, clients)):.0f} MiB; "
        f"median/p95 in ms: {', '.join(map(pages.summary, ('echo', 'API', 'trainer')))}; "
        f"failures: {dict(pages.failures) or 0}; "
        f"whole computer {(usage.host_cpu() - host_before) / elapsed:.2f} cores",
        flush=True,
    )
    pages.failures.clear()


async def load(server: int, seconds: float, frozen: simulated_hosts.Host | None) -> None:
    """Open all pages, and measure the server."""
    classroom = record.read(NAME)
    pages, size = Pages(classroom.origin), len(classroom.students)
    for student in classroom.students:
        await asyncio.wait_for(pages.wait_for_lab(student.token), START_SECONDS)
    trainer, *polls = (
        partial(pages.poll, kind=kind, path=path, pause=pause)
        for kind, path, pause in (("trainer", "progress", 3), *POLLS)
    )
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(pages.keep(trainer, classroom.token, 0))]
        for number, student in enumerate(classroom.students):
            # Irrational offsets keep the students from acting at the same moment.
            wait = number * math.sqrt(2) % 1 * RAMP_SECONDS
            for action in (partial(pages.type_keys), *polls):
                tasks += [group.create_task(pages.keep(action, student.token, wait))]
        await asyncio.sleep(RAMP_SECONDS)
        title = f"{size} students on {len(classroom.hosts)} hosts"
        await report(title, pages, server, seconds)
        if frozen:
            pages.ignored = {student.token for student in classroom.students_on(frozen.name)}
            await asyncio.to_thread(frozen.freeze)
            await report(f"{title}, one frozen", pages, server, seconds)
        while running := [task for task in tasks if task.cancel()]:
            await asyncio.wait(running, timeout=1)  # `wait_for` can lose a cancellation


def measure(root: Path, size: int, seconds: float, *, freeze: bool) -> None:
    """Create a class on new hosts, serve it, and measure it."""
    hosts = [simulated_hosts.Host(root, f"host{n}") for n in range(math.ceil(size / PER_HOST))]
    os.environ["LABTOOL_HOME"] = str(root / f"trainer-{size}")
    inventory = simulated_hosts.inventory(root / "hosts.ini", *hosts)
    options = [f"--students={size}", f"--hosts={inventory}", "--accept-new", "--yes"]
    with simulated_hosts.without_playbook():
        if code := cli.run(["--quiet", "class", "create", NAME, "1-node", *options]):
            sys.exit(code)
    for host in hosts:
        with host.entered():
            for task in list(library.directories())[:SOLVED_TASKS]:
                for lab in host.labs():
                    progress.record(task, 60, 0, lab)
    with ExitStack() as stack:
        server = stack.enter_context(subprocess.Popen(SERVE, stdout=subprocess.DEVNULL))
        for host in hosts:
            stack.callback(host.disconnect)
        stack.callback(server.terminate)
        while not record.read(NAME).origin:
            if server.poll() is not None:
                sys.exit("the server has exited")
            time.sleep(0.2)
        asyncio.run(load(server.pid, seconds, hosts[0] if freeze and hosts[1:] else None))


def main() -> None:
    """Measure each size in a temporary state directory."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("sizes", nargs="*", metavar="SIZE", type=int, default=[10, 50, 100, 200])
    parser.add_argument("--seconds", type=int, default=60)
    options = parser.parse_args()
    os.environ["LABTOOL_CACHE"] = str(paths.cache_dir())  # it has xterm.js
    process.allow_open_files(10240)
    frozen_size = min(options.sizes, key=lambda size: abs(size - FROZEN_SIZE))
    with simulated_hosts.fork_server() as root:
        for size in dict.fromkeys(options.sizes):
            measure(root, size, options.seconds, freeze=size == frozen_size)


if __name__ == "__main__":
    main()
