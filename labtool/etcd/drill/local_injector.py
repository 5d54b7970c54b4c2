"""Members that are bare processes, as a drill has them."""

from __future__ import annotations

import os
import shutil
import signal
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from itertools import permutations
from pathlib import Path

from labtool.errors import UsageError
from labtool.etcd import programs, settings
from labtool.etcd.backup.restore_state import BUMP
from labtool.etcd.drill.local import LocalCluster, LocalMember, lay_leaf, leaf_of
from labtool.etcd.drill.registers import Way, ways_to_etcd
from labtool.etcd.drill.shaper import Shape
from labtool.etcd.drill.sites import Link
from labtool.etcd.drill.timing import Timing
from labtool.etcd.target import Target
from labtool.process import run

# As etcd's own robustness tests have it (tests/robustness/failpoint).
_DELAY_SECONDS, _JITTER_SECONDS = 0.075, 0.05
_JOINS = "--initial-cluster-state=existing"
# The two pages from which a database is opened.
_KEPT_BYTES = 8192


class LocalInjector:
    """The members of one cluster on loopback; links between them lead through proxies."""

    def __init__(self, cluster: LocalCluster, shapes: Mapping[Link, Shape] | None = None) -> None:
        self.cluster = cluster
        self.timing = Timing.of(settings.from_arguments(cluster.members[0].flags))
        self._shapes = shapes or {}
        cluster.links.shape(self._shapes)

    @property
    def target(self) -> Target:
        """How to come to them."""
        return self.cluster.target

    @property
    def names(self) -> tuple[str, ...]:
        """The members' names."""
        return tuple(m.name for m in self.cluster.members)

    @property
    def ways(self) -> dict[str, list[Way]]:
        """To their keys alone."""
        return {"etcd": ways_to_etcd(self.target.client, self.target.urls)}

    @contextmanager
    def kill(self, names: Sequence[str]) -> Iterator[None]:
        """Some processes ended, and started again."""
        for member in self._named(names):
            member.kill()
        try:
            yield
        finally:
            for member in self._named(names):
                member.start()

    @contextmanager
    def pause(self, names: Sequence[str]) -> Iterator[None]:
        """Some processes stopped where they are."""
        for member in self._named(names):
            member.signal(signal.SIGSTOP)
        try:
            yield
        finally:
            for member in self._named(names):
                member.signal(signal.SIGCONT)

    @contextmanager
    def partition(self, name: str) -> Iterator[None]:
        """One without links to the others."""
        self.cluster.links.cut(self.cluster.links.around(name))
        try:
            yield
        finally:
            self.cluster.links.cut(frozenset())

    def round_trips(self, links: Sequence[Link], seconds: float) -> list[list[float]]:
        """Measure through the proxies."""
        return self.cluster.links.round_trips(links, seconds)

    @contextmanager
    def block(self, links: Sequence[Link]) -> Iterator[None]:
        """Withhold data in the proxies."""
        self.cluster.links.block(links)
        try:
            yield
        finally:
            self.cluster.links.block([])

    @contextmanager
    def degrade_network(self) -> Iterator[None]:
        """Add delay to every link."""
        slower = {}
        for link in permutations(self.names, 2):
            delay, jitter, loss = self._shapes.get(link, Shape())
            slower[link] = Shape(delay + _DELAY_SECONDS, jitter + _JITTER_SECONDS, loss)
        self.cluster.links.shape(slower)
        try:
            yield
        finally:
            self.cluster.links.shape(self._shapes)

    def throttle_disk(self, name: str) -> AbstractContextManager[None]:
        """Not possible with processes on this host.

        Raises:
            UsageError: all of them share this machine's disk.
        """
        raise UsageError(
            f"cannot throttle the disk of the local member {name}",
            next_step="labtool etcd drill LAB X14",
        )

    @contextmanager
    def limit_quota(self, quota: int) -> Iterator[None]:
        """All with another quota; of a flag that is given twice the last counts."""
        flag = f"--quota-backend-bytes={quota}"
        for member in self.cluster.members:
            member.stop()
            member.flags.append(flag)
            member.start()
        try:
            yield
        finally:
            for member in self.cluster.members:
                member.stop()
                member.flags.remove(flag)
                member.start()

    @contextmanager
    def wipe(self, name: str) -> Iterator[None]:
        """One without data, which must get them from the others."""
        (member,) = self._named([name])
        member.kill()
        shutil.rmtree(member.data)
        if _JOINS not in member.flags:
            member.flags.append(_JOINS)
        try:
            yield
        finally:
            member.start()

    @contextmanager
    def corrupt(self, name: str) -> Iterator[None]:
        """One whose database is no database any more."""
        (member,) = self._named([name])
        member.kill()
        database = member.data / "member" / "snap" / "db"
        whole = database.read_bytes()
        database.write_bytes(whole[:_KEPT_BYTES] + os.urandom(len(whole) - _KEPT_BYTES))
        member.start()
        try:
            yield
        finally:
            member.kill()
            database.write_bytes(whole)
            member.start()

    def restore(self, snapshot: Path) -> None:
        """All ended, each given data of its own by etcdutl, all started."""
        members, token = self.cluster.members, f"restored-{time.time_ns()}"
        peers = ",".join(f"{m.name}={m.peer_url}" for m in members)
        for member in members:
            member.stop()
        for member in members:
            shutil.rmtree(member.data)
            words = ["snapshot", "restore", str(snapshot), f"--data-dir={member.data}",
                     f"--name={member.name}", f"--initial-cluster={peers}",
                     f"--initial-advertise-peer-urls={member.peer_url}",
                     f"--initial-cluster-token={token}",
                     f"--bump-revision={BUMP}", "--mark-compacted"]  # fmt: skip
            own = member.program.with_name("etcdutl")
            run([own if own.exists() else programs.find().etcdutl, *words])
        for member in members:
            member.start()
        self.cluster.wait()

    def renew(self) -> None:
        """A new leaf for each use."""
        for member in self.cluster.members:
            for use in ("server", "peer"):
                lay_leaf(member.folder / use, self.cluster.authority, leaf_of(use))

    def _named(self, names: Sequence[str]) -> list[LocalMember]:
        return [m for m in self.cluster.members if m.name in names]
