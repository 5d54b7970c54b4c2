"""Finds the Kubernetes cluster that an etcd stores, whatever its API servers' --etcd-prefix."""

from __future__ import annotations

import base64
import re
from dataclasses import dataclass
from pathlib import PurePosixPath

from labtool.clients.etcd.client import Client, prefix_range

_UID = re.compile(rb"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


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
    """Return the cluster below /registry, or else the one that owns the first key, if any."""
    ancestors = [path for key in _keys(client, "/", 1) for path in PurePosixPath(key).parents]
    for prefix in (PurePosixPath("/registry"), *ancestors):
        if namespace := client.get(str(prefix / "namespaces/kube-system"), serializable=True):
            uid = _UID.search(namespace)
            leases = _keys(client, f"{prefix / 'masterleases'}/", 100)
            return StoredCluster(uid[0] if uid else b"", len(leases))
    return None


def _keys(client: Client, prefix: str, limit: int) -> list[str]:
    request = {**prefix_range(prefix), "limit": limit, "keys_only": True, "serializable": True}
    rows = client.call("kv/range", request).get("kvs", ())
    return [base64.b64decode(row["key"]).decode(errors="replace") for row in rows]
