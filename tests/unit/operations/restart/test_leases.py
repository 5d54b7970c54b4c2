"""Tests which leader Leases are released after restarts."""

import pytest

from labtool.operations.restart import leases
from tests.fakes.kube_api import StoredApi

RENEWED = 60


@pytest.mark.parametrize(
    ("start_times", "is_released"),
    [
        ({"m1": RENEWED + 1}, True),
        ({"m1": RENEWED - 1, "m2": RENEWED + 1}, False),
        ({}, False),
    ],
)
def test_lease_is_released_only_if_its_holders_component_started_after_the_last_renewal(
    three_masters, monkeypatch, start_times, is_released
):
    def probe(_provider, _topology, node, jobs):
        names = jobs["started"]["names"] if node.name in start_times else ()
        return {"started": dict.fromkeys(names, start_times.get(node.name))}

    lease = {
        "metadata": {"name": "kube-controller-manager", "namespace": "kube-system"},
        "spec": {"holderIdentity": "m1_uuid", "renewTime": "1970-01-01T00:01:00.000000Z"},
    }
    server = StoredApi(leases=[lease]).install(monkeypatch)
    monkeypatch.setattr(leases, "run_probe_jobs", probe)
    leases.release_abandoned(None, three_masters)
    holders = [body["spec"]["holderIdentity"] for _, _, body in server.writes]
    assert holders == ([""] if is_released else [])
