"""Formats a cluster's status as the table and JSON of `labtool etcd status`."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field
from typing import Any

from labtool.clients.etcd.cluster_status import ClusterStatus, MemberStatus
from labtool.clients.etcd.metrics import Metrics
from labtool.clients.etcd.quorum import describe, quorum
from labtool.etcd.health.checks.performance import LIMITS, P99, ROUND_TRIP
from labtool.operations.etcd.quantities import format_size, format_timing

# The role of an endpoint that is not part of the cluster with the highest revision.
FOREIGN_ROLE = "another cluster"
_LATENCIES = ("read", "fsync", "commit", "round trips")
COLUMNS = ("member", "role", "size", "in use", "quota", "index", "applied", *_LATENCIES)


@dataclass(frozen=True, slots=True)
class MemberRow:
    """One member's row in the status table.

    Attributes:
        role: `leader`, `follower`, `learner`, `another cluster` or `no answer`.
        size, in_use, quota: sizes in bytes.
        read: the duration of a linearizable read in seconds; None if it failed.
        fsync, commit: p99 latencies in seconds; None if there are no samples.
        round_trips: the p99 round-trip time to each other member, by name.
    """

    member: str
    url: str
    role: str = "no answer"
    error: str = ""
    id: str = ""
    version: str = ""
    size: int = 0
    in_use: int = 0
    quota: int = 0
    term: int = 0
    revision: int = 0
    index: int = 0
    applied: int = 0
    read: float | None = None
    fsync: float | None = None
    commit: float | None = None
    round_trips: dict[str, float | None] = field(default_factory=dict)

    def cells(self) -> tuple[str, ...]:
        """Return the row's cells. A member's error is printed below the table instead."""
        if self.error:
            return (self.member, "no response")
        trips = " ".join(f"{name} {format_timing(s)}" for name, s in self.round_trips.items())
        return (
            self.member,
            self.role,
            format_size(self.size),
            format_size(self.in_use),
            f"{self.size / self.quota:.0%} of {format_size(self.quota)}" if self.quota else "-",
            str(self.index),
            str(self.applied),
            "failed" if self.read is None else format_timing(self.read),
            format_timing(self.fsync),
            format_timing(self.commit),
            trips,
        )


def rows(cluster: ClusterStatus) -> list[MemberRow]:
    """Return a row for each member or endpoint."""
    return [_row(cluster, member) for member in cluster.endpoints]


def _row(cluster: ClusterStatus, member: MemberStatus) -> MemberRow:
    status, metrics = member.status, member.metrics or Metrics({})
    if status is None:
        return MemberRow(member.name, member.url, error=member.error)
    trips = {
        cluster.name_of(peer): metrics.quantile(P99, ROUND_TRIP, To=peer)
        for peer in metrics.series(ROUND_TRIP, "To")
    }
    return MemberRow(
        member=member.name,
        url=member.url,
        role=FOREIGN_ROLE if member in cluster.foreign else status.role,
        id=status.member,
        version=status.version,
        size=status.size,
        in_use=status.in_use,
        quota=member.quota,
        term=status.term,
        revision=status.revision,
        index=status.index,
        applied=status.applied,
        read=member.linear.seconds if member.linear.succeeded else None,
        fsync=metrics.quantile(P99, LIMITS["fsync"][0]),
        commit=metrics.quantile(P99, LIMITS["commit"][0]),
        round_trips=trips,
    )


def title(cluster: ClusterStatus) -> str:
    """Return a one-line summary of the cluster, listing all values if the members disagree."""
    statuses = cluster.statuses
    if not statuses:
        return f"{cluster.target.name}: no etcd member could be queried"
    versions, cluster_ids, terms = (
        " and ".join(sorted({str(getattr(status, name)) for status in statuses}))
        for name in ("version", "cluster", "term")
    )
    return (
        f"etcd {versions} of {cluster.target.name}: cluster {cluster_ids}, "
        f"leader {cluster.leader.name if cluster.leader else 'none'}, term {terms}, "
        f"revision {max(s.revision for s in statuses)}"
    )


def footnotes(cluster: ClusterStatus) -> list[str]:
    """Return the notes printed below the table: alarms and unreachable members."""
    notes = [f"alarm {name}: {cluster.target.command('alarm')}" for name in cluster.alarms]
    if quorum(cluster).established:
        for member in (s for s in cluster.endpoints if s.error):
            note = " (cannot be observed from here)" if member in cluster.unobserved else ""
            notes.append(f"{member.name}{note}: {member.error}")
    return notes


def healthy(cluster: ClusterStatus) -> bool:
    """Return whether all members respond as part of one quorum, and there is no alarm."""
    state = quorum(cluster)
    # A member known only from the member list may be behind a firewall or outside a tunnel.
    hidden = [s for s in cluster.unobserved if s.url not in cluster.target.urls]
    if any(s.error for s in cluster.endpoints if s not in hidden):
        return False
    if cluster.foreign or cluster.diverged or cluster.alarms:
        return False
    return state.established and not state.missing


def as_dict(cluster: ClusterStatus) -> dict[str, Any]:
    """Return plain data for JSON."""
    state = quorum(cluster)
    return {
        "target": cluster.target.name,
        "healthy": healthy(cluster),
        "leader": cluster.leader.name if cluster.leader else None,
        "quorum": {
            "lost": state.lost,
            "unknown": state.unknown,
            "needed": state.needed,
            "voters": state.voters,
            "answering": state.available,
            "missing": state.missing,
            "behind": state.diverged,
            # The description of the quorum, as lines of text.
            "words": describe(cluster),
        },
        "alarms": cluster.alarms,
        "members": [asdict(row) for row in rows(cluster)],
    }
