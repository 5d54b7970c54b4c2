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
from labtool.diagnosis.facts import managed_fields, revisions
from labtool.diagnosis.facts.model import DNS_CACHE
from labtool.diagnosis.facts.parsing import mapping
from labtool.diagnosis.facts.parts import namespaces
from labtool.model import Json
from labtool.model.plan.components import RunsAs
from labtool.model.plan.node_layout import common_api, is_from_kubespray
from labtool.model.plan.topology import Topology
from labtool.node_scripts.config_redaction import redact_file

if TYPE_CHECKING:
    from labtool.clients.kube.json_client import Api

_STORED = {
    "cluster": ("kubeadm-config", "ClusterConfiguration"),
    "kubelet": ("kubelet-config", "kubelet"),
}
_API_VERSIONS = {
    **dict.fromkeys(("configmap", "service", "serviceaccount"), "v1"),
    **dict.fromkeys(("daemonset", "deployment"), "apps/v1"),
    **dict.fromkeys(("clusterrole", "clusterrolebinding"), "rbac.authorization.k8s.io/v1"),
}
_SYSTEM_MANAGER = re.compile(r"kubeadm|kube-.*|operator|.*-(controller|autoscaler)")
# These commands of kubectl never create an object.
_EDITOR = re.compile(r"kubectl-(?!create|client-side-apply|expose).*")
_IRRELEVANT_FIELD = re.compile(r"^(metadata|status)|restartedAt")
_DEFAULT_RBAC = "kubernetes.io/bootstrapping=rbac-defaults"
_COMPONENT_RBAC = re.compile(r"system:(kube-scheduler|kube-controller-manager|controller:[\w-]+)")
_INIT_SECONDS, _CREATION_SECONDS = 30, 3
_PUNCTUATION = " \t{}[],"
_KUBEADM_DNS = "service/kube-system/kube-dns"
_KUBESPRAY_DNS = "service/kube-system/coredns"


@functools.cache
def defaults() -> Json:
    """Return the content of kubeadm_defaults.yaml."""
    return mapping(Path(__file__).with_name("kubeadm_defaults.yaml").read_text(encoding="utf-8"))


def stored_configuration(api: Api) -> Json:
    """Return the `cluster` and `kubelet` configurations. One that is missing is empty."""
    stored = {}
    for kind, (name, key) in _STORED.items():
        items = api.objects(
            "v1", "configmaps", "kube-system", fieldSelector=f"metadata.name={name}"
        )
        stored[kind] = mapping("".join(item.get("data", {}).get(key, "") for item in items))
    return stored


def edited_objects(api: Api, topology: Topology) -> list[Json]:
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
    if _KUBEADM_DNS not in live and (_KUBESPRAY_DNS in live or is_from_kubespray(topology)):
        required = [_KUBESPRAY_DNS if name == _KUBEADM_DNS else name for name in required]
    existing = [
        {"name": name, "deleted": False, "version": version(obj)}
        | _object_edits(api, topology, name, obj)
        for name, obj in live.items()
        if is_related(name)
    ]
    if not topology.creates_cluster:
        return existing
    deleted = [
        {"name": name, "deleted": True, "fields": []} for name in required if name not in live
    ]
    return deleted + existing


def edited_default_rbac(api: Api, topology: Topology) -> list[Json]:
    """Return the `name`, edited `fields` and `age` of the default RBAC objects of components."""
    edited = []
    for kind in ("clusterrole", "clusterrolebinding"):
        for obj in api.stream(_API_VERSIONS[kind], f"{kind}s", labelSelector=_DEFAULT_RBAC):
            name = obj["metadata"]["name"]
            if _COMPONENT_RBAC.fullmatch(name) and (edits := _edits(api, topology, obj))["fields"]:
                fields = sorted({path for path, _, _ in edits["fields"]})
                edited.append({"name": f"{kind}/{name}", "fields": fields, "age": edits["age"]})
    return edited


def _object_edits(api: Api, topology: Topology, name: str, obj: Json) -> Json:
    """Return an object's edited fields, with what is needed to undo the edits."""
    edits, kind = _edits(api, topology, obj), name.partition("/")[0]
    if kind == "configmap":
        return edits | config_map_content(obj)
    for field in edits["fields"]:
        field[1] = defaults()["fields"].get(name, {}).get(field[0])
    edits["fields"] = [f for f in edits["fields"] if f[1] is None or f[1] != f[2]]
    status = obj.get("status", {})
    # A removed field leaves no trace in managedFields.
    is_unready = status.get("unavailableReplicas") or status.get("numberUnavailable")
    is_edited = obj["metadata"].get("generation", 1) > 1 and (edits["fields"] or is_unready)
    if kind not in {"deployment", "daemonset"} or not is_edited:
        return edits
    if not (rollout := revisions.last_edit(api, kind, obj)):
        return edits
    is_upgrade = any(path.endswith(".image") for path, _, _ in rollout["fields"])
    if is_upgrade and not any(path.endswith(".image") for path, _, _ in edits["fields"]):
        return edits  # kubeadm, Helm or a new manifest changed more than this workload
    others = [f for f in edits["fields"] if f[0] and not f[0].startswith("spec.template.spec")]
    age = edits["age"] if others else rollout.get("age")
    return rollout | {"fields": others + rollout["fields"], "age": age}


def config_map_content(obj: Json) -> Json:
    """Return the redacted settings of a component's ConfigMap."""
    data = obj.get("data", {})
    known = {key: redact_file(key, data[key]) for key in defaults()["default_lines"] if key in data}
    return {"data": known}


def version(obj: Json) -> str:
    """Return what changes with each edit of an object. A workload's status does not count."""
    is_workload = "template" in obj.get("spec", {})
    return str(obj["metadata"].get("generation" if is_workload else "resourceVersion", ""))


def default_rbac(topology: Topology, name: str) -> Json:
    """Return the rules of a component's ClusterRole, or the content of its binding, if known."""
    kind, _, short_name = name.partition("/")
    if kind == "clusterrole":
        rules = defaults()["roles"].get(short_name)
        return {"rules": rules} if rules else {}
    if short_name not in defaults()["bindings"]:
        return {}
    role, subject_kind, user = defaults()["bindings"][short_name]
    group = {"apiGroup": "rbac.authorization.k8s.io"}
    scope = group
    if subject_kind == "ServiceAccount":
        places = (c.where for c in topology.components(topology.masters[0]) if c.name == user)
        scope = {"namespace": next(places, "kube-system").partition("/")[0]}
    return {
        "roleRef": {**group, "kind": "ClusterRole", "name": role},
        "subjects": [{**scope, "kind": subject_kind, "name": user}],
    }


def _named_objects(api: Api, topology: Topology, kind: str) -> Iterator[tuple[str, Json]]:
    """Yield the objects that may belong to a component, each with its `KIND/[NAMESPACE/]NAME`."""
    is_cluster_scoped = kind.startswith("cluster")
    for namespace in [""] if is_cluster_scoped else namespaces(topology):
        prefix = kind if is_cluster_scoped else f"{kind}/{namespace}"
        for obj in api.stream(_API_VERSIONS[kind], f"{kind}s", namespace):
            yield f"{prefix}/{obj['metadata']['name']}", obj


def _required_objects(topology: Topology) -> list[str]:
    required = []
    for component in topology.components(topology.masters[0]):
        is_daemon_set = component.runs_as is RunsAs.DAEMON_SET
        if is_daemon_set and component.name in {topology.pod_network, DNS_CACHE}:
            namespace, kind, name = component.where.split("/")
            required.append(f"{kind}/{namespace}/{name}")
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


def plugin_objects(api: Api, topology: Topology) -> list[Json]:
    """Return the CNI plugin's custom resources that a user created or edited."""
    store = topology.cni.datastore
    if not store:
        return []
    served = api.plurals(store.api_version)
    plurals = [plural for plural in store.plurals if plural in served]
    objects = []
    for items in parallel.each(lambda plural: api.objects(store.api_version, plural), plurals):
        objects += [_user_settings(api, topology, obj, store.defaults) for obj in items]
    return [obj for obj in objects if obj["spec"]]


def _user_settings(api: Api, topology: Topology, obj: Json, default_fields: str) -> Json:
    """Return an object's edited fields, or else those that the plugin does not set itself."""
    kind, name = obj["kind"], obj["metadata"]["name"]
    edits = _edits(api, topology, obj)
    if edits["fields"]:
        age = edits["age"]
        spec = {path.removeprefix("spec."): value for path, _, value in edits["fields"]}
    else:
        age = api.age(obj["metadata"]["creationTimestamp"])
        spec = {
            field: value
            for field, value in obj.get("spec", {}).items()
            if not re.fullmatch(default_fields, f"{kind}/{name}/{field}={json.dumps(value)}")
        }
    return {"kind": kind, "name": name, "age": age, "spec": spec}


def _edits(api: Api, topology: Topology, obj: Json) -> Json:
    """Return the fields that a client set after the object was created, and when it did."""
    metadata = obj["metadata"]
    entries = [
        entry
        for entry in metadata.get("managedFields", ())
        if _is_manual(api, entry, metadata["creationTimestamp"])
    ]
    fields = [field for entry in entries for field in _edited_fields(topology, obj, entry)]
    if not fields:
        return {"fields": [], "age": None}
    ages = [api.age(entry["time"]) for entry in entries if "time" in entry]
    return {"fields": fields, "age": min(ages, default=None)}


def _is_manual(api: Api, entry: Json, created: str) -> bool:
    """Return whether an entry of `managedFields` records a user's later change."""
    manager = entry.get("manager", "")
    if entry.get("time") == created or _SYSTEM_MANAGER.fullmatch(manager):
        return False
    if "time" not in entry:
        return True
    seconds_after_creation = api.age(created) - api.age(entry["time"])
    if manager == "kubectl-replace":
        # A lab's kubeadm wrapper replaces kube-proxy's ConfigMap as the last step of `init`.
        return seconds_after_creation > _INIT_SECONDS
    # The API server reads its clock separately for the object and for its first entry.
    return seconds_after_creation > _CREATION_SECONDS or bool(_EDITOR.fullmatch(manager))


def _edited_fields(topology: Topology, obj: Json, entry: Json) -> Iterator[list[Any]]:
    """Yield the path, the unknown former value and the new value of an entry's fields."""
    comparable = [f"data.{key}" for key in defaults()["default_lines"]]
    for path, value in managed_fields.changed(entry.get("fieldsV1", {}), obj, comparable):
        if path in comparable:
            added = _added_lines(topology, path.removeprefix("data."), value)
            # Kubespray itself points kube-proxy to each node's own API address.
            is_installer = path == "data.kubeconfig.conf" and is_from_kubespray(topology)
            if added.strip() or not is_installer:
                yield [path, None, added]
        elif not _IRRELEVANT_FIELD.search(path) and not _is_only_restart(value):
            yield [path, None, value]


def _is_only_restart(value: Any) -> bool:
    return isinstance(value, dict) and [*value] == ["kubectl.kubernetes.io/restartedAt"]


def _added_lines(topology: Topology, key: str, text: str) -> str:
    lines = (line.strip(_PUNCTUATION) for line in text.splitlines())
    return "\n".join(line for line in lines if not is_default_line(topology, key, line)) + "\n"


def is_default_line(topology: Topology, key: str, line: str) -> bool:
    """Return whether a key of a ConfigMap has a line by default."""
    pattern = Template(defaults()["default_lines"][key]).substitute(
        dnsDomain=re.escape(topology.domain),
        podSubnet=re.escape(topology.pod_cidr),
        endpoint=re.escape(common_api(topology)),
    )
    content = line.strip(_PUNCTUATION)
    return not content or bool(re.fullmatch(pattern, content))
