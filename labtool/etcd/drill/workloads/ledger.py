"""Finds out exactly which acknowledged writes a fault of `labtool etcd drill` lost.

The workload's clients overwrite a few keys, so their history proves a loss but cannot list it. The
ledger writes each of its keys only once.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Sequence
from contextlib import suppress

from labtool.clients.etcd.client import Client, prefix_range
from labtool.clients.etcd.responses import decode
from labtool.clients.etcd.target import Target
from labtool.errors import LabtoolError
from labtool.etcd.drill.checkers.history import Operation
from labtool.etcd.drill.workloads.background import Background
from labtool.etcd.drill.workloads.workload import key_prefix
from labtool.model import Json

PREFIX = key_prefix("ledger")
_PAUSE_SECONDS = 0.05


class DataLossError(LabtoolError):
    """Acknowledged writes are missing, or a member cannot read its data.

    Attributes:
        lost: the writes that are missing, or all of them if no member can be read.
    """

    def __init__(
        self, what: str, lost: Sequence[Operation], *, cause: str = "", next_step: str = ""
    ) -> None:
        super().__init__(what, cause=cause, next_step=next_step)
        self.lost = tuple(lost)


class Ledger(Background):
    """Writes one new key after another for the duration of a `with` block.

    Attributes:
        acknowledged: the writes that etcd acknowledged, in order.
    """

    def __init__(self, target: Target) -> None:
        self._target = target
        super().__init__([self._run])
        self.acknowledged: list[Operation] = []

    def missing(self, url: str) -> list[Operation]:
        """Return the acknowledged writes that a linearizable read through a member lacks.

        Raises:
            LabtoolError: the member did not respond.
        """
        rows = self._call(url, "kv/range", keys_only=True).get("kvs", ())
        # If `clear` was lost too, the keys of an earlier ledger are back, with older revisions.
        revisions = {decode(row["key"]): int(row["mod_revision"]) for row in rows}
        return [w for w in self.acknowledged if revisions.get(w.key, -1) < (w.revision or 0)]

    def clear(self, url: str) -> None:
        """Delete the keys, including any left by an earlier drill.

        Raises:
            LabtoolError: the member did not respond.
        """
        self._call(url, "kv/deleterange")

    def _call(self, url: str, name: str, **options: bool) -> Json:
        with self._target.client(url) as client:
            return client.call(name, {**prefix_range(PREFIX), **options})

    def _run(self) -> None:
        """Write through one member until a request fails, then move to the next member."""
        numbers = itertools.count(1)
        for url in itertools.cycle(self._target.urls):
            with suppress(LabtoolError), self._target.client(url) as client:
                while not self.pause(_PAUSE_SECONDS):  # true once the ledger is stopping
                    self.acknowledged.append(_write(client, next(numbers)))
            if self.stopping.is_set():
                return


def _write(client: Client, number: int) -> Operation:
    start = time.monotonic()
    key = f"{PREFIX}{number}"
    revision = client.put(key, str(number))
    return Operation(
        client="ledger",
        op="write",
        key=key,
        value=number,
        start=start,
        end=time.monotonic(),
        revision=revision,
    )
