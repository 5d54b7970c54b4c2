"""Two Deployments with an autoscaler each: one pod that is busy, and two that are idle."""

from __future__ import annotations

from labtool.plan.topology import Topology
from labtool.verify.resources.objects import (
    APPS,
    NAMESPACE,
    Json,
    Made,
    agnhost,
    meta,
    pause,
    pod_spec,
    workload,
)

BUSY, IDLE = "busy", "idle"
_AUTOSCALERS = f"/apis/autoscaling/v2/namespaces/{NAMESPACE}/horizontalpodautoscalers"


def objects(topology: Topology) -> Made:
    """Both, with the least load that is told apart from none."""
    resources = {"requests": {"cpu": "10m"}, "limits": {"cpu": "50m"}}
    line = ["sh", "-c", "while :; do :; done"]
    busy = pod_spec(agnhost(topology), container_command=line, container_resources=resources)
    idle = pod_spec(pause(topology), container_resources=resources)
    return [
        (f"{APPS}/deployments", workload("Deployment", BUSY, 1, busy)),
        (f"{APPS}/deployments", workload("Deployment", IDLE, 2, idle)),
        (_AUTOSCALERS, _autoscaler(BUSY)),
        (_AUTOSCALERS, _autoscaler(IDLE)),
    ]


def _autoscaler(name: str) -> Json:
    """One or two pods, so that each uses half of what it asks for; at once, down too."""
    target = {"type": "Utilization", "averageUtilization": 50}
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": meta(name),
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name},
            "minReplicas": 1,
            "maxReplicas": 2,
            "metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": target}}],
            "behavior": {"scaleDown": {"stabilizationWindowSeconds": 0}},
        },
    }
