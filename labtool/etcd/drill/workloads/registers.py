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
from typing import Any, Protocol, TypeVar

import httpx2
from lightkube import Client as KubeClient
from lightkube.core.exceptions import ApiError
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.core_v1 import ConfigMap

from labtool.clients.etcd.client import Client, encode
from labtool.clients.etcd.etcd_errors import EtcdError, UnreachableError
from labtool.clients.etcd.responses import decode, revision_of
from labtool.clients.etcd.target import Target
from labtool.clients.kube import api_client
from labtool.etcd.drill.checkers.history import Value, serialize
from labtool.etcd.drill.workloads.store_client import put_request
from labtool.model import Json
from labtool.model.plan.topology import Topology

TIMEOUT_SECONDS = 5.0

_T = TypeVar("_T")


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

    def __init__(self, api: KubeClient, namespace: str) -> None:
        self._api = api
        self._namespace = namespace

    def read(self, key: str) -> ReadResult:
        """Read a ConfigMap. Without a resourceVersion, the API serves a quorum read."""
        config_map = self._send(lambda: self._api.get(ConfigMap, key, namespace=self._namespace))
        if config_map is None:
            return ReadResult(None, 0)
        return ReadResult(json.loads((config_map.data or {})["value"]), _revision(config_map))

    def write(self, key: str, value: Value) -> WriteResult:
        """Replace the ConfigMap or create it, retrying if another client gets there first."""
        while True:
            result = self._store(self._api.replace, key, value)
            result = result if result.succeeded else self._store(self._api.create, key, value)
            if result.succeeded:
                return result

    def swap(self, key: str, known: ReadResult, value: Value) -> WriteResult:
        """Replace the known resourceVersion. This compares values too, since each is unique."""
        if known.value is None:
            return self._store(self._api.create, key, value)
        return self._store(self._api.replace, key, value, str(known.revision))

    def delete(self, key: str) -> None:
        self._send(lambda: self._api.delete(ConfigMap, key, namespace=self._namespace))

    def _store(
        self,
        send: Callable[[ConfigMap], ConfigMap],
        key: str,
        value: Value,
        version: str | None = None,
    ) -> WriteResult:
        """Create or replace a key's ConfigMap with `send`."""
        metadata = ObjectMeta(name=key, namespace=self._namespace, resourceVersion=version)
        config_map = ConfigMap(metadata=metadata, data={"value": serialize(value)})
        if (stored := self._send(lambda: send(config_map))) is None:
            return WriteResult(succeeded=False)
        return WriteResult(succeeded=True, revision=_revision(stored))

    def _send(self, request: Callable[[], _T]) -> _T | None:
        """Send a request. Return None if it failed with a conflict or a missing object.

        Raises:
            UnreachableError: the request was never sent.
            EtcdError: the outcome is unknown.
        """
        try:
            return request()
        except ApiError as error:
            if error.status.code in {HTTPStatus.CONFLICT, HTTPStatus.NOT_FOUND}:
                return None
            raise EtcdError(f"the API returned {error}") from error
        except (httpx2.ConnectError, httpx2.ConnectTimeout) as error:
            raise UnreachableError(f"cannot connect to the API: {error}") from error
        except httpx2.HTTPError as error:
            raise EtcdError(f"the API did not respond: {error}") from error


@contextmanager
def connect_to_api(topology: Topology) -> Iterator[ApiRegisters]:
    """Open a connection that reaches the API as other commands do."""
    with api_client.client(topology, TIMEOUT_SECONDS * topology.patience, retry_seconds=0) as api:
        yield ApiRegisters(api, "default")


def _revision(config_map: ConfigMap) -> int:
    return int((config_map.metadata and config_map.metadata.resourceVersion) or 0)
