"""Checks ResourceQuota and LimitRange objects."""

from __future__ import annotations

from labtool.verify.check_registry import check
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.model import expect
from labtool.verify.resources.objects import (
    LIMITS,
    manifest,
    pause,
    pod_spec,
)
from labtool.verify.waits import wait


@check(
    "OBJECTS-RESOURCEQUOTA",
    "a ResourceQuota tracks usage",
    component="kube-controller-manager",
    uses=["limits"],
)
def test_quota(cluster: Cluster) -> None:
    base = f"/api/v1/namespaces/{LIMITS}"

    def used() -> str:
        status = cluster.api.get(f"{base}/resourcequotas/quota").get("status", {})
        return str(status.get("used", {}).get("count/configmaps", ""))

    initial_count = wait("the ResourceQuota reports usage", used, seconds=15)
    cluster.api.create(f"{base}/configmaps", manifest("ConfigMap", f"counted-{initial_count}"))
    wait(
        "the ResourceQuota counts a new ConfigMap",
        lambda: int(used()) > int(initial_count),
        seconds=10,
        last=lambda: f"{used()} (previously {initial_count})",
    )


@check(
    "OBJECTS-LIMITRANGE",
    "a LimitRange enforces per-pod limits",
    component="kube-apiserver",
    uses=["limits"],
)
def test_limit_range(cluster: Cluster) -> None:
    spec = pod_spec(pause(cluster.topology))
    container = {**spec["containers"][0], "resources": {"limits": {"memory": "60Mi"}}}
    spec["containers"] = [{**container, "name": f"c{n}"} for n in range(3)]
    body = manifest("Pod", "wide", spec=spec)

    # The API server takes a moment to notice a new LimitRange.
    reason = wait(
        "a pod above the LimitRange is rejected",
        lambda: cluster.api.rejection(f"/api/v1/namespaces/{LIMITS}/pods", body),
        seconds=6,
    )
    expect(
        "maximum memory usage per Pod" in reason,
        "a pod above the LimitRange's per-pod maximum was rejected for another reason",
        tried=f"create a pod with a 180Mi limit in {LIMITS} (maximum: 128Mi)",
        got=reason,
    )
