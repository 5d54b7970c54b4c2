"""Defragments etcd's members and disarms alarms, for `labtool etcd defrag` and `alarm`."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass

from labtool.clients.etcd import quorum
from labtool.clients.etcd.cluster_status import ClusterStatus, MemberStatus, inspect_cluster
from labtool.clients.etcd.responses import Alarm
from labtool.clients.etcd.target import Target
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError, WaitTimeoutError
from labtool.operations.etcd.quantities import format_size, format_timing
from labtool.wait import poll

HEALTHY_SECONDS = 60.0
_POLL_SECONDS = 0.3
# Written and deleted to verify that writes work.
WRITE_KEY = "labtool/write"
# A busy cluster can commit this many entries between the responses of two members.
_IN_FLIGHT = 1000
# NOSPACE is raised by a write that does not fit (etcd, storage/quota.go), so there must be room for
# the largest one (--max-request-bytes). For a small quota, this share of it is enough.
_LARGEST_WRITE, _HEADROOM_SHARE = 1.5 * 1024**2, 0.05


@dataclass(frozen=True, slots=True)
class DefragResult:
    """The result for one member: its database size before and after, and its downtime."""

    member: str
    before: int
    after: int
    seconds: float


def defrag(target: Target, console: Console, *, compact: bool = False) -> list[DefragResult]:
    """Defragment the members one at a time, the leader last.

    A member serves nothing while it rewrites its database, so each must be back and caught up
    before the next starts (https://etcd.io/docs/v3.6/op-guide/maintenance/#defragmentation).
    Learners are skipped because they reject the request (etcd, v3rpc/interceptor.go).

    `compact` first discards all earlier revisions. Watches from those then get an error.

    Raises:
        LabtoolError: a member does not respond, or did not come back.
    """
    cluster = inspect_cluster(target)
    quorum.require(cluster, all_members=True)
    for learner in (s.name for s in cluster.in_cluster if s.learner):
        console.info(f"Skipping {learner}: a learner cannot be defragmented")
    if compact:
        _compact(cluster, console)
    results: list[DefragResult] = []
    while remaining := [s for s in _voters(cluster) if s.name not in {d.member for d in results}]:
        # Choose again each time, because the leader may have changed.
        member = min(remaining, key=lambda s: (bool(s.status and s.status.is_leader), s.name))
        results.append(_defrag_one(target, member, console))
        cluster = wait_for_members(target, HEALTHY_SECONDS, _is_caught_up)
    return results


def _voters(cluster: ClusterStatus) -> list[MemberStatus]:
    return [s for s in cluster.in_cluster if not s.learner]


def _compact(cluster: ClusterStatus, console: Console) -> None:
    member = cluster.with_quorum[0]
    with console.step("Compact revisions") as step, cluster.target.client(member.url) as client:
        revision = client.status().revision
        client.compact(revision)
        step.update(f"to revision {revision}")


def _defrag_one(target: Target, member: MemberStatus, console: Console) -> DefragResult:
    role = "leader" if member.status and member.status.is_leader else "follower"
    with console.step(f"Defragment {member.name} ({role})") as step:
        with target.client(member.url) as client:
            before, start_time = client.status().size, time.monotonic()
            client.defragment()
            took = time.monotonic() - start_time
            after = client.status().size
        step.update(
            f"{format_size(before)} to {format_size(after)}, unavailable for {format_timing(took)}"
        )
    return DefragResult(member.name, before, after, took)


def wait_for_members(
    target: Target,
    seconds: float,
    is_ready: Callable[[MemberStatus, int], bool] = lambda member, _: member.linear.succeeded,
    progress: Callable[[str], None] = lambda _: None,
    slowdown: int = 1,
) -> ClusterStatus:
    """Wait until `is_ready(member, committed_index)` holds for all, or raise WaitTimeoutError."""
    for _ in poll(seconds, every=_POLL_SECONDS * slowdown):
        cluster = inspect_cluster(target)
        unready = {s.name: s for s in cluster.endpoints if not is_ready(s, cluster.committed)}
        if not unready:
            return cluster
        progress(f"waiting for {', '.join(unready)}")
    raise WaitTimeoutError(
        f"{', '.join(unready)} did not become ready within {seconds:.0f} s",
        cause="\n".join(s.error or s.linear.error for s in unready.values()),
        next_step=target.command("status"),
    )


def _is_caught_up(member: MemberStatus, committed: int) -> bool:
    """Return whether a member is healthy and has applied nearly all committed entries."""
    if member.status is None or not (member.linear.succeeded or member.status.learner):
        return False
    return member.status.applied >= committed - _IN_FLIGHT


def alarms(target: Target) -> list[tuple[str, Alarm]]:
    """Return all alarms, each with the name of its member.

    Raises:
        LabtoolError: the quorum is lost.
    """
    return _alarms(inspect_cluster(target))


def raised_by(name: str, alarm: Alarm) -> str:
    """Return the member to name for an alarm. CORRUPT may not identify one (corrupt.go)."""
    return "unidentified member" if alarm.member == "0" else name


def disarm(target: Target, console: Console, *, corrupt: bool = False) -> list[tuple[str, Alarm]]:
    """Disarm the alarms if their causes are gone, and verify that a write succeeds.

    CORRUPT requires `corrupt`: only a user who has compared the members knows that it is repaired.

    Returns:
        The alarms that were disarmed.

    Raises:
        UsageError: an alarm's cause remains.
        LabtoolError: the quorum is lost, or etcd still rejects writes.
    """
    cluster = inspect_cluster(target)
    active = _alarms(cluster)
    if any(a.kind == "CORRUPT" for _, a in active) and not corrupt:
        names = ", ".join(raised_by(name, a) for name, a in active if a.kind == "CORRUPT")
        raise UsageError(
            f"{names}: the CORRUPT alarm requires manual repair",
            next_step=f"{target.command('check')}; replace the member; then disarm with --corrupt",
        )
    if any(a.kind == "NOSPACE" for _, a in active):
        _require_space(cluster)
    member = cluster.with_quorum[0]
    with console.step("Disarm alarms") as step, target.client(member.url) as client:
        for _, alarm in active:
            client.disarm(alarm)
        step.update(f"{len(active)} alarms")
        if active:
            client.put(WRITE_KEY, "")
            client.delete(WRITE_KEY)
    return active


def _alarms(cluster: ClusterStatus) -> list[tuple[str, Alarm]]:
    quorum.require(cluster)
    if not cluster.with_quorum:
        raise LabtoolError(f"no etcd member of {cluster.target.name} responds")
    with cluster.target.client(cluster.with_quorum[0].url) as client:
        return [(cluster.name_of(alarm.member), alarm) for alarm in client.alarms()]


def _require_space(cluster: ClusterStatus) -> None:
    """Raise UsageError if the next write would raise the NOSPACE alarm again."""
    full = [
        f"{s.name} uses {format_size(s.status.size)} of {format_size(s.quota)}"
        for s in _voters(cluster)
        if s.status
        and s.quota
        and s.status.size + min(_LARGEST_WRITE, _HEADROOM_SHARE * s.quota) >= s.quota
    ]
    if full:
        raise UsageError(
            "the etcd database is still full: the next write would raise the alarm again",
            cause="\n".join(full),
            next_step=f"{cluster.target.command('defrag --compact')}. If that is not enough, "
            "delete ConfigMaps, Secrets or Events and repeat it, or raise --quota-backend-bytes",
        )
