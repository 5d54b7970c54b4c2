"""Sends a local drill's transactions, deletions and lease requests, and records their outcome."""

from __future__ import annotations

import itertools
import json
import time
from collections.abc import Mapping, Sequence

from labtool.clients.etcd.client import Client, encode
from labtool.clients.etcd.etcd_errors import NotAppliedError
from labtool.clients.etcd.responses import decode, revision_of
from labtool.errors import LabtoolError
from labtool.etcd.drill.checkers.history import Operation, Value, serialize
from labtool.etcd.drill.checkers.observations import Lease, Observations, Renewal
from labtool.model import Json

_values = itertools.count(1)


def unique_value() -> int:
    """Return a value that no other write has, so that it identifies its write."""
    return next(_values)


def put_request(key: str, value: Value) -> dict[str, str]:
    """Return the body of a put request."""
    return {"key": encode(key), "value": encode(serialize(value))}


class StoreClient:
    """A connection to one member. Each method raises LabtoolError if its request fails.

    Args:
        name: the client's name in the records. It must not have concurrent requests.
    """

    def __init__(self, client: Client, name: str, observed: Observations) -> None:
        self.client, self._name, self._observed = client, name, observed

    def put(self, key: str, lease: str = "0") -> int:
        """Write a new value, and return its revision."""
        value = unique_value()
        return self._write("kv/put", {**put_request(key, value), "lease": lease}, {key: value})

    def delete(self, key: str) -> int:
        """Delete a key, and return the store's revision."""
        return self._write("kv/deleterange", {"key": encode(key), "prev_kv": True}, {key: None})

    def transact(self, puts: Sequence[str], deletions: Sequence[str]) -> int:
        """Write and delete keys in one transaction, and return the store's revision."""
        values = {key: unique_value() for key in puts}
        requests: list[Json] = [{"request_put": put_request(*pair)} for pair in values.items()]
        requests += [
            {"request_delete_range": {"key": encode(key), "prev_kv": True}} for key in deletions
        ]
        return self._write("kv/txn", {"success": requests}, {**values, **dict.fromkeys(deletions)})

    def read(self, keys: Sequence[str], revision: int = 0) -> list[Operation]:
        """Read keys in one request, at a past revision unless it is 0."""
        start = time.monotonic()
        range_end = encode(max(keys) + "\0")
        response = self.client.range(min(keys), revision=revision, range_end=range_end)
        end = time.monotonic()
        rows = {decode(row["key"]): row for row in response.get("kvs", ())}
        return [
            Operation(
                client=self._name,
                op="read",
                key=key,
                value=json.loads(decode(rows[key]["value"])) if key in rows else None,
                start=start,
                end=end,
                revision=int(rows[key]["mod_revision"]) if key in rows else 0,
                header=revision or revision_of(response),
                serializable=bool(revision),
            )
            for key in keys
        ]

    def record_read(self, keys: Sequence[str], revision: int = 0) -> None:
        """Read keys that have no lease, and record the result."""
        self._observed.operations += self.read(keys, revision)

    def compact(self, revision: int) -> None:
        """Compact the history, and wait until this member has removed it."""
        self._observed.compactions.append(revision)
        self.client.compact(revision)

    def lease_key(self, key: str, ttl: int) -> tuple[str, Lease]:
        """Write a key with a new lease. Return the lease's ID and its record."""
        sent = time.monotonic()
        response = self.client.call("lease/grant", {"TTL": ttl})
        lease = Lease(key, [Renewal(sent, time.monotonic(), int(response["TTL"]))])
        self._observed.leases.append(lease)
        self.put(key, response["ID"])
        return response["ID"], lease

    def renew(self, lease_id: str, lease: Lease, seconds: float) -> None:
        """Send one keep-alive, with a timeout."""
        sent = time.monotonic()
        response = self.client.call("lease/keepalive", {"ID": lease_id}, seconds=seconds)
        # The gateway wraps a stream's messages. The TTL is 0 if the lease no longer exists.
        if ttl := int(response.get("result", {}).get("TTL", 0)):
            lease.renewals.append(Renewal(sent, time.monotonic(), ttl))

    def revoke(self, lease_id: str, lease: Lease) -> None:
        """Revoke a lease."""
        self.client.call("kv/lease/revoke", {"ID": lease_id})
        lease.revoked = time.monotonic()

    def _write(self, method: str, body: Json, changes: Mapping[str, Value]) -> int:
        """Send a request, and record a write for each key that it changed. None is a deletion."""
        pending = [
            Operation(client=self._name, op="write", key=key, value=value, start=time.monotonic())
            for key, value in changes.items()
        ]
        try:
            response = self.client.call(method, body)
        except NotAppliedError:
            raise
        except LabtoolError:
            self._observed.operations += pending  # without an end, because the outcome is unknown
            raise
        revision = revision_of(response)
        outcome = {"end": time.monotonic(), "revision": revision, "header": revision}
        deleted = _deleted_keys(response)  # deleting an absent key changes nothing
        self._observed.operations += [
            write.model_copy(update=outcome)
            for write in pending
            if write.value is not None or write.key in deleted
        ]
        return revision


def _deleted_keys(response: Json) -> set[str]:
    """Return the keys that a deletion, or the deletions in a transaction, removed."""
    nested = [part.get("response_delete_range", {}) for part in response.get("responses", ())]
    return {decode(row["key"]) for part in (response, *nested) for row in part.get("prev_kvs", ())}
