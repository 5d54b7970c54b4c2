"""Checks how adding or removing a voting etcd member affects quorum, for `labtool node`.

`voters` are the names of the voting members, and `alive` the names of those that respond.
"""

from __future__ import annotations

from collections.abc import Collection

from labtool.model.spec.quorum import failure_tolerance, quorum_size


def removal_error(voters: Collection[str], alive: Collection[str], name: str) -> str:
    """Return the reason a voting member cannot be removed, or "" if it can."""
    remaining = [v for v in voters if v != name]
    responding = [v for v in remaining if v in alive]
    if not remaining:
        return f"{name} is the last etcd member; removing it would delete all data"
    if len(responding) >= quorum_size(len(remaining)):
        return ""
    down = ", ".join(v for v in remaining if v not in alive)
    return (
        f"removing {name} would lose etcd quorum: the remaining {len(remaining)} of {len(voters)} "
        f"voting members need {quorum_size(len(remaining))} for quorum, with only "
        f"{len(responding)} responding ({down} down)"
    )


def can_stop_first(voters: Collection[str], alive: Collection[str], name: str) -> bool:
    """Return whether the other members have enough votes to remove this one once it stops."""
    return len([v for v in voters if v != name and v in alive]) >= quorum_size(len(voters))


def even_count_warning(before: int, after: int) -> str:
    """Return a warning if a change leaves an even number of voting members, or else ""."""
    if after % 2 == 1:
        return ""
    if after > before:
        ordinal = "2nd" if after == 2 else f"{after}th"  # noqa: PLR2004
        detail = f"the {ordinal} member adds no fault tolerance"
    else:
        detail = f"{before} tolerated the loss of {failure_tolerance(before)}"
    return (
        f"{after} voting etcd members need {quorum_size(after)} for quorum and tolerate the "
        f"loss of {failure_tolerance(after)}; {detail}. Use {after - 1} or {after + 1} members"
    )
