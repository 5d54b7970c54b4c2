"""Rules about the components' API objects that were edited or deleted."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from labtool.diagnosis.facts import dns_cache, kubeadm_facts
from labtool.diagnosis.facts.corrections import restores_value
from labtool.diagnosis.facts.model import API, DNS, DNS_CACHE, KUBE_VIP, KUBEADM, PROXY, Part
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.facts.parsing import Edit, edits, mapping
from labtool.diagnosis.findings.model import Finding, Weight, about_object
from labtool.diagnosis.findings.rules import config_maps
from labtool.diagnosis.findings.rules.credentials import kubelet_client_has_group
from labtool.model import Json
from labtool.model.plan.components import ELECTED, RunsAs
from labtool.model.plan.node_layout import is_from_kubespray
from labtool.model.plan.topology import Topology
from labtool.node_scripts.config_redaction import redact_file
from labtool.node_scripts.redaction import is_secret

# The sentence, the terms and the values of each finding.
_Descriptions = Iterator[tuple[str, tuple[str, ...], Edit]]
_KUBELET_BINDING = "kubeadm:apiserver-kubelet-client"


def findings(
    topology: Topology, observation: Observation, objects: list[Json]
) -> Iterator[Finding]:
    """Yield a finding for each deleted object and each changed field."""
    for managed in _relevant_objects(observation, objects):
        yield from _object(topology, managed)


def _relevant_objects(observation: Observation, objects: list[Json]) -> Iterator[Json]:
    """Leave out a missing binding that the cluster does not need, and may never have had."""
    for managed in objects:
        lacks_binding = managed["deleted"] and managed["name"].endswith(_KUBELET_BINDING)
        if not (lacks_binding and kubelet_client_has_group(observation)):
            yield managed


def _object(topology: Topology, managed: Json) -> Iterator[Finding]:
    full_name = managed["name"]
    kind, name = full_name.partition("/")[0], full_name.rpartition("/")[2]
    where, parts = full_name.replace("/", " ", 1), owners(topology, full_name)
    changed = about_object(topology, full_name, "object-changed", Weight.CHANGE, "", parts)
    if managed["deleted"]:
        weight = Weight.CHANGE if parts == (Part(KUBEADM),) else Weight.DEFECT
        if name == _KUBELET_BINDING:
            parts = (Part(API),)
        if name == "kubeadm:cluster-admins":  # kube-vip uses admin.conf
            parts += (Part(KUBE_VIP),)
        is_plugin = parts == (Part(topology.pod_network),) and not topology.configures_cluster
        if is_plugin and kind == "daemonset":  # its other objects then do not matter
            weight = Weight.FAULT
        yield replace(
            changed,
            id="object-deleted",
            weight=weight,
            what=f"{where} was deleted",
            parts=parts,
            terms=_deletion_terms(kind, name),
            outlook="",
            advice=_how_to_recreate(topology, parts),
        )
    yield from _changes(topology, managed, where, replace(changed, age=managed.get("age")))


def _changes(topology: Topology, managed: Json, where: str, base: Finding) -> Iterator[Finding]:
    """Yield a copy of `base` for each change to an object."""
    name, data = managed["name"], managed.get("data", {})
    kind = name.partition("/")[0]
    is_recorded = "age" not in managed  # otherwise the changes come from managedFields
    fields = list(managed["fields"])
    if "data" in managed and not is_recorded:
        required = kubeadm_facts.defaults()["required_keys"].get(name, ())
        fields += [[f"data.{key}", key, None] for key in required if key not in data]
    for path, old, new in fields:
        key, changed = path.removeprefix("data."), replace(base, field=path)
        if key in data and (lines := _text_edits(topology, key, old, data[key])):
            yield from (_changed_line(topology, changed, where, edit) for edit in lines)
            continue
        if is_recorded or old is not None or "revision" in managed:
            descriptions = _differences(kind, where, path, old, new)
        else:
            descriptions = _new_values(kind, where, path, list(edits(old, new, path)))
            changed = replace(changed, is_note=not data)
        for what, terms, edit in descriptions:
            yield replace(changed, what=what, terms=terms, actual=edit.new, expected=edit.old)


def _changed_line(topology: Topology, base: Finding, where: str, edit: Edit) -> Finding:
    # Kubespray's variables set many lines that are not defaults, so only an error accuses one.
    is_guess = edit.undo and not restores_value(edit.undo) and is_from_kubespray(topology)
    return replace(
        base,
        id="setting-changed",
        what=edit.describe(where),
        terms=edit.terms,
        actual=edit.new,
        expected=edit.old,
        correction=edit.undo,
        loaded=not is_guess,
        is_note=bool(edit.undo) and not is_guess,
    )


def _text_edits(topology: Topology, key: str, deployed: str | None, text: str) -> list[Edit]:
    if deployed is None:
        return list(config_maps.edits_since_installation(topology, key, text))
    return list(edits(_embedded(redact_file(key, deployed)), _embedded(text)))


def _deletion_terms(kind: str, name: str) -> tuple[str, ...]:
    """Return what errors contain if this object is missing."""
    if name == _KUBELET_BINDING:
        return name, "user=kube-apiserver-kubelet-client"
    if "role" in kind:
        return name, "is forbidden: User"
    return (name,)


def _how_to_recreate(topology: Topology, parts: tuple[Part, ...]) -> str:
    if topology.configures_cluster:
        return "rerun the original `labtool create` command, which restores it"
    if parts == (Part(topology.pod_network),):
        return f"apply the manifest or chart of {topology.cni.name} again"
    if is_from_kubespray(topology):
        return "create it again, or run Kubespray's cluster.yml"
    if parts == (Part(DNS_CACHE),):
        return "apply the manifest of NodeLocal DNSCache again"
    return "create it again; `kubeadm init phase --help` lists what kubeadm can recreate"


def _new_values(kind: str, where: str, path: str, changed: list[Edit]) -> _Descriptions:
    """Describe the edits that managedFields show. Their former values are unknown."""
    unnamed = "a key" if kind == "configmap" else "a field"
    effects = ("is forbidden: User",) if "role" in kind else ()
    for edit in changed or [Edit(path, "", "")]:
        what = f"{edit.name or path or unnamed} in {where} was changed"
        if edit.new:
            what += f" to {edit.new[:300]}" if edit.name else f" to contain {edit.new[:300]}"
        yield what, (*edit.terms, *effects), edit


def _differences(kind: str, where: str, path: str, old: object, new: object) -> _Descriptions:
    """Describe how a field differs from what labtool applied."""
    if kind == "configmap" and new is None and path.startswith("data."):
        key = path.removeprefix("data.")
        yield f"the key {key} was removed from {where}", (key,), Edit(path, key, "")
        return
    if kind == "configmap" and is_secret(path, str(new)):
        key = path.removeprefix("data.")
        yield f"the key {key} in {where} was changed", (key,), Edit(path, "", "")
        return
    for edit in edits(_embedded(old), _embedded(new), "" if kind == "configmap" else path):
        yield edit.describe(where), edit.terms, edit


def owners(topology: Topology, full_name: str) -> tuple[Part, ...]:
    """Return the components that the object `KIND/[NAMESPACE/]NAME` belongs to."""
    namespace, _, name = full_name.partition("/")[2].rpartition("/")
    if name == "kube-dns":
        return (Part(DNS),)
    if name in dns_cache.NAMES:
        return (Part(DNS_CACHE),)
    if name.removeprefix("system:") in ELECTED:
        return (Part(name.removeprefix("system:")),)
    workloads = {
        Part(component.name)
        for component in topology.components(topology.masters[0])
        if component.runs_as in {RunsAs.DAEMON_SET, RunsAs.DEPLOYMENT}
        and (
            component.name in name
            or (namespace != "kube-system" and component.where.startswith(f"{namespace}/"))
        )
    }
    if not workloads and topology.pod_network and topology.cni.name in name:
        return (Part(topology.pod_network),)
    # kubeadm calls the binding of kube-proxy's service account `kubeadm:node-proxier`.
    return tuple(sorted(workloads)) or (Part(PROXY if "node-proxier" in name else KUBEADM),)


def _embedded(value: object) -> object:
    """Parse a ConfigMap's value if it is a YAML or JSON document, to compare it by field."""
    if isinstance(value, str) and "\n" in value:
        return mapping(value) or value
    return value
