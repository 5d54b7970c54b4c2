"""Tests how a lab's etcd alarms are reported, and which operations they block."""

from __future__ import annotations

from pathlib import Path
from typing import Self

import pytest

from labtool.clients.etcd import alarms
from labtool.clients.etcd.etcd_errors import EtcdError
from labtool.clients.etcd.responses import Status
from labtool.errors import LabtoolError
from labtool.model.state import lab
from tests.fakes import etcd_fakes


class FakeClient:
    """A fake client. The first member queried is down, and the second reports `errors`."""

    asked: list[str]
    errors: tuple[str, ...] = ()

    def __init__(self, url: str, _: object) -> None:
        self.url = url

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def status(self) -> Status:
        self.asked.append(self.url)
        if len(self.asked) == 1:
            raise EtcdError("connection refused")
        return etcd_fakes.status(2, errors=self.errors)


@pytest.fixture(autouse=True)
def _members(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in ("ca", "crt", "key"):
        (tmp_path / name).touch()
    files = tuple(tmp_path / name for name in ("ca", "crt", "key"))
    monkeypatch.setattr(FakeClient, "asked", [], raising=False)
    monkeypatch.setattr(lab, "etcd_client", lambda *_: files)
    monkeypatch.setattr(alarms, "Client", FakeClient)
    monkeypatch.setattr(alarms.ClientTLS, "context", lambda _: None)


def test_etcd_alarm_is_reported_with_meaning_and_next_command(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Every member reports all alarms, so one that responds is enough."""
    monkeypatch.setattr(FakeClient, "errors", ("memberID:2 alarm:NOSPACE ",))
    (message,) = alarms.describe_alarms(etcd_fakes.LAB)
    assert message.startswith("alarm NOSPACE: ")
    assert "pods and namespaces" in message
    assert message.endswith("next: labtool etcd alarm lab")


def test_etcd_operation_that_writes_is_rejected_during_an_alarm(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    alarms.require_writes(etcd_fakes.LAB, "an upgrade")
    monkeypatch.setattr(FakeClient, "errors", ("memberID:2 alarm:CORRUPT ",))
    with pytest.raises(LabtoolError, match="an upgrade must write") as error:
        alarms.require_writes(etcd_fakes.LAB, "an upgrade")
    assert error.value.next_step.startswith("labtool etcd alarm lab")
