"""Measures whether a fault slowed down a member, for faults that a sound cluster hides."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress

from labtool.clients.etcd.client import encode
from labtool.clients.etcd.cluster_status import READ_KEY
from labtool.clients.etcd.metrics import Metrics
from labtool.errors import LabtoolError
from labtool.etcd.drill.failover import NoEffectError
from labtool.etcd.drill.injectors.injector import (
    SETTLE_SECONDS,
    FaultContext,
    FaultInjector,
    slowdown,
    url_of,
    wait_until_ready,
)

_SYNCS = ("etcd_disk_wal_fsync_duration_seconds", "etcd_disk_backend_commit_duration_seconds")
# A sync takes 100 ms or more on a throttled disk. This is the next lower bucket of etcd's metrics.
_SLOW_SYNC_SECONDS = 0.064
# The shortest round trip on a delayed link. A lost packet costs more.
_SLOW_READ_SECONDS = 0.05
_READ_TIMEOUT_SECONDS = 1
# An affected member waits all the time, but the measurements only prove about half of that.
_SLOW_SHARE = 0.2


@contextmanager
def slowing_reads(
    injector: FaultInjector, name: str, block: FaultContext, seconds: float
) -> Iterator[None]:
    """Keep a network fault for `seconds`, while timing a member's linearizable reads.

    Each of them needs a round trip to the leader, and none needs the disk.

    Raises:
        NoEffectError: the reads stayed fast.
    """
    pause = _SLOW_READ_SECONDS * slowdown(injector.target)
    slow_seconds = 0.0
    with block, injector.target.client(url_of(injector, name)) as client:
        end = time.monotonic() + seconds
        while (start := time.monotonic()) < end:
            with suppress(LabtoolError):
                client.call("kv/range", {"key": encode(READ_KEY)}, seconds=_READ_TIMEOUT_SECONDS)
            if (duration := time.monotonic() - start) >= _SLOW_READ_SECONDS:
                slow_seconds += duration + pause  # the read is a sample of this period
            time.sleep(pause)
        yield
    if slow_seconds < _SLOW_SHARE * seconds:
        raise NoEffectError(f"{name} still served linearizable reads without delay")


@contextmanager
def slowing_syncs(
    injector: FaultInjector,
    members: Sequence[str],
    throttle: Callable[[str], FaultContext],
    seconds: float,
) -> Iterator[None]:
    """Throttle the disk of one member after another, each for `seconds`.

    Raises:
        NoEffectError: a member's metrics show that its disk stayed fast.
    """
    unaffected = []
    for name in members:
        before = _metrics(injector, name)
        with throttle(name):
            time.sleep(seconds)
        if _slow_sync_seconds(_metrics(injector, name).since(before)) < _SLOW_SHARE * seconds:
            unaffected.append(name)
    if unaffected:
        raise NoEffectError(
            f"the I/O limit did not slow down the writes of {' and '.join(unaffected)}"
        )
    yield


def _metrics(injector: FaultInjector, name: str) -> Metrics:
    """Return a member's metrics, once it has finished the syncs that were held up."""
    target = injector.target
    wait_until_ready(target, SETTLE_SECONDS * target.patience)
    with target.client(url_of(injector, name)) as client:
        return client.metrics()


def _slow_sync_seconds(metrics: Metrics) -> float:
    """Return a lower bound on the time spent in slow syncs.

    Each bucket's bound is twice the previous one, so a sync that exceeds it counts for half more.
    """
    return sum(
        (metrics.count(name) - faster) * float(bound) / 2
        for name in _SYNCS
        for bound, faster in metrics.by_label(f"{name}_bucket", "le").items()
        if _SLOW_SYNC_SECONDS <= float(bound) < math.inf
    )
