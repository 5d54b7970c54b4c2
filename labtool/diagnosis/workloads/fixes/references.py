"""Fixes misspelled names and labels, by which one object refers to others."""

from __future__ import annotations

from collections.abc import Iterator

from labtool.diagnosis.plans.workload_actions import FieldPath
from labtool.diagnosis.workloads.facts import Listing, ObjectFacts
from labtool.diagnosis.workloads.fixes import patches, pod_specs, spelling
from labtool.diagnosis.workloads.fixes.fix import Fix, decision
from labtool.diagnosis.workloads.fixes.patches import Edit, find, value_at
from labtool.diagnosis.workloads.labels import format_labels, labels_of
from labtool.diagnosis.workloads.names import namespace_of
from labtool.model import Json

# The fields that name another object, by the kinds of both. Bindings are left out, because another
# name there grants other access.
_NAME_FIELDS = {
    ("Ingress", "Service"): (
        "spec.rules.*.http.paths.*.backend.service.name",
        "spec.defaultBackend.service.name",
    ),
    ("Ingress", "Secret"): ("spec.tls.*.secretName",),
    ("HTTPRoute", "Service"): ("spec.rules.*.backendRefs.*.name",),
    ("HTTPRoute", "Gateway"): ("spec.parentRefs.*.name",),
    ("Gateway", "GatewayClass"): ("spec.gatewayClassName",),
    **{
        ("HorizontalPodAutoscaler", kind): ("spec.scaleTargetRef.name",)
        for kind in ("Deployment", "StatefulSet", "ReplicaSet")
    },
}


def intended_name(facts: ObjectFacts, plural: str, namespace: str, name: str) -> str | None:
    """Return the object that a missing name misspells. A name in another namespace is no typo."""
    if facts.named(plural, name):
        return None
    return spelling.intended(name, facts.names(plural, namespace))


def name_paths(obj: Json, kind: str, namespace: str, name: str) -> Iterator[FieldPath]:
    """Yield the fields of an object that name another."""
    kind, _, group = kind.partition(".")
    for path, value in find(obj, *_NAME_FIELDS.get((obj["kind"], kind), ())):
        reference = value_at(obj, path[:-1])
        if (reference.get("kind", kind), reference.get("group", group)) != (kind, group):
            continue
        if value == name and namespace in {"", reference.get("namespace") or namespace_of(obj)}:
            yield path


def object_name(facts: ObjectFacts, obj: Json, kind: str, namespace: str, name: str) -> Fix:
    """Fix a reference to an object that does not exist."""
    if obj["kind"] == "Pod":
        return decision("create the Service, or give the application another NAME.NAMESPACE")
    right = intended_name(facts, kind, namespace, name)
    if obj["kind"] == "Gateway" and not right:
        right = spelling.only(facts.names(kind, namespace))
    paths = name_paths(obj, kind, namespace, name)
    edits = [Edit(path, right) for path in paths if right]
    advice = f"create the {kind.partition('.')[0]}, or refer to an existing one"
    return patches.patch(facts, obj, edits) or decision(advice)


def service_account(facts: ObjectFacts, controller: Json, name: str) -> Fix | None:
    """Fix a template whose ServiceAccount does not exist."""
    right = intended_name(facts, "serviceaccounts", namespace_of(controller), name)
    if not right:
        return decision("create the ServiceAccount with its permissions, or name an existing one")
    edits = patches.replacements(pod_specs.spec_of(controller), "serviceAccountName", name, right)
    return pod_specs.change(facts, controller, edits)


def pod_selector(facts: ObjectFacts, obj: Json, path: FieldPath) -> Fix | None:
    """Fix labels that select no pod."""
    selector = value_at(obj, path)
    if not selector:
        return None
    (right,) = facts.scan(
        Listing("pods", namespace_of(obj)),
        f"respelling of {format_labels(selector)}",
        lambda pods: [spelling.intended_labels(selector, map(labels_of, pods))],
    )
    return patches.patch(facts, obj, [Edit(path, right)]) if right else None


def node_selector(facts: ObjectFacts, workload: Json) -> Fix | None:
    """Fix a nodeSelector that matches no node."""
    selector = pod_specs.spec_of(workload).get("nodeSelector", {})
    right = spelling.intended_labels(selector, map(labels_of, facts.items("nodes")))
    return pod_specs.change(facts, workload, [Edit(("nodeSelector",), right)]) if right else None
