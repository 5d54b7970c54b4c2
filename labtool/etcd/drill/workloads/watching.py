"""Records etcd watches during `labtool etcd drill`, for the checks in watch_checks.py."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Self

from labtool.clients.etcd.client import prefix_range
from labtool.clients.etcd.responses import WatchResponse, revision_of
from labtool.clients.etcd.target import Target
from labtool.errors import LabtoolError
from labtool.etcd.drill.checkers.observations import Watch
from labtool.etcd.drill.injectors.injector import slowdown
from labtool.etcd.drill.workloads.background import Background

if TYPE_CHECKING:
    from labtool.clients.etcd.grpc_channel import Channel

_PAUSE_SECONDS = 0.1
_PROGRESS_SECONDS = 0.5


class Watcher(Background):
    """Watches all keys with a prefix during a `with` block, moving to the next member on errors.

    It resumes from the next revision, so together its streams must report every write that was not
    compacted first. It uses the JSON gateway, which is also reachable on a lab behind a tunnel.

    Attributes:
        watches: one record for each stream.
    """

    def __init__(self, target: Target, names: Sequence[str], prefix: str) -> None:
        self._target, self._names, self._prefix = target, names, prefix
        super().__init__([self._run])
        self.watches: list[Watch] = []

    def __enter__(self) -> Self:
        with self._target.client(self._target.urls[0]) as client:
            first = revision_of(client.range(self._prefix)) + 1
        # This empty record tells `_run` the revision to start from.
        self.watches.append(Watch(self._names[0], first))
        return super().__enter__()

    def finish(self, revision: int, seconds: float) -> None:
        """Stop at a revision, or after `seconds` without an event. Events up to it are then due."""
        reached, deadline = 0, float("inf")
        while reached <= revision and time.monotonic() < deadline:
            if (next_revision := self.watches[-1].next_revision) > reached:
                reached, deadline = next_revision, time.monotonic() + seconds
            time.sleep(_PAUSE_SECONDS)
        self.__exit__()
        # With this empty record, the checks report any events that never arrived.
        last = self.watches[-1]
        self.watches.append(Watch(last.member, last.next_revision, must_reach=revision))

    def _run(self) -> None:
        for name, url in itertools.cycle(zip(self._names, self._target.urls, strict=True)):
            watch = Watch(name, self.watches[-1].next_revision, time.monotonic())
            self.watches.append(watch)
            with suppress(LabtoolError), self._target.client(url) as client:
                for response in client.watch(self._prefix, watch.start):
                    watch.responses.append(response)
                    if self.stopping.is_set():
                        break
            watch.closed = time.monotonic()
            if self.stopping.wait(_PAUSE_SECONDS * slowdown(self._target)):
                return


def record_watch(channel: Channel, prefix: str, watch: Watch, done: Callable[[], bool]) -> None:
    """Run a watch that requests previous values and progress notifications, and fill its record.

    It ends if the stream fails, etcd cancels the watch, or `done` returns True. That is called
    several times a second, even if the member is silent.
    """
    options = {"start_revision": str(watch.start), "prev_kv": True, "progress_notify": True}
    watch.opened, progress_due = time.monotonic(), 0.0
    with suppress(LabtoolError), channel.open("watch") as call:
        call.send({"create_request": {**prefix_range(prefix), **options}})
        canceled = False
        while not (canceled or call.ended or done()):
            if time.monotonic() > progress_due:
                call.send({"progress_request": {}})
                progress_due = time.monotonic() + _PROGRESS_SECONDS
            with suppress(TimeoutError):  # the member was silent; the call remains usable
                for response in map(WatchResponse.read, call.receive(_PROGRESS_SECONDS)):
                    watch.responses.append(response)
                    if canceled := response.canceled:
                        break
    watch.closed = time.monotonic()
