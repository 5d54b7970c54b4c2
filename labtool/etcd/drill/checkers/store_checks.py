"""Checks recorded transactions, reads at past revisions and leases against etcd's guarantees.

A violation names a published bug only if the circumstances match too.
Source: https://etcd.io/docs/v3.6/learning/api_guarantees/
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from labtool.etcd.drill.checkers.history import Operation
from labtool.etcd.drill.checkers.observations import (
    Incident,
    Lease,
    Observations,
    Rejection,
    Renewal,
)
from labtool.etcd.drill.checkers.revisions import contradictions
from labtool.etcd.drill.checkers.violations import Guarantee, Violation

# The numbers of published bugs in known_bugs.yaml.
_REVOKED_BY_FORMER_LEADER = 15247
_PARTLY_REJECTED = 18667


def check(observed: Observations) -> Iterator[Violation]:
    """Yield the violations of all reads, transactions and leases."""
    # All writes of a transaction have one revision, so a read that sees only some of them has
    # skipped a write.
    for contradiction in contradictions(observed.operations):
        evidence = tuple(map(str, contradiction.operations))
        yield Violation(Guarantee.READS, contradiction.what, evidence)
    yield from _reads_of_later_writes(observed.operations)
    for rejection in observed.rejections:
        yield from _applied_rejection(rejection)
    for lease in observed.leases:
        yield from _surviving_key(lease)
        yield from _early_expiry(lease, observed.stalls)


def _reads_of_later_writes(operations: Sequence[Operation]) -> Iterator[Violation]:
    for read in operations:
        if read.op == "read" and read.header and (read.revision or 0) > read.header:
            what = f"a read at revision {read.header} returned a later write of {read.key}"
            yield Violation(Guarantee.READS, what, (str(read),))


def _applied_rejection(rejection: Rejection) -> Iterator[Violation]:
    applied = [str(read.client) for read in rejection.reads if read.value == rejection.value]
    if applied:
        request = f"{rejection.key} = {rejection.value} and reads revision {rejection.revision}"
        yield Violation(
            Guarantee.REJECTION,
            f"{rejection.member} rejected a transaction that {' and '.join(applied)} applied",
            (
                f"the transaction writes {request}, which is compacted",
                *(
                    f"{read.client} then has the value {read.value} at store revision {read.header}"
                    for read in rejection.reads
                ),
            ),
            None if rejection.member in applied else _PARTLY_REJECTED,
        )


def _surviving_key(lease: Lease) -> Iterator[Violation]:
    """Check that a revocation deletes the key. Expiry may be late: elections extend leases."""
    for read in lease.reads:
        if lease.revoked is not None and read.start > lease.revoked and read.value is not None:
            what = f"{lease.key} still exists after its lease was revoked"
            yield Violation(Guarantee.LEASES, what, (str(read),))
            return


def _early_expiry(lease: Lease, stalls: Sequence[Incident]) -> Iterator[Violation]:
    """Check that the key exists for as long as renewals arrive in time."""
    renewal = _last_timely_renewal(lease.renewals)
    read = next((r for r in lease.reads if r.value is None), None)
    if lease.revoked is not None or renewal is None or read is None:
        return
    if read.returned < renewal.sent + renewal.ttl:
        granted = lease.renewals[0].sent
        stall = next((s for s in stalls if s.start < read.returned and granted < s.end), None)
        evidence = [
            f"the lease has a TTL of {renewal.ttl} s, and every renewal was acknowledged in time",
            f"the key was missing {read.returned - renewal.sent:.1f} s after the last renewal",
        ]
        if stall:
            seconds = stall.end - stall.start
            evidence.insert(0, f"the disk of the leader {stall.member} stalled for {seconds:.0f} s")
        yield Violation(
            Guarantee.LEASES,
            f"{lease.key} was deleted before its lease expired",
            tuple(evidence),
            _REVOKED_BY_FORMER_LEADER if stall else None,
        )


def _last_timely_renewal(renewals: Sequence[Renewal]) -> Renewal | None:
    """Return the last renewal before the first late one, by when the lease may have expired."""
    last = None
    for renewal in renewals:
        if last and renewal.acknowledged >= last.sent + last.ttl:
            break
        last = renewal
    return last
