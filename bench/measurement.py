"""Measures the wall time and CPU time of an operation, in total and for each program."""

from __future__ import annotations

import re
import resource
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Container, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import usage

from labtool.model.state import lab
lazy from labtool.rehearsal.upgrade.availability import Availability

_STEP = re.compile(r" [✓✗] (.+?)  ([\d.]+) s$", re.MULTILINE)
_MIN_CPU_SECONDS = 0.3


@dataclass(frozen=True, slots=True)
class Measurement:
    """The cost of one operation in seconds, and its standard error.

    Attributes:
        programs: the CPU time of labtool with its children, and of each program that still runs.
        requests: what a client saw, if the API should stay available.
    """

    wall: float
    host_cpu: float
    programs: dict[str, float]
    stderr: str
    requests: Availability | None = None

    def profile(self) -> str:
        """Describe the duration of each step, and the CPU time of each program."""
        steps = [f"{seconds:>8} s  {title[:90]}" for title, seconds in _STEP.findall(self.stderr)]
        programs = sorted(self.programs.items(), key=lambda item: -item[1])
        programs.append(("exited processes", self.host_cpu - sum(self.programs.values())))
        cpu = ", ".join(f"{name} {used:.1f}" for name, used in programs if used > _MIN_CPU_SECONDS)
        return "\n".join([*steps, f"{'':>12}CPU seconds: {cpu}"])


def labtool(*arguments: str, exit_codes: Container[int] = (0,)) -> subprocess.CompletedProcess[str]:
    """Run a labtool command, and exit if it has another exit code."""
    argv = [sys.executable, "-m", "labtool", *arguments]
    result = subprocess.run(argv, input="", capture_output=True, text=True, check=False)
    if result.returncode not in exit_codes:
        sys.exit(f"labtool {arguments[0]} failed:\n{result.stdout}{result.stderr}")
    return result


@contextmanager
def temporary_lab(name: str) -> Iterator[None]:
    """Delete the lab that the block creates. Exit if a lab with this name already exists."""
    if name in lab.directory_names():
        sys.exit(f"lab {name} already exists; to remove it: labtool delete {name}")
    try:
        yield
    finally:
        if name in lab.directory_names():
            labtool("delete", name, "--yes", "--delete-saves")


def measure(action: Callable[[], str | None]) -> Measurement:
    """Measure an action, which may return its standard error."""
    host, processes, children = usage.host_cpu(), usage.process_cpu(), _children_cpu()
    start = time.monotonic()
    stderr = action() or ""
    wall = time.monotonic() - start
    programs: dict[str, float] = defaultdict(float)
    for (pid, name), seconds in usage.process_cpu().items():
        programs[name] += seconds - processes.get((pid, name), 0)
    programs["labtool"] = _children_cpu() - children
    return Measurement(wall, usage.host_cpu() - host, programs, stderr)


def command(*arguments: str) -> Measurement:
    """Measure a labtool command."""
    return measure(lambda: labtool(*arguments).stderr)


def _children_cpu() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime
