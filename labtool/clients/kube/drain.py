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

import httpx2
from lightkube import Client
from lightkube.core.exceptions import ApiError
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.core_v1 import Namespace, Pod
from lightkube.resources.core_v1 import Node as KubeNode

from labtool.clients.kube import api_client, workloads
from labtool.errors import UsageError, WaitTimeoutError
from labtool.model.plan.topology import Topology
from labtool.wait import poll

DRAIN_SECONDS = 120.0
_MIRROR = "kubernetes.io/config.mirror"
_POLL_SECONDS = 1.0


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
    with api_client.client(topology) as api:
        node = _find_node(api, name)
        if node is None:
            return []
        if not options.force and (unmanaged := _unmanaged_pods(api, name)):
            raise UsageError(
                f"{name} has pods with no controller: {', '.join(unmanaged)}",
                next_step=f"delete them, or: {options.command} --force",
            )
        was_schedulable = not (node.spec and node.spec.unschedulable)
        _cordon(api, name, on=True)
        try:
            return _evict_all(api, name, options, on_progress)
        except BaseException:
            if was_schedulable:
                with contextlib.suppress(ApiError, httpx2.HTTPError):
                    _cordon(api, name, on=False)
            raise


def uncordon(topology: Topology, name: str) -> None:
    """Make a node schedulable again."""
    with api_client.client(topology) as api:
        _cordon(api, name, on=False)


def evictable_pods(api: Client, name: str) -> list[Pod]:
    """Return the pods on a node that a drain evicts."""
    pods = api.list(Pod, namespace="*", fields={"spec.nodeName": name})
    return [pod for pod in pods if not _is_bound_to_node(pod)]


def _is_bound_to_node(pod: Pod) -> bool:
    if _MIRROR in (_metadata(pod).annotations or {}):
        return True
    return any(o.controller and o.kind == "DaemonSet" for o in _metadata(pod).ownerReferences or [])


def _unmanaged_pods(api: Client, name: str) -> list[str]:
    """Return the pods on a node that have no controller to recreate them."""
    running = filter(workloads.should_run, evictable_pods(api, name))
    pods = [pod for pod in running if not _has_controller(pod)]
    # Pods in a terminating namespace, such as that of `labtool verify`, are going away anyway.
    return [_name(pod) for pod in pods if not _is_terminating(api, str(_metadata(pod).namespace))]


def _has_controller(pod: Pod) -> bool:
    return any(owner.controller for owner in _metadata(pod).ownerReferences or [])


def _is_terminating(api: Client, namespace: str) -> bool:
    with api_client.ignore_not_found():
        return bool(_metadata(api.get(Namespace, namespace)).deletionTimestamp)
    return True


def _evict_all(
    api: Client, name: str, options: DrainOptions, on_progress: Callable[[str], None]
) -> list[str]:
    """Request evictions repeatedly until the pods are gone, and return their names."""
    evicted: dict[str, None] = {}  # an ordered set
    blocked: dict[str, str] = {}  # why each pod remains; "" if it is terminating
    # Evict only the original pods. Later ones tolerate the cordon and would return forever.
    original_uids: set[str | None] | None = None
    for _ in poll(options.seconds, every=_POLL_SECONDS):
        try:
            pods = evictable_pods(api, name)
        except (ApiError, httpx2.HTTPError) as error:  # retry until the deadline
            blocked = {"the API": str(error)}
        else:
            if original_uids is None:
                original_uids = {_metadata(pod).uid for pod in pods}
            remaining = [pod for pod in pods if _metadata(pod).uid in original_uids]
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


def _evict(api: Client, pod: Pod) -> str:
    """Request a pod's eviction. Return why it was rejected, or an empty string."""
    metadata = _metadata(pod)
    if metadata.deletionTimestamp:
        return ""
    name, namespace = str(metadata.name), str(metadata.namespace)
    try:
        eviction = Pod.Eviction(metadata=ObjectMeta(name=name, namespace=namespace))
        with api_client.ignore_not_found():
            api.create(eviction, name, namespace=namespace)
    except ApiError as error:
        return rejection_reason(error)
    except httpx2.HTTPError as error:
        return str(error)
    return ""


def rejection_reason(error: ApiError) -> str:
    """Return why an eviction was rejected, preferring the PodDisruptionBudget's message."""
    details = error.status.details
    causes = details.causes if details else None
    messages = [cause.message for cause in causes or [] if cause.message]
    return "; ".join(messages) or str(error.status.message)


def _find_node(api: Client, name: str) -> KubeNode | None:
    with api_client.ignore_not_found():
        return api.get(KubeNode, name)
    return None


def _cordon(api: Client, name: str, *, on: bool) -> None:
    # Like kubectl, uncordon by removing the field.
    api.patch(KubeNode, name, {"spec": {"unschedulable": True if on else None}})


def _metadata(resource: Pod | Namespace) -> ObjectMeta:
    return resource.metadata or ObjectMeta()


def _name(pod: Pod) -> str:
    return f"{_metadata(pod).namespace}/{_metadata(pod).name}"
