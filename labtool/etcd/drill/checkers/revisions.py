"""Checks the recorded reads and writes of etcd's clients against etcd's revision guarantees.

`labtool etcd drill` and `labtool etcd judge` use this in addition to the linearizability search.

Every acknowledged write has its own revision, and revisions follow the order of the writes. Each
check is therefore exact and takes one pass, without a search.
Source: https://etcd.io/docs/v3.6/learning/api_guarantees/

An operation's `revision` is its key's mod_revision, and its `header` is the store's revision in the
response header.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import accumulate, pairwise

from labtool.etcd.drill.checkers.history import Operation


@dataclass(frozen=True, slots=True)
class Contradiction:
    """A violated guarantee: its description, and the operations that demonstrate it."""

    what: str
    operations: tuple[Operation, ...]


def contradictions(operations: Sequence[Operation]) -> Iterator[Contradiction]:
    """Yield every violation of etcd's guarantees in a history."""
    completed = [o for o in operations if o.ok and o.end is not None]
    writes = sorted(
        (o for o in completed if o.writes and o.revision is not None), key=lambda o: o.revision or 0
    )
    yield from _duplicate_revisions(writes)
    yield from _misordered_writes(writes)
    yield from _revision_regressions(completed)
    reads = [o for o in completed if o.op == "read"]
    # These writes got no response, so they may or may not have taken effect.
    unknown = [o for o in operations if o.writes and o.end is None]
    yield from _wrong_values(reads, writes, unknown)
    yield from _skipped_writes(reads, writes, unknown)
    yield from _stale_reads([o for o in reads if not o.serializable], writes)


def _duplicate_revisions(writes: list[Operation]) -> Iterator[Contradiction]:
    for first, second in pairwise(writes):
        if first.revision == second.revision and first.key == second.key:
            yield Contradiction(
                f"two writes of {first.key} have the same revision", (first, second)
            )


def _misordered_writes(writes: list[Operation]) -> Iterator[Contradiction]:
    """Check that a write that finished before another started has the lower revision."""
    last_started: Operation | None = None
    for write in writes:
        if last_started and write.returned < last_started.start:
            yield Contradiction(
                "a later revision completed before an earlier one started", (last_started, write)
            )
        if last_started is None or write.start > last_started.start:
            last_started = write


def _revision_regressions(completed: list[Operation]) -> Iterator[Contradiction]:
    """Check that the revision never decreases for a client, except in serializable reads."""
    last: dict[object, Operation] = {}
    for operation in sorted(completed, key=lambda o: o.start):
        if operation.header is None or operation.serializable:
            continue
        previous = last.get(operation.client)
        follows = previous is not None and previous.returned <= operation.start
        if previous and follows and operation.header < (previous.header or 0):
            yield Contradiction(
                f"the store went back from revision {previous.header} to {operation.header}",
                (previous, operation),
            )
        else:
            last[operation.client] = operation


def _wrong_values(
    reads: list[Operation], writes: list[Operation], unknown: list[Operation]
) -> Iterator[Contradiction]:
    """Check that each read returns the value written at its revision, or by an unknown write."""
    by_revision = {(w.key, w.revision): w for w in writes}
    unknown_by_key = defaultdict(list)
    for write in unknown:
        unknown_by_key[write.key].append(write)
    for read in reads:
        if not read.revision:
            continue
        source = by_revision.get((read.key, read.revision))
        if source is None:
            possible = [w for w in unknown_by_key[read.key] if w.start <= read.returned]
            if not any(w.value == read.value for w in possible):
                yield Contradiction(f"{read.key} has a value that no client wrote", (read,))
        elif source.value != read.value:
            yield Contradiction(
                f"{read.key} differs from the value written at its revision", (source, read)
            )
        elif source.start > read.returned:
            yield Contradiction(f"{read.key} was read before it was written", (source, read))


def _skipped_writes(
    reads: list[Operation], writes: list[Operation], unknown: list[Operation]
) -> Iterator[Contradiction]:
    """Check that no write to a key falls between a read's mod_revision and its store revision."""
    by_key = defaultdict(list)
    for write in writes:
        by_key[write.key].append(write)
    possibly_deleted = {w.key for w in unknown if w.value is None}
    for read in reads:
        if read.revision is None or read.header is None:
            continue
        key_writes = by_key[read.key]
        index = bisect_right(key_writes, read.header, key=lambda w: w.revision or 0) - 1
        last = key_writes[index] if index >= 0 else None
        if last is None:
            continue
        if read.value is None:
            # An absent key has no revision of its own; its last write must be a deletion.
            missed_write = last.value is not None and read.key not in possibly_deleted
        else:
            missed_write = (last.revision or 0) > read.revision
        if missed_write:
            yield Contradiction(
                f"{read.key} was read at store revision {read.header} without the last write",
                (last, read),
            )


def _stale_reads(reads: list[Operation], writes: list[Operation]) -> Iterator[Contradiction]:
    """Check that a linearizable read reflects every write that finished before it started."""
    # Sort the writes by completion time. `newest[i]` is the write with the highest revision among
    # those up to index i, so one binary search finds what each read must reflect.
    by_end = sorted(writes, key=lambda w: w.returned)
    newest = list(accumulate(by_end, _newer))
    ends = [w.returned for w in by_end]
    for read in reads:
        # If the times are equal, either operation may have come first, so skip such writes.
        index = bisect_left(ends, read.start) - 1
        if index < 0 or read.header is None:
            continue
        if read.header < (newest[index].revision or 0):
            yield Contradiction(
                f"a linearizable read returned revision {read.header}, older than an "
                "acknowledged write",
                (newest[index], read),
            )


def _newer(first: Operation, second: Operation) -> Operation:
    """Return the write with the higher revision, or the first if they are equal."""
    return max(first, second, key=lambda write: write.revision or 0)
