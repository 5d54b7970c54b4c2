"""Reads a saved observation as a baseline, and checks that it can serve as one."""

from __future__ import annotations

import os
from pathlib import Path

from labtool.console import escaped, shell_word
from labtool.diagnosis import examine
from labtool.diagnosis.facts.observation import Baseline, Observation
from labtool.diagnosis.root_cause import health
from labtool.diagnosis.saved import storage
from labtool.errors import UsageError
from labtool.verdict import Verdict


def read(path: Path) -> Baseline:
    """Return the baseline in a file of `status --save`.

    Raises:
        UsageError: the file is missing or invalid, or the cluster was not healthy.
    """
    if not os.path.lexists(path):
        raise UsageError(
            f"cannot use {path} as a baseline: it does not exist",
            next_step="run this command without --baseline; to create the file when the cluster is "
            f"healthy, use labtool status --save {shell_word(str(path))}",
        )
    saved = storage.read(path)
    with storage.interpreting(path):
        diagnosis = examine.replay(saved)
        result = health.assess(saved.topology, saved.observation, diagnosis)
    if diagnosis.causes or result.verdict in {Verdict.FAILED, Verdict.DEGRADED}:
        raise UsageError(
            f"cannot use {path} as a baseline: the cluster was not healthy when it was saved",
            cause=escaped(result.reason),
            next_step="pass a file that labtool status --save wrote when it exited with 0",
        )
    return Baseline(saved.topology, saved.observation)


def require_same_cluster(path: Path, baseline: Baseline, observation: Observation) -> None:
    """Raise UsageError if a baseline is of another cluster."""
    if not is_same_cluster(baseline.observation, observation):
        raise UsageError(
            f"cannot use {path} as a baseline: it is an observation of another cluster",
            cause="the nodes of the two observations have no certificate in common",
            next_step="pass a file that labtool status --save wrote for this cluster",
        )


def is_same_cluster(old: Observation, new: Observation) -> bool:
    """Return whether a node still has a certificate. Two clusters can share names or a CA."""
    before, now = _certificates(old), _certificates(new)
    return not (before and now) or not before.isdisjoint(now)


def _certificates(observation: Observation) -> set[tuple[str, str]]:
    """Return each certificate, with the name of its node if it is a CA's."""
    return {
        (name if path.endswith("ca.crt") else "", pem)
        for name, facts in observation.nodes.items()
        for path, file in facts.certificates.items()
        for pem in file["pem"][:1]
    }
