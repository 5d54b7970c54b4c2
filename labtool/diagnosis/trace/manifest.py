"""Provides the objects that `labtool trace` creates: a built-in example or the user's manifest."""

from __future__ import annotations

import json
import secrets
from typing import IO, Any

from labtool.errors import UsageError
from labtool.model import Json
from labtool.model.plan.topology import Topology
from labtool.model.spec import versions, yaml_file

WORKLOADS = ("Pod", "Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job")


def example(topology: Topology, *, deployment: bool) -> list[Json]:
    """Return a pod, or a Deployment with a Service, with an image that every node has."""
    name = f"trace-{secrets.token_hex(2)}"
    labels = {"app": name}
    container = {
        "name": "app",
        "image": versions.images(topology.versions)["pause"],
        # Passes the `restricted` Pod Security Standard.
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": 65535,
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }
    pod = {"containers": [container], "terminationGracePeriodSeconds": 0}

    def named(api_version: str, kind: str, spec: Json) -> Json:
        return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec}

    if not deployment:
        return [named("v1", "Pod", pod)]
    template = {"metadata": {"labels": labels}, "spec": pod}
    return [
        named("v1", "Service", {"selector": labels, "ports": [{"port": 80}]}),
        named("apps/v1", "Deployment", {"selector": {"matchLabels": labels}, "template": template}),
    ]


def read(stream: IO[bytes], source: str) -> list[Json]:
    """Read a YAML or JSON manifest in creation order, with the object to trace last.

    Raises:
        UsageError: it is invalid, too large, or creates no pod.
    """
    try:
        objects = _objects(yaml_file.read_manifests(stream))
    except (ValueError, TypeError, RecursionError) as error:
        raise UsageError(f"invalid manifest {source}", cause=str(error)) from error
    traced = next((obj for obj in objects if obj["kind"] in WORKLOADS), None)
    if traced is None:
        raise UsageError(f"{source} creates no pod", cause=f"expected a {' or '.join(WORKLOADS)}")
    return sorted(objects, key=lambda obj: (obj is traced, obj["kind"] != "Namespace"))


def _objects(documents: list[Any]) -> list[Json]:
    objects: list[Json] = []
    # The round trip rejects what JSON cannot hold, such as binary data.
    for document in json.loads(json.dumps(documents, allow_nan=False)):
        is_list = isinstance(document, dict) and document.get("kind") == "List"
        objects += (document.get("items") or []) if is_list else [document]
    for number, obj in enumerate(objects, start=1):
        if problem := _problem(obj):
            raise ValueError(f"object {number}: {problem}")
    return objects


def _problem(document: Any) -> str:
    metadata = document.get("metadata") if isinstance(document, dict) else None
    if not isinstance(metadata, dict):
        return "expected a mapping with apiVersion, kind and metadata"
    if not isinstance(metadata.get("annotations") or {}, dict):
        return "metadata.annotations must be a mapping"
    strings = {
        "apiVersion": document.get("apiVersion"),
        "kind": document.get("kind"),
        "metadata.name": metadata.get("name") or metadata.get("generateName"),
        "metadata.namespace": metadata.get("namespace") or "default",
    }
    for key, value in strings.items():
        if not value or not isinstance(value, str):
            return f"{key} must be a non-empty string"
    return ""
