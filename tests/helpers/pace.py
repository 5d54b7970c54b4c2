"""Scales test timeouts to the current speed of the host.

Timeouts in tests assume a fast, idle host. Two shared cores can be five times slower, and their
speed can halve within an hour.
"""

from __future__ import annotations

import time

# The benchmark's duration on a fast host.
BASELINE_SECONDS = 0.02
# The largest factor. Beyond this, a hung test would take hours to time out.
MAX_FACTOR = 15.0
REMEASURE_SECONDS = 30.0


def benchmark() -> float:
    """Return the wall time of half a million additions under the current load.

    Use the best of three runs, to measure sustained slowness rather than a brief stall.
    """
    durations = []
    for _ in range(3):
        started, total = time.monotonic(), 0
        for number in range(500_000):
            total += number
        durations.append(time.monotonic() - started)
    return min(durations)


class Pace:
    """Tracks the largest slowdown seen in this session, and re-measures it periodically."""

    def __init__(self) -> None:
        self.factor = 1.0
        self._until = 0.0

    def record(self, elapsed: float, usual: float) -> None:
        """Record that an operation that normally takes `usual` seconds took `elapsed`."""
        self.factor = min(MAX_FACTOR, max(self.factor, elapsed / usual))

    def __call__(self, seconds: float) -> float:
        """Scale a timeout for a fast host to this host."""
        if time.monotonic() > self._until:
            self.record(benchmark(), BASELINE_SECONDS)
            self._until = time.monotonic() + REMEASURE_SECONDS
        return seconds * self.factor


scaled = Pace()
