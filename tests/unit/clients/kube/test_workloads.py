"""Tests which workloads are waited for, and how many of their pods must be ready."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, cast

import pytest
from lightkube import Client
from lightkube.core.exceptions import ApiError
from lightkube.resources.apps_v1 import DaemonSet, Deployment
from lightkube.resources.core_v1 import Node

from labtool.clients.kube import workloads
from labtool.model.plan import planning
from labtool.model.plan.topology import Topology
from tests.helpers.plans import plan

POD = {"selector": {}, "template": {}}


def daemon_set(seen: int = 2, updated: int = 2, desired: int = 2, ready: int = 2) -> DaemonSet:
    """Return a DaemonSet at generation 2."""
    status = {
        "currentNumberScheduled": desired,
        "desiredNumberScheduled": desired,
        "numberMisscheduled": 0,
        "numberReady": ready,
        "observedGeneration": seen,
        "updatedNumberScheduled": updated,
    }
    return DaemonSet.from_dict({"metadata": {"generation": 2}, "spec": POD, "status": status})


def deployment(
    desired: int | None, current: int, updated: int, available: int, seen: int = 2
) -> Deployment:
    """Return a Deployment at generation 2."""
    status = {
        "replicas": current,
        "updatedReplicas": updated,
        "availableReplicas": available,
        "observedGeneration": seen,
    }
    spec = POD if desired is None else {**POD, "replicas": desired}
    return Deployment.from_dict({"metadata": {"generation": 2}, "spec": spec, "status": status})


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
    workload: DaemonSet | Deployment, progress: tuple[int, int]
) -> None:
    """Ready pods from an older template do not count."""
    assert workloads.progress(workload) == progress


class _NotFound:
    def json(self) -> dict[str, object]:
        return {"code": 404, "message": "not found"}


@dataclass
class Api:
    """A fake lightkube Client for a lab whose kube-proxy was deleted."""

    cordoned: int = 0
    tainted: int = 0
    taint: str = "dedicated"

    def list(self, kind: type[Any]) -> Iterator[Any]:
        """Yield three nodes, of which some are cordoned or tainted."""
        assert kind is Node
        taints = [{"key": self.taint, "value": "db", "effect": "NoExecute"}]
        for number in range(3):
            spec = {"unschedulable": number < self.cordoned}
            yield Node.from_dict(
                {"spec": spec | ({"taints": taints} if number < self.tainted else {})}
            )

    def get(self, kind: type[Any], name: str, *, namespace: str) -> Any:
        """Return a workload whose rollout is incomplete."""
        del namespace
        if name == "kube-proxy":
            raise ApiError(response=_NotFound())  # type: ignore[arg-type]
        return deployment(2, 2, 2, 1) if kind is Deployment else daemon_set(ready=0)


def test_readiness_does_not_wait_for_a_deleted_workload(three_masters: Topology) -> None:
    """For example, the user may have replaced kube-proxy with Cilium."""
    api = cast("Client", Api())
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
    one_cordoned = workloads.unfinished(three_masters, cast("Client", Api(cordoned=1)))
    assert "coredns 1/2" in one_cordoned
    two_cordoned = workloads.unfinished(three_masters, cast("Client", Api(cordoned=2)))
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
    api = cast("Client", Api(tainted=2, taint=taint))
    waits = any("coredns" in line for line in workloads.unfinished(three_masters, api))
    assert waits is not closes


def test_cni_startup_taint_does_not_reduce_awaited_replicas() -> None:
    """Cilium taints a node until its agent is ready."""
    api = cast("Client", Api(tainted=2, taint="node.cilium.io/agent-not-ready"))
    for cni, waited in (("cilium", True), ("flannel", False)):
        unfinished = workloads.unfinished(plan(cni=cni), api)
        assert any("coredns" in line for line in unfinished) is waited
