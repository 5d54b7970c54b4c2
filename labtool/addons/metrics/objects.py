"""The Deployments and autoscalers with which `labtool verify` tests horizontal pod autoscaling.

One Deployment has a busy pod and must scale up. The other has two idle pods and must scale down.
"""

from __future__ import annotations

from labtool.model import Json
from labtool.model.plan.topology import Topology
from labtool.verify.resources.objects import (
    NAMESPACE,
    Manifests,
    agnhost,
    manifest,
    pause,
    pod_spec,
    workload,
)

SET = "autoscaling"
BUSY, IDLE = "busy", "idle"
AUTOSCALERS = f"/apis/autoscaling/v2/namespaces/{NAMESPACE}/horizontalpodautoscalers"


def objects(topology: Topology) -> Manifests:
    """Return the Deployments and their autoscalers, with the smallest measurable CPU load."""
    resources = {"requests": {"cpu": "10m"}, "limits": {"cpu": "50m"}}
    busy_loop = ["sh", "-c", "while :; do :; done"]
    busy = pod_spec(agnhost(topology), container_command=busy_loop, container_resources=resources)
    idle = pod_spec(pause(topology), container_resources=resources)
    return [
        workload("Deployment", BUSY, 1, busy),
        workload("Deployment", IDLE, 2, idle),
        (AUTOSCALERS, _autoscaler(BUSY)),
        (AUTOSCALERS, _autoscaler(IDLE)),
    ]


def _autoscaler(name: str) -> Json:
    """Return an autoscaler for one or two pods at 50% CPU, which scales down without delay."""
    target = {"type": "Utilization", "averageUtilization": 50}
    spec = {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name},
        "minReplicas": 1,
        "maxReplicas": 2,
        "metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": target}}],
        "behavior": {"scaleDown": {"stabilizationWindowSeconds": 0}},
    }
    return manifest("HorizontalPodAutoscaler", name, "autoscaling/v2", spec=spec)
