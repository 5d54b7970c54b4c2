"""Applies a change of a pod's spec to the template that the pod came from."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from labtool.diagnosis.plans import workload_actions as actions
from labtool.diagnosis.plans.effects import Effect, Target, Verb
from labtool.diagnosis.plans.workload_actions import FieldPath
from labtool.diagnosis.workloads.facts import Listing, ObjectFacts
from labtool.diagnosis.workloads.fixes import patches
from labtool.diagnosis.workloads.fixes.fix import Fix, manual
from labtool.diagnosis.workloads.fixes.patches import Edit, find, value_at
from labtool.diagnosis.workloads.labels import format_selector, label_query, labels_of, selects
from labtool.diagnosis.workloads.names import namespace_of, ref
from labtool.model import Json

_SPEC_PATHS: dict[str, FieldPath] = {
    "Pod": ("spec",),
    "CronJob": ("spec", "jobTemplate", "spec", "template", "spec"),
}
_UNIT = re.compile(r"(configMap|secret)\w*|\w+Probe")
CONTAINERS = ("initContainers.*", "containers.*")


def _spec_path(workload: Json) -> FieldPath:
    return _SPEC_PATHS.get(workload["kind"], ("spec", "template", "spec"))


def spec_of(workload: Json) -> Json:
    """Return the spec of a pod, or of a controller's pod template."""
    return dict(value_at(workload, _spec_path(workload)) or {})


def container_path(pod: Json, name: str) -> FieldPath:
    return next(path for path, item in find(pod["spec"], *CONTAINERS) if item["name"] == name)


def owners(facts: ObjectFacts, workload: Json) -> list[Json]:
    """Return a workload, followed by the built-in controllers above it."""
    result = [workload]
    while reference := patches.controller_reference(result[-1]):
        if reference["apiVersion"] not in {"apps/v1", "batch/v1"}:
            break
        plural = f"{reference['kind'].lower()}s"
        owner = facts.get(plural, namespace_of(workload), reference["name"])
        if not owner or not spec_of(owner) or owner in result:
            break
        if owner["metadata"]["uid"] != reference["uid"]:
            break
        result.append(owner)
    return result


def change(facts: ObjectFacts, workload: Json, edits: Sequence[Edit]) -> Fix | None:
    """Return the fix for a pod or a controller. The paths of `edits` start at its pod spec."""
    if not edits:
        return None
    lineage = owners(facts, workload)
    owner = lineage[-1]
    own_edits = [replace(edit, path=(*_spec_path(workload), *edit.path)) for edit in edits]
    if owner["kind"] == "Pod":
        return _change_pod(facts, owner, own_edits)
    template_edits = _template_edits(workload, owner, edits)
    if template_edits is None:
        reason = (
            f"the template of {ref(owner)} differs, so the pod is outdated, "
            "or a LimitRange or a webhook set this"
        )
        return manual(patches.describe(workload, own_edits), reason)
    if not template_edits:
        return _outdated(facts, lineage)
    return _change_template(facts, lineage, template_edits)


def _change_template(facts: ObjectFacts, lineage: list[Json], edits: list[Edit]) -> Fix | None:
    owner = lineage[-1]
    if reason := _rollout_obstacle(owner):
        return manual(patches.describe(owner, edits), reason)
    stuck = _stuck(lineage)
    note = "This applies to new Jobs" if owner["kind"] == "CronJob" else "This replaces pods"
    if owner["kind"] != "CronJob" and _has_temporary_volume(owner):
        note += ", including their temporary volumes"
    if stuck:
        note += f". Then delete {ref(stuck)}, which its controller would keep"
    deletion = [actions.Delete(stuck)] if stuck else []
    aftermath = patches.Aftermath(note, _replacement(facts, lineage), deletion)
    return patches.patch(facts, owner, edits, aftermath)


def _has_temporary_volume(workload: Json) -> bool:
    return any(find(spec_of(workload), "volumes.*.emptyDir", "volumes.*.ephemeral"))


def _is_on_delete(owner: Json) -> bool:
    return bool(value_at(owner, ("spec", "updateStrategy", "type")) == "OnDelete")


def _selected_pods(facts: ObjectFacts, controller: Json) -> list[Json]:
    """Return the pods of all revisions of a controller, unless they have ended."""
    selector = controller["spec"]["selector"]

    def is_selected(pod: Json) -> bool:
        has_ended = pod["status"].get("phase") in {"Succeeded", "Failed"}
        return selects(selector, labels_of(pod)) and not has_ended

    listing = Listing("pods", namespace_of(controller), label_query(selector))
    return facts.select(listing, f"alive and matching {format_selector(selector)}", is_selected)


def _replacement(facts: ObjectFacts, lineage: list[Json]) -> list[Effect]:
    """Return the effects of replacing a controller's pods. Any of them may have state."""
    owner = lineage[-1]
    if owner["kind"] == "CronJob":
        return []
    pods = [*(item for item in lineage if item["kind"] == "Pod"), *_selected_pods(facts, owner)]
    effects = [effect for pod in pods if _has_run(pod) for effect in _losses(pod, owner)]
    # The status lags behind the pods, so it can only add one that the list has missed.
    status = owner.get("status", {})
    if status.get("readyReplicas") or status.get("numberReady"):
        effects += _losses(owner, owner)
    return effects


def _losses(pod: Json, owner: Json) -> Iterator[Effect]:
    """Yield the effects of replacing a pod that has run. A controller stands for a ready pod."""
    if _has_temporary_volume(pod) or _has_temporary_volume(owner):
        yield Effect(Verb.DELETE, Target.PODS, ref(pod), field="the data in the temporary volumes")
    is_running = pod is owner or any("running" in status["state"] for status in _statuses(pod))
    strategy = "OnDelete" if _is_on_delete(owner) else ""
    yield Effect(Verb.STOP if is_running else Verb.RESTART, Target.PODS, ref(pod), field=strategy)


def _change_pod(facts: ObjectFacts, pod: Json, edits: Sequence[Edit]) -> Fix:
    text, reference = patches.describe(pod, edits), patches.controller_reference(pod)
    if reference.get("kind") == "Node":
        return manual(text, f"it is a static pod, so edit its manifest on {reference['name']}")
    loss = Effect(Verb.DELETE, Target.PODS, ref(pod), field="the files and logs")
    return patches.recreate(facts, pod, edits, [loss] if _has_run(pod) else [])


def _statuses(pod: Json) -> list[Json]:
    return [x for _, x in find(pod["status"], "initContainerStatuses.*", "containerStatuses.*")]


def _has_run(pod: Json) -> bool:
    return any(status.get("containerID") or status.get("lastState") for status in _statuses(pod))


def _template_edits(workload: Json, owner: Json, edits: Sequence[Edit]) -> list[Edit] | None:
    """Return the edits that the owner still needs, or None if the wrong value is not its own."""
    spec, template = spec_of(workload), spec_of(owner)
    result = []
    for edit in edits:
        path = _template_path(spec, template, edit.path)
        if path is None:
            return None
        current = value_at(template, path)
        if current == edit.value or (current is None and edit.may_be_defaulted):
            continue
        if _enclosing(template, path) != _enclosing(spec, edit.path):
            return None
        result.append(replace(edit, path=(*_spec_path(owner), *path)))
    return result


def _enclosing(spec: Json, path: FieldPath) -> object:
    """Return the whole reference or probe that a field is part of, or else the field's value."""
    ends = (end for end, key in enumerate(path, start=1) if _UNIT.fullmatch(str(key)))
    return value_at(spec, path[: next(ends, len(path))])


def _template_path(spec: Json, template: Json, path: FieldPath) -> FieldPath | None:
    """Match list items by name, because admission can insert containers, volumes and variables."""
    result: FieldPath = ()
    for depth, key in enumerate(path, start=1):
        name = value_at(spec, (*path[:depth], "name")) if isinstance(key, int) else None
        if name is None:
            result = (*result, key)
            continue
        names = [item.get("name") for item in value_at(template, result) or ()]
        if names.count(name) != 1:
            return None
        result = (*result, names.index(name))
    return result


def _rollout_obstacle(owner: Json) -> str:
    """Explain why a change of the template would not reach the pod."""
    if owner["kind"] == "Job":
        return "a Job's template is immutable, and a new Job repeats its work"
    if owner["spec"].get("paused"):
        return "its rollout is paused"
    if value_at(owner, ("spec", "updateStrategy", "rollingUpdate", "partition")):
        return "its rollout is limited to a partition"
    return ""


def _outdated(facts: ObjectFacts, lineage: list[Json]) -> Fix | None:
    workload, owner = lineage[0], lineage[-1]
    text = f"{ref(owner)} has the right value, and {ref(workload)} has yet to be replaced"
    if reason := _rollout_obstacle(owner):
        return manual(text, reason)
    if stuck := _stuck(lineage):
        text += f". Delete {ref(stuck)}"
        return patches.proposed(facts, text, [actions.Delete(stuck)], _replacement(facts, lineage))
    return manual(text, "its new pods get that value")


def _stuck(lineage: list[Json]) -> Json | None:
    """Return the pod or the Job that its controller would not replace, if there is one."""
    pod, owner = lineage[0], lineage[-1]
    if pod["kind"] != "Pod":
        return None
    if owner["kind"] == "CronJob":
        job = lineage[1]
        has_worked = _has_run(pod) or job["status"].get("succeeded") or job["status"].get("failed")
        return None if has_worked or job["status"].get("active") != 1 else job
    # A StatefulSet's rolling update waits for a broken pod forever.
    statuses = pod["status"].get("containerStatuses", ())
    is_ready = statuses and all(status["ready"] for status in statuses)
    is_stuck = owner["kind"] == "StatefulSet" and not is_ready
    return pod if is_stuck or _is_on_delete(owner) or owner["kind"] == "ReplicaSet" else None
