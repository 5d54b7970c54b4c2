"""Tests defragmentation and disarming alarms against fake members."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Self

import pytest

from labtool.clients.etcd.cluster_status import MemberStatus
from labtool.clients.etcd.responses import Alarm, Status
from labtool.clients.etcd.target import Target
from labtool.console import Console
from labtool.errors import UsageError
from labtool.operations.etcd import maintenance
from tests.fakes import etcd_fakes
from tests.fakes.etcd_fakes import member_status


@dataclass
class FakeCluster:
    """A fake cluster that is also its own client. `calls` records the requests."""

    statuses: tuple[MemberStatus, ...] = (member_status(1), member_status(2), member_status(3))
    raised: tuple[Alarm, ...] = ()
    calls: list[str] = field(default_factory=list)
    url: str = ""

    def client(self, url: str) -> Self:
        self.url = url
        return self

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def status(self) -> Status:
        return etcd_fakes.status(1)

    def alarms(self) -> tuple[Alarm, ...]:
        return self.raised

    def defragment(self) -> None:
        self.calls.append(f"defragment {next(s.name for s in self.statuses if s.url == self.url)}")

    def disarm(self, alarm: Alarm) -> None:
        self.calls.append(f"disarm {alarm.kind}")

    def put(self, *_: str) -> None:
        """Accept the write."""

    def delete(self, _: str) -> None:
        """Accept the deletion."""


@pytest.fixture
def members(monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    """Return a healthy fake cluster that the maintenance module uses."""
    cluster = FakeCluster()
    monkeypatch.setattr(
        maintenance, "inspect_cluster", lambda _: etcd_fakes.cluster_status(*cluster.statuses)
    )
    monkeypatch.setattr(Target, "client", lambda _, url: cluster.client(url))
    return cluster


def test_etcd_learner_is_skipped_by_defrag_and_does_not_block_disarm(
    members: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    """A learner rejects defragmentation, so its database cannot be shrunk first."""
    full = {"learner": True, "size": etcd_fakes.QUOTA, "members": ()}
    members.statuses = (member_status(1), member_status(2), member_status(3, **full))
    results = maintenance.defrag(etcd_fakes.target(), Console())
    assert [d.member for d in results] == ["m2", "m1"]
    assert "Skipping m3" in capsys.readouterr().err
    members.raised = (Alarm("3", "NOSPACE"),)
    maintenance.disarm(etcd_fakes.target(), Console(quiet=True))
    assert members.calls[-1] == "disarm NOSPACE"


def test_etcd_nospace_alarm_is_disarmed_only_if_the_largest_write_fits(
    members: FakeCluster,
) -> None:
    """3% of an 8 GiB quota is enough room, and a member without a quota always has room."""
    members.raised = (Alarm("1", "NOSPACE"),)
    quota = 8 * 1024**3
    members.statuses = (
        member_status(1, quota=quota, size=int(quota * 0.97)),
        member_status(2, quota=-1),
        member_status(3),
    )
    maintenance.disarm(etcd_fakes.target(), Console(quiet=True))
    assert members.calls == ["disarm NOSPACE"]
    members.statuses = (
        member_status(1, quota=quota, size=quota - 1024**2),
        member_status(2),
        member_status(3),
    )
    with pytest.raises(UsageError, match="database is still full"):
        maintenance.disarm(etcd_fakes.target(), Console(quiet=True))


def test_etcd_corrupt_alarm_for_member_zero_is_shown_as_unidentified_member(
    members: FakeCluster,
) -> None:
    """etcd raises CORRUPT for member 0 if it cannot tell whose data is wrong."""
    members.raised = (Alarm("0", "CORRUPT"),)
    ((name, alarm),) = maintenance.alarms(etcd_fakes.target())
    assert maintenance.raised_by(name, alarm) == "unidentified member"
    with pytest.raises(UsageError, match=r"unidentified member: the CORRUPT alarm"):
        maintenance.disarm(etcd_fakes.target(), Console(quiet=True))
    members.raised = (Alarm("2", "CORRUPT"),)
    ((name, alarm),) = maintenance.alarms(etcd_fakes.target())
    assert maintenance.raised_by(name, alarm) == "m2"
