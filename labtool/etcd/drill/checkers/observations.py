"""Defines a drill's records of watches, leases and rejected transactions.

The checks in watch_checks.py and store_checks.py are pure functions of these records. All times are
time.monotonic() values.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from labtool.clients.etcd.responses import WatchResponse
from labtool.etcd.drill.checkers.history import Operation, Value


@dataclass(slots=True)
class Watch:
    """One watch stream on one member.

    Attributes:
        start: the first revision that it requested.
        opened, closed: when the stream began and ended.
        responses: in order of arrival.
        must_reach: the revision up to which events are due even if no later response proves it.
    """

    member: str
    start: int
    opened: float = 0.0
    closed: float = float("inf")
    responses: list[WatchResponse] = field(default_factory=list)
    must_reach: int = 0

    def __str__(self) -> str:
        return f"a watch on {self.member} from revision {self.start}"

    @property
    def next_revision(self) -> int:
        """The revision from which a client would resume the watch."""
        reached = (r.events[-1].revision + 1 if r.events else r.compacted for r in self.responses)
        return max([self.start, *reached])


@dataclass(frozen=True, slots=True)
class Renewal:
    """A successful grant or keep-alive. The lease lives for at least `ttl` seconds after `sent`."""

    sent: float
    acknowledged: float
    ttl: int


@dataclass(slots=True)
class Lease:
    """A lease with one key.

    Attributes:
        renewals: the grant, then each keep-alive.
        revoked: when a client's revocation was acknowledged; None if there was none.
        reads: linearizable reads of the key, after it was written.
    """

    key: str
    renewals: list[Renewal] = field(default_factory=list)
    revoked: float | None = None
    reads: list[Operation] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Rejection:
    """A transaction that was rejected because it read a compacted revision.

    Attributes:
        member: the member that received and rejected it.
        key, value: what it would have written.
        revision: the compacted revision that it read.
        reads: a later linearizable read of the key from each member, whose name is the client.
    """

    member: str
    key: str
    value: Value
    revision: int
    reads: tuple[Operation, ...]


@dataclass(frozen=True, slots=True)
class Incident:
    """Records a snapshot or a disk stall on a member, between `start` and `end`."""

    member: str
    start: float
    end: float


@dataclass(slots=True)
class Observations:
    """The records of one drill. Any thread may append to the lists.

    Attributes:
        operations: reads and writes, one for each key of a request. A read at a past revision has
            that revision as its `header`, and is `serializable`.
        compactions: the revisions at which clients requested a compaction.
        snapshots: when members received a snapshot from the leader.
        stalls: when the disk of a leader was stalled.
    """

    operations: list[Operation] = field(default_factory=list)
    watches: list[Watch] = field(default_factory=list)
    leases: list[Lease] = field(default_factory=list)
    rejections: list[Rejection] = field(default_factory=list)
    compactions: list[int] = field(default_factory=list)
    snapshots: list[Incident] = field(default_factory=list)
    stalls: list[Incident] = field(default_factory=list)

    def totals(self) -> dict[str, int]:
        """Return how much was recorded, by kind."""
        responses = [response for watch in self.watches for response in watch.responses]
        return {
            "operations": len(self.operations),
            "leases": len(self.leases),
            "compactions": len(self.compactions),
            "watches": sum(bool(watch.responses) for watch in self.watches),
            "events": sum(len(response.events) for response in responses),
            "notifications": sum(r.is_progress and r.revision > 0 for r in responses),
            "snapshots": len(self.snapshots),
        }
