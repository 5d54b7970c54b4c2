"""Tests for the etcd quorum calculations."""

from __future__ import annotations

import pytest

from labtool.operations.nodes import voter_change


@pytest.mark.parametrize(
    ("voters", "quorum", "tolerance"),
    [(1, 1, 0), (2, 2, 0), (3, 2, 1), (4, 3, 1), (5, 3, 2), (7, 4, 3)],
)
def test_etcd_quorum_size_and_failure_tolerance_match_the_voter_count(
    voters: int, quorum: int, tolerance: int
) -> None:
    assert (voter_change.quorum_size(voters), voter_change.failure_tolerance(voters)) == (
        quorum,
        tolerance,
    )


@pytest.mark.parametrize(
    ("voters", "down", "removed", "rejected"),
    [
        ("abc", "", "a", False),
        ("abc", "c", "c", False),  # the removed member is the one that is down
        ("abc", "c", "a", True),  # b and c would remain, but c is down
        ("ab", "", "a", False),
        ("ab", "b", "a", True),
        ("ab", "b", "b", False),
        ("abcde", "de", "d", False),
        ("abcde", "de", "a", True),  # two of the remaining four are up, but three are needed
        ("abcd", "d", "a", False),
        ("a", "", "a", True),
    ],
)
def test_etcd_member_removal_is_rejected_if_it_would_lose_quorum(
    voters: str, down: str, removed: str, *, rejected: bool
) -> None:
    alive = [v for v in voters if v not in down]
    assert bool(voter_change.removal_error(voters, alive, removed)) is rejected


def test_etcd_member_removal_error_explains_the_quorum_calculation() -> None:
    assert voter_change.removal_error(["m1", "m2", "m3"], ["m1", "m2"], "m2") == (
        "removing m2 would lose etcd quorum: the remaining 2 of 3 voting members need 2 for "
        "quorum, with only 1 responding (m3 down)"
    )
    assert "3 for quorum, with only 2 responding (d, e down)" in voter_change.removal_error(
        "abcde", "abc", "a"
    )


@pytest.mark.parametrize(
    ("voters", "down", "removed", "expected"),
    [
        ("abc", "", "a", True),
        ("ab", "", "a", False),
        ("abcd", "d", "a", False),
        ("abc", "c", "c", True),
    ],
)
def test_etcd_member_may_stop_before_removal_only_if_the_others_have_quorum(
    voters: str, down: str, removed: str, *, expected: bool
) -> None:
    alive = [v for v in voters if v not in down]
    assert voter_change.can_stop_first(voters, alive, removed) is expected


@pytest.mark.parametrize(
    ("before", "after", "prefix"),
    [
        (
            3,
            4,
            "4 voting etcd members need 3 for quorum and tolerate the loss of 1; the 4th member",
        ),
        (3, 2, "2 voting etcd members need 2 for quorum and tolerate the loss of 0; 3 tolerated"),
        (1, 2, "2 voting etcd members need 2 for quorum and tolerate the loss of 0; the 2nd "),
        (4, 5, ""),
        (2, 1, ""),
        (3, 5, ""),
    ],
)
def test_even_etcd_member_count_warning_suggests_odd_counts(
    before: int, after: int, prefix: str
) -> None:
    warning = voter_change.even_count_warning(before, after)
    assert warning.startswith(prefix)
    assert bool(warning) is bool(prefix)
    if warning:
        assert warning.endswith(f"Use {after - 1} or {after + 1} members")
