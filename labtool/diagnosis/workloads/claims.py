"""The links of a PersistentVolumeClaim: its StorageClass, its provisioner and its volume.

A link is one checked condition. The caller stops at the first `broken` or `waiting` link, so
yielding one acts like a return.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator

from lightkube.utils.quantity import parse_quantity

from labtool.diagnosis.plans import workload_actions as actions
from labtool.diagnosis.workloads.facts import Listing, ObjectFacts
from labtool.diagnosis.workloads.fixes import patches, pod_specs, spelling
from labtool.diagnosis.workloads.fixes.fix import Fix, decision, manual
from labtool.diagnosis.workloads.fixes.patches import Edit
from labtool.diagnosis.workloads.labels import format_selector, labels_of, selects
from labtool.diagnosis.workloads.link import Link, LinkBuilder, Links, LinkStatus, condition
from labtool.diagnosis.workloads.names import (
    describe_command,
    listed,
    name_of,
    namespace_of,
    ref,
)
from labtool.model import Json
from labtool.model.spec.storage_names import LOCAL_PROVISIONER, SHARED_CLASS, SHARED_PROVISIONER

_NO_PROVISIONER = "kubernetes.io/no-provisioner"
_HOSTNAME = "kubernetes.io/hostname"
# How long a working provisioner or controller may take to react.
_PATIENCE_SECONDS = 30
_MAX_CANDIDATES = 10
_PROVISIONER_ANNOTATION = "volume.kubernetes.io/storage-provisioner"
_SHARED_MODES = frozenset({"ReadWriteMany", "ReadOnlyMany"})
_NO_EXPANSION = (
    "local-path-provisioner does not expand volumes, but does not limit their size either"
)


def claim_names(pod: Json) -> list[str]:
    """Return the names of the claims that a pod mounts."""
    return [
        volume.get("persistentVolumeClaim", {}).get("claimName")
        or f"{name_of(pod)}-{volume['name']}"
        for volume in pod["spec"].get("volumes", ())
        if "persistentVolumeClaim" in volume or "ephemeral" in volume
    ]


def links(facts: ObjectFacts, claim: Json, consumer: Json | None = None) -> Links:
    """Follow a claim until it is bound. `consumer` is the pod whose chain leads here."""
    check, spec, phase = LinkBuilder("binding", claim), claim["spec"], claim["status"].get("phase")
    if "deletionTimestamp" in claim["metadata"]:
        holders = listed(map(ref, _users(facts, claim)))
        yield check.broken(f"the claim was deleted, and remains while pods use it: {holders}")
    if phase == "Lost":
        yield check.broken(f"its volume {spec['volumeName']} is lost", facts.event(claim))
    if phase == "Bound":
        yield check.ok(f"bound to PersistentVolume {spec['volumeName']}")
        if not consumer:
            yield from _capacity(facts, claim)
        return
    yield from _pending(facts, claim, consumer)


def _capacity(facts: ObjectFacts, claim: Json) -> Links:
    """Report an unfinished expansion, or that the claim's provisioner supports none."""
    check, requested = LinkBuilder("capacity", claim), claim["spec"]["resources"]["requests"]
    size, request = claim["status"].get("capacity", requested)["storage"], requested["storage"]
    provisioner = claim["metadata"].get("annotations", {}).get(_PROVISIONER_ANNOTATION)
    is_directory = provisioner in {LOCAL_PROVISIONER, SHARED_PROVISIONER}
    if (parse_quantity(size) or 0) >= (parse_quantity(request) or 0):
        if is_directory:
            yield check.ok(f"{size}; {_NO_EXPANSION}")
        return
    summary = f"the claim requests {request}, but still has {size}"
    event = facts.event(claim, "VolumeResizeFailed", "ExternalExpanding", "Resizing")
    if is_directory:
        text = "record the new size in the PersistentVolume and in the claim's status"
        fix = patches.proposed(facts, text, [actions.RecordCapacity(claim)])
        yield check.warning(f"{summary}: {_NO_EXPANSION}", event, fix=fix)
    else:
        yield check.warning(f"{summary}: its volume has not been expanded yet", event)


def _users(facts: ObjectFacts, claim: Json) -> list[Json]:
    listing, name = Listing("pods", namespace_of(claim)), name_of(claim)
    return facts.select(listing, f"that mount {name}", lambda pod: name in claim_names(pod))


def _pending(facts: ObjectFacts, claim: Json, consumer: Json | None) -> Links:
    check, spec = LinkBuilder("binding", claim), claim["spec"]
    users = [consumer] if consumer else _users(facts, claim)
    name = spec.get("storageClassName", "")
    storage_class = facts.get("storageclasses", "", name) if name else {}
    provisioner = storage_class.get("provisioner", _NO_PROVISIONER)
    if storage_class:
        yield LinkBuilder("class", claim).ok(
            f"StorageClass {name} has the provisioner {provisioner}"
        )
    static = provisioner == _NO_PROVISIONER or spec.get("volumeName")
    if static and all(_mismatches(claim, volume) for volume in _candidates(facts, claim)):
        yield _no_volume(facts, claim, storage_class)
    delayed = storage_class.get("volumeBindingMode") == "WaitForFirstConsumer"
    selected = "volume.kubernetes.io/selected-node" in claim["metadata"].get("annotations", {})
    if delayed and not selected and not spec.get("volumeName"):
        yield _first_consumer(facts, claim, users, follow_pod=consumer is not None)
    elif error := facts.inactive("kube-controller-manager"):
        yield check.broken(error, cluster=True)
    elif static:
        yield check.waiting("a volume matches, but is not bound yet", facts.event(claim))
    else:
        yield _provisioning(facts, claim, provisioner, users)


def _first_consumer(
    facts: ObjectFacts, claim: Json, users: list[Json], *, follow_pod: bool
) -> Link:
    check, event = LinkBuilder("consumer", claim), facts.event(claim, "WaitForFirstConsumer")
    if not users:
        summary = "no pod uses the claim yet; with WaitForFirstConsumer, it is Pending until then"
        return check.warning(summary, event)
    pod = users[0]
    if pod["spec"].get("nodeName"):
        summary = f"{ref(pod)} sets nodeName, which bypasses the scheduler that binds the claim"
        return check.broken(summary, event, fix=_use_scheduler(facts, pod))
    if follow_pod:
        return check.ok("the claim is bound when the pod is scheduled")
    message = condition(pod, "PodScheduled").get("message", "")
    return check.link(
        LinkStatus.BROKEN if message else LinkStatus.WAITING,
        f"the claim waits for {ref(pod)}, which is not scheduled",
        message,
        commands=(facts.explain_command(pod),),
    )


def _use_scheduler(facts: ObjectFacts, pod: Json) -> Fix | None:
    """Replace a pod's nodeName with a nodeSelector for the same node."""
    node = facts.get("nodes", "", pod["spec"]["nodeName"])
    hostname = labels_of(node).get(_HOSTNAME)
    if not hostname or node["spec"].get("taints"):
        return decision("replace nodeName with a nodeSelector, and tolerate the node's taints")
    selector = {**pod["spec"].get("nodeSelector", {}), _HOSTNAME: hostname}
    edits = [Edit(("nodeName",), None), Edit(("nodeSelector",), selector)]
    return pod_specs.change(facts, pod, edits)


def _provisioning(facts: ObjectFacts, claim: Json, provisioner: str, users: list[Json]) -> Link:
    check = LinkBuilder("provisioner", claim)
    if error := facts.event(claim, "ProvisioningFailed"):
        # The message is usually `failed to provision volume with StorageClass "NAME": CAUSE`.
        first_line = error.splitlines()[0]
        _, _, cause = first_line.rpartition('": ')
        cause = cause.removeprefix("event ProvisioningFailed: ")
        is_shared = not _SHARED_MODES.isdisjoint(claim["spec"]["accessModes"])
        fix = _sharing_fix(facts) if is_shared and provisioner == LOCAL_PROVISIONER else None
        return check.broken(f"{provisioner} cannot provision the volume: {cause}", error, fix=fix)
    started = facts.event(claim, "Provisioning")
    age = min(facts.age(obj["metadata"]["creationTimestamp"]) for obj in (claim, *users))
    if started or age < _PATIENCE_SECONDS:
        return check.waiting(f"{provisioner} has not created the volume yet", started)
    return check.broken(
        f"the provisioner {provisioner} has not responded: it is not installed or not running",
        facts.event(claim, "ExternalProvisioning"),
        *_candidate_reasons(facts, claim),
        commands=(describe_command(claim), "kubectl get pods --all-namespaces"),
    )


def _sharing_fix(facts: ObjectFacts) -> Fix:
    """Advise how to get a volume that several pods can use."""
    # A student's lab has the shared volume, but not its class if it began with an older save.
    if SHARED_CLASS in map(name_of, facts.items("storageclasses")):
        return decision(f"create the claim again with storageClassName: {SHARED_CLASS}")
    on_one_node = "create the claim again with ReadWriteOnce, which pods on one node can share"
    in_new_lab = (
        "nodes share no storage in labs with VMs or SSH hosts, or in labs and saves from "
        f"labtool 0.5 and earlier: {on_one_node}, or "
        "use a new container lab with the storage add-on"
    )
    return decision(facts.on_lab(in_new_lab, on_one_node))


def _no_volume(facts: ObjectFacts, claim: Json, storage_class: Json) -> Link:
    name, wanted = claim["spec"].get("storageClassName"), claim["spec"].get("volumeName")
    candidates, classes = _candidates(facts, claim), facts.items("storageclasses")
    if wanted and not candidates:
        summary = f"spec.volumeName is {wanted}, but no such PersistentVolume exists"
    elif wanted or (candidates and not _class_differs(claim, candidates[0])):
        reasons = "; ".join(_mismatches(claim, candidates[0]))
        summary = f"the closest PersistentVolume, {name_of(candidates[0])}, {reasons}"
    elif storage_class:
        summary = f"StorageClass {name} creates no volumes, and no PersistentVolume has that class"
    elif name:
        summary = f"StorageClass {name} does not exist, and no PersistentVolume has that class"
    else:
        summary = "the claim has no StorageClass, and no PersistentVolume without one exists"
    is_unavailable = classes and name == SHARED_CLASS and not storage_class
    return LinkBuilder("volume", claim).broken(
        summary,
        facts.event(claim, "FailedBinding", "ProvisioningFailed", "VolumeMismatch"),
        *_candidate_reasons(facts, claim),
        f"StorageClasses: {listed(map(name_of, classes))}",
        commands=(describe_command(claim), "kubectl get pv,storageclass"),
        fix=_sharing_fix(facts) if is_unavailable else _class_fix(facts, claim, classes),
    )


def _class_fix(facts: ObjectFacts, claim: Json, classes: list[Json]) -> Fix | None:
    """Install a provisioner if a lab has no storage, or respell the class of a pending claim."""
    if not (classes or _candidates(facts, claim)):
        return patches.add_on(facts, "storage")
    name, names = claim["spec"].get("storageClassName", ""), list(map(name_of, classes))
    right = spelling.intended(name, names)
    if not right or name in names or claim["spec"].get("volumeName"):
        return None
    if any(volume["spec"].get("storageClassName") == name for volume in _candidates(facts, claim)):
        return None  # such a volume needs no StorageClass, and may have the data that is wanted
    edits = [Edit(("spec", "storageClassName"), right)]
    for pod in _users(facts, claim):
        if pod["spec"].get("nodeName"):
            return manual(patches.describe(claim, edits), f"{ref(pod)} blocks its replacement")
        if patches.controller_reference(pod).get("kind") == "StatefulSet":
            return manual(patches.describe(claim, edits), "a StatefulSet may create it again")
    return patches.recreate(facts, claim, edits)


def _candidates(facts: ObjectFacts, claim: Json) -> list[Json]:
    """Return the volumes that come closest to matching a claim, the best one first."""
    wanted = claim["spec"].get("volumeName")

    def distance(volume: Json) -> tuple[bool, int]:
        return _class_differs(claim, volume), len(_mismatches(claim, volume))

    def closest(volumes: Iterator[Json]) -> list[Json]:
        eligible = (volume for volume in volumes if wanted in {None, name_of(volume)})
        return heapq.nsmallest(_MAX_CANDIDATES, eligible, key=distance)

    return facts.scan(Listing("persistentvolumes"), f"for {claim['metadata']['uid']}", closest)


def _candidate_reasons(facts: ObjectFacts, claim: Json) -> Iterator[str]:
    for volume in _candidates(facts, claim):
        yield f"{ref(volume)} {'; '.join(_mismatches(claim, volume)) or 'matches'}"


def _class_differs(claim: Json, volume: Json) -> bool:
    return bool(
        claim["spec"].get("storageClassName", "") != volume["spec"].get("storageClassName", "")
    )


def _mismatches(claim: Json, volume: Json) -> list[str]:
    """Return every reason why a volume cannot be bound to a claim."""
    wanted, spec, reasons = claim["spec"], volume["spec"], []
    owner, metadata = spec.get("claimRef", {}), claim["metadata"]
    if any(owner.get(key, metadata[key]) != metadata[key] for key in ("namespace", "name", "uid")):
        released = volume["status"].get("phase") == "Released"
        relation = "is Released, and its claimRef still names" if released else "belongs to"
        reasons.append(f"{relation} the claim {owner.get('namespace')}/{owner.get('name')}")
    if _class_differs(claim, volume):
        has, wants = (item.get("storageClassName", "") for item in (spec, wanted))
        reasons.append(f'has storageClassName "{has}", not "{wants}"')
    size, request = spec["capacity"]["storage"], wanted["resources"]["requests"]["storage"]
    if (parse_quantity(size) or 0) < (parse_quantity(request) or 0):
        reasons.append(f"has {size}, less than the requested {request}")
    if modes := [mode for mode in wanted["accessModes"] if mode not in spec["accessModes"]]:
        reasons.append(f"offers {listed(spec['accessModes'])}, not {listed(modes)}")
    if spec.get("volumeMode") != wanted.get("volumeMode"):
        reasons.append(f"has volumeMode {spec.get('volumeMode')}, not {wanted.get('volumeMode')}")
    if not selects(wanted.get("selector", {}), labels_of(volume)):
        reasons.append(f"does not match the selector {format_selector(wanted['selector'])}")
    return reasons
