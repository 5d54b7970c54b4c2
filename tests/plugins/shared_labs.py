"""Names the labs that live tests share. tests/e2e/conftest.py has their fixtures."""

from __future__ import annotations

import pytest

# In the order in which they are created. Each name is also a marker of the tests that use the lab.
SHARED_LABS = (
    "small_lab",
    "node_lab",
    "worker_lab",
    "etcd_lab",
    "pair_lab",
    "kube_vip_lab",
    "dual_lab",
    "ipv6_lab",
    "calico_lab",
    "bgp_lab",
    "cilium_lab",
    "addons_lab",
    "cloud_lab",
    "kubeadm_lab",
    "ha_lab",  # last, because the Docker daemon restart test uses it
)


def shared_labs_of(item: pytest.Item) -> list[str]:
    """Return the shared labs that a test uses, in the order in which they are created."""
    fixtures = getattr(item, "fixturenames", ())
    return [name for name in SHARED_LABS if name in fixtures]


def position(item: pytest.Item) -> tuple[int, int]:
    """Return the index of a test's lab, and the test's rank among the tests of that lab.

    Tests are grouped by lab, because an idle lab also takes CPU time.
    """
    if item.get_closest_marker("engine_restart"):
        return len(SHARED_LABS), 0
    if marker := item.get_closest_marker("before_lab"):
        return SHARED_LABS.index(marker.args[0]), 0
    labs = shared_labs_of(item)
    if not labs:
        return -1, 0
    rank = 1 if item.get_closest_marker("early") else 2
    return SHARED_LABS.index(labs[-1]), rank


def lab_prefix(run_id: str) -> str:
    """Return the start of the names of a test run's labs."""
    return f"e2e-{run_id[:4]}-"
