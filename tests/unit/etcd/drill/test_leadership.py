"""Tests how the members' leader reports are turned into periods of leadership."""

from __future__ import annotations

import pytest

from labtool.etcd.drill.workloads.leadership import (
    LeaderSample,
    LeaderTerm,
    leader_terms,
    leaderless_seconds,
)


def leader_samples(leader: str, *moments: float, members: str = "abc") -> list[LeaderSample]:
    """Return samples in which these members name the same leader at each of the given times."""
    return [LeaderSample(at, member, 2, leader) for at in moments for member in members]


def test_stable_etcd_leader_is_reported_as_one_leadership_period() -> None:
    samples = leader_samples("a", *(i / 10 for i in range(100)))
    assert leader_terms(samples, 0.5, 9.5, 3) == [LeaderTerm(0.5, 9.5, "a")]


def test_etcd_failover_is_reported_as_a_leaderless_period_between_terms() -> None:
    """The old leader goes silent, its followers still name it, and it returns claiming to lead."""
    samples = leader_samples("a", 0, 0.5, 1)
    samples += leader_samples("a", 1.5, 2, members="bc") + leader_samples("0", 2.5, members="bc")
    samples += leader_samples("b", 3, 3.5, 4, members="bc") + leader_samples(
        "a", 3.5, 4, members="a"
    )
    terms = leader_terms(samples, 0, 6, 3)
    assert terms == [
        LeaderTerm(0, 1.1, "a"),
        LeaderTerm(1.1, 3, ""),
        LeaderTerm(3, 4.1, "b"),
        LeaderTerm(4.1, 6, ""),
    ]
    assert leaderless_seconds(terms, 0, 6) == pytest.approx(3.8)
    assert leaderless_seconds(terms, 2, 4.5) == pytest.approx(1.4)


def test_leadership_timeline_without_samples_has_no_leader() -> None:
    assert leader_terms([], 1, 2, 3) == [LeaderTerm(1, 2, "")]
