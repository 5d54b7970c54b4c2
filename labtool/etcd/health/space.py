"""Describes what fills etcd's database, how fast it grows, and how to shrink it.

In a snapshot's contents, `live` and `old` are the bytes of current and of earlier revisions, by
resource type. `defragmented` and `compacted` are the sizes that those procedures would leave.
"""

from __future__ import annotations

import math
from collections.abc import Iterator

from labtool.console import counted, format_duration
from labtool.etcd.health.evidence import Evidence
from labtool.operations.etcd.quantities import format_size

_LISTED_TYPES = 8


def seconds_to_quota(evidence: Evidence) -> float | None:
    """Return when the first member fills its quota at the rate during --window, if it is known."""
    earlier = {s.name: s.status for s in evidence.before.responding} if evidence.before else {}
    estimates = []
    for member in evidence.cluster.responding:
        before = earlier.get(member.name)
        if not before or not member.status or member.quota <= 0:
            continue
        # etcd reuses free pages before it extends the file.
        room = max(member.quota - member.status.in_use, 0)
        growth = member.status.in_use - before.in_use
        estimates.append(room / growth * evidence.window if growth > 0 else math.inf)
    return min(estimates, default=None)


def forecast(evidence: Evidence, seconds: float) -> str:
    """Describe the result of `seconds_to_quota`."""
    period = f"the last {evidence.window:g} s"
    if math.isinf(seconds):
        return f"the data did not grow in {period}"
    return f"at the growth of {period}, the quota is reached in {format_duration(seconds)}"


def advice(evidence: Evidence) -> str:
    """Return what to do about a database that is nearly full."""
    command = evidence.target.command("defrag --compact")
    data = evidence.own_contents
    if not data or not data.live:
        return (
            f"{command}, and delete unneeded objects now: pods and namespaces cannot be deleted "
            "once the quota is exceeded. --snapshot or --from FILE shows what fills the database"
        )
    if data.compacted > data.size / 2:
        largest = max(data.live, key=data.live.__getitem__)
        return (
            f"delete unneeded {largest} ({format_size(data.live[largest])}) or raise "
            f"--quota-backend-bytes, then run: {command}"
        )
    busiest = max(data.old, key=data.old.__getitem__)
    fix = f"shrink the database to {format_size(data.compacted)}: {command}"
    if data.old[busiest] > data.free:
        return f"{fix}; then find what rewrites {busiest}, or why compaction has stopped"
    return fix


def lines(evidence: Evidence) -> Iterator[str]:
    """Yield the report's section on the database."""
    if data := evidence.contents:
        live, old = sum(data.live.values()), sum(data.old.values())
        yield (
            f"In {data.source} ({format_size(data.size)}): {format_size(live)} of live data, "
            f"{format_size(old)} of old revisions, {format_size(data.free)} of free pages and "
            f"{format_size(data.size - live - old - data.free)} of overhead"
        )
        for resource, count in [*data.objects.items()][:_LISTED_TYPES]:
            yield (
                f"{resource}: {format_size(data.live[resource])} in {counted(count, 'object')}, "
                f"{format_size(data.old[resource])} in old revisions"
            )
        if (others := len(data.objects) - _LISTED_TYPES) > 0:
            yield f"--json also lists {counted(others, 'smaller type')}"
        for action, size in (("A", data.defragmented), ("After a compaction, a", data.compacted)):
            returned = format_size(max(data.size - size, 0))
            yield f"{action} defragmentation returns {returned}, and leaves {format_size(size)}"
    if (seconds := seconds_to_quota(evidence)) is not None:
        yield forecast(evidence, seconds).capitalize()
