"""Reads and updates Kubernetes Node objects for `labtool node add`, `remove` and `replace`.

It sets the control-plane taint, carries the user's labels and taints over to a replacement node,
and deletes the objects of removed nodes.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from http import HTTPStatus
from typing import Any

from labtool.clients.kube import json_client, pages, retries, workloads
from labtool.clients.kube.json_client import Api, RejectedError, node_path, pod_path
from labtool.errors import LabtoolError
from labtool.model import Json
from labtool.model.plan.cni import NETWORKS
from labtool.model.plan.topology import Topology
from labtool.model.spec import node_settings
from labtool.wait import poll

# The Ansible module labtool.node.apply labels and taints a control-plane node only if it lacks this
# annotation. A replacement node therefore inherits it, along with the user's settings.
_MARKED_ANNOTATION = "kubeadm.alpha.kubernetes.io/cri-socket"
# The annotation domains of Kubernetes and of the supported CNI plugins (`NETWORKS`).
_SYSTEM_DOMAINS = (
    "kubernetes.io",
    "k8s.io",
    *(d for cni in NETWORKS.values() for d in cni.domains),
)
REGISTERED_SECONDS = 60.0
_POLL_SECONDS = 0.5


def ready(topology: Topology) -> set[str]:
    """Return the names of the nodes that are Ready.

    Raises:
        LabtoolError: the API server is not responding, so nodes cannot be changed safely.
    """
    return {name for name, node in _nodes(topology).items() if workloads.is_ready(node)}


@contextlib.contextmanager
def connect(topology: Topology) -> Iterator[Api]:
    """Yield an API client whose failures are reported as a failed node change.

    Raises:
        LabtoolError: a request failed or timed out, such as while API servers restart.
    """
    try:
        with json_client.connect(topology, retry=True) as api:
            yield api
    except (retries.RequestError, OSError) as error:
        name = topology.name
        raise LabtoolError(
            f"cannot change nodes: the API server of lab {name} is not responding",
            cause=pages.describe_failure(error),
            next_step=f"retry; if it fails again: labtool start {name}   or   labtool verify "
            f"{name}",
        ) from error


def _nodes(topology: Topology) -> dict[str, Json]:
    with connect(topology) as api:
        return {node["metadata"]["name"]: node for node in api.stream("v1", "nodes")}


def wait_registered(topology: Topology, name: str) -> None:
    """Wait until a kubelet reports its node's resources. A timeout is left to later checks.

    Raises:
        LabtoolError: the API server is not responding.
    """
    for _ in poll(REGISTERED_SECONDS * topology.patience, every=_POLL_SECONDS):
        node = _nodes(topology).get(name)
        if node and node.get("status", {}).get("allocatable"):
            return


def set_control_plane_taint(topology: Topology, names: Iterable[str], *, on: bool) -> list[str]:
    """Add or remove the control-plane taint, which is set only if the lab has workers.

    Nodes whose taints are listed in lab.yaml are skipped.

    Returns:
        The names of the nodes that were changed.
    """
    control_plane_taint = node_settings.taint_object(node_settings.CONTROL_PLANE_TAINT)
    names = [name for name in names if topology.spec.node(name).taints is None]

    def build_patch(node: Json) -> Json | None:
        taints = taints_of(node)
        other_taints = [t for t in taints if t["key"] != node_settings.CONTROL_PLANE]
        has_taint = other_taints != taints
        if has_taint == on:
            return None
        return {"spec": {"taints": [*other_taints, control_plane_taint] if on else other_taints}}

    with connect(topology) as api:
        return [name for name in names if patch_node(api, name, build_patch)]


def patch_node(api: Api, name: str, build_patch: Callable[[Json], Json | None]) -> bool:
    """Patch a node based on its current state, and return whether a patch was needed.

    A merge patch replaces the whole taint list, so resourceVersion guards against concurrent
    changes. A conflict is retried, as in client-go's RetryOnConflict.
    """
    for _ in poll(retries.SECONDS, every=0.2):
        node = api.get(node_path(name))
        patch = build_patch(node)
        if patch is None:
            return False
        version = {"resourceVersion": node["metadata"]["resourceVersion"]}
        patch["metadata"] = {**patch.get("metadata", {}), **version}
        try:
            api.patch(node_path(name), patch)
        except RejectedError as error:
            if error.response.status_code != HTTPStatus.CONFLICT:
                raise
            conflict = error
        else:
            return True
    raise conflict


def taints_of(node: Json) -> list[Json]:
    """Return a Node's taints."""
    return list(node["spec"].get("taints", ()))


def read_user_settings(topology: Topology, name: str) -> Json:
    """Return the user's settings on a node, to be restored on its replacement.

    These are its labels, taints, cordon state and annotations. Annotations set by Kubernetes or the
    CNI plugin are excluded, because they describe the old node. The result is empty if the Node
    object does not exist.
    """
    node = _nodes(topology).get(name)
    if node is None:
        return {}
    annotations = node["metadata"].get("annotations", {})
    return {
        "labels": node["metadata"].get("labels", {}),
        "annotations": {k: v for k, v in annotations.items() if not _is_system_annotation(k)},
        "taints": [t for t in taints_of(node) if not _is_condition_taint(t)],
        "unschedulable": bool(node["spec"].get("unschedulable")),
    }


def restore_user_settings(topology: Topology, name: str, settings: Mapping[str, Any]) -> None:
    """Apply the user's settings from a replaced node to its replacement."""
    wait_registered(topology, name)

    def build_patch(node: Json) -> Json:
        labels = node["metadata"].get("labels", {})
        removed = dict.fromkeys(labels.keys() - settings["labels"].keys())
        taints = [t for t in taints_of(node) if _is_condition_taint(t)]
        return {
            "metadata": {
                "labels": {**removed, **settings["labels"]},
                "annotations": settings["annotations"],
            },
            "spec": {
                "taints": [*taints, *settings["taints"]],
                "unschedulable": settings["unschedulable"] or None,
            },
        }

    with connect(topology) as api:
        patch_node(api, name, build_patch)


def _is_condition_taint(taint: Mapping[str, Any]) -> bool:
    """Return whether a controller manages this taint (core/v1/well_known_taints.go)."""
    return str(taint["key"]).startswith("node.kubernetes.io/")


def _is_system_annotation(annotation: str) -> bool:
    domain = annotation.partition("/")[0]
    return (
        annotation != _MARKED_ANNOTATION and "/" in annotation and domain.endswith(_SYSTEM_DOMAINS)
    )


def delete_unknown_nodes(topology: Topology) -> None:
    """Delete Node objects that came from another lab's restored etcd data."""
    expected = {n.name for n in topology.cluster_nodes}
    for name in sorted(_nodes(topology).keys() - expected):
        delete_node(topology, name)


def delete_node(topology: Topology, name: str) -> None:
    """Delete a removed node's object and force-delete its pods, which cannot terminate."""
    with connect(topology) as api:
        api.delete(node_path(name))
        for pod in api.objects("v1", "pods", fieldSelector=f"spec.nodeName={name}"):
            api.delete(pod_path(pod), params={"gracePeriodSeconds": 0})
