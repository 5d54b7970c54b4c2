"""The extended load of a local drill, which uses more of etcd's API than the registers do.

Clients delete keys, send multi-key transactions, use leases, read past revisions and compact.
Every member has watches from the current revision, from past ones and from future ones. None of
this runs on a lab, where constant compaction would disturb the API server's watches.
"""

from __future__ import annotations

import itertools
import random
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import NamedTuple

from labtool.clients.etcd.metrics import START_TIME
from labtool.errors import LabtoolError
from labtool.etcd.drill.checkers.observations import Incident, Observations, Watch
from labtool.etcd.drill.injectors.local import LocalCluster, LocalMember
from labtool.etcd.drill.workloads.background import Background
from labtool.etcd.drill.workloads.store_client import StoreClient, unique_value
from labtool.etcd.drill.workloads.watching import record_watch
from labtool.etcd.drill.workloads.workload import key_prefix

# A watch from this revision must stay silent, even if the drill starts from restored data.
FAR_FUTURE = 10**15
# The prefix of the keys, which every watch covers.
_PREFIX = key_prefix("store")
_CLIENTS, _KEYS, _REQUESTS_PER_MEMBER = 2, 4, 20
_PAUSE_SECONDS, _ERROR_PAUSE_SECONDS = 0.05, 0.2
_COMPACT_SECONDS = 3.0
# The keys change this often. After a deletion without a response, a key may be absent at any time.
_GENERATION_SECONDS = 5
# How many revisions of the clients' own writes to keep for past reads, watches and compactions.
_RECENT = 30
_SHORT_WATCH_SECONDS, _NEAR_FUTURE = 2.0, 20
_TTL_SECONDS = 2
_SNAPSHOTS = "etcd_network_snapshot_receive_success"


class _SnapshotCount(NamedTuple):
    """How many snapshots a member's process had received when its metrics were read."""

    read_at: float
    process_start: float = 0.0
    received: float = 0.0


class StoreWorkload(Background):
    """Runs the clients and watches for the duration of a `with` block."""

    def __init__(self, cluster: LocalCluster) -> None:
        self.cluster, self.observed = cluster, Observations()
        self._target = cluster.target
        self._channels = {}
        for member in cluster.members:
            with self._target.client(member.client_url) as client:
                self._channels[member.name] = client.channel()
                revision = client.status().revision
        # A watch from an earlier revision would make etcd read the history of the user's data.
        self._recent = deque([revision], maxlen=_RECENT)
        self.no_compaction = threading.Lock()  # holding it suspends the periodic compaction
        self._snapshot_counts = {m.name: _SnapshotCount(time.monotonic()) for m in cluster.members}
        watchers = (self._follow, self._watch_briefly, self._watch_future)
        super().__init__(
            [
                *(partial(self._run_client, number) for number in range(_CLIENTS)),
                *(partial(job, member) for member in cluster.members for job in watchers),
                self._compact,
            ]
        )

    def key(self, name: str) -> str:
        """Return a watched key."""
        return f"{_PREFIX}{name}"

    @contextmanager
    def connect(self, member: LocalMember, name: str) -> Iterator[StoreClient]:
        """Open a client whose requests are recorded under a name."""
        with self._target.client(member.client_url) as client:
            yield StoreClient(client, name, self.observed)

    def watch(self, member: LocalMember, watch: Watch, done: Callable[[], bool]) -> None:
        """Run and record a watch until `done` returns True, or its stream ends."""
        self.observed.watches.append(watch)
        record_watch(self._channels[member.name], _PREFIX, watch, done)

    def record_snapshots(self) -> None:
        """Record which members have received a snapshot since the previous call."""
        for member in self.cluster.members:
            with suppress(LabtoolError):
                self.record_snapshots_of(member)

    def record_snapshots_of(self, member: LocalMember) -> None:
        """Record whether one member has received a snapshot since the previous call.

        Raises:
            LabtoolError: the member did not respond.
        """
        with self._target.client(member.client_url) as client:
            asked, metrics = time.monotonic(), client.metrics()
        current = _SnapshotCount(
            read_at=asked,
            process_start=metrics.value(START_TIME) or 0,
            received=metrics.value(_SNAPSHOTS) or 0,
        )
        previous = self._snapshot_counts[member.name]
        restarted = current.process_start != previous.process_start  # which resets the metric
        if current.received > (0 if restarted else previous.received):
            incident = Incident(member.name, start=previous.read_at, end=time.monotonic())
            self.observed.snapshots.append(incident)
        self._snapshot_counts[member.name] = current

    def _run_client(self, number: int) -> None:
        """Start at member `number`, and move to the next after each batch of requests or error."""
        rng = random.Random(number)  # noqa: S311 - not used for security
        for member in itertools.islice(itertools.cycle(self.cluster.members), number, None):
            with suppress(LabtoolError), self.connect(member, f"store-{number}") as client:
                for _ in range(_REQUESTS_PER_MEMBER):
                    if self.pause(_PAUSE_SECONDS):
                        return
                    self._send(client, rng)
            if self.pause(_ERROR_PAUSE_SECONDS):
                return

    def _send(self, client: StoreClient, rng: random.Random) -> None:
        """Send one random request."""
        generation = int(time.monotonic() / _GENERATION_SECONDS)
        keys = [self.key(f"{generation}-{number}") for number in range(_KEYS)]
        first, second, third = rng.sample(keys, 3)
        match rng.choice(("put", "delete", "transaction", "read", "past read", "lease")):
            case "put":
                self._recent.append(client.put(first))
            case "delete":
                self._recent.append(client.delete(first))
            case "transaction":
                self._recent.append(client.transact([first, second], [third]))
            case "read":
                client.record_read(keys)
            case "past read":
                client.record_read(keys, rng.choice(self._recent.copy()))
            case _:
                key = self.key(f"lease-{unique_value()}")
                lease_id, lease = client.lease_key(key, _TTL_SECONDS)
                if rng.choice((True, False)):  # the other leases expire
                    client.revoke(lease_id, lease)
                lease.reads += client.read([key])

    def _compact(self) -> None:
        for member in itertools.cycle(self.cluster.members):
            if self.stopping.wait(_COMPACT_SECONDS):
                return
            with self.no_compaction, suppress(LabtoolError), self.connect(member, "") as client:
                client.compact(self._recent[0])

    def _follow(self, member: LocalMember) -> None:
        """Watch a member throughout the drill, resuming after each interruption."""
        start = self._recent[-1] + 1
        while not self.stopping.is_set():
            start = self._watch_for(member, start, float("inf")).next_revision

    def _watch_future(self, member: LocalMember) -> None:
        while not self.stopping.is_set():
            self._watch_for(member, FAR_FUTURE, float("inf"))

    def _watch_briefly(self, member: LocalMember) -> None:
        """Keep opening watches from a recent revision, the last compacted one, or a coming one."""
        rng = random.Random(member.name)  # noqa: S311 - not used for security
        while not self.stopping.is_set():
            recent = self._recent.copy()
            compacted = self.observed.compactions[-1:]
            start = rng.choice([rng.choice(recent), *compacted, recent[-1] + _NEAR_FUTURE])
            self._watch_for(member, start, _SHORT_WATCH_SECONDS)

    def _watch_for(self, member: LocalMember, start: int, seconds: float) -> Watch:
        watch = Watch(member.name, start)
        deadline = time.monotonic() + seconds
        self.watch(member, watch, lambda: self.stopping.is_set() or time.monotonic() > deadline)
        self.pause(_ERROR_PAUSE_SECONDS)
        return watch
