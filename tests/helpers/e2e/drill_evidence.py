"""Collects etcd's own logs, metrics and certificates during a default drill, and checks them.

Each `assert_` function proves that one fault happened, without using the drill's report.
"""

from __future__ import annotations

import json
import re
import socket
import ssl
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from http.client import HTTPException, HTTPSConnection
from itertools import pairwise
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from labtool.clients.etcd.metrics import START_TIME, Metrics

REVISION = "etcd_debugging_mvcc_current_revision"
SYNCS = ("etcd_disk_wal_fsync_duration_seconds", "etcd_disk_backend_commit_duration_seconds")
_METRICS = ("etcd_server_id", START_TIME, REVISION, *SYNCS)
# A restore adds a billion to the revision. No drill writes a tenth of that.
_JUMP = 100_000_000
_TIMEOUT_SECONDS = 2


@dataclass(frozen=True)
class Sample:
    """A member's metrics, and the certificates of its client and peer ports, at one moment."""

    metrics: Metrics
    certificates: tuple[bytes, bytes]

    @property
    def member_id(self) -> str:
        """The member's ID in hexadecimal."""
        return next(iter(self.metrics.by_label("etcd_server_id", "server_id")))

    def same_process(self, other: Sample) -> bool:
        """Return whether the member did not restart between the two samples."""
        return abs(self.metrics.value(START_TIME) - other.metrics.value(START_TIME)) <= 1


@dataclass
class Evidence:
    """The drill's report, and each member's log lines and samples in chronological order."""

    report: dict[str, Any] = field(default_factory=dict)
    logs: dict[str, list[str]] = field(default_factory=dict)
    samples: dict[str, list[Sample]] = field(default_factory=lambda: defaultdict(list))

    def events(self, member: str, *messages: str) -> list[dict[str, Any]]:
        """Return the entries of a member's log that have one of these messages."""
        wanted = [f'"msg":"{message}"' for message in messages]
        lines = (line for line in self.logs[member] if any(text in line for text in wanted))
        return [json.loads(line) for line in lines]

    def before_restore(self, member: str) -> list[Sample]:
        """Return a member's samples from before X12."""
        samples = self.samples[member]
        limit = samples[0].metrics.value(REVISION) + _JUMP
        return [sample for sample in samples if sample.metrics.value(REVISION) < limit]

    def after_renewal(self, member: str) -> list[Sample]:
        """Return a member's samples from between X13 and X12."""
        samples = self.before_restore(member)
        return [sample for sample in samples if sample.certificates == samples[-1].certificates]


def tls_context(ca: Path, cert: Path, key: Path) -> ssl.SSLContext:
    """Return the TLS context of an etcd client."""
    context = ssl.create_default_context(cafile=ca)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.load_cert_chain(cert, key)
    return context


def sample(client_url: str, peer_url: str, context: ssl.SSLContext) -> Sample:
    """Query a member."""
    client, peer = urlsplit(client_url), urlsplit(peer_url)
    options = {"timeout": _TIMEOUT_SECONDS, "context": context}
    with closing(HTTPSConnection(client.hostname, client.port, **options)) as connection:
        connection.request("GET", "/metrics")
        server_certificate = connection.sock.getpeercert(binary_form=True)
        lines = connection.getresponse().read().decode().splitlines()
    with (
        socket.create_connection((peer.hostname, peer.port), _TIMEOUT_SECONDS) as plain,
        context.wrap_socket(plain, server_hostname=peer.hostname) as secure,
    ):
        peer_certificate = secure.getpeercert(binary_form=True)
    metrics = Metrics.parse("\n".join(line for line in lines if line.startswith(_METRICS)))
    if not metrics.value("etcd_server_id"):
        raise HTTPException(f"{client_url} has not finished starting")
    return Sample(metrics, (server_certificate, peer_certificate))


@contextmanager
def sampling(queries: Mapping[str, Callable[[], Sample]]) -> Iterator[Evidence]:
    """Query each member once a second. A member that is down yields no sample."""
    evidence, stop = Evidence(), threading.Event()

    def repeat(member: str) -> None:
        while not stop.wait(1):
            with suppress(OSError, HTTPException):
                evidence.samples[member].append(queries[member]())

    threads = [threading.Thread(target=repeat, args=(member,)) for member in queries]
    for thread in threads:
        thread.start()
    try:
        yield evidence
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def assert_passed(evidence: Evidence, *faults: str) -> None:
    """Assert that the drill ran these faults, and reports that each had an effect and passed."""
    results = {f["fault"]: f["error"] or f["no_effect"] for f in evidence.report["faults"]}
    assert {fault: results.get(fault, "not run") for fault in faults} == dict.fromkeys(faults, "")


def assert_compacted_and_defragmented(evidence: Evidence) -> None:
    """X9: each member compacted and defragmented once more, after the restart that ends X8.

    A follower may finish the compaction after it has been defragmented.
    """
    messages = (
        "starting etcd server",
        "finished scheduled compaction",
        "finished defragmenting directory",
    )
    for member in evidence.logs:
        # One letter for each event: s(tart), c(ompaction) or d(efragmentation).
        order = "".join("scd"[messages.index(e["msg"])] for e in evidence.events(member, *messages))
        assert re.fullmatch("[sc]*dc*s[sc]*(cd|dc)[sc]*", order), f"{member}: {order}"


def assert_one_member_replaced(evidence: Evidence) -> None:
    """X10: one member got a new ID, and the others saw it leave and rejoin as a learner."""
    ids = {
        member: [*dict.fromkeys(sample.member_id for sample in evidence.before_restore(member))]
        for member in evidence.logs
    }
    assert sorted(map(len, ids.values())) == [1, 1, 2], ids
    old, new = max(ids.values(), key=len)
    for member in (member for member in ids if len(ids[member]) == 1):
        removed = evidence.events(member, "removed member")
        assert old in {event["removed-remote-peer-id"] for event in removed}
        added = evidence.events(member, "added member")
        assert new in {e["added-peer-id"] for e in added if e["added-peer-is-learner"]}
        assert new in {e["promoted-member-id"] for e in evidence.events(member, "promote member")}


def assert_one_member_crashed_on_its_database(evidence: Evidence) -> None:
    """X11: one member panicked in bbolt, and served clients again before the restore."""
    crashes = {
        member: [at for at, line in enumerate(lines) if line.startswith("go.etcd.io/bbolt")]
        for member, lines in evidence.logs.items()
    }
    crashed = [member for member in crashes if crashes[member]]
    assert len(crashed) == 1, crashed
    later = "\n".join(evidence.logs[crashed[0]][crashes[crashed[0]][-1] :])
    assert later.count('"msg":"published local member to cluster through raft"') >= 2


def assert_restored_as_a_new_cluster(evidence: Evidence) -> None:
    """X12: each member last started with new IDs, and with a bumped and compacted revision."""
    cluster_ids = set()
    for member in evidence.logs:
        earlier = evidence.before_restore(member)
        first, *_, last = evidence.events(member, "restarting local member")
        assert last["cluster-id"] != first["cluster-id"]
        assert last["local-member-id"] not in {sample.member_id for sample in earlier}
        cluster_ids.add(last["cluster-id"])
        compacted = evidence.events(member, "resume scheduled compaction")[-1]
        old_revision = earlier[-1].metrics.value(REVISION)
        assert compacted["scheduled-compact-revision"] > old_revision + _JUMP
    assert len(cluster_ids) == 1


def assert_certificates_changed_without_restart(evidence: Evidence) -> None:
    """X13: on both ports of each member, one process served first one certificate, then another."""
    for member in evidence.logs:
        for port in range(2):
            changes = [
                before.same_process(after)
                for before, after in pairwise(evidence.samples[member])
                if before.certificates[port] != after.certificates[port]
            ]
            assert changes == [True], (member, port)


def slow_sync_seconds(evidence: Evidence, member: str) -> float:
    """Return the most time that syncs above 64 ms took within eight samples, after X13.

    Each sync counts with the lower bound of its bucket.
    """

    def seconds(metrics: Metrics) -> float:
        total = 0.0
        for name in SYNCS:
            buckets = metrics.by_label(f"{name}_bucket", "le")
            slow = sorted((float(le), n) for le, n in buckets.items() if float(le) >= 0.064)
            total += sum(bound * (above - below) for (bound, below), (_, above) in pairwise(slow))
        return total

    samples = evidence.after_renewal(member)
    return max(
        seconds(samples[at : at + 8][-1].metrics.since(first.metrics))
        for at, first in enumerate(samples)
    )


# The evidence for the faults that run both locally and on a lab.
CHECKS = {
    "X9": assert_compacted_and_defragmented,
    "X10": assert_one_member_replaced,
    "X11": assert_one_member_crashed_on_its_database,
    "X12": assert_restored_as_a_new_cluster,
    "X13": assert_certificates_changed_without_restart,
}
