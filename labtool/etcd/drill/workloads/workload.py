"""The load for `labtool etcd drill`: clients that read and write keys, recording each operation.

Most keys hold a number. One holds a list that clients append to with compare-and-swap, so a lost or
duplicated write stays visible in it. The recorded history has the format that
docs/etcd/linearizability.md describes.
"""

from __future__ import annotations

import itertools
import random
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from labtool.clients.etcd.etcd_errors import NotAppliedError
from labtool.errors import LabtoolError
from labtool.etcd.drill.checkers.history import Operation, Value
from labtool.etcd.drill.workloads.background import Background
from labtool.etcd.drill.workloads.registers import Connector, ReadResult, Registers

# The prefix of all keys and ConfigMaps that a drill writes.
_PREFIX = "labtool-drill-"
# The pause between a client's requests. The search cost grows with the number of concurrent ones.
_REQUEST_PAUSE_SECONDS = 0.02
# After this many requests, a client moves to the next member, which tests that members agree.
_REQUESTS_PER_MEMBER = 20
# At this length the list starts again from empty, because every append sends and records all of it.
_MAX_LIST_LENGTH = 100
# The pause after an error, before the client tries the next member.
_ERROR_PAUSE_SECONDS = 0.1


def key_prefix(client_kind: str) -> str:
    """Return the prefix of the keys of one kind of client, `etcd` or `API`."""
    return f"{_PREFIX}{client_kind.lower()}-"


class Workload(Background):
    """Runs clients, each with one request in flight, for the duration of a `with` block.

    Args:
        connectors: connection factories, which each client cycles through.
        name: the kind of client, which prefixes the keys and the client IDs in the history.
        clients, keys: the number of clients and of numeric keys.
        slowdown: multiplies the pauses between requests.
    """

    def __init__(
        self,
        connectors: Sequence[Connector],
        name: str,
        *,
        clients: int = 8,
        keys: int = 5,
        slowdown: int = 1,
    ) -> None:
        self._slowdown = slowdown
        self._connectors = connectors
        self._name = name
        self._list_key = f"{key_prefix(name)}list"
        self.keys = [*(f"{key_prefix(name)}{i}" for i in range(keys)), self._list_key]
        self._values = itertools.count(1)
        super().__init__(
            # not used for security
            [partial(self._run, i, random.Random(i)) for i in range(clients)]  # noqa: S311
        )
        self.operations: list[Operation] = []
        # The time.monotonic() value at which each successful write returned.
        self.acknowledged: list[float] = []

    def clear(self) -> None:
        """Delete the keys, including any left by an earlier workload. Requires a quorum.

        Raises:
            LabtoolError: the cluster did not respond.
        """
        with self._connectors[0]() as registers:
            for key in self.keys:
                registers.delete(key)

    def final_reads(self) -> None:
        """Read every key one last time. Requires a quorum.

        Raises:
            LabtoolError: the cluster did not respond.
        """
        with self._connectors[0]() as registers:
            for key in self.keys:
                self._read(registers, f"{self._name}-end", key)

    def _run(self, number: int, rng: random.Random) -> None:
        """Run one client, which moves to the next member after each batch or error."""
        first = number % len(self._connectors)
        connectors = itertools.cycle([*self._connectors[first:], *self._connectors[:first]])
        while not self.stopping.is_set():
            with next(connectors)() as registers, suppress(LabtoolError):
                self._send_batch(registers, f"{self._name}-{number}", rng)
                continue
            self.pause(_ERROR_PAUSE_SECONDS * self._slowdown)

    def _send_batch(self, registers: Registers, client: str, rng: random.Random) -> None:
        """Send a batch of random requests, stopping at the first failure."""
        # The last read of each key, which a compare-and-swap ("cas") compares with.
        known: dict[str, ReadResult] = {}
        for _ in range(_REQUESTS_PER_MEMBER):
            if self.stopping.is_set():
                return
            key = rng.choice(self.keys)
            if key == self._list_key:
                self._append(registers, client)
            elif (kind := rng.choice(("read", "write", "cas"))) == "read":
                known[key] = self._read(registers, client, key)
            else:
                expected = known.get(key, ReadResult(None, 0)) if kind == "cas" else None
                self._write(registers, client, key, next(self._values), expected)
            self.pause(_REQUEST_PAUSE_SECONDS * self._slowdown)

    def _read(self, registers: Registers, client: str, key: str) -> ReadResult:
        start = time.monotonic()
        result = registers.read(key)
        self.operations.append(
            Operation(
                client=client,
                op="read",
                key=key,
                value=result.value,
                start=start,
                end=time.monotonic(),
                revision=result.revision,
                header=result.header,
            )
        )
        return result

    def _append(self, registers: Registers, client: str) -> None:
        known = self._read(registers, client, self._list_key)
        current = known.value if isinstance(known.value, list) else []
        appended = [*(current if len(current) < _MAX_LIST_LENGTH else []), next(self._values)]
        self._write(registers, client, self._list_key, appended, known)

    def _write(
        self, registers: Registers, client: str, key: str, value: Value, known: ReadResult | None
    ) -> None:
        """Write a key, or compare-and-swap it with `known` if given, and record the operation.

        Raises:
            LabtoolError: the request failed. It is recorded with an unknown outcome, unless it
                definitely had no effect.
        """
        pending = Operation(
            client=client,
            op="cas" if known else "write",
            key=key,
            value=value,
            expected=known.value if known else None,
            start=time.monotonic(),
        )
        try:
            result = registers.swap(key, known, value) if known else registers.write(key, value)
        except NotAppliedError:
            raise
        except LabtoolError:
            self.operations.append(pending)
            raise
        completed = pending.model_copy(
            update={
                "end": time.monotonic(),
                "ok": result.succeeded,
                "revision": result.revision,
                "header": result.header,
            }
        )
        if completed.ok:
            self.acknowledged.append(completed.returned)
        self.operations.append(completed)
