"""Compares the members' data by its hash."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Mapping

from labtool.clients.etcd.cluster_status import ClusterStatus, MemberStatus, inspect_cluster
from labtool.clients.etcd.quorum import quorum
from labtool.clients.etcd.responses import Hash
from labtool.clients.etcd.target import Target
from labtool.errors import LabtoolError

_TRIES = 3
_RETRY_SECONDS = 1.0


def hashes(cluster: ClusterStatus) -> dict[str, Hash | str]:
    """Return each member's hash at the newest revision that all have, retrying on compaction."""
    results: dict[str, Hash | str] = {}
    for _ in range(_TRIES):
        revision = min((status.revision for status in cluster.statuses), default=0)
        # One member at a time, so that a quorum is never busy hashing.
        results = {s.name: _hash(cluster.target, revision, s) for s in cluster.responding}
        values = [h for h in results.values() if isinstance(h, Hash)]
        compacted_away = any(
            isinstance(h, str) and "required revision" in h for h in results.values()
        )
        retry = compacted_away or (cluster.target.routable and len(values) < len(results))
        if not retry and len({h.compacted for h in values}) <= 1:
            return results
        time.sleep(_RETRY_SECONDS)
        cluster = inspect_cluster(cluster.target)
    return results


def _hash(target: Target, revision: int, member: MemberStatus) -> Hash | str:
    with target.client(member.url) as client:
        try:
            return client.hash_kv(revision)
        except LabtoolError as error:
            return error.what


def outvoted(cluster: ClusterStatus, results: Mapping[str, Hash | str]) -> list[str]:
    """Return the members whose hash differs from one that a quorum of their cluster shares."""
    reported = {name: result for name, result in results.items() if isinstance(result, Hash)}
    if cluster.foreign or not reported:
        return []
    usual, count = Counter((h.compacted, h.value) for h in reported.values()).most_common(1)[0]
    if count < quorum(cluster).needed:
        return []
    compacted, value = usual
    return [name for name, h in reported.items() if h.compacted == compacted and h.value != value]
