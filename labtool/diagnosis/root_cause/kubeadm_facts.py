"""Reads kubeadm's stored configuration, and finds edited objects by their `managedFields`."""

from __future__ import annotations

import functools
import json
import re
from collections.abc import Iterator
from pathlib import Path
from string import Template
from typing import TYPE_CHECKING, Any

from labtool import parallel
from labtool.diagnosis.root_cause.clues.parsing import mapping
from labtool.diagnosis.root_cause.parts import namespaces
from labtool.model import Json
from labtool.model.plan.topology import Topology

if TYPE_CHECKING:
    from labtool.clients.kube.json_client import JsonClient

_STORED = {
    "cluster": ("kubeadm-config", "ClusterConfiguration"),
    "kubelet": ("kubelet-config", "kubelet"),
}
_API_VERSIONS = {
    **dict.fromkeys(("configmap", "service", "serviceaccount"), "v1"),
    **dict.fromkeys(("daemonset", "deployment"), "apps/v1"),
    **dict.fromkeys(("clusterrole", "clusterrolebinding"), "rbac.authorization.k8s.io/v1"),
}
_SYSTEM_MANAGER = re.compile(r"kubeadm|kube-.*|operator|.*-controller")
_INIT_SECONDS = 30
_KUBEADM_DNS = "service/kube-system/kube-dns"
_KUBESPRAY_DNS = "service/kube-system/coredns"


@functools.cache
def defaults() -> Json:
    """Return the content of kubeadm_defaults.yaml."""
    return mapping(Path(__file__).with_name("kubeadm_defaults.yaml").read_text(encoding="utf-8"))


def stored_configuration(api: JsonClient) -> Json:
    """Return the `cluster` and `kubelet` configurations. One that is missing is empty."""
    stored = {}
    for kind, (name, key) in _STORED.items():
        items = api.items("v1", "configmaps", "kube-system", fieldSelector=f"metadata.name={name}")
        stored[kind] = mapping("".join(item.get("data", {}).get(key, "") for item in items))
    return stored


def edited_objects(api: JsonClient, topology: Topology) -> list[Json]:
    """Return the components' objects, in the form of `api_facts.compare_objects`."""
    required = _required_objects(topology)

    def is_related(name: str) -> bool:
        return name in required or topology.cni.name in name

    def read(kind: str) -> dict[str, Json]:
        objects = _named_objects(api, topology, kind)
        return {name: obj for name, obj in objects if is_related(name) or name == _KUBESPRAY_DNS}

    live: dict[str, Json] = {}
    for objects in parallel.each(read, _API_VERSIONS):
        live |= objects
    if _KUBESPRAY_DNS in live:
        live.setdefault(_KUBEADM_DNS, live[_KUBESPRAY_DNS])
    existing = [
        {"name": name, "deleted": False, **_edits(api, topology, obj)}
        for name, obj in live.items()
        if is_related(name)
    ]
    if not topology.creates_cluster:
        return existing
    deleted = [
        {"name": name, "deleted": True, "fields": []} for name in required if name not in live
    ]
    return deleted + existing


def _named_objects(api: JsonClient, topology: Topology, kind: str) -> Iterator[tuple[str, Json]]:
    """Yield the objects that may belong to a component, each with its `KIND/[NAMESPACE/]NAME`."""
    is_cluster_scoped = kind.startswith("cluster")
    for namespace in [""] if is_cluster_scoped else namespaces(topology):
        prefix = kind if is_cluster_scoped else f"{kind}/{namespace}"
        for obj in api.stream(_API_VERSIONS[kind], f"{kind}s", namespace):
            yield f"{prefix}/{obj['metadata']['name']}", obj


def _required_objects(topology: Topology) -> list[str]:
    required = []
    for component in topology.components(topology.masters[0]):
        required += defaults()["objects"].get(component.name, ())
    for name, first_releases in defaults()["objects_since"].items():
        if _has_change(topology.versions.kubernetes, first_releases):
            required.append(name)
    return required


def _has_change(version: str, first_releases: list[str]) -> bool:
    """Return whether a version has a change, given the first release of each branch that has it."""
    minor, patch = _minor_and_patch(version)
    first_patches = dict(map(_minor_and_patch, first_releases))
    if minor in first_patches:
        return patch >= first_patches[minor]
    return minor > max(first_patches)


def _minor_and_patch(version: str) -> tuple[int, int]:
    """Parse a Kubernetes version. An unknown part is 0."""
    match = re.match(r"v1\.(\d+)(?:\.(\d+))?", version)
    if not match:
        return 0, 0
    return int(match[1]), int(match[2] or 0)


def plugin_objects(api: JsonClient, topology: Topology) -> list[Json]:
    """Return the CNI plugin's custom resources that a user created or edited."""
    if not (store := topology.cni.datastore):
        return []
    served = api.plurals(store.api_version)
    plurals = [plural for plural in store.plurals if plural in served]
    lists = parallel.each(lambda plural: api.items(store.api_version, plural), plurals)
    objects = []
    for obj in (obj for items in lists for obj in items):
        kind, name, changes = obj["kind"], obj["metadata"]["name"], _edits(api, topology, obj)
        edited = {path.removeprefix("spec."): value for path, _, value in changes["fields"]}
        created = {
            field: value
            for field, value in obj.get("spec", {}).items()
            if not re.fullmatch(store.defaults, f"{kind}/{name}/{field}")
        }
        age = changes["age"] if edited else api.age(obj["metadata"]["creationTimestamp"])
        objects.append({"kind": kind, "name": name, "age": age, "spec": edited or created})
    return [obj for obj in objects if obj["spec"]]


def _edits(api: JsonClient, topology: Topology, obj: Json) -> Json:
    """Return the fields that a client set after the object was created, and when it did."""
    created = obj["metadata"]["creationTimestamp"]
    entries = [
        entry
        for entry in obj["metadata"].get("managedFields", ())
        if entry.get("time") != created and not _SYSTEM_MANAGER.fullmatch(entry.get("manager", ""))
        # A lab's kubeadm wrapper replaces kube-proxy's ConfigMap as the last step of `init`.
        if entry.get("manager") != "kubectl-replace"
        or api.age(created) - api.age(entry["time"]) > _INIT_SECONDS
    ]
    values = {
        "dnsDomain": topology.domain,
        "podSubnet": topology.pod_cidr,
        "endpoint": topology.endpoint,
    }
    fields: list[list[Any]] = []
    for path, value in (f for entry in entries for f in _changed(entry.get("fieldsV1", {}), obj)):
        if default := defaults()["default_lines"].get(path.removeprefix("data.")):
            pattern = Template(default).substitute({k: re.escape(v) for k, v in values.items()})
            lines = filter(None, (line.strip(" \t{}[],") for line in value.splitlines()))
            added = "\n".join(line for line in lines if not re.fullmatch(pattern, line))
            fields.append([path, None, f"{added}\n"])
        elif not re.search(r"^(metadata|status)|restartedAt", path):
            fields.append([path, None, value])
    ages = [api.age(entry["time"]) for entry in entries if "time" in entry]
    return {"fields": fields, "age": min(ages, default=None) if fields else None}


def _changed(owned: Json, obj: Json) -> list[tuple[str, Any]]:
    """Return the fields that a client changed, or one empty path if they are unknown.

    A client that applies its manifest again owns all fields, whichever of them it changed.
    """
    fields = list(_owned(owned, obj, ""))
    if "template" in obj.get("spec", ()) and "f:selector" in owned.get("f:spec", ()):  # immutable
        return [("", None)]
    if "." in owned.get("f:data", ()) and len(obj.get("data", ())) > 1:
        comparable = {f"data.{key}" for key in defaults()["default_lines"]}
        return [field for field in fields if field[0] in comparable] or [("", None)]
    return fields


def _owned(owned: Json, value: Any, path: str) -> Iterator[tuple[str, Any]]:
    """Yield the path and value of each field in a `fieldsV1` set."""
    if path and (not owned or ("." in owned and path not in {".data", ".spec"})):
        yield path.removeprefix("."), value
        return
    for key, children in owned.items():
        prefix, _, name = key.partition(":")
        if prefix == "f" and name in value:
            yield from _owned(children, value[name], f"{path}.{name}")
        elif prefix == "k":  # a list item, identified by some of its fields
            for item in (item for item in value if json.loads(name).items() <= item.items()):
                yield from _owned(children, item, f"{path}.{item.get('name', '')}".rstrip("."))
