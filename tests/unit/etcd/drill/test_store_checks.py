"""Tests the checks of transactions, reads at past revisions and leases."""

from __future__ import annotations

import pytest

from labtool.etcd.drill.checkers import store_checks
from labtool.etcd.drill.checkers.history import Operation
from labtool.etcd.drill.checkers.observations import (
    Incident,
    Lease,
    Observations,
    Rejection,
    Renewal,
)
from labtool.etcd.drill.checkers.violations import Guarantee


def check(**records):
    return list(store_checks.check(Observations(**records)))


def write(key, value, revision):
    times = {"start": revision, "end": revision + 0.5}
    return Operation(client="w", op="write", key=key, value=value, revision=revision, **times)


def read(value, at=100, client="r", **fields):
    return Operation(client=client, op="read", key="a", value=value, start=at, end=at + 1, **fields)


# Revision 6 is a transaction, and revision 7 a deletion.
WRITES = [write("a", 1, 5), write("a", 2, 6), write("b", 3, 6), write("a", None, 7)]


def past_read(at_revision, value, revision):
    return read(value, header=at_revision, revision=revision, serializable=True)


def test_reads_that_match_each_past_revision_pass():
    reads = [past_read(4, None, 0), past_read(5, 1, 5), past_read(6, 2, 6), past_read(7, None, 0)]
    assert check(operations=[*WRITES, *reads]) == []


@pytest.mark.parametrize(
    ("faulty", "message"),
    [
        (past_read(6, 1, 5), "without the last write"),
        (past_read(6, None, 0), "without the last write"),
        (past_read(7, 2, 6), "without the last write"),
        (past_read(5, 2, 6), "returned a later write"),
        (past_read(6, 8, 6), "differs from the value written"),
        (read(2, header=6, revision=6), "older than an acknowledged write"),
    ],
)
def test_read_that_misses_part_of_a_transaction_or_a_deletion_fails(faulty, message):
    (violation,) = check(operations=[*WRITES, faulty])
    assert (violation.guarantee, violation.issue) == (Guarantee.READS, None)
    assert message in violation.what


@pytest.mark.parametrize(
    ("values", "issues"), [((0, 0, 0), []), ((0, 7, 7), [18667]), ((7, 7, 7), [None])]
)
def test_rejected_transaction_must_not_be_applied_by_any_member(values, issues):
    reads = tuple(read(v, client=f"n{i}", header=9) for i, v in enumerate(values, 1))
    violations = check(rejections=[Rejection("n1", "a", 7, 3, reads)])
    assert [v.issue for v in violations] == issues
    assert all(v.guarantee is Guarantee.REJECTION for v in violations)


TIMELY = [Renewal(0, 1, 10), Renewal(8, 9, 10)]


@pytest.mark.parametrize(
    "lease",
    [
        Lease("a", TIMELY, reads=[read(1, at=12), read(1, at=60)]),
        Lease("a", TIMELY, reads=[read(None, at=17.5)]),  # it may have expired during the read
        Lease("a", [Renewal(0, 1, 10), Renewal(8, 11, 10)], reads=[read(None, at=12)]),
        Lease("a", TIMELY, revoked=10, reads=[read(1, at=9.5), read(None, at=11)]),
    ],
)
def test_slow_renewal_slow_read_or_late_expiry_is_not_a_violation(lease):
    assert check(leases=[lease], stalls=[Incident("n1", 2, 11)]) == []


@pytest.mark.parametrize(("stall", "issue"), [((2, 11), 15247), ((30, 40), None), ((-9, -1), None)])
def test_key_that_disappears_despite_renewals_names_a_bug_only_after_a_stall(stall, issue):
    lease = Lease("a", TIMELY, reads=[read(None, at=12)])
    (violation,) = check(leases=[lease], stalls=[Incident("n1", *stall)])
    assert (violation.guarantee, violation.issue) == (Guarantee.LEASES, issue)
    assert "missing 5.0 s after the last renewal" in violation.evidence[-1]


def test_key_that_outlives_the_revocation_of_its_lease_fails():
    (violation,) = check(leases=[Lease("a", TIMELY, revoked=10, reads=[read(1, at=11)])])
    assert violation.what == "a still exists after its lease was revoked"
