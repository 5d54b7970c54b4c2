"""Recreates the directories of local persistent volumes on a replaced node."""

from __future__ import annotations

from collections.abc import Sequence

from labtool.model import Json
from labtool.model.plan.addons import ADD_ONS
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec.storage_names import LOCAL_PROVISIONER
from labtool.operations.nodes import node_objects
from labtool.provision.providers import Provider

_PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"


def create_directories(provider: Provider, topology: Topology, nodes: Sequence[Node]) -> None:
    """Recreate the nodes' volume directories so that pods can write to them as any user.

    The provisioner creates them world-writable, but the kubelet would recreate them writable only
    by root.

    Raises:
        LabtoolError: the command failed on a node, or the API server is not responding.
    """
    if ADD_ONS["storage"] not in topology.addons:
        return
    with node_objects.connect(topology) as api:
        volumes = api.objects("v1", "persistentvolumes")
    for node in nodes:
        directories = [path for volume in volumes if (path := _volume_path(volume, node.name))]
        if not directories:
            continue
        result = provider.execute(topology, node, ["install", "-d", "-m", "0777", *directories])
        result.require(
            f"failed to create the volume directories on {node.name}",
            "run the same command again to resume",
        )


def _volume_path(volume: Json, node: str) -> str:
    """Return the path of a storage add-on volume on this node, or "" for other volumes."""
    if volume["metadata"].get("annotations", {}).get(_PROVISIONED_BY) != LOCAL_PROVISIONER:
        return ""
    spec = volume["spec"]
    terms = spec.get("nodeAffinity", {}).get("required", {}).get("nodeSelectorTerms", ())
    expressions = [expression for term in terms for expression in term.get("matchExpressions", ())]
    names = [value for expression in expressions for value in expression["values"]]
    source = spec.get("hostPath") or spec.get("local") or {}
    return str(source.get("path", "")) if node in names else ""
