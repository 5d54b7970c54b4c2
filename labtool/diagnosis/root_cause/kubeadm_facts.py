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

    def read(kind: str) -> dict[str, Json]:
        return {
            "/".join(filter(None, (kind, namespace, item["metadata"]["name"]))): item
            for namespace in ([""] if kind.startswith("cluster") else namespaces(topology))
            for item in api.items(_API_VERSIONS[kind], f"{kind}s", namespace)
        }

    live = {name: obj for objs in parallel.each(read, _API_VERSIONS) for name, obj in objs.items()}
    components = [component.name for component in topology.components(topology.masters[0])]
    required = [name for c in components for name in defaults()["objects"].get(c, ())]
    for minor in re.findall(r"^v1\.(\d+)", topology.versions.kubernetes):
        added = defaults()["objects_since"].items()
        required += [name for since, names in added if int(minor) >= since for name in names]
    if "service/kube-system/coredns" in live:  # Kubespray's name
        live.setdefault("service/kube-system/kube-dns", live["service/kube-system/coredns"])
    missing = [name for name in required if name not in live and topology.creates_cluster]
    related = [name for name in live if name in required or topology.cni.name in name]
    return [
        *({"name": name, "deleted": True, "fields": []} for name in missing),
        *({"name": n, "deleted": False, **_edits(api, topology, live[n])} for n in related),
    ]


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
