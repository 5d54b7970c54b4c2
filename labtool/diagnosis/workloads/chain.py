"""Finds the object that the user named, and follows its chain of links.

A link is one checked condition. The caller stops at the first `broken` or `waiting` link, so
yielding one acts like a return.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from labtool.diagnosis.workloads import (
    access,
    autoscalers,
    budgets,
    claims,
    controllers,
    cron_jobs,
    dependencies,
    ingresses,
    network,
    objects,
    pods,
    policy_links,
    rbac,
    routes,
    services,
)
from labtool.diagnosis.workloads.facts import ObjectFacts, Reader
from labtool.diagnosis.workloads.link import Link, Links, follow
from labtool.diagnosis.workloads.names import in_namespace, is_custom_group, namespace_of, ref
from labtool.errors import UsageError
from labtool.model import Json

# The kinds that the command line distinguishes from labs and components without API discovery.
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

    kind: str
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


def subject(target: ObjectTarget, data: Json) -> dict[str, str]:
    """Return the canonical name and the namespace of the object."""
    obj = _find(ObjectFacts(data), target.kind, target.namespace, target.name)
    return {"object": ref(obj), "namespace": namespace_of(obj)}


def _links(facts: ObjectFacts, target: ObjectTarget) -> Links:
    obj = _find(facts, target.kind, target.namespace, target.name)
    client = _client(facts, target) if target.client else None
    chains: dict[str, Callable[[ObjectFacts, Json], Links]] = {
        **dict.fromkeys(("Pod", *controllers.KINDS), _workload),
        "CronJob": cron_jobs.links,
        "Service": lambda facts, service: services.links(facts, service, client),
        "Ingress": ingresses.links,
        "HTTPRoute": routes.links,
        "Gateway": routes.gateway_links,
        "NetworkPolicy": policy_links.links,
        "PersistentVolumeClaim": claims.links,
        "HorizontalPodAutoscaler": autoscalers.links,
        "PodDisruptionBudget": budgets.links,
        "ServiceAccount": access.account_links,
        **dict.fromkeys(("Role", "ClusterRole"), rbac.role_links),
        **dict.fromkeys(("RoleBinding", "ClusterRoleBinding"), rbac.binding_links),
        "Node": budgets.node_links,
    }
    # A custom resource can have the same kind as one of Kubernetes, such as Knative's Service.
    group = facts.resource(target.kind)["group"]
    chain = objects.links if is_custom_group(group) else chains.get(obj["kind"], objects.links)
    if obj["kind"] not in {"Pod", "PersistentVolumeClaim"}:  # their chains explain a deletion
        yield from objects.deletion(facts, obj)
    yield from dependencies.with_cause(facts, chain(facts, obj))


def _workload(facts: ObjectFacts, obj: Json) -> Links:
    if obj["kind"] == "Pod":
        yield from pods.links(facts, obj)
        own_pods = [obj]
    else:
        yield from controllers.links(facts, obj)
        own_pods = controllers.current_pods(facts, obj)
    if own_pods:
        yield from network.pod_dns(facts, own_pods[0])
        yield from dependencies.links(facts, own_pods[0])


def _client(facts: ObjectFacts, target: ObjectTarget) -> Json:
    namespace, _, name = target.client.removeprefix("pod/").rpartition("/")
    pod = _find(facts, "pods", namespace or target.namespace, name)
    if not network.is_running(pod):
        raise UsageError(
            f"cannot connect from pod {name}, because it is not running",
            next_step=facts.explain_command(pod),
        )
    return pod


def _find(facts: ObjectFacts, kind: str, namespace: str, name: str) -> Json:
    kubectl = facts.on_lab("labtool kubectl {} --", "kubectl")
    if not (resource := facts.resource(kind)):
        raise UsageError(f"the cluster has no kind {kind!r}", next_step=f"{kubectl} api-resources")
    namespace = namespace if resource["scope"] == "Namespaced" else ""
    plural = resource["resource"] if facts.resource(resource["resource"]) == resource else kind
    if obj := facts.get(plural, namespace, name):
        return obj
    raise UsageError(
        f"{resource['responseKind']['kind'].lower()} {name!r} not found{in_namespace(namespace)}",
        cause="\n".join(facts.alternatives(plural, namespace, name)),
        next_step=f"{kubectl} get {plural} --all-namespaces",
    )
