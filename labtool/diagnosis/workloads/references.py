"""Checks the ConfigMaps, Secrets and claims that a pod refers to, and that its volumes mount.

A link is one checked condition. The caller stops at the first `broken` or `waiting` link, so
yielding one acts like a return.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from labtool.diagnosis.workloads import claims, containers
from labtool.diagnosis.workloads.facts import ObjectFacts
from labtool.diagnosis.workloads.link import Link, LinkBuilder, Links, LinkStatus
from labtool.diagnosis.workloads.names import kubectl, listed, namespace_of
from labtool.model import Json


@dataclass(frozen=True, slots=True)
class _Reference:
    kind: str
    name: str
    keys: tuple[str, ...]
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
            )


def _problem(facts: ObjectFacts, pod: Json, item: _Reference) -> Link | None:
    plural, namespace = f"{item.kind.lower()}s", namespace_of(pod)
    if not (obj := facts.get(plural, namespace, item.name)):
        problem = f"which does not exist in namespace {namespace}"
        evidence, command = facts.alternatives(plural, namespace, item.name), f"get {plural}"
    elif missing := [key for key in item.keys if key not in obj["keys"]]:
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
    )


def _references(spec: Json) -> Iterator[_Reference]:
    """Yield the ConfigMaps and Secrets that a pod cannot start without."""
    for used_by, source in _sources(spec):
        for kind, field in (("ConfigMap", "configMap"), ("Secret", "secret")):
            target = source.get(field) or source.get(f"{field}Ref") or source.get(f"{field}KeyRef")
            if not target or target.get("optional"):
                continue
            keys = tuple(item["key"] for item in target.get("items", [target]) if "key" in item)
            name = target.get("name") or target.get("secretName", "")
            yield _Reference(kind, name, keys, used_by)


def _sources(spec: Json) -> Iterator[tuple[str, Json]]:
    """Yield the description and content of each field that can refer to another object."""
    for volume in spec.get("volumes", ()):
        if volume["name"].startswith("kube-api-access-"):  # Kubernetes adds it to every pod
            continue
        for source in volume.get("projected", {}).get("sources") or [volume]:
            yield f"volume {volume['name']}", source
    for container in (*spec.get("initContainers", ()), *spec["containers"]):
        for source in container.get("envFrom", ()):
            yield f"container {container['name']}", source
        for variable in container.get("env", ()):
            yield f"variable {variable['name']}", variable.get("valueFrom", {})
