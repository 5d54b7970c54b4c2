"""The interface through which `labtool etcd drill` injects faults into an etcd cluster.

lab_injector.py implements it for a lab's nodes, and local_injector.py for processes on this host.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Protocol

from labtool.clients.etcd.cluster_status import ClusterStatus
from labtool.clients.etcd.target import Target
from labtool.console import Console
from labtool.etcd.drill.settings.seed import Seed
from labtool.etcd.drill.settings.sites import Link
from labtool.etcd.drill.timing import Timing
from labtool.etcd.drill.workloads.registers import Connector
from labtool.operations.etcd import maintenance

FaultContext = AbstractContextManager[None]
# A static pod takes seconds to come back, and much longer on a busy host.
SETTLE_SECONDS = 120.0
_MAX_SLOWDOWN = 30


class FaultInjector(Protocol):
    """Injects faults into members, given by name. Each context manager reverts on exit."""

    seed: Seed | None  # the user's snapshot, if the members were restored from one
    target: Target  # the cluster's endpoints and credentials
    names: tuple[str, ...]  # the names of all members
    timing: Timing  # the heartbeat interval and election timeout that the members use

    @property
    def connectors(self) -> Mapping[str, Sequence[Connector]]:
        """The connection factories for workload clients, by kind of client (`etcd` or `API`)."""

    @property
    def flags(self) -> Sequence[Mapping[str, str]]:
        """Each member's flags, without leading dashes."""

    def round_trips(self, links: Sequence[Link], seconds: float) -> list[list[float]]:
        """Measure links for some time; return each one's samples in seconds."""

    def block(self, links: Sequence[Link]) -> FaultContext:
        """Silently withhold the data sent over these directed links."""

    def kill(self, names: Sequence[str]) -> FaultContext:
        """Kill the members with SIGKILL, and restart them on exit."""

    def pause(self, names: Sequence[str]) -> FaultContext:
        """Suspend the members' processes, and resume them on exit."""

    def partition(self, name: str) -> FaultContext:
        """Isolate a member from its peers. Clients can still reach it."""

    def degrade_network(self) -> FaultContext:
        """Slow down the traffic between members, with delay or packet loss."""

    def limit_quota(self, quota: int) -> FaultContext:
        """Restart all members with a quota of `quota` bytes, and again without it on exit."""

    def wipe(self, name: str) -> FaultContext:
        """Stop a member and delete its data. It starts empty on exit."""

    def corrupt(self, name: str) -> AbstractContextManager[Callable[[], str]]:
        """Restart a member with an overwritten database, and repair it on exit.

        The context's value is a function that returns what the member has logged since then.
        """

    def restore(self, snapshot: Path) -> None:
        """Restore a snapshot on every member, with new IDs and a bumped revision."""

    def renew(self) -> None:
        """Renew all server and peer certificates, one member at a time."""

    def wait_for_dependents(self, console: Console) -> str:
        """Wait until what depends on the members has recovered too. Return why it has not."""


def url_of(injector: FaultInjector, name: str) -> str:
    """Return a member's client URL."""
    return injector.target.urls[injector.names.index(name)]


def slowdown(target: Target) -> int:
    """Return the multiplier for the pauses between requests.

    It grows faster than the timeouts do. Otherwise, the TLS handshakes of clients that retry can
    take all the CPU time of an emulated member, which then never recovers.
    """
    return min(2 * target.patience * target.patience - 1, _MAX_SLOWDOWN)


def wait_until_ready(target: Target, seconds: float) -> ClusterStatus:
    """Wait until every member serves a linearizable read, and return the cluster's status."""
    return maintenance.wait_for_members(target, seconds, slowdown=slowdown(target))
