"""Fixes a rolling update whose new pod needs the place of an old one."""

from __future__ import annotations

from labtool.diagnosis.workloads.facts import Listing, ObjectFacts
from labtool.diagnosis.workloads.fixes import patches, pod_specs
from labtool.diagnosis.workloads.fixes.fix import Fix
from labtool.diagnosis.workloads.fixes.patches import Edit, find, value_at
from labtool.diagnosis.workloads.labels import label_query, labels_of, selects
from labtool.diagnosis.workloads.names import name_of, namespace_of
from labtool.model import Json

_REVISION_LABELS = {"Deployment": "pod-template-hash", "DaemonSet": "controller-revision-hash"}
_ANTI_AFFINITY = (
    "spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution.*.labelSelector"
)
_DOWNTIME = "Each old pod then stops before its replacement starts, so a single pod has downtime"


def old_pods(facts: ObjectFacts, pod: Json, nodes: list[str]) -> list[Json]:
    """Return the pods of other revisions of a pod's controller that occupy these nodes."""
    owner = pod_specs.owners(facts, pod)[-1]
    label = _REVISION_LABELS.get(owner["kind"])
    if not label:
        return []
    selector, revision = owner["spec"]["selector"], labels_of(pod).get(label)

    def is_old(other: Json) -> bool:
        labels = labels_of(other)
        return selects(selector, labels) and labels.get(label) not in {None, revision}

    listing = Listing("pods", namespace_of(pod), label_query(selector))
    others = facts.select(listing, f"older than {name_of(pod)}", is_old)
    return [other for other in others if other["spec"].get("nodeName") in nodes]


def anti_affinity(facts: ObjectFacts, pod: Json, nodes: list[str]) -> Fix | None:
    """Fix a rollout if the new pod avoids the pods that it replaces."""
    for old in old_pods(facts, pod, nodes):
        if any(selects(selector, labels_of(old)) for _, selector in find(pod, _ANTI_AFFINITY)):
            return stop_old_pod_first(facts, pod)
    return None


def stop_old_pod_first(facts: ObjectFacts, pod: Json) -> Fix | None:
    """Let the controller of a pod remove an old pod first, unless it already may."""
    owner = pod_specs.owners(facts, pod)[-1]
    is_daemon_set = owner["kind"] == "DaemonSet"
    path = ("spec", "updateStrategy" if is_daemon_set else "strategy", "rollingUpdate")
    allowed = value_at(owner, (*path, "maxUnavailable"))
    if isinstance(allowed, str):
        percent = int(allowed.removesuffix("%"))
        # A DaemonSet rounds up, and a Deployment rounds down.
        allowed = percent if is_daemon_set else percent * owner["spec"]["replicas"] // 100
    if allowed != 0:
        return None
    edits = [Edit((*path, "maxUnavailable"), 1)]
    if is_daemon_set:  # it cannot have both
        edits.append(Edit((*path, "maxSurge"), 0))
    return patches.patch(facts, owner, edits, patches.Aftermath(_DOWNTIME))
