"""Applies the labels and taints of lab.yaml to the Node objects.

An annotation records what was applied. Only changes to lab.yaml are applied, so that manual changes
persist, as they do for the control-plane taint.
"""

from __future__ import annotations

import json
from dataclasses import asdict
from functools import partial

from labtool.model import Json
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec import node_settings
from labtool.model.spec.node_settings import taint_object, taint_text
from labtool.operations.nodes import node_objects

ANNOTATION = "labtool/configured"
_NOTHING: Json = {"labels": {}, "taints": None}


def apply(topology: Topology) -> int:
    """Update the Nodes whose settings changed, and return their number."""
    nodes = {node.name: node for node in topology.cluster_nodes}
    for name in nodes.keys() & topology.spec.nodes.keys():
        node_objects.wait_registered(topology, name)
    with node_objects.connect(topology) as api:
        listed = {item["metadata"]["name"]: item for item in api.stream("v1", "nodes")}
        return sum(
            node_objects.patch_node(api, name, partial(patch, topology, node))
            for name, node in nodes.items()
            if name in listed and patch(topology, node, listed[name])
        )


def patch(topology: Topology, node: Node, current: Json) -> Json | None:
    """Return the merge patch for a Node, or None if its settings were already applied.

    Only the difference between the previously applied settings and the new ones is patched, so
    labels and taints from other sources are kept.
    """
    new = node_settings.NodeSettings.model_validate(
        asdict(topology.spec.node(node.name))
    ).model_dump(mode="json", include={*_NOTHING})
    old = _applied(current)
    if old == new:
        return None
    labels = {key: value for key, value in new["labels"].items() if old["labels"].get(key) != value}
    taints = _changed_taints(current, _taints(topology, node, old), _taints(topology, node, new))
    return {
        "metadata": {
            # In a merge patch, a value of None deletes the key.
            "labels": dict.fromkeys(old["labels"].keys() - new["labels"].keys()) | labels,
            "annotations": {ANNOTATION: None if new == _NOTHING else json.dumps(new)},
        },
        "spec": {"taints": taints},
    }


def _taints(topology: Topology, node: Node, settings: Json) -> list[str]:
    if settings["taints"] is None:
        return list(topology.default_taints(node))
    return list(settings["taints"])


def _changed_taints(current: Json, before: list[str], after: list[str]) -> list[Json]:
    """Return a Node's taints with the difference between `before` and `after` applied."""
    added = [taint_object(taint) for taint in after if taint not in before]
    replaced = {(taint["key"], taint["effect"]) for taint in added}
    removed = set(before) - set(after)
    kept = [
        taint
        for taint in node_objects.taints_of(current)
        if (taint["key"], taint["effect"]) not in replaced and taint_text(taint) not in removed
    ]
    return [*kept, *added]


def _applied(current: Json) -> Json:
    """Return the settings that were last applied, which the Node's annotation records."""
    annotations = current["metadata"].get("annotations", {})
    try:
        settings = node_settings.NodeSettings.model_validate_json(annotations.get(ANNOTATION, "{}"))
    except ValueError:  # the annotation was edited
        return _NOTHING
    return settings.model_dump(mode="json", include={*_NOTHING})
