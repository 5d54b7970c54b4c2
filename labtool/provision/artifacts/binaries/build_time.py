"""Estimates how long parts take to build on this host, and refines that as builds finish.

A part is a group of binaries that are built from one pinned source, such as etcd and etcdctl.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterable

from labtool.provision.artifacts.binaries.parts import ArtifactPart

# The benchmark result and core count of the host on which `ArtifactPart.seconds` was measured.
_ADDITIONS = 1_000_000
_BENCHMARK_SECONDS = 0.035
_CORES = 2
# More cores do not help: linking and the largest packages use only one.
_MAX_CORES = 8
# The first build also compiles Go's standard library, so a short sample is misleading.
_MIN_SAMPLE_SECONDS = 20


class BuildTime:
    """Build time estimates, scaled to this host's speed."""

    def __init__(self) -> None:
        cores = min(len(os.sched_getaffinity(0)), _MAX_CORES)
        self._factor = _benchmark() / _BENCHMARK_SECONDS * _CORES / cores
        self._expected = self._actual = 0.0

    def estimate(self, parts: Iterable[ArtifactPart]) -> float:
        """Return the seconds needed to build the parts with an empty Go cache."""
        return sum(part.seconds for part in parts) * self._factor

    def record(self, part: ArtifactPart, seconds: float) -> None:
        """Refine later estimates with the time that a part took to build."""
        self._expected += part.seconds
        self._actual += seconds
        if self._expected >= _MIN_SAMPLE_SECONDS:
            self._factor = self._actual / self._expected


def _benchmark() -> float:
    """Time a fixed loop in CPU seconds, so that other load on the host has little effect."""
    start, total = time.process_time(), 0
    for number in range(_ADDITIONS):
        total += number
    return time.process_time() - start
