"""Finds etcd's leader for a drill's faults, and waits for another member to take over."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress

from labtool.clients.etcd.cluster_status import inspect_cluster
from labtool.errors import LabtoolError
from labtool.etcd.drill.injectors.injector import FaultContext, FaultInjector, slowdown
from labtool.model.spec.quorum import quorum_size
from labtool.wait import poll


class OutageError(LabtoolError):
    """A fault failed, but the cluster may still recover. For example, no member took over."""


class NoEffectError(LabtoolError):
    """A fault did not create the circumstances that it tests. That is not a failure of etcd."""


# A failover may take one election round, and a second one after a split vote.
FAILOVER_ROUNDS = 2
# How long to wait for a majority to take over before giving up.
MAX_ROUNDS = 10
# The smallest cluster that keeps its quorum if one member fails.
FAULT_TOLERANT_SIZE = 3
# Deleting this key adds an entry to the raft log, but no revision that watches would report.
ABSENT_KEY = "labtool-drill-absent"


def leader_of(injector: FaultInjector) -> str:
    """Return the leader's name, waiting for an election if necessary.

    Raises:
        LabtoolError: there is no leader.
    """
    patience = injector.target.patience
    for _ in poll(
        injector.timing.outage_limit(FAILOVER_ROUNDS, patience),
        every=0.2 * slowdown(injector.target),
    ):
        if leader := inspect_cluster(injector.target).leader:
            return leader.name
    raise LabtoolError("etcd has no leader", next_step=injector.target.command("status"))


def followers_of(injector: FaultInjector) -> list[str]:
    """Return the names of all members except the leader."""
    leader = leader_of(injector)
    return [name for name in injector.names if name != leader]


@contextmanager
def hold(block: FaultContext, seconds: float) -> Iterator[None]:
    """Inject a fault and keep it for `seconds` before yielding."""
    with block:
        time.sleep(seconds)
        yield


def on_leader(
    injector: FaultInjector, inject: Callable[[str], FaultContext], seconds: float
) -> FaultContext:
    """Inject a fault into the current leader, and expect another member to take over."""
    leader = leader_of(injector)
    if len(injector.names) < FAULT_TOLERANT_SIZE:  # no election is possible; test the recovery
        return hold(inject(leader), seconds)
    return failover(injector, [leader], inject(leader), seconds)


@contextmanager
def failover(
    injector: FaultInjector, lost: Sequence[str], block: FaultContext, seconds: float
) -> Iterator[None]:
    """Keep a fault for at least `seconds`, and until another member leads and commits a write.

    Raises:
        OutageError: no remaining member took over.
    """
    target, size = injector.target, len(injector.names)
    urls = [url for name, url in zip(injector.names, target.urls, strict=True) if name not in lost]
    majority_remains = len(urls) >= quorum_size(size)
    timeout = injector.timing.outage_limit(
        MAX_ROUNDS if majority_remains else FAILOVER_ROUNDS, target.patience
    )
    with block:
        end = time.monotonic() + seconds
        for _ in poll(timeout, every=0.3 * slowdown(target)):
            if any(_commits_write(injector, url) for url in urls):
                break
        else:
            raise OutageError(
                f"no new leader committed a write within {timeout:.0f} s: {len(urls)} of {size} "
                f"members remain, and a quorum is {quorum_size(size)}"
            )
        time.sleep(max(end - time.monotonic(), 0))
        yield


def _commits_write(injector: FaultInjector, url: str) -> bool:
    with suppress(LabtoolError), injector.target.client(url) as client:
        if client.status().is_leader:
            client.delete(ABSENT_KEY)
            return True
    return False
