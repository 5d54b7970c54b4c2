"""What a drill is done on: members of etcd, and what can be done to them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Protocol

from labtool.errors import WaitTimeoutError
from labtool.etcd.drill.registers import Way
from labtool.etcd.drill.sites import Link
from labtool.etcd.drill.timing import Timing
from labtool.etcd.health.observe import ClusterStatus, look
from labtool.etcd.target import Target
from labtool.wait import poll

Block = AbstractContextManager[None]
_POLL_SECONDS = 0.3


class FaultInjector(Protocol):
    """Members, by their names. What a block does to them is undone when it ends."""

    @property
    def target(self) -> Target:
        """How to come to them."""

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all members."""

    @property
    def ways(self) -> Mapping[str, Sequence[Way]]:
        """How clients come to what they read and write, by the way's name: `etcd`, `API`."""

    @property
    def timing(self) -> Timing:
        """The timeouts that they run with."""

    def round_trips(self, links: Sequence[Link], seconds: float) -> list[list[float]]:
        """Measure links for some time; return each one's samples in seconds."""

    def block(self, links: Sequence[Link]) -> Block:
        """Silently withhold the data sent over these directed links."""

    def kill(self, names: Sequence[str]) -> Block:
        """Their processes ended by SIGKILL, and started again."""

    def pause(self, names: Sequence[str]) -> Block:
        """Their processes stopped where they are, and woken up."""

    def partition(self, name: str) -> Block:
        """One that reaches no other member, nor is reached; clients still reach it."""

    def degrade_network(self) -> Block:
        """What members say to each other comes late, by delay or by loss."""

    def throttle_disk(self, name: str) -> Block:
        """One whose disk takes few writes a second.

        Raises:
            UsageError: it has no machine of its own.
        """

    def limit_quota(self, quota: int) -> Block:
        """All of them with a quota of so many bytes, by a restart, as is the way back."""

    def wipe(self, name: str) -> Block:
        """One that is ended, and whose data are gone; it starts with nothing at the end."""

    def corrupt(self, name: str) -> Block:
        """One whose database was overwritten in part while it was ended; whole at the end."""

    def restore(self, snapshot: Path) -> None:
        """Put a snapshot in the place of every member's data: new ids, later revisions."""

    def renew(self) -> None:
        """Renew all server and peer certificates, one member after the other."""


def settled(target: Target, seconds: float) -> ClusterStatus:
    """Wait until every member answers a read that a quorum agreed to.

    Raises:
        WaitTimeoutError: says who doesn't, and why.
    """
    for _ in poll(seconds, every=_POLL_SECONDS):
        sight = look(target)
        late = [s for s in sight.seen if not s.linear.done]
        if not late:
            return sight
    raise WaitTimeoutError(
        f"{', '.join(s.name for s in late)} did not become ready within {seconds:.0f} s",
        cause="\n".join(s.error or s.linear.error for s in late),
        next_step=target.command("status"),
    )
