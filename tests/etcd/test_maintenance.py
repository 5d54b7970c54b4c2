"""Defragmentation and alarms, on members that were made up."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Self

import made_up
import pytest
from made_up import seen

from labtool.console import Console
from labtool.errors import UsageError
from labtool.etcd import maintenance
from labtool.etcd.health.observe import MemberStatus
from labtool.etcd.target import Target
from labtool.etcd_client.answers import Alarm, Status


@dataclass
class Members:
    """Three that run; `did` keeps what was asked of them."""

    rows: tuple[MemberStatus, ...] = (seen(1), seen(2), seen(3))
    raised: tuple[Alarm, ...] = ()
    did: list[str] = field(default_factory=list)
    url: str = ""

    def client(self, url: str) -> Self:
        """A client of one of them."""
        self.url = url
        return self

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def status(self) -> Status:
        """Of whoever is asked."""
        return made_up.status(1)

    def alarms(self) -> tuple[Alarm, ...]:
        """Those that stand."""
        return self.raised

    def defragment(self) -> None:
        """Note whom."""
        self.did.append(f"defragment {next(s.name for s in self.rows if s.url == self.url)}")

    def disarm(self, alarm: Alarm) -> None:
        """Note which."""
        self.did.append(f"disarm {alarm.kind}")

    def put(self, *_: str) -> None:
        """Writes work."""

    def delete(self, _: str) -> None:
        """As above."""


@pytest.fixture
def members(monkeypatch: pytest.MonkeyPatch) -> Members:
    """All in order."""
    made = Members()
    monkeypatch.setattr(maintenance, "look", lambda _: made_up.sight(*made.rows))
    monkeypatch.setattr(Target, "client", lambda _, url: made.client(url))
    return made


def test_a_learner_is_left_out_and_named(
    members: Members, capsys: pytest.CaptureFixture[str]
) -> None:
    """It refuses to be defragmented, and so can't be made smaller before an alarm is taken back."""
    full = {"learner": True, "size": made_up.QUOTA, "members": ()}
    members.rows = (seen(1), seen(2), seen(3, **full))
    done = maintenance.defrag(made_up.target(), Console())
    assert [d.member for d in done] == ["m2", "m1"]
    assert "Skipping m3" in capsys.readouterr().err
    members.raised = (Alarm("3", "NOSPACE"),)
    maintenance.disarm(made_up.target(), Console(quiet=True))
    assert members.did[-1] == "disarm NOSPACE"


def test_an_alarm_is_taken_back_where_a_write_fits(members: Members) -> None:
    """Of eight GiB a twentieth is room for much; without a quota there is always some."""
    members.raised = (Alarm("1", "NOSPACE"),)
    eight = 8 * 1024**3
    members.rows = (seen(1, quota=eight, size=int(eight * 0.97)), seen(2, quota=-1), seen(3))
    maintenance.disarm(made_up.target(), Console(quiet=True))
    assert members.did == ["disarm NOSPACE"]
    members.rows = (seen(1, quota=eight, size=eight - 1024**2), seen(2), seen(3))
    with pytest.raises(UsageError, match="database is still full"):
        maintenance.disarm(made_up.target(), Console(quiet=True))


def test_an_alarm_that_is_of_nobody_blames_nobody(members: Members) -> None:
    """etcd raises CORRUPT for a member 0 where it can't tell whose data are wrong."""
    members.raised = (Alarm("0", "CORRUPT"),)
    ((name, alarm),) = maintenance.alarms(made_up.target())
    assert maintenance.raised_by(name, alarm) == "unidentified member"
    with pytest.raises(UsageError, match=r"unidentified member: the CORRUPT alarm"):
        maintenance.disarm(made_up.target(), Console(quiet=True))
    members.raised = (Alarm("2", "CORRUPT"),)
    ((name, alarm),) = maintenance.alarms(made_up.target())
    assert maintenance.raised_by(name, alarm) == "m2"
