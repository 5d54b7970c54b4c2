"""Gives the test servers of `labtool verify` a CPU request, as far as their nodes have room.

A pod without one has a hundredth of an API server's CPU weight. While the other test pods start, it
then waits seconds for the CPU, and the requests that are sent to it time out.
"""

from __future__ import annotations

import copy
from collections import Counter
from collections.abc import Iterable

from lightkube.utils.quantity import parse_quantity

from labtool.model import Json
from labtool.verify.cluster.api import CheckApi

# The same as an API server, which saturates a busy node while it serves the checks.
_MILLICORES = 250
_RUNNING_PODS = "/api/v1/pods?fieldSelector=status.phase!=Succeeded,status.phase!=Failed"


def _millicores(resources: Json) -> int:
    return int(1000 * (parse_quantity(resources.get("cpu", "0")) or 0))


def _node(body: Json) -> str:
    return str(body["spec"].get("nodeName", "")) if body["kind"] == "Pod" else ""


def per_pod(api: CheckApi, bodies: Iterable[Json]) -> dict[str, int]:
    """Return the millicores that each of the pods which are bound to a node may request, by node.

    Together they take at most half of what is free, or the kubelet might reject one.
    """
    counts = Counter(filter(None, map(_node, bodies)))
    if not counts:
        return {}
    nodes = api.items("/api/v1/nodes")
    free = Counter({n["metadata"]["name"]: _millicores(n["status"]["allocatable"]) for n in nodes})
    for spec in (pod["spec"] for pod in api.items(_RUNNING_PODS)):
        for holder in (spec, *spec["containers"], *spec.get("initContainers", ())):
            free[spec.get("nodeName")] -= _millicores(
                holder.get("resources", {}).get("requests", {})
            )
    return {node: min(free[node] // (2 * count), _MILLICORES) for node, count in counts.items()}


def added(body: Json, millicores: dict[str, int]) -> Json:
    """Return a manifest with the CPU request that `per_pod` found for its node, if any."""
    if (request := millicores.get(_node(body), 0)) <= 0:
        return body
    body = copy.deepcopy(body)
    body["spec"]["containers"][0]["resources"]["requests"]["cpu"] = f"{request}m"
    return body
