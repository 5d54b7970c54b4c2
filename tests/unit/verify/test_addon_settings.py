"""Tests that checks pass if add-ons use the non-default settings from docs/reference/roles.md."""

from __future__ import annotations

import json
from types import SimpleNamespace
from typing import Any

import pytest

from labtool.addons.load_balancer import checks as metallb_checks
from labtool.addons.load_balancer import objects as load_balancer_services
from labtool.addons.metrics import checks as metrics_checks
from labtool.model.plan.topology import Topology
from labtool.verify.model import CheckFailed


class FakeMetalLbApi:
    """A fake API whose MetalLB assigns the addresses that a Service requests."""

    def __init__(self, *ranges: str) -> None:
        pool = json.dumps({"spec": {"addresses": ranges}})
        self.pool = {"metadata": {"annotations": {metallb_checks._APPLIED: pool}}}
        self.assigned: list[str] = []

    def get(self, path: str) -> dict[str, Any]:
        """Return the pool or the Service."""
        given = [{"ip": address} for address in self.assigned]
        service = {"status": {"loadBalancer": {"ingress": given}}}
        return self.pool if "ipaddresspools" in path else service

    def delete(self, _: str) -> None:
        """Do nothing."""

    def create(self, _: str, body: dict[str, Any]) -> None:
        """Assign the requested addresses."""
        self.assigned = body["metadata"]["annotations"][
            load_balancer_services._REQUESTED_IPS
        ].split(",")


def test_metallb_check_requests_address_from_configured_pool(
    three_masters: Topology,
) -> None:
    """The user may have set `addons_load_balancer_addresses`."""
    api = FakeMetalLbApi("192.168.1.240-192.168.1.250", "fd00::/120")
    cluster: Any = SimpleNamespace(api=api, topology=three_masters, wait_until_created=lambda: None)
    metallb_checks.test_address(cluster)
    assert api.assigned == ["192.168.1.250", "fd00::ff"]
    api.create = lambda *_: setattr(api, "assigned", ["192.168.1.241"])  # type: ignore[method-assign]
    with pytest.raises(CheckFailed, match="the Service got"):
        metallb_checks.test_address(cluster)


@pytest.mark.parametrize(("resolution", "extra_seconds"), [("15s", 0), ("12s", 0), ("60s", 90)])
def test_metrics_checks_wait_longer_for_higher_resolution_setting(
    resolution: str, extra_seconds: int
) -> None:
    """A new pod has metrics after two scrapes, which are `addons_metrics_resolution` apart."""
    args = ["--secure-port=4443", f"--metric-resolution={resolution}"]
    pod = {"spec": {"containers": [{"args": args}]}}
    api: Any = SimpleNamespace(items=lambda _: [pod])
    assert metrics_checks._extra_seconds(api) == extra_seconds
