"""What a pod's own words say of it: whether it is ready, is going, or should run."""

from __future__ import annotations

from labtool.verify.cluster.api import Json


def is_ready(pod: Json) -> bool:
    """Whether a pod's condition Ready is true."""
    conditions = pod["status"].get("conditions", [])
    return any(c["type"] == "Ready" and c["status"] == "True" for c in conditions)


def is_gone(pod: Json) -> bool:
    """Whether a pod is being deleted."""
    return "deletionTimestamp" in pod["metadata"]


def should_run(pod: Json) -> bool:
    """Whether a pod is neither being deleted nor has ended, as one has that was evicted."""
    return not is_gone(pod) and pod["status"].get("phase") not in {"Succeeded", "Failed"}
