"""Checks etcd's database size, latency, elections and clock skew, for `labtool etcd check`.

Each public function is one check, with an ID from S8 to S12, and yields findings.
Most thresholds come from "the mixin", etcd's own set of Prometheus alerts.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterator
from itertools import combinations

from labtool.clients.etcd.cluster_status import MemberStatus
from labtool.clients.etcd.error_messages import NO_USER
from labtool.clients.etcd.metrics import START_TIME, Metrics
from labtool.clients.etcd.responses import Status
from labtool.etcd.health import space as database_space
from labtool.etcd.health.evidence import Evidence
from labtool.etcd.health.finding import HealthFinding, Impact, Level, finding_for, skipped
from labtool.operations.etcd.quantities import format_size, format_timing

# Fractions of the quota: etcd-diagnosis warns at the first, and the mixin alerts at the second.
FULL_WARNING, FULL_FAILED = 0.80, 0.95
# The mixin alerts if less than half of the database is in use, and that is over 100 MiB.
FRAGMENTED, DEFRAG_MIN_BYTES = 0.5, 100 * 1024**2
# Growth is a warning if it fills the quota within a day. A window that is shorter than the API
# server's compaction interval predicts only as far as the history that the API server keeps.
GROWTH_HORIZON, COMPACTION_INTERVAL = 86400, 300
# The slowest request that `etcdctl check perf` accepts, in seconds.
SLOW_READ = 0.5
# For each metric, in seconds: the p99 that etcd's documentation recommends, and the mixin's alert
# threshold.
LIMITS = {
    "fsync": ("etcd_disk_wal_fsync_duration_seconds", 0.010, 0.5),
    "commit": ("etcd_disk_backend_commit_duration_seconds", 0.025, 0.25),
}
ROUND_TRIP, ROUND_TRIP_LIMIT = "etcd_network_peer_round_trip_time_seconds", 0.15
# The mixin's thresholds over 15 minutes: the number of elections, and failed proposals per second
# (`rate(etcd_server_proposals_failed_total[15m]) > 5`).
WINDOW = 15 * 60.0
MAX_ELECTIONS, MAX_FAILURE_RATE = 4, 5.0
_LEADER_CHANGES = "etcd_server_leader_changes_seen_total"
# etcd logs a warning if two peers' clocks differ by more (rafthttp, probing_status.go).
CLOCK_LIMIT = 1.0
P99 = 0.99
# The mixin's alerts wait ten minutes. The histograms include a member's startup, which is slow.
SUSTAINED_SECONDS = 10 * 60.0
# With fewer samples, the p99 is just the maximum.
MIN_SAMPLES = 100


def space(evidence: Evidence) -> Iterator[HealthFinding]:
    """S8: the database is well below its quota, and is not heavily fragmented."""
    for member in evidence.cluster.responding:
        if member.status is None:
            continue
        if not member.quota and member.metrics is None:
            yield _no_metrics(member)
            continue
        yield _quota_usage(evidence, member, member.status.size)
        yield from _fragmentation(evidence, member.name, member.status)
    yield from _growth(evidence)


def _quota_usage(evidence: Evidence, member: MemberStatus, size: int) -> HealthFinding:
    if quota := member.quota:
        share = size / quota
        usage = f"{format_size(size)} of {format_size(quota)}, {share:.0%} of its quota"
    else:
        share = 0.0
        usage = f"{format_size(size)}; no quota reported"
    return finding_for(
        share < FULL_WARNING,
        Level.FAILED if share >= FULL_FAILED else Level.WARNING,
        f"{member.name} uses {usage}",
        member=member.name,
        value=f"{share:.1%}",
        limit=f"< {FULL_WARNING:.0%}",
        advice=database_space.advice(evidence),
        impact=Impact.OUTAGE,
    )


def _fragmentation(evidence: Evidence, name: str, status: Status) -> Iterator[HealthFinding]:
    used = status.in_use / status.size if status.size else 1.0
    if used < FRAGMENTED and status.in_use > DEFRAG_MIN_BYTES:
        yield HealthFinding(
            Level.WARNING,
            f"{name} is fragmented: {format_size(status.in_use)} of "
            f"{format_size(status.size)} in use",
            member=name,
            value=f"{used:.0%}",
            limit=f">= {FRAGMENTED:.0%}",
            advice=evidence.target.command("defrag"),
        )


def _growth(evidence: Evidence) -> Iterator[HealthFinding]:
    seconds = database_space.seconds_to_quota(evidence)
    horizon = GROWTH_HORIZON if evidence.window >= COMPACTION_INTERVAL else 2 * COMPACTION_INTERVAL
    if seconds is not None and seconds < horizon:
        message = database_space.forecast(evidence, seconds)
        fix = database_space.advice(evidence)
        yield HealthFinding(Level.WARNING, message, advice=fix, impact=Impact.OUTAGE)


def reads(evidence: Evidence) -> Iterator[HealthFinding]:
    """S9: each member serves serializable and linearizable reads quickly enough."""
    for member in evidence.cluster.responding:
        for kind, read in (("serializable", member.serial), ("linearizable", member.linear)):
            if kind == "linearizable" and member.status and member.status.learner:
                continue
            took = format_timing(read.seconds)
            if NO_USER in read.error:
                yield skipped(f"{member.name} requires --user for a {kind} read")
                continue
            if not read.succeeded:
                yield HealthFinding(
                    Level.FAILED,
                    f"{member.name}: {kind} read failed: {read.error}",
                    member.name,
                    took,
                    advice=evidence.target.command("status"),
                    is_symptom=kind == "linearizable",
                )
                continue
            yield finding_for(
                read.seconds < SLOW_READ,
                Level.WARNING,
                f"{member.name} served a {kind} read in {took}",
                member=member.name,
                value=took,
                limit=f"< {format_timing(SLOW_READ)}",
                advice="see the check latency; the node may be overloaded",
            )


def _no_metrics(member: MemberStatus) -> HealthFinding:
    return skipped(f"no metrics from {member.name}; pass its metrics listener to --metrics-urls")


def _period(evidence: Evidence, member: MemberStatus, now: Metrics) -> tuple[Metrics, float, str]:
    """Return the metrics over --window or since startup, that period's length, and its label."""
    earlier = evidence.before.responding if evidence.before else ()
    if before := next((s.metrics for s in earlier if s.name == member.name), None):
        return now.since(before), evidence.window, f"in the last {evidence.window:g} s"
    return now, _uptime(member), f"since it started {format_timing(_uptime(member))} ago"


def latency(evidence: Evidence) -> Iterator[HealthFinding]:
    """S10: p99 of fsyncs, commits and peer round trips."""
    for member in evidence.cluster.responding:
        if member.metrics is None:
            yield _no_metrics(member)
            continue
        metrics, _, period = _period(evidence, member, member.metrics)
        for label, (metric, good, alert) in LIMITS.items():
            count = metrics.count(metric)
            took = metrics.quantile(P99, metric)
            # A slow disk completes few operations; that must not hide it.
            mostly_slow = (metrics.quantile(0.5, metric) or 0) > alert
            if took is None or (count < MIN_SAMPLES and not mostly_slow):
                yield skipped(f"{member.name} has done {count:.0f} {label}s: too few for a p99")
            else:
                yield _rate_latency(member, f"{label} p99", took, (good, alert), period)
        for peer in metrics.series(ROUND_TRIP, "To"):
            took = metrics.quantile(P99, ROUND_TRIP, To=peer)
            # Round trips are measured only every 30 s, so a few samples must suffice.
            if took is not None:
                label = f"round trip to {evidence.cluster.name_of(peer)} p99"
                yield _rate_latency(member, label, took, (ROUND_TRIP_LIMIT, math.inf), period)


def _rate_latency(
    member: MemberStatus, label: str, took: float, limits: tuple[float, float], period: str
) -> HealthFinding:
    """Rate a latency against two limits.

    Above the first, it is a warning. Above the second, it is a failure once the member has been
    running for SUSTAINED_SECONDS.
    """
    good, alert = limits
    return finding_for(
        took <= good,
        Level.FAILED if took > alert and _uptime(member) >= SUSTAINED_SECONDS else Level.WARNING,
        f"{member.name}: {label} {format_timing(took)} {period}",
        member=member.name,
        value=format_timing(took),
        limit=f"<= {format_timing(good)}",
        advice="the network is slow or busy" if "trip" in label
        else "the disk is slow or busy: give etcd a faster or dedicated disk",
    )  # fmt: skip


def counters(evidence: Evidence) -> Iterator[HealthFinding]:
    """S11: few leader changes and failed proposals. Counts are never extrapolated."""
    fix = "the peer network is unreliable, or a disk stalls; see the check latency"
    for member in evidence.cluster.responding:
        if member.metrics is None or member.metrics.value(_LEADER_CHANGES) is None:
            yield _no_metrics(member)
            continue
        metrics, seconds, period = _period(evidence, member, member.metrics)
        elections = metrics.value(_LEADER_CHANGES) or 0
        failed = metrics.value("etcd_server_proposals_failed_total") or 0
        since_startup = not evidence.before
        rate = failed / (max(seconds, WINDOW) if since_startup else seconds)
        # A total over a long uptime does not show when the events happened: all may be recent.
        timing_unknown = since_startup and seconds > WINDOW
        advice = "rerun with --window 300 to see whether this is ongoing" if timing_unknown else fix
        yield finding_for(
            elections < MAX_ELECTIONS,
            Level.WARNING,
            f"{member.name} saw {elections:.0f} leader changes {period}",
            member=member.name,
            value=f"{elections:.1f}",
            limit=f"< {MAX_ELECTIONS}",
            advice=advice,
        )
        yield finding_for(
            (failed / WINDOW if timing_unknown else rate) <= MAX_FAILURE_RATE,
            Level.WARNING,
            f"{member.name} saw {failed:.0f} failed proposals {period}",
            member=member.name,
            value=f"{rate:.2g}/s",
            limit=f"<= {MAX_FAILURE_RATE:.0f}/s",
            advice=advice,
        )


def _uptime(member: MemberStatus) -> float:
    """Return a member's uptime in seconds."""
    start = (member.metrics.value(START_TIME) if member.metrics else 0) or 0
    return max(time.time() - start, 1.0)


def clocks(evidence: Evidence) -> Iterator[HealthFinding]:
    """S12: the members' clocks agree, within the one-second resolution of HTTP Date headers."""
    # Only HTTP responses carry the time.
    members = [s for s in evidence.cluster.responding if math.isfinite(s.clock_offset[0])]
    if len(members) < 2:  # noqa: PLR2004 - a pair
        yield skipped("requires the time from at least two members")
        return
    skews = {(a.name, b.name): _min_skew(a, b) for a, b in combinations(members, 2)}
    excessive = {pair: gap for pair, gap in skews.items() if gap > CLOCK_LIMIT}
    if not excessive:
        yield HealthFinding(
            Level.OK,
            f"no clock skew above {CLOCK_LIMIT:.0f} s detected",
            value=f">= {max(skews.values()):.1f} s",
            limit=f"<= {CLOCK_LIMIT:.0f} s",
        )
    for (first, second), gap in excessive.items():
        yield HealthFinding(
            Level.WARNING,
            f"the clocks of {first} and {second} differ by at least {gap:.1f} s",
            first,
            f"{gap:.1f} s",
            f"<= {CLOCK_LIMIT:.0f} s",
            "synchronize the clocks with NTP; skew can break certificate validation",
        )


def _min_skew(first: MemberStatus, second: MemberStatus) -> float:
    """Return a lower bound for the skew between two members' clocks, in seconds."""
    first_low, first_high = first.clock_offset
    second_low, second_high = second.clock_offset
    return max(first_low - second_high, second_low - first_high, 0.0)
