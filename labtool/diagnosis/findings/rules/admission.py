"""Rules about admission webhooks and policies."""

from __future__ import annotations

from collections.abc import Iterator

from labtool.console import summarize
from labtool.diagnosis.commands import kubectl
from labtool.diagnosis.facts import upstream_errors
from labtool.diagnosis.facts.model import ADMISSION, API, Part
from labtool.diagnosis.facts.observation import ApiFacts, Instance, Observation
from labtool.diagnosis.findings.model import Finding, Weight, about_object
from labtool.model import Json
from labtool.model.plan.components import ELECTED
from labtool.model.plan.topology import Topology


def blocked_pods(topology: Topology, api: ApiFacts) -> Iterator[Finding]:
    """Yield the webhook or policy whose failure rejects all pods."""
    if webhook := upstream_errors.failed_webhook(api.admission_error):
        what = f"no pod can be created: the admission webhook {webhook} fails, and is not optional"
        command = kubectl(
            topology, "get mutatingwebhookconfigurations,validatingwebhookconfigurations"
        )
        yield Finding(
            "webhook-blocks-pods",
            Weight.FAULT,
            what,
            (Part(ADMISSION),),
            "",
            command,
            terms=(webhook,),
            field=webhook,
        )
    if policy := upstream_errors.failed_policy(api.admission_error):
        what = (
            f"ordinary pods cannot be created: an expression of the admission policy {policy} "
            "fails to evaluate, and its failurePolicy is Fail"
        )
        name, parts = f"validatingadmissionpolicy/{policy}", [Part(ADMISSION)]
        yield about_object(
            topology, name, "admission-policy-fails", Weight.FAULT, what, parts, terms=(policy,)
        )


def pod_security(topology: Topology, api: ApiFacts) -> Iterator[Finding]:
    """Yield the namespaces whose Pod Security level rejects the pods of a component."""
    rejected = [e["object"] for e in api.events or () if ": violates PodSecurity" in e["message"]]
    for component in topology.components(topology.masters[0]):
        namespace, name = component.where.split("/")[0], component.where.split("/")[-1]
        if any(obj.startswith(f"{namespace}_{name}") for obj in rejected):
            label = "pod-security.kubernetes.io/enforce"
            yield Finding(
                "pod-security-level",
                Weight.CHANGE,
                f"{label} of namespace {namespace} is not privileged",
                (Part(component.name),),
                "",
                kubectl(topology, f"get namespace {namespace} --show-labels"),
                terms=("violates PodSecurity",),
                loaded=False,
                is_note=False,
                object=f"namespace/{namespace}",
                field=label,
                expected="privileged",
            )


def configurations(topology: Topology, api: ApiFacts) -> Iterator[Finding]:
    """Yield each webhook configuration as a suspect if the dry run of a pod fails."""
    if not api.admission:
        return
    for name in dict.fromkeys(h["configuration"] for h in api.webhook_rules or ()):
        command = kubectl(topology, f"get {name} -o yaml")
        yield Finding(
            "webhook-configured",
            Weight.CHANGE,
            f"the API server calls {name}",
            (Part(ADMISSION),),
            "",
            command,
            object=name,
        )


def other_webhooks(
    topology: Topology, observation: Observation, api: ApiFacts
) -> Iterator[Finding]:
    """Yield the webhooks that `blocked_pods` does not report."""
    blocking = upstream_errors.failed_webhook(api.admission_error)
    for hook in api.webhook_rules or ():
        if hook["name"] != blocking:
            yield _webhook(topology, observation, hook)


def _webhook(topology: Topology, observation: Observation, hook: Json) -> Finding:
    """Describe a webhook. Even an optional one delays writes, for longer than a leader can wait."""
    resources = hook["resources"]
    command = kubectl(topology, f"get {hook['configuration']} -o yaml")
    what = (
        f"the admission webhook {hook['name']} of {hook['configuration']} intercepts "
        f"{summarize(resources)} with failurePolicy {hook['policy']}"
    )
    if service := hook["dead_service"]:
        what += f", and its Service {service} has no ready endpoint"
    errors = [
        f"{API} on {node} logs: {line}"
        for node, facts in observation.nodes.items()
        for line in upstream_errors.recent(facts.components.get(API, Instance()), facts.time)
        if upstream_errors.failed_webhook(line) == hook["name"]
    ]
    fails = bool(resources and (service or errors))
    is_blocking = fails and hook["policy"] == "Fail"
    if errors and not service:
        what += ", and calls to it fail"
    on_leases = not {"leases", "*", "*/*"}.isdisjoint(resources)
    affected = [ADMISSION] if is_blocking else []
    if on_leases:
        affected += ELECTED
    return Finding(
        "webhook-intercepts",
        Weight.FAULT if is_blocking else Weight.CHANGE,
        what,
        parts=tuple(map(Part, affected)),
        node="",
        command=command,
        terms=(hook["name"],),
        details=tuple(errors[:1]),
        age=hook["age"],
        loaded=on_leases,
        active=fails,
        is_note=fails,
        object=hook["configuration"],
        field=hook["name"],
    )
