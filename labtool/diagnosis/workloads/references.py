"""Checks the ConfigMaps, Secrets and claims that a pod refers to, and that its volumes mount.

A link is one checked condition. The caller stops at the first `broken` or `waiting` link, so
yielding one acts like a return.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from labtool.diagnosis.plans.workload_actions import FieldPath
from labtool.diagnosis.workloads import claims, containers
from labtool.diagnosis.workloads.facts import ObjectFacts
from labtool.diagnosis.workloads.fixes import pod_specs, spelling
from labtool.diagnosis.workloads.fixes import references as reference_fixes
from labtool.diagnosis.workloads.fixes.fix import decision
from labtool.diagnosis.workloads.fixes.patches import Edit, find
from labtool.diagnosis.workloads.link import Link, LinkBuilder, Links, LinkStatus
from labtool.diagnosis.workloads.names import kubectl, listed, namespace_of
from labtool.model import Json


@dataclass(frozen=True, slots=True)
class _Reference:
    """The use of a ConfigMap or Secret. Paths start at the pod's spec."""

    kind: str
    name: str
    name_path: FieldPath
    keys: dict[FieldPath, str]
    used_by: str


def links(facts: ObjectFacts, pod: Json) -> Links:
    """Check what a pod that has a node refers to."""
    references = list(_references(pod["spec"]))
    problems = [link for item in references if (link := _problem(facts, pod, item))]
    yield from sorted(problems, key=lambda link: not link.stops)
    if references and not problems:
        names = listed(f"{item.kind} {item.name}" for item in references)
        yield LinkBuilder("config", pod).ok(f"found {names}")
    if containers.has_sandbox(pod):
        return
    yield from claim_links(facts, pod)
    # The kubelet mounts volumes before it creates the sandbox, so a later event is more relevant.
    error = facts.event(pod)
    if error.startswith(("event FailedMount", "event FailedAttachVolume", "event FailedMapVolume")):
        yield LinkBuilder("volumes", pod).broken(
            f"a volume cannot be mounted: {_tail(error)}", error
        )


def _tail(event: str) -> str:
    """Return the cause in a message such as `MountVolume.SetUp failed for volume "a" : CAUSE`."""
    first_line = event.splitlines()[0]
    _reason, message = first_line.split(": ", 1)
    return message.rpartition(" : ")[2]


def claim_links(facts: ObjectFacts, pod: Json) -> Links:
    """Follow each PersistentVolumeClaim of a pod."""
    for name in claims.claim_names(pod):
        if claim := facts.get("persistentvolumeclaims", namespace_of(pod), name):
            yield from claims.links(facts, claim, pod)
        else:
            yield LinkBuilder("volumes", pod).broken(
                f"PersistentVolumeClaim {name} does not exist in namespace {namespace_of(pod)}",
                facts.event(pod),
                *facts.alternatives("persistentvolumeclaims", namespace_of(pod), name),
                commands=(kubectl(pod, "get persistentvolumeclaims"),),
                fix=decision("create the claim, or name one whose data the pod may use"),
            )


def _problem(facts: ObjectFacts, pod: Json, item: _Reference) -> Link | None:
    plural, namespace = f"{item.kind.lower()}s", namespace_of(pod)
    if not (obj := facts.get(plural, namespace, item.name)):
        problem = f"which does not exist in namespace {namespace}"
        evidence, command = facts.alternatives(plural, namespace, item.name), f"get {plural}"
    elif missing := [key for key in item.keys.values() if key not in obj["keys"]]:
        problem = f"which has no key {listed(missing)}"
        evidence = [f"its keys: {listed(obj['keys'], 20)}"]
        command = f"describe {plural}/{item.name}"
    else:
        return None
    summary = f"{item.used_by} refers to {item.kind} {item.name}, {problem}"
    # Running containers keep their configuration until they restart.
    started = all("waiting" not in s["state"] for s in pod["status"]["containerStatuses"])
    return LinkBuilder("config", pod).link(
        LinkStatus.WARNING if started else LinkStatus.BROKEN,
        f"{summary}; the next start will fail" if started else summary,
        facts.event(pod, "Failed", "FailedMount", containing=item.name),
        *evidence,
        commands=(kubectl(pod, command),),
        fix=pod_specs.change(facts, pod, _corrections(facts, pod, item, obj)),
    )


def _corrections(facts: ObjectFacts, pod: Json, item: _Reference, obj: Json) -> list[Edit]:
    """Respell the keys that a pod uses of an object, or its name if `obj` is empty."""
    uses = [x for x in _references(pod["spec"]) if (x.kind, x.name) == (item.kind, item.name)]
    keys = {path: key for use in uses for path, key in use.keys.items()}
    edits = []
    if not obj:
        plural, namespace = f"{item.kind.lower()}s", namespace_of(pod)
        name = reference_fixes.intended_name(facts, plural, namespace, item.name)
        if not name:
            return []
        obj = facts.get(plural, namespace, name)
        edits = [Edit(use.name_path, name) for use in uses]
    existing = set(obj.get("keys", ()))
    unused = existing - set(keys.values())
    for path, key in keys.items():
        if key not in existing:
            edits.append(Edit(path, spelling.intended(key, unused)))
    return edits if all(edit.value for edit in edits) else []


def _references(spec: Json) -> Iterator[_Reference]:
    """Yield the ConfigMaps and Secrets that a pod cannot start without."""
    for used_by, prefix, source in _sources(spec):
        for kind, field in (("ConfigMap", "configMap"), ("Secret", "secret")):
            for suffix, target in find(source, field, f"{field}Ref", f"{field}KeyRef"):
                if not target or target.get("optional"):
                    continue
                path = (*prefix, *suffix)
                keys = {(*path, *rest): key for rest, key in find(target, "key", "items.*.key")}
                name_field = "name" if "name" in target else "secretName"
                name = target.get(name_field, "")
                yield _Reference(kind, name, (*path, name_field), keys, used_by)


def _sources(spec: Json) -> Iterator[tuple[str, FieldPath, Json]]:
    """Yield the description, path and content of each field that can refer to another object."""
    for prefix, volume in find(spec, "volumes.*"):
        if volume["name"].startswith("kube-api-access-"):  # Kubernetes adds it to every pod
            continue
        for path, source in list(find(volume, "projected.sources.*")) or [((), volume)]:
            yield f"volume {volume['name']}", (*prefix, *path), source
    for prefix, container in find(spec, *pod_specs.CONTAINERS):
        for path, source in find(container, "envFrom.*"):
            yield f"container {container['name']}", (*prefix, *path), source
        for path, variable in find(container, "env.*"):
            source = variable.get("valueFrom", {})
            yield f"variable {variable['name']}", (*prefix, *path, "valueFrom"), source
