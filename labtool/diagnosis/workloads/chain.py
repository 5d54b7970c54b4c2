"""Finds the object that the user named, and follows its chain of links."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from labtool.diagnosis.workloads import claims, controllers, ingresses, network, pods, services
from labtool.diagnosis.workloads.facts import ObjectFacts, Reader
from labtool.diagnosis.workloads.link import Link, Links, follow
from labtool.errors import UsageError
from labtool.model import Json

# The plural of each kind, with the other names that kubectl accepts.
KINDS = {
    "pods": ("pod", "po"),
    "deployments": ("deployment", "deploy"),
    "replicasets": ("replicaset", "rs"),
    "statefulsets": ("statefulset", "sts"),
    "daemonsets": ("daemonset", "ds"),
    "jobs": ("job",),
    "services": ("service", "svc"),
    "ingresses": ("ingress", "ing"),
    "persistentvolumeclaims": ("persistentvolumeclaim", "pvc"),
}


@dataclass(frozen=True, slots=True)
class ObjectTarget:
    """The object to explain. `client` is the `[NAMESPACE/]POD` that connects to a Service."""

    plural: str
    namespace: str
    name: str
    client: str = ""


def plural_of(kind: str) -> str:
    """Return the plural for a name such as `svc` or `deployment.apps`, or "" if it is unknown."""
    name = kind.lower().partition(".")[0]
    return next((plural for plural, names in KINDS.items() if name in {plural, *names}), "")


def collect(target: ObjectTarget, reader: Reader) -> Json:
    """Return the data that `diagnose` needs. Nothing beyond the first broken link is requested.

    Raises:
        UsageError: the object or the client does not exist.
        LabtoolError: the API is unavailable.
    """
    data: Json = {}
    follow(_links(ObjectFacts(data, reader), target))
    return data


def diagnose(target: ObjectTarget, data: Json) -> list[Link]:
    """Return the healthy links, followed by the first failed one."""
    return follow(_links(ObjectFacts(data), target))


def _links(facts: ObjectFacts, target: ObjectTarget) -> Links:
    obj = _find(facts, target.plural, target.namespace, target.name)
    if target.plural == "services":
        return services.links(facts, obj, _client(facts, target) if target.client else None)
    chains: dict[str, Callable[[ObjectFacts, Json], Links]] = {
        "pods": _pod,
        "ingresses": ingresses.links,
        "persistentvolumeclaims": claims.links,
    }
    return chains.get(target.plural, _controller)(facts, obj)


def _pod(facts: ObjectFacts, pod: Json) -> Links:
    yield from pods.links(facts, pod)
    yield from network.pod_dns(facts, pod)


def _controller(facts: ObjectFacts, controller: Json) -> Links:
    yield from controllers.links(facts, controller)
    for pod in controllers.current_pods(facts, controller)[:1]:
        yield from network.pod_dns(facts, pod)


def _client(facts: ObjectFacts, target: ObjectTarget) -> Json:
    namespace, _, name = target.client.removeprefix("pod/").rpartition("/")
    pod = _find(facts, "pods", namespace or target.namespace, name)
    if not network.is_running(pod):
        raise UsageError(
            f"cannot connect from pod {name}, because it is not running",
            next_step=f"labtool explain {facts.lab['name']} pod/{name} "
            f"-n {namespace or target.namespace}",
        )
    return pod


def _find(facts: ObjectFacts, plural: str, namespace: str, name: str) -> Json:
    if obj := facts.get(plural, namespace, name):
        return obj
    raise UsageError(
        f"{KINDS[plural][0]} {name!r} not found in namespace {namespace}",
        cause="\n".join(facts.alternatives(plural, namespace, name)),
        next_step=f"labtool kubectl {facts.lab['name']} -- get {plural} --all-namespaces",
    )
