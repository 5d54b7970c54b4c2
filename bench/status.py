"""Measures the CPU time and the false findings of `labtool status` on an existing 3-master lab.

    python bench/status.py LAB [FAULT ...] [--baseline COMMAND] [--busy]

Let the lab age for half an hour first. Each fault is observed three times, and then reverted. CPU
times are medians for the whole host, without what the lab uses in the same time if left alone.
"""

from __future__ import annotations

import argparse
import json
import os
import shlex
import statistics
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import usage

sys.path.append(str(Path(__file__).resolve().parents[1]))
from labtool.wait import poll
from tests.helpers.e2e.status_faults import FAULTS, Fault

LABTOOL = [sys.executable, "-m", "labtool"]
RUNS = 3
# How long a fault or its repair may take to have an effect, and how long the idle lab is measured.
EFFECT_SECONDS, IDLE_SECONDS = 120, 5


def status(command: list[str], lab: str) -> dict[str, Any]:
    argv = [*command, "status", lab, "--json"]
    return dict(json.loads(subprocess.run(argv, capture_output=True, check=False).stdout))


def observe(commands: dict[str, list[str]], lab: str, name: str, fault: Fault | None) -> None:
    """Print the cost and the findings of each command."""
    cpu = usage.host_cpu()
    time.sleep(IDLE_SECONDS)
    idle = (usage.host_cpu() - cpu) / IDLE_SECONDS
    for label, command in commands.items():
        costs, durations, named, false = [], [], 0, list[object]()
        for _ in range(RUNS):
            cpu, started = usage.host_cpu(), time.monotonic()
            result = status(command, lab)
            durations.append(time.monotonic() - started)
            costs.append(usage.host_cpu() - cpu - idle * durations[-1])
            named += fault.is_named(result) if fault else not result["causes"]
            false += fault.false_findings(result) if fault else result["causes"]
        cost, duration = statistics.median(costs), statistics.median(durations)
        print(
            f"{name:18}{label:9}{cost:5.1f} CPU s {duration:5.1f} s  right {named}/{RUNS}", end=""
        )
        print(f"  false {len(false)}", *false, sep="\n    ", flush=True)


def run_on_node(lab: str, fault: Fault, script: str) -> None:
    argv = [*LABTOOL, "shell", lab, fault.node, "--", "sh", "-ec", script]
    subprocess.run(argv, input=b"", capture_output=True, check=True)


def main() -> None:
    """Observe the healthy lab, and then each fault."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("lab")
    parser.add_argument("faults", nargs="*", metavar="FAULT", help=", ".join(FAULTS))
    parser.add_argument("--baseline", type=shlex.split, help="another labtool to compare with")
    parser.add_argument("--busy", action="store_true", help="run a busy loop meanwhile")
    options = parser.parse_args()
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # or every run would compile labtool
    lab = options.lab
    commands = {"current": LABTOOL} | ({"baseline": options.baseline} if options.baseline else {})
    with ExitStack() as cleanup:
        if options.busy:
            loop = subprocess.Popen([sys.executable, "-c", "while True: pass"])
            cleanup.callback(loop.kill)
        observe(commands, lab, "healthy", None)
        for name in options.faults or FAULTS:
            fault = FAULTS[name]
            run_on_node(lab, fault, fault.inject)
            try:
                any(fault.is_named(status(LABTOOL, lab)) for _ in poll(EFFECT_SECONDS, every=3))
                observe(commands, lab, name, fault)
            finally:
                run_on_node(lab, fault, fault.revert)
            if all(status(LABTOOL, lab)["causes"] for _ in poll(EFFECT_SECONDS, every=3)):
                sys.exit(f"lab {lab} did not recover from {name}; next: labtool status {lab}")


if __name__ == "__main__":
    main()
