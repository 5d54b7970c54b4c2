"""Tests that test pods can be scheduled despite cordons, except the one that detects them."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from labtool.model import Json
from labtool.model.plan.topology import Topology
from labtool.verify import waits
from labtool.verify.model import CheckFailed
from labtool.verify.resources import manifests
from labtool.verify.resources.objects import avoid
from labtool.verify.suite import test_scheduler

UNSCHEDULABLE = "0/4 nodes are available: 1 node(s) were unschedulable, 3 had untolerated taint(s)."


def pods(lab: Topology) -> dict[str, Json]:
    """Return the pod spec of each pod and workload, by the object's name."""
    specs = {}
    for make in manifests.SETS.values():
        for _, body in make(lab):
            spec = body.get("spec", {})
            spec = spec.get("jobTemplate", {}).get("spec", spec)
            spec = spec.get("template", {}).get("spec", spec)
            if "containers" in spec:
                specs[body["metadata"]["name"]] = spec
    return specs


def test_verify_pods_tolerate_control_plane_taint_except_the_one_that_detects_taints(
    three_masters: Topology,
) -> None:
    """If workers are cordoned, the other checks must not fail and blame healthy components."""
    specs = pods(three_masters)
    assert {"web", "ordered", "job", "cron", "webhook", "plain", "kept"} <= specs.keys()
    taint = "node-role.kubernetes.io/control-plane"
    for name, spec in specs.items():
        keys = {t.get("key", taint) for t in spec.get("tolerations", [])}
        assert (taint in keys) is (name != "plain"), name


def test_scheduler_check_reports_why_pod_is_unschedulable(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The scheduler's message names the cordon, which neither a timeout nor its log would."""
    monkeypatch.setattr(waits, "SHORT", 0.0)
    monkeypatch.setattr(test_scheduler, "wait", waits.Budget(0).wait)
    unschedulable = {
        "type": "PodScheduled",
        "reason": "Unschedulable",
        "message": f"{UNSCHEDULABLE} preemption: 0",
    }
    pod: dict[str, Any] = {"spec": {}, "status": {"conditions": [unschedulable]}}
    cluster: Any = SimpleNamespace(
        topology=three_masters,
        node_name=lambda _: "",
        pods=lambda: {"plain": pod},
        describe_pod=lambda _: "Pending",
    )
    with pytest.raises(CheckFailed, match="without constraints is unschedulable") as error:
        test_scheduler.test_pod(cluster)
    fix = "labtool kubectl 3-master -- describe nodes"
    assert error.value.what.endswith(f"{UNSCHEDULABLE}; to fix it, run: {fix}")
    pod["status"] = {}
    with pytest.raises(waits.CheckTimeout):
        test_scheduler.test_pod(cluster)


@pytest.mark.parametrize("name", ["gate", "deployment", "stateful", "job", "cronjob", "webhook"])
def test_verify_pods_avoid_a_stopped_node(three_masters, name):
    """This applies to nested pod templates too, and leaves the shared originals unchanged."""
    bodies = [body for _, body in manifests.SETS[name](three_masters)]
    changed = str([avoid(body, ["m2"]) for body in bodies])
    assert changed.count("'NotIn', 'values': ['m2']") == changed.count("'containers'") > 0
    assert "NotIn" not in str(bodies)
