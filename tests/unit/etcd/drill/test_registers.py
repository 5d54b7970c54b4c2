"""Tests how the ConfigMap registers interpret each API response."""

from __future__ import annotations

import httpx2
import pytest

from labtool.clients.etcd.error_messages import NO_SPACE
from labtool.clients.etcd.etcd_errors import EtcdError, NotAppliedError, UnreachableError
from labtool.etcd.drill.workloads.registers import ApiRegisters, ReadResult, WriteResult
from tests.fakes.kube_api import StoredApi, rejection


@pytest.fixture
def registers() -> ApiRegisters:
    return ApiRegisters(StoredApi().client(), "default")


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
        (rejection(500), EtcdError),
        (rejection(503), EtcdError),
        (httpx2.ReadTimeout("late"), EtcdError),
        (httpx2.ConnectError("nobody"), UnreachableError),
        (rejection(500, NO_SPACE), EtcdError),
    ],
)
def test_drill_treats_only_connection_errors_as_proof_that_a_request_had_no_effect(
    error: httpx2.Response | Exception, expected: type[Exception]
) -> None:
    """Even a write that etcd rejects for lack of space may have been applied."""

    def fail(_: httpx2.Request) -> httpx2.Response:
        if isinstance(error, Exception):
            raise error
        return error

    registers = ApiRegisters(StoredApi(fail).client(), "default")
    for request in (lambda: registers.write("a", 1), lambda: registers.read("a")):
        with pytest.raises(expected) as raised:
            request()
        assert isinstance(raised.value, NotAppliedError) is issubclass(expected, NotAppliedError)
