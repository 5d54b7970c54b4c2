"""Predicts what `kubeadm upgrade` will do to a cluster, without changing or copying it.

path.py, result.py   the steps of an upgrade; the findings, whose IDs are in catalog.tsv
kubespray.py         adapts the findings to a cluster that Kubespray upgrades

These rules only read the observation:

cluster.py, hosts.py, certificates.py, etcd.py, corefiles.py, patches.py
health_job.py, drains.py, webhooks.py

forecast.py asks the real binaries (releases.py), which run in sandbox.py:

kubeadm.py           generates what the upgrade will write
differences.py       compares that with the cluster, and edits.py reports how to keep each edit
trial.py             starts a component with its settings
control_plane.py, kubelet.py, add_ons.py   apply those to each component in one step.py
recorded.py          replaces the trials on a host that cannot run the binaries
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from labtool.console import Console
from labtool.diagnosis.facts.observation import NodeFacts
from labtool.diagnosis.facts.setup import Setup
from labtool.errors import ArtifactError, PreflightError, ProviderError
from labtool.model.spec.versions import Versions
from labtool.operations.etcd import on_linux
from labtool.rehearsal.check import (
    certificates,
    cluster,
    corefiles,
    drains,
    etcd,
    forecast,
    health_job,
    hosts,
    kubespray,
    patches,
    recorded,
)
from labtool.rehearsal.check.edits import STORED
from labtool.rehearsal.check.patches import patches_directory
from labtool.rehearsal.check.path import current_version, intermediate, resolve, steps
from labtool.rehearsal.check.result import Finding, Gap, Outcomes, Result, Severity, at_step, lines
from labtool.rehearsal.original import Original

__all__ = [
    "STORED", "Finding", "Result", "Severity", "current_version", "lines", "patches_directory",
    "resolve", "run", "steps",
]  # fmt: skip

CATALOG = Path(__file__).with_name("catalog.tsv")


def run(original: Original, target: Versions, console: Console) -> Result:
    """Check each step of the upgrade to `target`.

    Raises:
        UsageError: see `steps`.
    """
    current = current_version(original)
    path = (*intermediate(current, target, console), target)
    outcomes = [*observed(original, path), *_asked(original, current, path, console)]
    versions = (step.kubernetes for step in path)
    return Result.of(current, versions, kubespray.adapted(original, outcomes))


def observed(original: Original, path: Sequence[Versions]) -> Outcomes:
    """Apply the rules that need no binaries."""
    setup, first = original.setup, path[0].kubernetes
    yield from at_step(first, [
        *cluster.gaps(original),
        *cluster.health(original),
        *cluster.skews(setup, first, path[-1].kubernetes),
        *cluster.stored_objects(setup),
        *hosts.files(setup),
        *certificates.findings(original),
        *health_job.findings(setup),
        *health_job.updates(setup),
        *drains.findings(setup),
        *patches.findings(original),
    ])  # fmt: skip
    for previous, step in zip((None, *path), path, strict=False):
        yield from at_step(step.kubernetes, [
            *cluster.removed_apis(setup, step.kubernetes),
            *cluster.images(setup, step),
            *hosts.systems(setup, step.kubernetes),
            *etcd.findings(setup, step, previous),
            *corefiles.findings(setup, step, previous),
        ])  # fmt: skip


def _with_units(original: Original) -> Setup:
    """Add the files of each kubelet's unit, which only the observation has."""
    nodes = {}
    for name, node in original.setup.nodes.items():
        facts = original.observation.nodes.get(name, NodeFacts())
        units = {path: facts.text(path) for path in node.kubelet.get("files", ())}
        nodes[name] = replace(node, files=units | node.files)
    return replace(original.setup, nodes=nodes)


def _asked(
    original: Original, current: str, path: Sequence[Versions], console: Console
) -> Outcomes:
    try:
        yield from on_linux.call(forecast.outcomes, _with_units(original), current, path, console)
    except (ArtifactError, PreflightError, ProviderError) as error:
        yield Gap(
            "the edits that the upgrade discards, and most settings that it rejects, because "
            f"Kubernetes' binaries cannot run here: {error.what}"
        )
        for step in path:
            yield from at_step(step.kubernetes, recorded.findings(original.setup, step.kubernetes))
