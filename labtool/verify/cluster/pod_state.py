"""Tells whether a pod is ready, terminating or meant to run, for the checks of `labtool verify`."""

from __future__ import annotations

from labtool.model import Json


def is_ready(pod: Json) -> bool:
    """Return whether a pod's Ready condition is true."""
    conditions = pod["status"].get("conditions", [])
    return any(c["type"] == "Ready" and c["status"] == "True" for c in conditions)


def is_terminating(pod: Json) -> bool:
    """Return whether a pod is being deleted."""
    return "deletionTimestamp" in pod["metadata"]


def should_run(pod: Json) -> bool:
    """Return whether a pod is neither being deleted nor finished, such as after an eviction."""
    return not is_terminating(pod) and pod["status"].get("phase") not in {"Succeeded", "Failed"}
