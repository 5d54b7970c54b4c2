"""The two ways in which the clients of `labtool etcd drill` read and write values.

A register is a single value that supports read, write and compare-and-swap. It is stored either in
an etcd key or in a ConfigMap in a lab's Kubernetes API.

Every response carries the key's etcd revision, so both kinds of history are checked the same way.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from typing import Any, Protocol

import httpx2

from labtool.clients.etcd.client import Client, encode
from labtool.clients.etcd.etcd_errors import EtcdError, UnreachableError
from labtool.clients.etcd.responses import decode, revision_of
from labtool.clients.etcd.target import Target
from labtool.clients.kube import json_client
from labtool.clients.kube.json_client import Api, RejectedError, resource_path
from labtool.clients.kube.retries import NoResponseError
from labtool.etcd.drill.checkers.history import Value, serialize
from labtool.etcd.drill.workloads.store_client import put_request
from labtool.model import Json
from labtool.model.plan.topology import Topology

TIMEOUT_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class ReadResult:
    """The result of a read.

    Attributes:
        value: None if the key is absent, in which case `revision` is 0.
        header: the store's revision; None if the response does not include it.
    """

    value: Value
    revision: int
    header: int | None = None


@dataclass(frozen=True, slots=True)
class WriteResult:
    """The result of a write. `succeeded` is False if its condition was not met."""

    succeeded: bool
    revision: int | None = None
    header: int | None = None


class Registers(Protocol):
    """A connection to a set of keys. NotAppliedError means that a request had no effect."""

    def read(self, key: str) -> ReadResult:
        """Read a key linearizably."""

    def write(self, key: str, value: Value) -> WriteResult:
        """Write a key unconditionally."""

    def swap(self, key: str, known: ReadResult, value: Value) -> WriteResult:
        """Write a key only if it still matches `known`, or is absent if its value is None."""

    def delete(self, key: str) -> None:
        """Delete a key."""


# Returns a context manager that opens a connection and yields Registers.
Connector = Callable[[], Any]


class EtcdRegisters:
    """Registers backed by etcd keys, accessed through one member."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def read(self, key: str) -> ReadResult:
        """Read a key with a linearizable range request."""
        return self.parse_range(self._client.range(key))

    @staticmethod
    def parse_range(response: Json) -> ReadResult:
        """Parse the response to a range request for one key."""
        header = revision_of(response)
        row = next(iter(response.get("kvs", ())), None)
        if row is None:
            return ReadResult(None, 0, header)
        return ReadResult(json.loads(decode(row["value"])), int(row["mod_revision"]), header)

    def write(self, key: str, value: Value) -> WriteResult:
        """Write a key with a put request."""
        revision = revision_of(self._client.call("kv/put", put_request(key, value)))
        return WriteResult(succeeded=True, revision=revision, header=revision)

    def swap(self, key: str, known: ReadResult, value: Value) -> WriteResult:
        """Compare and swap in a transaction. An absent key has version 0."""
        compare = {"key": encode(key), "result": "EQUAL"}
        if known.value is None:
            compare |= {"target": "VERSION", "version": "0"}
        else:
            compare |= {"target": "VALUE", "value": encode(serialize(known.value))}
        put = {"request_put": put_request(key, value)}
        response = self._client.call("kv/txn", {"compare": [compare], "success": [put]})
        succeeded = bool(response.get("succeeded"))
        revision = revision_of(response)
        return WriteResult(succeeded, revision if succeeded else None, revision)

    def delete(self, key: str) -> None:
        self._client.delete(key)


def etcd_connectors(target: Target) -> list[Connector]:
    """Return a connection factory for each member."""

    @contextmanager
    def connect(url: str) -> Iterator[EtcdRegisters]:
        with target.client(url) as client:
            yield EtcdRegisters(client)

    return [partial(connect, url) for url in target.urls]


class ApiRegisters:
    """Registers backed by the ConfigMaps of one namespace, accessed through the load balancer.

    A ConfigMap's resourceVersion is its key's mod_revision. Source:
    https://kubernetes.io/docs/reference/using-api/api-concepts/#resource-versions
    """

    def __init__(self, api: Api, namespace: str) -> None:
        self._api = api
        self._namespace = namespace

    def read(self, key: str) -> ReadResult:
        """Read a ConfigMap. Without a resourceVersion, the API serves a quorum read."""
        config_map = self._send("GET", key)
        if config_map is None:
            return ReadResult(None, 0)
        return ReadResult(json.loads(config_map["data"]["value"]), _revision(config_map))

    def write(self, key: str, value: Value) -> WriteResult:
        """Replace the ConfigMap or create it, retrying if another client gets there first."""
        while True:
            result = self._store("PUT", key, value)
            result = result if result.succeeded else self._store("POST", key, value)
            if result.succeeded:
                return result

    def swap(self, key: str, known: ReadResult, value: Value) -> WriteResult:
        """Replace the known resourceVersion. This compares values too, since each is unique."""
        if known.value is None:
            return self._store("POST", key, value)
        return self._store("PUT", key, value, str(known.revision))

    def delete(self, key: str) -> None:
        self._send("DELETE", key)

    def _store(self, method: str, key: str, value: Value, version: str = "") -> WriteResult:
        """Create a key's ConfigMap with POST, or replace it with PUT."""
        metadata = {"name": key} | ({"resourceVersion": version} if version else {})
        config_map = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": metadata,
            "data": {"value": serialize(value)},
        }
        if (stored := self._send(method, "" if method == "POST" else key, config_map)) is None:
            return WriteResult(succeeded=False)
        return WriteResult(succeeded=True, revision=_revision(stored))

    def _send(self, method: str, name: str, body: Json | None = None) -> Json | None:
        """Send a request. Return None if it failed with a conflict or a missing object.

        Raises:
            UnreachableError: the request was never sent.
            EtcdError: the outcome is unknown.
        """
        path = resource_path("v1", "configmaps", self._namespace, name)
        try:
            return self._api.call(method, path, body)
        except RejectedError as error:
            if error.response.status_code in {HTTPStatus.CONFLICT, HTTPStatus.NOT_FOUND}:
                return None
            raise EtcdError(f"the API returned {error.cause}") from error
        except NoResponseError as error:
            if isinstance(error.__cause__, httpx2.ConnectError | httpx2.ConnectTimeout):
                raise UnreachableError(f"cannot connect to the API: {error.cause}") from error
            raise EtcdError(f"the API did not respond: {error.cause}") from error


@contextmanager
def connect_to_api(topology: Topology) -> Iterator[ApiRegisters]:
    """Open a connection that reaches the API as other commands do."""
    with json_client.connect(topology, TIMEOUT_SECONDS * topology.patience) as api:
        yield ApiRegisters(api, "default")


def _revision(config_map: Json) -> int:
    return int(config_map["metadata"]["resourceVersion"])
