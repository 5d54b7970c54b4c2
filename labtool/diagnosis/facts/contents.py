"""Reads the redacted content of the objects that the components depend on, for a later comparison.

The result has each list that was read, such as `configmap/kube-system`. A list has the `content`,
`version` and `age` of its objects by their `KIND/[NAMESPACE/]NAME`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from labtool import parallel
from labtool.diagnosis.facts import kubeadm_facts
from labtool.diagnosis.facts.parts import TEST_NAMESPACE, namespaces
from labtool.diagnosis.facts.work_facts import last_change
from labtool.model import Json
from labtool.model.plan.topology import Topology
from labtool.node_scripts.object_redaction import (
    COMPONENT_CONFIG,
    redact_config_data,
    redact_object,
)

if TYPE_CHECKING:
    from labtool.clients.kube.json_client import Api

_RBAC = "rbac.authorization.k8s.io/v1"
_IN_NAMESPACES = {
    "v1": ("configmaps", "services", "serviceaccounts", "limitranges", "resourcequotas"),
    "apps/v1": ("deployments",),
    "networking.k8s.io/v1": ("networkpolicies",),
    _RBAC: ("roles", "rolebindings"),
}
_IN_CLUSTER = {
    "v1": ("namespaces",),
    "apps/v1": ("daemonsets",),
    "apiregistration.k8s.io/v1": ("apiservices",),
    "scheduling.k8s.io/v1": ("priorityclasses",),
    _RBAC: ("clusterroles", "clusterrolebindings"),
}
# All resources of these are read, as far as the cluster's version has them.
_WHOLE_GROUPS = ("admissionregistration.k8s.io/v1", "flowcontrol.apiserver.k8s.io/v1")
# Controllers renew these.
_GENERATED = re.compile(r"caBundle|.*/restartedAt|creationTimestamp")


def collect(api: Api, topology: Topology) -> dict[str, dict[str, Json]]:
    """Return the lists."""
    own = namespaces(topology)
    in_cluster = _IN_CLUSTER | {version: _served(api, version) for version in _WHOLE_GROUPS}
    if store := topology.cni.datastore:
        in_cluster[store.api_version] = tuple({*_served(api, store.api_version)} & {*store.plurals})
    lists = [(v, plural, "") for v, plurals in in_cluster.items() for plural in plurals]
    lists += [
        (v, p, name) for v, plurals in _IN_NAMESPACES.items() for p in plurals for name in own
    ]

    def read(request: tuple[str, str, str]) -> tuple[str, dict[str, Json]]:
        _, plural, namespace = request
        kind = re.sub(r"(?<=ss)es$|s$", "", re.sub(r"ies$", "y", plural))
        items = (obj for obj in api.stream(*request) if _is_relevant(kind, obj, own))
        return f"{kind}/{namespace}".rstrip("/"), dict(_entries(api, kind, items))

    return dict(parallel.each(read, lists))


def _served(api: Api, version: str) -> tuple[str, ...]:
    resources = (api.find(f"/apis/{version}") or {}).get("resources", ())
    return tuple(resource["name"] for resource in resources if "/" not in resource["name"])


def _is_relevant(kind: str, obj: Json, own_namespaces: list[str]) -> bool:
    metadata = obj["metadata"]
    if kind == "namespace":
        return metadata["name"] in {*own_namespaces, "default", "kube-node-lease"}
    if kind == "apiservice":  # the others come and go with CustomResourceDefinitions
        return bool(obj["spec"].get("service"))
    return TEST_NAMESPACE not in f"{metadata.get('namespace')}/{metadata['name']}"


def _entries(api: Api, kind: str, items: Iterator[Json]) -> Iterator[tuple[str, Json]]:
    for obj in items:
        metadata = obj["metadata"]
        name = "/".join(filter(None, (metadata.get("namespace"), metadata["name"])))
        entry = {"version": kubeadm_facts.version(obj), "age": api.age(last_change(obj))}
        yield f"{kind}/{name}", entry | {"content": content(kind, name, obj)}


def content(kind: str, name: str, obj: Json) -> Json:
    """Return the fields of an object that only an edit changes, without secrets."""
    ignored = {"apiVersion", "kind", "metadata", "status", "secrets", "binaryData"}
    if "aggregationRule" in obj:
        ignored.add("rules")
    fields = _stable(redact_object({k: v for k, v in obj.items() if k not in ignored}))
    if kind == "configmap":
        data = obj.get("data", {}) if COMPONENT_CONFIG.fullmatch(name) else {}
        return {"data": redact_config_data(data)}
    if kind == "namespace":
        return {"metadata": {"labels": obj["metadata"].get("labels", {})}}
    managers = obj["metadata"].get("managedFields", ())
    if any(e.get("subresource") == "scale" and "kubectl" not in e["manager"] for e in managers):
        fields["spec"].pop("replicas", None)  # an autoscaler sets it
    return dict(fields)


def _stable(value: Any) -> Any:
    if isinstance(value, list):
        return [_stable(item) for item in value]
    if not isinstance(value, dict):
        return value
    kept = {key: _stable(item) for key, item in value.items() if not _GENERATED.fullmatch(key)}
    return {key: item for key, item in kept.items() if item or key != "annotations"}
