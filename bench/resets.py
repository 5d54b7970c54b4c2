"""Compares quick resets after accidents with creating the same cluster with kubeadm.

    python bench/resets.py [--seed 0] [--count 14] [--profile]

Run it on an idle host. It draws from the accidents of accidents.yaml for a stock `3-master` lab.
"""

from __future__ import annotations

import argparse
import statistics
import sys
from pathlib import Path
from random import Random
from typing import Any

import speed
from measurement import Measurement, command, labtool, temporary_lab
from nodes import NAME

from labtool.model.state import lab

sys.path.append(str(Path(__file__).resolve().parents[1]))
from tests.helpers.e2e.accidents import apply
from tests.helpers.recordings import accidents

SAVE = "bench"


def draw(seed: int, count: int) -> list[dict[str, Any]]:
    """Return a sample of the accidents for a stock `3-master` lab."""
    suitable = [a for a in accidents() if a["id"].startswith("kubeadm-") and a["lab"] == "3-master"]
    return Random(seed).sample(suitable, count)  # noqa: S311


def reset_after(accident: dict[str, Any]) -> Measurement:
    """Apply an accident, and measure the reset."""
    if problem := apply(lab.find(NAME), accident):
        raise SystemExit(f"{accident['id']}: {problem}")
    return command("load", NAME, SAVE, "--quick", "--yes", "--no-kubeconfig")


def main() -> None:
    """Measure the baseline and each reset, and print the median."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--count", type=int, default=14)
    parser.add_argument("--profile", action="store_true", help="print steps and CPU by program")
    options = parser.parse_args()
    labtool("artifacts", "build")
    baseline = speed.kubeadm().wall
    print(f"{baseline:6.1f} s  kubeadm", flush=True)
    durations = []
    with temporary_lab(NAME):
        labtool(*speed.CREATE, "--stock")
        labtool("save", NAME, SAVE)
        for accident in draw(options.seed, options.count):
            reset = reset_after(accident)
            durations.append(reset.wall)
            kind = "full load" if "not possible" in reset.stderr else "quick"
            print(f"{reset.wall:6.1f} s  {accident['id']} ({kind})", flush=True)
            if options.profile:
                print(reset.profile(), flush=True)
    median = statistics.median(durations)
    print(f"median: {median:.1f} s, {median / baseline:.2f} of kubeadm")


if __name__ == "__main__":
    main()
