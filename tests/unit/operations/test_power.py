"""Tests the wait for a lab that has started."""

from dataclasses import replace

import pytest

from labtool.clients.etcd import quorum
from labtool.clients.etcd.cluster_status import ReadProbe
from labtool.clients.kube import readiness
from labtool.console import Console
from labtool.errors import WaitTimeoutError
from labtool.operations import power
from tests.fakes.etcd_fakes import LAB, cluster_status, member_status, target, unreachable


def test_timeout_that_names_a_lost_quorum_is_still_a_timeout(monkeypatch):
    """`class start` and `save` continue after a timeout, but not after other errors."""

    def time_out(*_):
        raise WaitTimeoutError("the cluster is not ready")

    survivor = member_status(1, leader="0", linear=ReadProbe(4, "timed out"))
    down = [replace(unreachable(number), error="Connection refused") for number in (2, 3)]
    monkeypatch.setattr(readiness, "wait_ready", time_out)
    monkeypatch.setattr(quorum, "of_lab", target)
    monkeypatch.setattr(quorum, "inspect_cluster", lambda _: cluster_status(survivor, *down))
    with pytest.raises(WaitTimeoutError, match="quorum is LOST") as error:
        power.wait_ready(LAB, Console(quiet=True))
    assert "labtool etcd recover lab" in error.value.next_step
