"""Verifies every component and port of a lab. Each entry imports only those above it.

configuration.py    what a lab's settings mean for checks
probing/            the script that runs a batch of jobs on a node
model.py            checks, and the nodes that each runs on
check_registry.py   the list of checks, and selection by name
node/               what checks use to inspect nodes
resources/          the Kubernetes objects that checks deploy
cluster/            what checks use to act on the cluster
suite/              the checks (docs/verify.md)
causes/             root-cause analysis of failed checks
running/            a run, from selecting checks to writing the report
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from labtool.console import Console
from labtool.plan.topology import Topology
from labtool.verify.results import Report

__all__ = ["Report", "run"]


def run(  # noqa: PLR0913 - one for each option of the command
    topology: Topology,
    selection: Sequence[str],
    console: Console,
    report_dir: Path | None = None,
    also: Sequence[str] = (),
    *,
    every: bool = False,
) -> Report:
    """Prove a lab; see `labtool.verify.running.runner.run`."""
    # Imported when used: `labtool list` must not pay for it.
    from labtool.verify.running import runner  # noqa: PLC0415

    return runner.run(topology, selection, console, report_dir, also, every=every)
