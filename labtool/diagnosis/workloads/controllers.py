"""The links from a Deployment, ReplicaSet, StatefulSet, DaemonSet or Job to its pods.

A link is one checked condition. The caller stops at the first `broken` or `waiting` link, so
yielding one acts like a return.
"""

from __future__ import annotations

import re

from labtool.console import counted
from labtool.diagnosis.plans import workload_actions as actions
from labtool.diagnosis.workloads import pods, quantities, scheduling
from labtool.diagnosis.workloads.facts import Listing, ObjectFacts
from labtool.diagnosis.workloads.fixes import advice, patches
from labtool.diagnosis.workloads.fixes import references as reference_fixes
from labtool.diagnosis.workloads.fixes.fix import decision
from labtool.diagnosis.workloads.labels import label_query
from labtool.diagnosis.workloads.link import (
    Link,
    LinkBuilder,
    Links,
    LinkStatus,
    condition,
    is_true,
)
from labtool.diagnosis.workloads.names import kubectl, namespace_of
from labtool.model import Json

KINDS = ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job")
_REVISION = "deployment.kubernetes.io/revision"
# Parts of the API server's errors, and the causes that they indicate.
_REJECTIONS = {
    "exceeded quota": "the namespace's ResourceQuota is used up",
    "failed quota": "a ResourceQuota requires requests or limits that the pod does not set",
    "error looking up service account": "the pod's ServiceAccount does not exist",
    "violates PodSecurity": "the pod violates the namespace's Pod Security Standard",
    "failed calling webhook": "an admission webhook cannot be reached",
    "denied the request": "an admission webhook rejects the pod",
    "ValidatingAdmissionPolicy": "a ValidatingAdmissionPolicy rejects the pod",
    " usage per ": "the pod's resources are outside the namespace's LimitRange",
    "no PriorityClass": "the pod's PriorityClass does not exist",
    "RuntimeClass": "the pod's RuntimeClass does not exist",
}


def links(facts: ObjectFacts, controller: Json) -> Links:
    """Follow a controller to the pod that is furthest from working."""
    check, current = LinkBuilder("controller", controller), current_pods(facts, controller)
    if is_true(controller, "Complete"):
        yield check.ok("the Job has completed")
        return
    yield creation(facts, controller)
    yield from _governing_service(facts, controller)
    if current:
        yield from _blocked_rollout(controller, current[0])
        yield from pods.links(facts, current[0])
    if is_true(controller, "Failed"):
        yield _failed_job(controller)
    elif len(current) < _desired(controller):
        yield check.waiting(
            f"only {len(current)} of {counted(_desired(controller), 'pod')} exist so far",
            condition(controller, "Progressing").get("message", ""),
        )


def _governing_service(facts: ObjectFacts, controller: Json) -> Links:
    name = controller["spec"].get("serviceName")
    if not name:
        return
    service = facts.get("services", namespace_of(controller), name)
    if service and service["spec"].get("clusterIP") == "None":
        return
    problem = "is not headless" if service else "does not exist"
    summary = f"Service {name} (serviceName), for the pods' DNS names, {problem}"
    yield LinkBuilder("controller", controller).warning(summary)


def _blocked_rollout(controller: Json, new_pod: Json) -> Links:
    rolling = controller["spec"].get("strategy", {}).get("rollingUpdate")
    is_blocked = "anti-affinity" in condition(new_pod, "PodScheduled").get("message", "")
    is_available = controller["status"].get("availableReplicas", 0) >= _desired(controller)
    if rolling and is_blocked and is_available:
        yield LinkBuilder("controller", controller).warning(
            f"maxUnavailable {rolling['maxUnavailable']} lets no old pod free its node"
        )


def creation(facts: ObjectFacts, controller: Json) -> Link:
    """Check that a controller is able to create its pods."""
    check = LinkBuilder("controller", controller)
    spec = controller["spec"]
    current, desired = current_pods(facts, controller), _desired(controller)
    if rejected := _rejection(facts, controller, missing=len(current) < desired):
        return rejected
    if spec.get("paused") or spec.get("suspend"):
        field = "paused" if spec.get("paused") else "suspend"
        state = LinkStatus.WARNING if current else LinkStatus.BROKEN
        fix = decision(f"set spec.{field} to false once the reason for it is gone")
        return check.link(state, f"spec.{field} is true, so changes create no new pods", fix=fix)
    behind = not _is_reconciled(controller)
    has_work = behind or len(current) < desired
    if has_work and (error := facts.inactive("kube-controller-manager")):
        return check.broken(error, cluster=True)
    if current:
        ready = sum(is_true(pod, "Ready") for pod in current)
        return check.ok(f"created {counted(len(current), 'pod')}, {ready} ready")
    return _without_pods(facts, controller, waiting=behind or desired > 0)


def _is_reconciled(controller: Json) -> bool:
    status = controller["status"]
    if controller["kind"] == "Job":  # it has no observedGeneration
        return bool(status)
    return bool(status.get("observedGeneration", 0) >= controller["metadata"]["generation"])


def _without_pods(facts: ObjectFacts, controller: Json, *, waiting: bool) -> Link:
    check = LinkBuilder("controller", controller)
    if is_true(controller, "Failed"):
        return _failed_job(controller)
    if waiting:
        return check.waiting("no pod has been created yet", facts.event(controller))
    if controller["kind"] == "DaemonSet":
        reasons = scheduling.node_reasons(facts, controller["spec"]["template"]["spec"])
        fix = reference_fixes.node_selector(facts, controller) or advice.for_link("scheduling")
        return check.broken("no node is eligible for the DaemonSet", *reasons, fix=fix)
    fix = patches.proposed(facts, "scale it up if it should run", [actions.ScaleUp(controller)])
    return check.broken("it is scaled to 0 replicas", fix=fix)


def _failed_job(job: Json) -> Link:
    failed = condition(job, "Failed")
    summary = f"the Job has failed with {failed.get('reason')}"
    fix = decision("create the Job again if its work can be repeated")
    return LinkBuilder("controller", job).broken(summary, failed.get("message", ""), fix=fix)


def _rejection(facts: ObjectFacts, controller: Json, *, missing: bool) -> Link | None:
    error = ""
    if is_true(controller, "ReplicaFailure"):
        error = f"condition ReplicaFailure: {condition(controller, 'ReplicaFailure')['message']}"
    elif missing:
        # An event outlives its cause, so it counts only if no pod was created after it.
        error = facts.event(controller, "FailedCreate", "SuccessfulCreate")
    if condition(controller, "Progressing").get("reason") == "ReplicaSetCreateError":
        error = f"condition Progressing: {condition(controller, 'Progressing')['message']}"
    if not error or error.startswith("event SuccessfulCreate"):
        return None
    causes = (cause for text, cause in _REJECTIONS.items() if text in error)
    summary = f"pods cannot be created: {next(causes, 'the API server rejects them')}"
    mistake, fix = quantities.wrong_unit(facts, controller, error)
    if mistake:
        summary += f"; {mistake}"
    if account := re.search(r"looking up service account ([^/\s]+)/([^:\s]+)", error):
        others = facts.alternatives("serviceaccounts", account[1], account[2])
        summary = "; ".join([f"{summary} in namespace {account[1]}", *others])
        fix = reference_fixes.service_account(facts, controller, account[2])
    command = kubectl(controller, "get events --field-selector reason=FailedCreate")
    return LinkBuilder("admission", controller).broken(summary, error, commands=(command,), fix=fix)


def _desired(controller: Json) -> int:
    if controller["kind"] == "DaemonSet":
        return int(controller["status"].get("desiredNumberScheduled", 0))
    return int(controller["spec"].get("replicas", 1))


def current_pods(facts: ObjectFacts, controller: Json) -> list[Json]:
    """Return a controller's pods, unready ones first. A Deployment's old pods are left out."""
    owner = controller
    if controller["kind"] == "Deployment":
        replica_sets = sorted(owned(facts, "replicasets", controller), key=_revision)
        if not replica_sets:
            return []
        owner = replica_sets[-1]
    return sorted(owned(facts, "pods", owner), key=pods.health)


def _revision(replica_set: Json) -> int:
    return int(replica_set["metadata"].get("annotations", {}).get(_REVISION, 0))


def owned(facts: ObjectFacts, plural: str, owner: Json) -> list[Json]:
    """Return the objects that a controller owns and still counts."""
    uid = owner["metadata"]["uid"]

    def is_owned(obj: Json) -> bool:
        owners = [reference["uid"] for reference in obj["metadata"].get("ownerReferences", ())]
        return uid in owners and not _is_replaced(obj, owner)

    labels = label_query(owner["spec"].get("selector", {}))
    return facts.select(Listing(plural, namespace_of(owner), labels), f"owned by {uid}", is_owned)


def _is_replaced(obj: Json, owner: Json) -> bool:
    """Return whether the owner no longer counts a pod. A StatefulSet waits until it is gone."""
    if owner["kind"] in {"StatefulSet", "Job"}:
        return False
    return "deletionTimestamp" in obj["metadata"] or obj["status"].get("phase") == "Failed"
