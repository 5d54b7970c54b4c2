"""What came of a drill: each fault with what clients saw of it, and the verdict on all."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from labtool.etcd.drill.deployment import Deployment
from labtool.etcd.drill.faults import FAULT_TOLERANT_SIZE
from labtool.etcd.drill.history import Operation
from labtool.etcd.drill.judge import Judgement
from labtool.etcd.drill.leadership import LeaderTerm
from labtool.etcd.drill.linearizability import Verdict
from labtool.etcd.drill.timing import Timing


@dataclass(frozen=True, slots=True)
class Figures:
    """What the clients of one way saw of a fault, in seconds.

    Attributes:
        without_writes: the longest time in which no write was acknowledged.
        slowest: of the requests that were answered.
        unknown: how many requests had no answer.
        write_p99: of the acknowledged writes; None if there were none.
    """

    without_writes: float
    slowest: float
    unknown: int
    write_p99: float | None = None


@dataclass(frozen=True, slots=True)
class RoundTrip:
    """The requested round-trip time between two sites, and the median measured under load."""

    between: tuple[str, str]
    requested_ms: float
    measured_ms: float

    @property
    def accurate(self) -> bool:
        """Whether they are within 10%, or within the 1 ms that user-space timers can achieve."""
        return abs(self.measured_ms - self.requested_ms) <= max(self.requested_ms / 10, 1)


@dataclass(frozen=True, slots=True)
class Window:
    """From a fault's beginning until all members served again.

    Attributes:
        start, end: by time.monotonic().
        without_leader: seconds in which no majority knew of a leader.
        seen: by the way that clients took: `etcd`, `API`.
        error: why the fault did not go as it must; empty if it did.
        limit: the longest outage allowed; None if there is no limit.
        recovered: whether the cluster was healthy again afterwards.
    """

    fault: str
    title: str
    start: float
    end: float
    without_leader: float
    seen: Mapping[str, Figures]
    error: str = ""
    elections: int = 0
    limit: float | None = None
    site: str = ""
    recovered: bool = True

    @property
    def seconds(self) -> float:
        """How long it took."""
        return self.end - self.start

    def as_dict(self) -> dict[str, Any]:
        """Plain data for JSON."""
        return {
            "fault": self.fault,
            "title": self.title,
            "seconds": self.seconds,
            "without_leader": self.without_leader,
            "error": self.error,
            "elections": self.elections,
            "limit": self.limit,
            "site": self.site,
            "seen": {way: asdict(figures) for way, figures in self.seen.items()},
        }


@dataclass(frozen=True, slots=True)
class Drill:
    """All that came of it.

    Attributes:
        name: of what was drilled.
        began, ended: by time.monotonic().
        same_data: whether all members have one hash in the end.
        watched: what a watch was told wrongly, or not at all.
        histories: what clients did and saw, by the way that they took.
        reigns: who led when, by name.
        baseline: what clients saw before the first fault.
        unforced_elections: leaders elected during the baseline.
    """

    name: str
    began: float
    ended: float
    windows: tuple[Window, ...]
    judgement: Judgement
    same_data: bool
    watched: tuple[str, ...]
    histories: Mapping[str, Sequence[Operation]]
    reigns: tuple[LeaderTerm, ...]
    members: int = FAULT_TOLERANT_SIZE
    timing: Timing = field(default_factory=Timing)
    deployment: Deployment = field(default_factory=Deployment)
    baseline: Mapping[str, Figures] = field(default_factory=dict)
    baseline_seconds: float = 0.0
    unforced_elections: int = 0
    round_trips: tuple[RoundTrip, ...] = ()

    @property
    def headline(self) -> str:
        """The verdict in a sentence."""
        if self.judgement.verdict is Verdict.NO or self.watched:
            return "Failed: clients saw inconsistent data"
        sites = {w.site for w in self.windows if w.site}
        fatal = {w.site for w in self.windows if w.site and w.error}
        survived, lost = (" or ".join(sorted(names)) for names in (sites - fatal, fatal))
        parts = []
        if survived:
            parts.append(f"survives the loss of {survived}" + (f", not {lost}" if lost else ""))
        elif lost or self.members < FAULT_TOLERANT_SIZE:
            parts.append(f"does not survive the loss of {lost or 'a member'}")
        others = [w for w in self.windows if not w.site]
        for verb, failed in (("fails", True), ("passes", False)):
            if ids := [w.fault for w in others if bool(w.error) is failed]:
                parts.append(f"{verb} {', '.join(ids)}")
        if not self.same_data:
            parts.append("the members' data does not match")
        if self.verdict is Verdict.UNKNOWN:
            parts.append("the linearizability check timed out")
        sentence = "; ".join(parts)
        return sentence[:1].upper() + sentence[1:]

    @property
    def verdict(self) -> Verdict:
        """Good only where all is: history, data, what a watch was told, and each fault."""
        good = self.same_data and not self.watched and not any(w.error for w in self.windows)
        return self.judgement.verdict if good else Verdict.NO

    @property
    def word(self) -> str:
        """The verdict in a word: what is wrong beside a good history is no matter of history."""
        beside = self.verdict is Verdict.NO and self.judgement.verdict is not Verdict.NO
        return "failed" if beside else self.verdict.value

    @property
    def history(self) -> list[Operation]:
        """The whole history of operations."""
        return [o for operations in self.histories.values() for o in operations]

    def as_dict(self) -> dict[str, Any]:
        """Plain data for JSON, without the history."""
        return {
            "name": self.name,
            "verdict": self.word,
            "same_data": self.same_data,
            "operations": self.judgement.operations,
            "faults": [w.as_dict() for w in self.windows],
            "contradictions": [c.what for c in self.judgement.contradictions],
            "watch": list(self.watched),
            "summary": self.headline,
            "settings": {
                "source": self.deployment.name,
                "flags": {**self.timing.flags, **self.deployment.flags},
                "not_reproduced": self.deployment.omitted,
            },
            "baseline": {way: asdict(figures) for way, figures in self.baseline.items()},
            "unforced_elections": self.unforced_elections,
            "round_trips": [{**asdict(r), "accurate": r.accurate} for r in self.round_trips],
        }


def summary(window: Window) -> str:
    """What clients felt during a fault, in one line."""
    seen = [f"{way} outage {f.without_writes:.1f} s" for way, f in window.seen.items()]
    wrong = [f"FAILED: {window.error}"] if window.error else []
    return "; ".join([*wrong, f"{window.without_leader:.1f} s without a leader", *seen])
