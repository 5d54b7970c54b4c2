"""Checks the types and names in a saved observation. Unknown fields are ignored."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from pydantic import TypeAdapter, ValidationError

from labtool.diagnosis import commands
from labtool.diagnosis.saved.model import FORMAT, KIND, Inspection, Unfinished
from labtool.model import Json
from labtool.model.plan.discovered import DiscoveredTopology
from labtool.model.plan.migrations import TOPOLOGY
from labtool.model.plan.topology import Topology

# A word that is no option, and in which a shell runs nothing.
_WORD = r"(?!-)[\w.:@%+=,/\[\]-]{0,320}"
_LINE = r"[^\x00-\x1f\x7f-\x9f]*"
_LAB_NAME = r"\w[\w.-]*"
_RESUME = r"labtool (certs|etcd|load|node|scenario|start|status|upgrade) " + commands.LITERAL
# The form of each field that is printed as it is. `*` is every item, and `#` every key.
_FORMS = {
    "overview.state": r"[a-z ]+",
    "overview.kubernetes": _WORD,
    "overview.api_url": _WORD,
    "overview.removed": _LINE,
    "overview.unfinished.*.description": _LINE,
    "topology.name": _LINE,
    "topology.endpoint": _WORD,
    "topology.nodes.*.name": _WORD,
    "topology.nodes.*.machine": _WORD,
    "topology.nodes.*.hostname": _WORD,
    "topology.nodes.*.address": _WORD,
    "topology.nodes.*.secondary": _WORD,
    "topology.spec.workloads.*": _WORD,
    "topology.spec.dns_cache_addresses.*": _WORD,
    "topology.spec.blank_hosts.*": _WORD,
    "topology.spec.layouts.*.local_api": _WORD,
    "topology.spec.local_proxies.*.name": _WORD,
    "observation.states.*": r"[\w -]+",
    "observation.nodes.*.components.#": _WORD,
    "observation.nodes.*.connections.*.component": r"[\w -]*",
    "observation.nodes.*.connections.*.node": _WORD,
    "observation.nodes.*.queries.*.component": _WORD,
    "observation.nodes.*.queries.*.node": _WORD,
    "observation.nodes.*.firewall.*.command": (
        rf"ip6?tables(-legacy|-nft)?-save -c|nft list table \w+ {_WORD}"
    ),
    "observation.api.nodes.#": _WORD,
    "observation.api.kubelets.#": _WORD,
    "observation.api.leases.#": _WORD,
    "observation.api.sandbox_errors.#": _WORD,
    "observation.api.pods.*.node": _WORD,
    "observation.api.backlog.*.component": r"[\w -]*",
    "observation.api.unready.*.name": _WORD,
    "observation.api.unready.*.namespace": _WORD,
}


def parse(document: Json) -> Inspection:
    """Return the content of a file.

    Raises:
        ValueError: it is invalid. The message names the field.
    """
    document = _migrated(document)
    # Redaction may have replaced a setting of any type with text, so only their use checks them.
    spec = document["topology"]["spec"]
    try:
        inspection = _adapter().validate_python(
            document | {"topology": document["topology"] | {"spec": {}}}
        )
    except ValidationError as error:
        first = error.errors()[0]
        raise ValueError(f"{'.'.join(map(str, first['loc']))}: {first['msg']}") from error
    topology = parse_topology(inspection.topology.as_dict() | {"spec": spec})
    inspection = replace(inspection, topology=topology)
    forms = _FORMS | ({"topology.name": _LAB_NAME} if topology.is_lab else {})
    for field, form in forms.items():
        for value in _select(document, field.split(".")):
            if not re.fullmatch(form, str(value)):
                raise ValueError(f"{field.removesuffix('.#')} has the invalid value {value!r:.80}")
    _check_nodes(inspection)
    if not topology.is_lab:
        _check_discovered(inspection)
    unfinished = tuple(_with_safe_command(op, topology) for op in inspection.overview.unfinished)
    overview = replace(inspection.overview, unfinished=unfinished)
    return replace(inspection, overview=overview)


def _with_safe_command(operation: Unfinished, topology: Topology) -> Unfinished:
    """Refer to the lab itself if the advice is not one plain command, as for a damaged record."""
    if re.fullmatch(_RESUME, operation.resume_command):
        return operation
    return replace(operation, resume_command=f"labtool status {topology.selector}")


def parse_topology(data: Json) -> Topology:
    """Return the topology of a lab or of a discovered cluster."""
    is_discovered = "workloads" in data["spec"]
    return (DiscoveredTopology if is_discovered else Topology).from_dict(data)


@functools.cache
def _adapter() -> TypeAdapter[Inspection]:
    return TypeAdapter(Inspection)


def _migrated(document: Json) -> Json:
    """Return a document and its topology in their current forms."""
    if document.get("format") != KIND or FORMAT.key not in document:
        raise ValueError("it was not written by `labtool status --save`")
    current = FORMAT.load(document, "the observation")
    return current | {"topology": TOPOLOGY.load(current["topology"], "the observation")}


def _select(value: Any, path: Sequence[str]) -> Iterator[Any]:
    """Yield the values at a path of `_FORMS`."""
    if not path:
        yield value
        return
    step, *rest = path
    children = dict(enumerate(value)) if isinstance(value, list) else value
    if not isinstance(children, dict):
        return
    for key, child in children.items():
        if step == "#":
            yield key
        elif step in {"*", key}:
            yield from _select(child, rest)


def _check_discovered(inspection: Inspection) -> None:
    """Reject the facts of a lab, which would put an inventory's path into a lab's commands."""
    if not inspection.topology.over_ssh:
        raise ValueError("topology.spec.provider must be ssh for an inventory")
    has_drift = any(facts.drift for facts in inspection.observation.nodes.values())
    if has_drift or inspection.overview.removed:
        raise ValueError("it describes an inventory, but has the facts of a lab")


def _check_nodes(inspection: Inspection) -> None:
    observation = inspection.observation
    names = {node.name for node in inspection.topology.nodes}
    if not inspection.topology.masters:
        raise ValueError("topology.nodes has no control-plane node")
    if missing := names - observation.states.keys():
        raise ValueError(f"observation.states lacks the node {min(missing)}")
    if unknown := {*observation.states, *observation.nodes, *observation.unobserved} - names:
        raise ValueError(f"topology.nodes lacks the observed node {min(unknown)!r:.80}")
