"""The arithmetic of etcd's voters: what a change of their number means, in words."""

from __future__ import annotations

from collections.abc import Collection


def needed(voters: int) -> int:
    """How many of so many voters must agree."""
    return voters // 2 + 1


def bears(voters: int) -> int:
    """How many of so many voters may be lost."""
    return voters - needed(voters)


def refusal(voters: Collection[str], alive: Collection[str], name: str) -> str:
    """Why a voter can't be removed, or an empty string."""
    left = [v for v in voters if v != name]
    living = [v for v in left if v in alive]
    if not left:
        return f"{name} is the last etcd member; removing it would delete all data"
    if len(living) >= needed(len(left)):
        return ""
    down = ", ".join(v for v in left if v not in alive)
    return (
        f"removing {name} would lose etcd quorum: the remaining {len(left)} of {len(voters)} "
        f"voting members need {needed(len(left))} for quorum, with only {len(living)} responding "
        f"({down} down)"
    )


def can_stop_first(voters: Collection[str], alive: Collection[str], name: str) -> bool:
    """Whether the others can agree on a voter's removal without it."""
    return len([v for v in voters if v != name and v in alive]) >= needed(len(voters))


def remark(before: int, after: int) -> str:
    """What is to be said of a change of the number of voters, or an empty string."""
    if after % 2 == 1:
        return ""
    more = (
        f"the {after}th member adds no fault tolerance"
        if after > before
        else f"{before} tolerated the loss of {bears(before)}"
    )
    return (
        f"{after} voting etcd members need {needed(after)} for quorum and tolerate the loss of "
        f"{bears(after)}; {more}. Use {after - 1} or {after + 1} members"
    )
