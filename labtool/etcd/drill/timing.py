"""Derives a drill's fault durations and outage limits from etcd's raft timeouts.

With a longer election timeout, `labtool etcd drill` must hold a fault longer and allow a longer
outage.

https://etcd.io/docs/v3.6/tuning/#time-parameters
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass

MAX_ELECTION_MS = 50_000
# Extra time for a client, which may first wait for the failed member, and then for a write that the
# election dropped.
_CLIENT_SECONDS = 6.0
_MIN_FAULT_SECONDS = 5.0
_HEARTBEAT_STEP_MS = 50
_SLOW_BYTES_PER_SECOND = 4 * 1024**2


def transfer_seconds(size: int) -> float:
    """Return the extra time that a slow host needs to load or copy a database of `size` bytes."""
    return size / _SLOW_BYTES_PER_SECOND


@dataclass(frozen=True, slots=True)
class Timing:
    """--heartbeat-interval and --election-timeout in milliseconds, with etcd's defaults."""

    heartbeat: int = 100
    election: int = 1000

    @classmethod
    def of(cls, flags: Mapping[str, str]) -> Timing:
        """Read the timeouts from flags.

        Raises:
            ValueError: etcd would reject them.
        """
        values = {flag: flags.get(flag, default) for flag, default in cls().flags.items()}
        for flag, value in values.items():
            if not (value.isascii() and value.isdigit() and int(value)):
                raise ValueError(f"{flag} must be a positive number of milliseconds, not {value!r}")
        timing = cls(*map(int, values.values()))
        if not 5 * timing.heartbeat <= timing.election <= MAX_ELECTION_MS:
            raise ValueError(
                f"election-timeout ({timing.election}) must be at least 5 times heartbeat-interval "
                f"({timing.heartbeat}) and at most {MAX_ELECTION_MS}"
            )
        return timing

    @classmethod
    def for_round_trip(cls, milliseconds: float) -> Timing:
        """Return the timeouts that etcd recommends for a round-trip time.

        The heartbeat interval is about one round trip, and the election timeout is ten times the
        heartbeat interval.
        """
        rounded = math.ceil(round(milliseconds) / _HEARTBEAT_STEP_MS) * _HEARTBEAT_STEP_MS
        heartbeat = min(max(rounded, cls().heartbeat), MAX_ELECTION_MS // 10)
        return cls(heartbeat, 10 * heartbeat)

    def __str__(self) -> str:
        return " ".join(f"--{flag}={value}" for flag, value in self.flags.items())

    @property
    def flags(self) -> dict[str, str]:
        """The timeouts as flags."""
        return {"heartbeat-interval": str(self.heartbeat), "election-timeout": str(self.election)}

    @property
    def round_seconds(self) -> float:
        """The longest election round: raft randomizes the timeout up to twice its value."""
        return 2 * self.election / 1000

    @property
    def fault_seconds(self) -> float:
        """The default duration of a fault."""
        return max(_MIN_FAULT_SECONDS, self.round_seconds + 1)

    def outage_limit(self, rounds: int, patience: float = 1) -> float:
        """Return how long writes may stall if recovery takes this many election rounds."""
        return rounds * max(self.round_seconds, 2 * patience) + _CLIENT_SECONDS * patience
