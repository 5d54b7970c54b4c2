"""Tests which workloads are waited for, and how many of their pods must be ready."""

from __future__ import annotations

import httpx2
import pytest

from labtool.clients.kube import workloads
from labtool.clients.kube.json_client import Api
from labtool.model import Json
from labtool.model.plan import planning
from labtool.model.plan.topology import Topology
from tests.fakes.kube_api import StoredApi
from tests.helpers.plans import plan

POD = {"selector": {}, "template": {}}


def daemon_set(seen: int = 2, updated: int = 2, desired: int = 2, ready: int = 2) -> Json:
    """Return a DaemonSet at generation 2."""
    status = {
        "currentNumberScheduled": desired,
        "desiredNumberScheduled": desired,
        "numberMisscheduled": 0,
        "numberReady": ready,
        "observedGeneration": seen,
        "updatedNumberScheduled": updated,
    }
    return {"kind": "DaemonSet", "metadata": {"generation": 2}, "spec": POD, "status": status}


def deployment(
    desired: int | None, current: int, updated: int, available: int, seen: int = 2
) -> Json:
    """Return a Deployment at generation 2."""
    status = {
        "replicas": current,
        "updatedReplicas": updated,
        "availableReplicas": available,
        "observedGeneration": seen,
    }
    spec = POD if desired is None else {**POD, "replicas": desired}
    return {"kind": "Deployment", "metadata": {"generation": 2}, "spec": spec, "status": status}


@pytest.mark.parametrize(
    ("workload", "progress"),
    [
        pytest.param(daemon_set(), (2, 2), id="daemonset-complete"),
        pytest.param(daemon_set(updated=1), (1, 2), id="daemonset-partly-updated"),
        pytest.param(daemon_set(seen=1), (0, 1), id="generation-not-observed"),
        pytest.param(daemon_set(desired=0, ready=0, updated=0), (0, 0), id="no-matching-nodes"),
        pytest.param(deployment(2, 2, 2, 2), (2, 2), id="all-replicas"),
        pytest.param(deployment(2, 3, 2, 3), (2, 3), id="old-pod-remains"),
        pytest.param(deployment(2, 0, 0, 0), (0, 2), id="no-pods-yet"),
        pytest.param(deployment(None, 1, 1, 1), (1, 1), id="replicas-unset"),
        pytest.param(deployment(0, 0, 0, 0), (0, 0), id="scaled-to-zero"),
    ],
)
def test_rollout_progress_counts_ready_and_desired_pods(
    workload: Json, progress: tuple[int, int]
) -> None:
    """Ready pods from an older template do not count."""
    assert workloads.progress(workload) == progress


def cluster(cordoned: int = 0, tainted: int = 0, taint: str = "dedicated") -> Api:
    """Return the API of three nodes with incomplete rollouts, and without kube-proxy."""

    def workload(request: httpx2.Request) -> httpx2.Response | None:
        if "/apps/" not in request.url.path or request.url.path.endswith("/kube-proxy"):
            return None
        is_deployment = "/deployments/" in request.url.path
        return httpx2.Response(
            200, json=deployment(2, 2, 2, 1) if is_deployment else daemon_set(ready=0)
        )

    taints = [{"key": taint, "value": "db", "effect": "NoExecute"}]
    specs = [
        {"unschedulable": n < cordoned, "taints": taints if n < tainted else []} for n in range(3)
    ]
    return StoredApi(workload, nodes=[{"spec": spec} for spec in specs]).client()


def test_readiness_does_not_wait_for_a_deleted_workload(three_masters: Topology) -> None:
    """For example, the user may have replaced kube-proxy with Cilium."""
    api = cluster()
    unfinished = workloads.unfinished(three_masters, api)
    assert "kube-flannel-ds 0/2" in unfinished
    assert "coredns 1/2" in unfinished
    assert not [line for line in unfinished if "kube-proxy" in line]
    full = planning.with_addons(three_masters, ["gateway"])
    assert "traefik 0/2" in workloads.unfinished(full, api)
    bare = workloads.unfinished(full, api, without_network=True)
    assert not [line for line in bare if "coredns" in line or "traefik" in line]


def test_readiness_does_not_wait_for_replica_blocked_by_cordoned_nodes(
    three_masters: Topology,
) -> None:
    """CoreDNS runs at most one replica per node."""
    one_cordoned = workloads.unfinished(three_masters, cluster(cordoned=1))
    assert "coredns 1/2" in one_cordoned
    two_cordoned = workloads.unfinished(three_masters, cluster(cordoned=2))
    assert not [line for line in two_cordoned if "coredns" in line]


@pytest.mark.parametrize(
    ("taint", "closes"),
    [
        ("dedicated", True),
        ("node-role.kubernetes.io/control-plane", False),
        ("node.kubernetes.io/not-ready", False),
    ],
)
def test_readiness_skips_an_unschedulable_replica_only_if_user_taints_block_it(
    three_masters: Topology, taint: str, *, closes: bool
) -> None:
    """CoreDNS tolerates the control-plane taint, and the not-ready taint is temporary."""
    api = cluster(tainted=2, taint=taint)
    waits = any("coredns" in line for line in workloads.unfinished(three_masters, api))
    assert waits is not closes


def test_cni_startup_taint_does_not_reduce_awaited_replicas() -> None:
    """Cilium taints a node until its agent is ready."""
    api = cluster(tainted=2, taint="node.cilium.io/agent-not-ready")
    for cni, waited in (("cilium", True), ("flannel", False)):
        unfinished = workloads.unfinished(plan(cni=cni), api)
        assert any("coredns" in line for line in unfinished) is waited
