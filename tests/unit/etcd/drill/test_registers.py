"""Tests how the ConfigMap registers interpret each API response."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, cast

import httpx2
import pytest
from lightkube import Client
from lightkube.core.exceptions import ApiError
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.core_v1 import ConfigMap

from labtool.clients.etcd.error_messages import NO_SPACE
from labtool.clients.etcd.etcd_errors import EtcdError, NotAppliedError, UnreachableError
from labtool.etcd.drill.workloads.registers import ApiRegisters, ReadResult, WriteResult


class FakeApi:
    """A fake API server that stores one ConfigMap."""

    def __init__(self) -> None:
        self.stored: ConfigMap | None = None
        self.revision = 7
        self.error: Callable[[], Exception] | None = None

    def get(self, kind: type, name: str, namespace: str) -> ConfigMap:
        assert (kind, name, namespace) == (ConfigMap, "a", "default")
        self._fail()
        if self.stored is None:
            raise api_error(404)
        return self.stored

    def create(self, config_map: ConfigMap) -> ConfigMap:
        self._fail()
        if self.stored is not None:
            raise api_error(409)
        return self._store(config_map)

    def replace(self, config_map: ConfigMap) -> ConfigMap:
        """Replace the ConfigMap, checking its resourceVersion if one is given."""
        self._fail()
        if self.stored is None:
            raise api_error(404)
        assert config_map.metadata
        assert self.stored.metadata
        version = config_map.metadata.resourceVersion
        if version and version != self.stored.metadata.resourceVersion:
            raise api_error(409)
        return self._store(config_map)

    def delete(self, kind: type, name: str, namespace: str) -> None:
        self.get(kind, name, namespace)
        self.stored = None

    def _store(self, config_map: ConfigMap) -> ConfigMap:
        self.revision += 1
        metadata = ObjectMeta(name="a", resourceVersion=str(self.revision))
        self.stored = ConfigMap(metadata=metadata, data=config_map.data)
        return self.stored

    def _fail(self) -> None:
        if self.error:
            raise self.error()


def api_error(code: int, message: str = "no") -> ApiError:
    """Return the error that the API server sends for a status code."""
    request = httpx2.Request("GET", "https://127.0.0.1")
    status = {
        "kind": "Status",
        "apiVersion": "v1",
        "code": code,
        "message": message,
        "status": "Failure",
    }
    return ApiError(request=request, response=httpx2.Response(code, json=status, request=request))


@pytest.fixture
def api() -> FakeApi:
    return FakeApi()


@pytest.fixture
def registers(api: FakeApi) -> ApiRegisters:
    return ApiRegisters(cast("Client", cast("Any", api)), "default")


def test_configmap_register_writes_reads_and_deletes(registers: ApiRegisters) -> None:
    assert registers.read("a") == ReadResult(None, 0)
    assert registers.write("a", 1) == WriteResult(succeeded=True, revision=8)
    assert registers.write("a", 2) == WriteResult(succeeded=True, revision=9)
    assert registers.read("a") == ReadResult(2, 9)
    registers.delete("a")
    registers.delete("a")
    assert registers.read("a") == ReadResult(None, 0)


def test_configmap_register_swap_succeeds_only_for_the_known_version(
    registers: ApiRegisters,
) -> None:
    """Without a known version, the ConfigMap must not exist."""
    assert registers.swap("a", ReadResult(1, 3), 2) == WriteResult(succeeded=False)
    assert registers.swap("a", ReadResult(None, 0), 2).succeeded
    assert not registers.swap("a", ReadResult(None, 0), 3).succeeded
    known = registers.read("a")
    assert registers.swap("a", known, 4).succeeded
    assert not registers.swap("a", known, 5).succeeded
    assert registers.read("a").value == 4


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (lambda: api_error(500), EtcdError),
        (lambda: api_error(503), EtcdError),
        (lambda: httpx2.ReadTimeout("late"), EtcdError),
        (lambda: httpx2.ConnectError("nobody"), UnreachableError),
        (lambda: api_error(500, NO_SPACE), EtcdError),
    ],
)
def test_drill_treats_only_connection_errors_as_proof_that_a_request_had_no_effect(
    api: FakeApi, registers: ApiRegisters, error: Callable[[], Exception], expected: type[Exception]
) -> None:
    """Even a write that etcd rejects for lack of space may have been applied."""
    api.error = error
    for request in (lambda: registers.write("a", 1), lambda: registers.read("a")):
        with pytest.raises(expected) as raised:
            request()
        assert isinstance(raised.value, NotAppliedError) is issubclass(expected, NotAppliedError)
