"""Drains a node through the Eviction API, which respects PodDisruptionBudgets.

DaemonSet pods and static pods stay, as in kubectl's pkg/drain/filters.go. Pods with an emptyDir are
evicted, because that data never outlives its pod.

labtool does not use `kubectl drain`, because in 1.37 it does not name the PodDisruptionBudget that
blocks an eviction, times out on a completed pod with a finalizer, and leaves the node cordoned if
it fails.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus

from labtool.clients.kube import json_client, pages, workloads
from labtool.clients.kube.json_client import Api, RejectedError, node_path, pod_path, resource_path
from labtool.clients.kube.retries import RequestError
from labtool.errors import UsageError, WaitTimeoutError
from labtool.model import Json
from labtool.model.plan.topology import Topology
from labtool.wait import poll

DRAIN_SECONDS = 120.0
_MIRROR = "kubernetes.io/config.mirror"
_POLL_SECONDS = 0.3


@dataclass(frozen=True, slots=True)
class DrainOptions:
    """Options for draining a node.

    Attributes:
        command: the user's command, which errors suggest running again with another option.
        seconds: how long to wait for evictions. PodDisruptionBudgets are never overridden.
        force: also evict pods that have no controller.
    """

    command: str
    seconds: float = DRAIN_SECONDS
    force: bool = False


def drain(
    topology: Topology, name: str, options: DrainOptions, on_progress: Callable[[str], None]
) -> list[str]:
    """Cordon a node, evict its pods and wait until they are gone.

    If the drain fails, the node is uncordoned unless it was already cordoned.

    Args:
        topology: the lab.
        name: the node's name.
        options: the drain options.
        on_progress: called with a summary of the remaining pods.

    Returns:
        The evicted pods, as `namespace/name`.

    Raises:
        UsageError: a pod has no controller, and `force` is not set.
        WaitTimeoutError: pods remain. The error names them and the budgets that block them.
    """
    with json_client.connect(topology, retry=True) as api:
        node = api.find(node_path(name))
        if node is None:
            return []
        if not options.force and (unmanaged := _unmanaged_pods(api, name)):
            raise UsageError(
                f"{name} has pods with no controller: {', '.join(unmanaged)}",
                next_step=f"delete them, or: {options.command} --force",
            )
        was_schedulable = not node["spec"].get("unschedulable")
        _cordon(api, name, on=True)
        try:
            return _evict_all(api, name, options, on_progress)
        except BaseException:
            if was_schedulable:
                with contextlib.suppress(RequestError):
                    _cordon(api, name, on=False)
            raise


def uncordon(topology: Topology, name: str) -> None:
    """Make a node schedulable again."""
    with json_client.connect(topology, retry=True) as api:
        _cordon(api, name, on=False)


def evictable_pods(api: Api, name: str) -> list[Json]:
    """Return the pods on a node that a drain evicts."""
    pods = api.stream("v1", "pods", fieldSelector=f"spec.nodeName={name}")
    return [pod for pod in pods if not _is_bound_to_node(pod)]


def _is_bound_to_node(pod: Json) -> bool:
    is_static = _MIRROR in pod["metadata"].get("annotations", {})
    return is_static or workloads.controller_of(pod).get("kind") == "DaemonSet"


def _unmanaged_pods(api: Api, name: str) -> list[str]:
    """Return the pods on a node that have no controller to recreate them."""
    running = filter(workloads.should_run, evictable_pods(api, name))
    pods = [pod for pod in running if not workloads.controller_of(pod)]
    # Pods in a terminating namespace, such as that of `labtool verify`, are going away anyway.
    return [_name(pod) for pod in pods if not _is_terminating(api, pod["metadata"]["namespace"])]


def _is_terminating(api: Api, name: str) -> bool:
    namespace = api.find(resource_path("v1", "namespaces", name=name))
    return namespace is None or workloads.is_terminating(namespace)


def _evict_all(
    api: Api, name: str, options: DrainOptions, on_progress: Callable[[str], None]
) -> list[str]:
    """Request evictions repeatedly until the pods are gone, and return their names."""
    evicted: dict[str, None] = {}  # an ordered set
    blocked: dict[str, str] = {}  # why each pod remains; "" if it is terminating
    # Evict only the original pods. Later ones tolerate the cordon and would return forever.
    original_uids: set[str] | None = None
    for _ in poll(options.seconds, every=_POLL_SECONDS):
        try:
            pods = evictable_pods(api, name)
        except RequestError as error:  # retry until the deadline
            blocked = {"the API": pages.describe_failure(error)}
        else:
            if original_uids is None:
                original_uids = {pod["metadata"]["uid"] for pod in pods}
            remaining = [pod for pod in pods if pod["metadata"]["uid"] in original_uids]
            rejections = {_name(pod): _evict(api, pod) for pod in remaining}
            evicted |= dict.fromkeys(rejections)
            # A completed pod is evicted too, but does not block the drain if that fails.
            blocked = {
                _name(pod): rejections[_name(pod)]
                for pod in remaining
                if not workloads.is_completed(pod)
            }
        if not blocked:
            return list(evicted)
        first_reason = next(filter(None, blocked.values()), "ending")
        on_progress(f"{len(blocked)} pods remaining; {first_reason}")
    raise WaitTimeoutError(
        f"{name} still has pods after {options.seconds:.0f} s",
        cause="\n".join(f"{pod}: {reason or 'terminating'}" for pod, reason in blocked.items()),
        next_step=f"adjust the PodDisruptionBudget, or wait longer: {options.command} --timeout "
        f"{5 * options.seconds:.0f}",
    )


def _evict(api: Api, pod: Json) -> str:
    """Request a pod's eviction. Return why it was rejected, or an empty string."""
    if workloads.is_terminating(pod):
        return ""
    metadata = {key: pod["metadata"][key] for key in ("name", "namespace")}
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": metadata}
    try:
        api.request("POST", f"{pod_path(pod)}/eviction", {HTTPStatus.NOT_FOUND}, json=eviction)
    except RejectedError as error:
        return _rejection_reason(error)
    except RequestError as error:
        return pages.describe_failure(error)
    return ""


def _rejection_reason(error: RejectedError) -> str:
    """Return why an eviction was rejected, preferring the PodDisruptionBudget's message."""
    with contextlib.suppress(ValueError, KeyError):
        causes = error.response.json()["details"]["causes"]
        return "; ".join(cause["message"] for cause in causes) or error.cause
    return error.cause


def _cordon(api: Api, name: str, *, on: bool) -> None:
    # Like kubectl, uncordon by removing the field.
    api.patch(node_path(name), {"spec": {"unschedulable": True if on else None}})


def _name(pod: Json) -> str:
    return f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"
