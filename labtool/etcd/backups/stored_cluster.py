"""Finds the Kubernetes cluster that an etcd stores, whatever its API servers' --etcd-prefix."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import PurePosixPath

from labtool.clients.etcd.client import Client, encode, prefix_range

_UID = re.compile(rb"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
# The limit keeps the search short in an etcd whose keys have no common directories.
_DIRECTORIES = 50


@dataclass(frozen=True, slots=True)
class StoredCluster:
    """A Kubernetes cluster.

    Attributes:
        uid: that of the namespace kube-system, or empty if the namespace is encrypted.
        api_servers: how many have recently renewed their lease.
    """

    uid: bytes
    api_servers: int


def find(client: Client) -> StoredCluster | None:
    """Return the cluster below /registry, or else the first one below another prefix, if any."""
    for prefix in _prefixes(client):
        if namespace := client.get(str(prefix / "namespaces/kube-system"), serializable=True):
            uid = _UID.search(namespace)
            leases = _keys(client, prefix_range(f"{prefix / 'masterleases'}/"), 100)
            return StoredCluster(uid[0] if uid else b"", len(leases))
    return None


def _prefixes(client: Client) -> Iterator[PurePosixPath]:
    """Yield the default prefix, then the ancestors of the first key in each top-level directory."""
    yield PurePosixPath("/registry")
    remaining = prefix_range("/")
    for _ in range(_DIRECTORIES):
        if not (keys := _keys(client, remaining, 1)):
            return
        yield from PurePosixPath(keys[0]).parents
        directory, slash, _ = keys[0][1:].partition("/")
        # "0" is the character after "/".
        remaining["key"] = encode(f"/{directory}0" if slash else f"/{directory}\0")


def _keys(client: Client, key_range: dict[str, str], limit: int) -> list[str]:
    request = {**key_range, "limit": limit, "keys_only": True, "serializable": True}
    rows = client.call("kv/range", request).get("kvs", ())
    return [base64.b64decode(row["key"]).decode(errors="replace") for row in rows]
