"""Checks whether the recorded reads and writes of one etcd key are linearizable.

They are if some sequential order explains every response and respects real time. `labtool etcd
drill` and `labtool etcd judge` use this.

This is the search of Wing and Gong (1993) with Lowe's memoization (2017): repeatedly linearize an
operation that no pending operation precedes, and backtrack when a response does not match. Keys are
independent (Herlihy and Wing's locality), so each is searched separately.
"""

from __future__ import annotations

import enum
import math
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from labtool.etcd.drill.checkers.history import Operation, Value

_STEPS_PER_DEADLINE_CHECK = 1024


class Verdict(enum.Enum):
    """The outcome of a search. UNKNOWN never counts as a pass."""

    YES = "linearizable"
    NO = "not linearizable"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class SearchResult:
    """The result of the search for one key.

    Attributes:
        order: the longest valid order found. It is complete if the verdict is YES.
        stuck: the operations that could come next in time, none of which is valid.
    """

    verdict: Verdict
    order: tuple[Operation, ...] = ()
    stuck: tuple[Operation, ...] = ()


# A hashable register state. None means that the key is absent.
_State = object
# (base, mask, taken, state), which `_Search` describes. A plain tuple is faster than a class.
_Position = tuple[int, int, int, _State]


def linearize(operations: Sequence[Operation], deadline: float) -> SearchResult:
    """Search for an order of one key's operations that a single register could have produced.

    Args:
        operations: the operations on one key. Those that had no effect are ignored.
        deadline: the time.monotonic() value at which to give up.
    """
    search = _Search(operations)
    if violation := search.find_impossible_read():
        return violation
    # Each write with an unknown outcome doubles the search space, and an order that omits such
    # writes is still valid. So first try without those whose values were never observed.
    reduced = _drop_unobserved_writes(operations)
    if len(reduced) < len(operations):
        halfway = (time.monotonic() + deadline) / 2
        result = _Search(reduced).run(halfway)
        if result.verdict is Verdict.YES:
            return result
    return search.run(deadline)


def _drop_unobserved_writes(operations: Sequence[Operation]) -> list[Operation]:
    """Drop the writes with an unknown outcome whose values no read or cas mentions."""
    observers = [o for o in operations if o.op != "write"]
    observed = {_state(_observed_value(observer)) for observer in observers}
    return [o for o in operations if o.end is not None or _state(o.value) in observed]


def _observed_value(observer: Operation) -> Any:
    """Return the value that a read returned, or that a cas expected."""
    return observer.value if observer.op == "read" else observer.expected


class _Search:
    """The search for a linear order of one key's operations.

    Operations with a known outcome are sorted by start time. A position in the search is a tuple:

        base: the index of the first pending operation.
        mask: a bit for each linearized operation from `base` on.
        taken: a bit for each operation with an unknown outcome that was used.
        state: the register's state.
    """

    def __init__(self, operations: Sequence[Operation]) -> None:
        relevant = [o for o in operations if _is_relevant(o)]
        self.known = sorted((o for o in relevant if o.end is not None), key=lambda o: o.start)
        self.unknown = sorted((o for o in relevant if o.end is None), key=lambda o: o.start)
        # Plain lists: these are read millions of times.
        self.starts = [o.start for o in self.known]
        self.ends = [o.returned for o in self.known]
        self.steps = [_Step.from_operation(o) for o in self.known]
        self.unknown_steps = [_Step.from_operation(o) for o in self.unknown]

    def find_impossible_read(self) -> SearchResult | None:
        """Return a failure, without searching, if a value was read before it was written."""
        writes = sorted(
            (o for o in (*self.known, *self.unknown) if o.writes), key=lambda o: o.start
        )
        possible, remaining = {_state(None)}, iter(writes)
        next_write = next(remaining, None)
        observers = [o for o in self.known if o.op == "read" or (o.op == "cas" and o.ok)]
        for observer in sorted(observers, key=lambda o: o.returned):
            while next_write and next_write.start <= observer.returned:
                possible.add(_state(next_write.value))
                next_write = next(remaining, None)
            if _state(_observed_value(observer)) not in possible:
                return SearchResult(Verdict.NO, (), (observer,))
        return None

    def run(self, deadline: float) -> SearchResult:
        """Search until an order is found, all orders are ruled out, or the deadline passes.

        This is a depth-first search. Each stack entry holds a position and its untried successors,
        and a position that was already visited is skipped. The longest order is kept for the
        report.
        """
        position = (0, 0, 0, _state(None))
        stack = [(position, self._successors(position))]
        order: list[Operation] = []
        best: list[Operation] = []
        best_position, visited, steps = position, {position}, 0
        while stack:
            position, candidates = stack[-1]
            if position[0] == len(self.known):
                return SearchResult(Verdict.YES, tuple(order))
            steps += 1
            if steps % _STEPS_PER_DEADLINE_CHECK == 0 and time.monotonic() > deadline:
                return SearchResult(Verdict.UNKNOWN, tuple(best))
            candidate = next(candidates, None)
            if candidate is None:
                stack.pop()
                if order:
                    order.pop()
                continue
            operation, after = candidate
            if after in visited:
                continue
            visited.add(after)
            stack.append((after, self._successors(after)))
            order.append(operation)
            if len(order) > len(best):
                best, best_position = order.copy(), after
        base, mask, _, _ = best_position
        stuck, _ = self._ready_operations(base, mask)
        return SearchResult(Verdict.NO, tuple(best), tuple(self.known[index] for index in stuck))

    def _ready_operations(self, base: int, mask: int) -> tuple[list[int], float]:
        """Return the indexes of the pending known operations that no pending operation precedes.

        Also return the earliest end time among them. An operation that starts later cannot be next.
        """
        earliest, indexes = math.inf, []
        starts, ends = self.starts, self.ends
        for index in range(base, len(starts)):
            if starts[index] > earliest:
                break
            if not mask & 1:
                indexes.append(index)
                earliest = min(earliest, ends[index])
            mask >>= 1
        # They are sorted by start, so only those at the end can be too late.
        while starts[indexes[-1]] > earliest:
            indexes.pop()
        return indexes, earliest

    def _successors(self, position: _Position) -> Iterator[tuple[Operation, _Position]]:
        """Yield each operation that may come next, with the position after it.

        Operations with an unknown outcome come last, because they are needed only if no known one
        fits.
        """
        base, mask, taken, state = position
        candidates, earliest = self._ready_operations(base, mask)
        for index in candidates:
            step = self.steps[index]
            if step.fits(state):
                forward = _forward(base, mask | 1 << (index - base))
                yield self.known[index], (*forward, taken, step.after(state))
        for index, operation in enumerate(self.unknown):
            if operation.start > earliest:
                break
            step = self.unknown_steps[index]
            is_taken = (taken >> index) & 1
            if not is_taken and step.fits(state) and step.after(state) != state:
                yield operation, (base, mask, taken | 1 << index, step.after(state))


@dataclass(frozen=True, slots=True)
class _Step:
    """The register state that an operation requires, and the state that it leaves.

    Attributes:
        any_state: whether the operation is valid in every state, as a plain write is.
        equal: whether the state must equal `required`. For a failed cas, it must differ.
        changes: whether the operation sets the state to `written`.
    """

    required: _State = None
    written: _State = None
    any_state: bool = False
    equal: bool = True
    changes: bool = True

    @classmethod
    def from_operation(cls, operation: Operation) -> _Step:
        value = _state(operation.value)
        expected = _state(operation.expected)
        if operation.op == "read":
            return cls(required=value, changes=False)
        if operation.op == "write":
            return cls(written=value, any_state=True)
        return cls(expected, value, equal=operation.ok, changes=operation.ok)

    def fits(self, state: _State) -> bool:
        return self.any_state or (state == self.required) is self.equal

    def after(self, state: _State) -> _State:
        return self.written if self.changes else state


def _is_relevant(operation: Operation) -> bool:
    """Return whether an operation constrains the order. Of failed ones, only a cas does."""
    if operation.serializable:
        return False
    if operation.op == "read":
        return operation.ok and operation.end is not None
    return operation.ok or (operation.op == "cas" and operation.end is not None)


def _state(value: Value) -> _State:
    # Python treats True and 1 as equal, but they are different JSON values.
    if isinstance(value, list):
        return tuple(value)
    return (bool, value) if isinstance(value, bool) else value


def _forward(base: int, mask: int) -> tuple[int, int]:
    """Advance the base past linearized operations, so that equivalent positions compare equal."""
    while mask & 1:
        base, mask = base + 1, mask >> 1
    return base, mask
