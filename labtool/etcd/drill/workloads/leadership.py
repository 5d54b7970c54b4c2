"""Tracks etcd's leader during `labtool etcd drill` by polling each member independently.

The samples give the number of elections and the time without a leader for each injected fault.
"""

from __future__ import annotations

import itertools
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from labtool.clients.etcd.responses import NO_LEADER_ID
from labtool.clients.etcd.target import Target
from labtool.errors import LabtoolError
from labtool.etcd.drill.injectors.injector import slowdown
from labtool.etcd.drill.workloads.background import Background
from labtool.model.spec.quorum import quorum_size

_EVERY_SECONDS = 0.1
# After a gap this long, a member counts as unresponsive since its last response. Shorter gaps can
# be caused by a busy host.
_SILENT_SECONDS = 0.8


@dataclass(frozen=True, slots=True)
class LeaderSample:
    """One member's report of the current term and leader.

    Attributes:
        at: the time.monotonic() value when the member was queried.
        leader: the leader's ID, or "0" if the member knows of none.
    """

    at: float
    member: str
    term: int
    leader: str


@dataclass(frozen=True, slots=True)
class LeaderTerm:
    """A period with one leader. `leader` is empty if there was none."""

    start: float
    end: float
    leader: str


class LeaderMonitor(Background):
    """Polls every member for the leader, for the duration of a `with` block.

    Attributes:
        names: the name of every member seen so far, by ID. A replaced member gets a new ID.
    """

    def __init__(self, target: Target) -> None:
        self._target = target
        super().__init__([partial(self._poll_member, url) for url in target.urls])
        self.samples: list[LeaderSample] = []
        self.names: dict[str, str] = {}

    def _poll_member(self, url: str) -> None:
        """Sample one member, and reconnect after each error, which faults are bound to cause."""
        pause = _EVERY_SECONDS * self._target.patience
        while not self.stopping.is_set():
            with self._target.client(url) as client:
                try:
                    self.names |= {m.id: str(m) for m in client.members()}
                    while not self.stopping.is_set():
                        queried_at = time.monotonic()
                        status = client.status()
                        self.samples.append(
                            LeaderSample(queried_at, status.member, status.term, status.leader)
                        )
                        self.pause(pause)
                except LabtoolError:
                    self.pause(_EVERY_SECONDS * slowdown(self._target))


def leader_terms(
    samples: Iterable[LeaderSample], start: float, end: float, members: int, patience: int = 1
) -> list[LeaderTerm]:
    """Split the time from `start` to `end` into periods by leader.

    A member counts as the leader if a majority follows it and it reports itself as the leader. The
    second condition matters because followers keep naming a dead leader until they time out.
    """
    # Replay the samples in time order, keeping each member's latest. A new period begins whenever
    # the leader that those samples agree on changes.
    changes: defaultdict[float, list[tuple[str, LeaderSample | None]]] = defaultdict(list)
    changes[start] = []
    for at, member, sample in _changes(samples, _SILENT_SECONDS * patience):
        if at < end:
            changes[max(at, start)].append((member, sample))
    latest: dict[str, LeaderSample | None] = {}
    terms: list[LeaderTerm] = []
    term_start, leader = start, ""
    for at in sorted(changes):
        latest |= dict(changes[at])
        current_leader = _majority_leader([last for last in latest.values() if last], members)
        if current_leader != leader:
            if at > term_start:
                terms.append(LeaderTerm(term_start, at, leader))
            term_start, leader = at, current_leader
    return [*terms, LeaderTerm(term_start, end, leader)]


def _changes(
    samples: Iterable[LeaderSample], silent_seconds: float
) -> Iterator[tuple[float, str, LeaderSample | None]]:
    """Yield (time, member, sample) for each sample, and a None sample when a member goes silent."""
    by_member: defaultdict[str, list[LeaderSample]] = defaultdict(list)
    for sample in sorted(samples, key=lambda s: s.at):
        by_member[sample.member].append(sample)
    for member, member_samples in by_member.items():
        for sample, following in itertools.zip_longest(member_samples, member_samples[1:]):
            yield sample.at, member, sample
            if following is None or following.at - sample.at > silent_seconds:
                yield sample.at + _EVERY_SECONDS, member, None


def _majority_leader(samples: Sequence[LeaderSample], members: int) -> str:
    """Return the ID of the leader that a majority and the leader itself report, or ""."""
    votes = Counter(s.leader for s in samples if s.leader != NO_LEADER_ID)
    leader, count = next(iter(votes.most_common(1)), ("", 0))
    claims_leadership = any(s.member == leader and s.leader == leader for s in samples)
    return leader if claims_leadership and count >= quorum_size(members) else ""


def leaderless_seconds(
    terms: Sequence[LeaderTerm], start: float, end: float, write_times: Sequence[float] = ()
) -> float:
    """Return the seconds without a leader between `start` and `end`.

    Each of the acknowledged `write_times` proves that there was a leader. A leader that shuts down
    gracefully stops responding but keeps leading for several seconds.
    """
    spans = ((max(r.start, start), min(r.end, end)) for r in terms if not r.leader)
    return sum(longest_gap(write_times, a, b) for a, b in spans if b > a)


def longest_gap(times: Sequence[float], start: float, end: float) -> float:
    """Return the longest interval between `start` and `end` that contains none of `times`."""
    points = [start, *sorted(t for t in times if start < t < end), end]
    return max(b - a for a, b in itertools.pairwise(points))


def elections(samples: Iterable[LeaderSample], start: float, end: float) -> int:
    """Count the leaders first seen within a span, including a re-elected one."""
    first_seen_by_term: dict[int, float] = {}
    for sample in sorted(samples, key=lambda s: s.at):
        if sample.leader != NO_LEADER_ID:
            first_seen_by_term.setdefault(sample.term, sample.at)
    # Skip the earliest term, whose leader was elected before sampling began.
    return sum(start <= at < end for at in list(first_seen_by_term.values())[1:])
