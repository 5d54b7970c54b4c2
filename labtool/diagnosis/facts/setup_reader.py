"""Reads the `Setup` of a lab or of a user's cluster. It changes nothing.

An object keeps only what a copy or the upgrade check needs. In particular, a workload keeps how
its pods are scheduled, but not its containers, and a CustomResourceDefinition loses its schema.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Any

from labtool import parallel
from labtool.clients.kube import json_client, pages
from labtool.clients.kube.json_client import Api
from labtool.clients.nodes.remote_call import json_of
from labtool.diagnosis.facts.api_facts import WITHOUT_CONTROLLER
from labtool.diagnosis.facts.model import API
from labtool.diagnosis.facts.parts import TEST_NAMESPACE, address_of
from labtool.diagnosis.facts.setup import SYSTEM, NodeSetup, Setup, host_path
from labtool.diagnosis.workloads.labels import label_query
from labtool.diagnosis.workloads.link import is_true
from labtool.errors import LabtoolError
from labtool.model import Json
from labtool.model.plan.components import Role
from labtool.model.plan.node import Node
from labtool.model.plan.node_layout import layout_of
from labtool.model.plan.topology import Topology
from labtool.model.spec import known_names
from labtool.model.spec.networks import host_port
from labtool.node_scripts import loader, setup_probe
from labtool.node_scripts.object_redaction import redact_config_data, redact_object
from labtool.node_scripts.redaction import redact_variable
from labtool.provision.providers import NodeAccess

# The key in `Setup.unread` if no list was read.
GROUPS = "API groups"
# The keys in `Setup.objects` of the lists that only the upgrade check uses.
DNS_SERVICES, PRERELEASE_OBJECTS = "DNS Services", "objects of alpha and beta APIs"
SERVICE_NAME = "kubernetes.io/service-name"
CONFIG_MAPS = ("kubeadm-config", "kubelet-config", "kube-proxy", "coredns")
# The workloads that kubeadm installs. They are kept whole.
ADD_ONS = {"deployments": "coredns", "daemonsets": "kube-proxy"}
WORKLOADS = ("deployments", "statefulsets", "daemonsets")
# The fields of a pod that decide where it runs, and how it is evicted.
SCHEDULING = (
    "affinity", "nodeName", "nodeSelector", "priorityClassName", "tolerations",
    "topologySpreadConstraints", "terminationGracePeriodSeconds",
)  # fmt: skip
_RBAC, _ADMISSION = "rbac.authorization.k8s.io/v1", "admissionregistration.k8s.io"
_FLOW_CONTROL = "flowcontrol.apiserver.k8s.io/v1"
# The API version, plural and kind of each list, and its namespace if only one is read.
_LISTS = (
    ("v1", "nodes", "Node", ""),
    ("v1", "namespaces", "Namespace", ""),
    ("v1", "limitranges", "LimitRange", SYSTEM),
    ("v1", "resourcequotas", "ResourceQuota", SYSTEM),
    ("apps/v1", "deployments", "Deployment", ""),
    ("apps/v1", "statefulsets", "StatefulSet", ""),
    ("apps/v1", "daemonsets", "DaemonSet", ""),
    ("policy/v1", "poddisruptionbudgets", "PodDisruptionBudget", ""),
    ("scheduling.k8s.io/v1", "priorityclasses", "PriorityClass", ""),
    ("apiextensions.k8s.io/v1", "customresourcedefinitions", "CustomResourceDefinition", ""),
    ("apiregistration.k8s.io/v1", "apiservices", "APIService", ""),
    (_FLOW_CONTROL, "flowschemas", "FlowSchema", ""),
    (_FLOW_CONTROL, "prioritylevelconfigurations", "PriorityLevelConfiguration", ""),
    (_RBAC, "clusterroles", "ClusterRole", ""),
    (_RBAC, "clusterrolebindings", "ClusterRoleBinding", ""),
    (_RBAC, "roles", "Role", ""),
    (_RBAC, "rolebindings", "RoleBinding", ""),
)
_BUDGET_STATUS = ("currentHealthy", "desiredHealthy", "disruptionsAllowed", "expectedPods")
_STATUS = {
    "Node": ("addresses", "allocatable", "conditions", "nodeInfo"),
    "PodDisruptionBudget": _BUDGET_STATUS,
    "CustomResourceDefinition": ("storedVersions",),
    "APIService": ("conditions",),
    "ResourceQuota": ("used",),
}
_KEPT_ANNOTATIONS = ("kubeadm.", "rbac.authorization.", "apf.", "api-approved.", "scheduler.")
_SECONDS = 30
_PRERELEASE = re.compile(r"/v\d+(alpha|beta)")


def read(topology: Topology, access: NodeAccess, patches: str = "") -> Setup:
    """Read the nodes and the API. Whatever fails is listed in `unread`.

    Args:
        topology: the cluster.
        access: its nodes.
        patches: the directory of kubeadm's patches on the nodes, if it is not a usual one.
    """
    unread: dict[str, str] = {}

    def attempt(job: tuple[str, Callable[[], Any]]) -> dict[str, Any]:
        name, action = job
        try:
            return {name: action()}
        except LabtoolError as error:
            unread[name] = pages.describe_failure(error)
            return {}

    def run_all(jobs: dict[str, Callable[[], Any]]) -> dict[str, Any]:
        results = parallel.each(attempt, jobs.items())
        return {name: value for result in results for name, value in result.items()}

    members = [node for node in topology.nodes if node.role is not Role.LOAD_BALANCER]
    nodes = parallel.start(
        run_all, {n.name: partial(_node, topology, access, n, patches) for n in members}
    )
    with json_client.connect(topology, _SECONDS, access) as api:
        objects = {}
        # If the API does not respond, each further request would wait for its timeout too.
        if discovered := run_all({GROUPS: partial(_admission_lists, api)}):
            lists = [*_LISTS, *discovered[GROUPS]]
            objects = run_all({item[1]: partial(_objects, api, *item) for item in lists})
            objects |= run_all({
                "configmaps": partial(_config_maps, api),
                "pods": partial(_pods, api, objects.get("poddisruptionbudgets", [])),
                "endpointslices": partial(_backends, api, objects),
                DNS_SERVICES: partial(_dns_services, api),
                PRERELEASE_OBJECTS: partial(_prerelease_objects, api),
            })  # fmt: skip
    setup = Setup(nodes.result(), objects, unread)
    if paths := _stored_paths(setup.cluster_configuration):
        masters = [node for node in topology.masters if node.name in setup.nodes]
        jobs = {n.name: partial(_describe_paths, topology, access, n, paths) for n in masters}
        for name, described in run_all(dict(jobs)).items():
            setup.nodes[name].stored_paths.update(described)
    return setup


def _stored_paths(configuration: Json) -> list[str]:
    """Return the host paths of a ClusterConfiguration's extraVolumes and extraArgs."""
    paths = []
    for section in ("apiServer", "controllerManager", "scheduler"):
        with suppress(AttributeError, KeyError, TypeError):  # the upgrade check reports it
            own = configuration[section]
            mounts = {v["mountPath"]: v["hostPath"] for v in own.get("extraVolumes") or ()}
            values = re.findall(r'"(/[^"]+)"', json.dumps(own.get("extraArgs"), default=str))
            paths += [*map(str, mounts.values()), *(host_path(v, mounts) or v for v in values)]
    return sorted(set(paths))


def _describe_paths(topology: Topology, access: NodeAccess, node: Node, paths: list[str]) -> Any:
    command = loader.command(setup_probe.describe_paths, {"paths": paths})
    result = access.execute(topology, node, command)
    return json_of(result, "failed to read its settings", "", traceback=False)


def _node(topology: Topology, access: NodeAccess, node: Node, patches: str) -> NodeSetup:
    is_master = node.role is Role.MASTER
    request = {
        "layout": vars(layout_of(topology, node)),
        "patches": patches,
        "api_server": host_port(*address_of(topology, node, API)) if is_master else "",
    }
    result = access.execute(topology, node, loader.command(setup_probe.collect, request))
    return NodeSetup(**json_of(result, "failed to read its settings", "", traceback=False))


def _admission_lists(api: Api) -> list[tuple[str, str, str, str]]:
    """Return the webhooks and policies that the cluster has, each in its preferred version."""
    lists: dict[str, tuple[str, str, str, str]] = {}
    for served in api.get(f"/apis/{_ADMISSION}")["versions"]:
        version = served["groupVersion"]
        for resource in api.get(f"/apis/{version}")["resources"]:
            if "/" not in resource["name"]:
                lists.setdefault(
                    resource["name"], (version, resource["name"], resource["kind"], "")
                )
    return list(lists.values())


def _objects(api: Api, version: str, plural: str, kind: str, namespace: str) -> list[Json]:
    items = (obj for obj in api.stream(version, plural, namespace) if _is_relevant(kind, obj))
    return [{"apiVersion": version, "kind": kind, **_reduced(plural, kind, obj)} for obj in items]


def _is_relevant(kind: str, obj: Json) -> bool:
    metadata = obj["metadata"]
    if metadata.get("namespace", metadata["name"]).startswith(TEST_NAMESPACE):
        return False
    # Every API group has a local APIService.
    return kind != "APIService" or bool(obj["spec"].get("service"))


def _reduced(plural: str, kind: str, obj: Json) -> Json:
    fields = {key: value for key, value in obj.items() if key not in {"metadata", "status"}}
    if kind == "CustomResourceDefinition":
        for version in fields["spec"]["versions"]:
            for key in ("schema", "selectableFields", "additionalPrinterColumns"):
                version.pop(key, None)
    if plural in WORKLOADS and not is_add_on(plural, obj):
        fields["spec"] = _without_containers(fields["spec"])
    status = {key: obj["status"][key] for key in _STATUS.get(kind, ()) if key in obj["status"]}
    reduced: Json = {"metadata": _metadata(obj), **fields} | ({"status": status} if status else {})
    for client in (webhook["clientConfig"] for webhook in reduced.get("webhooks", ())):
        if "url" in client:  # its path can be a token
            client["url"] = redact_variable("url", client["url"])
    return dict(redact_object(_without_bundles(reduced)))


def is_add_on(plural: str, obj: Json) -> bool:
    """Return whether a workload is kubeadm's CoreDNS or kube-proxy."""
    metadata = obj["metadata"]
    return (metadata.get("namespace"), metadata["name"]) == (SYSTEM, ADD_ONS.get(plural))


def _metadata(obj: Json) -> Json:
    metadata = obj["metadata"]
    kept = {
        k: metadata[k]
        for k in ("name", "namespace", "labels", "deletionTimestamp")
        if k in metadata
    }
    annotations = metadata.get("annotations", {}).items()
    if own := {k: v for k, v in annotations if k.startswith(_KEPT_ANNOTATIONS)}:
        kept["annotations"] = own
    return kept


def _without_bundles(value: Any) -> Any:
    if isinstance(value, list):
        return [_without_bundles(item) for item in value]
    if isinstance(value, dict):
        return {key: _without_bundles(item) for key, item in value.items() if key != "caBundle"}
    return value


def _without_containers(spec: Json) -> Json:
    template = spec["template"]
    pod = {key: template["spec"][key] for key in SCHEDULING if key in template["spec"]}
    kept = {key: spec[key] for key in ("replicas", "selector") if key in spec}
    labels = template["metadata"].get("labels", {})
    return kept | {"template": {"metadata": {"labels": labels}, "spec": pod}}


def _config_maps(api: Api) -> list[Json]:
    paths = (json_client.resource_path("v1", "configmaps", SYSTEM, name) for name in CONFIG_MAPS)
    return [
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": _metadata(obj),
            **({"immutable": True} if obj.get("immutable") else {}),
            "data": redact_config_data(obj.get("data", {})),
        }
        for obj in filter(None, map(api.find, paths))
    ]


def _dns_services(api: Api) -> list[Json]:
    service = api.find(json_client.resource_path("v1", "services", SYSTEM, "kube-dns"))
    return [{"metadata": _metadata(service), "spec": service["spec"]}] if service else []


def _prerelease_objects(api: Api) -> list[Json]:
    """Name one object of each of Kubernetes' own resources that has no stable version."""
    objects = []
    for group in api.get("/apis")["groups"]:
        served = [version["groupVersion"] for version in group["versions"]]  # stable ones first
        if not any(_PRERELEASE.search(v) and known_names.is_built_in(v) for v in served):
            continue
        resources: dict[str, tuple[str, str]] = {}
        for version in served:
            for resource in api.get(f"/apis/{version}")["resources"]:
                if "list" in resource["verbs"]:
                    resources.setdefault(resource["name"], (version, resource["kind"]))
        for plural, (version, kind) in resources.items():
            if _PRERELEASE.search(version):
                items = islice(api.stream(version, plural), 1)
                objects += [
                    {"apiVersion": version, "kind": kind, "metadata": _metadata(i)} for i in items
                ]
    return objects


def _pods(api: Api, budgets: list[Json]) -> list[Json]:
    """Return the pods that can block a drain: those of a budget, and those of no workload."""
    queries = {("", WITHOUT_CONTROLLER)}
    for budget in budgets:
        queries.add(
            (budget["metadata"]["namespace"], label_query(budget["spec"].get("selector", {})))
        )

    def read_pods(query: tuple[str, str]) -> list[Json]:
        return [_pod(pod) for pod in api.stream("v1", "pods", query[0], labelSelector=query[1])]

    pods = (pod for items in parallel.each(read_pods, sorted(queries)) for pod in items)
    return list(
        {json_client.pod_path(pod): pod for pod in pods if _is_relevant("Pod", pod)}.values()
    )


def _pod(pod: Json) -> Json:
    owners = pod["metadata"].get("ownerReferences", ())
    controllers = [{"kind": o["kind"], "name": o["name"]} for o in owners if o.get("controller")]
    ready = {"type": "Ready", "status": str(is_true(pod, "Ready"))}
    return {
        "metadata": _metadata(pod) | {"ownerReferences": controllers},
        "spec": {key: pod["spec"][key] for key in SCHEDULING if key in pod["spec"]},
        "status": {"phase": pod["status"].get("phase"), "conditions": [ready]},
    }


def webhook_services(objects: dict[str, list[Json]]) -> Iterator[Json]:
    """Yield the Service reference of each admission webhook that has one."""
    for plural in ("mutatingwebhookconfigurations", "validatingwebhookconfigurations"):
        for configuration in objects.get(plural, ()):
            clients = (webhook["clientConfig"] for webhook in configuration.get("webhooks", ()))
            yield from (client["service"] for client in clients if "service" in client)


def _backends(api: Api, objects: dict[str, list[Json]]) -> list[Json]:
    """Return the EndpointSlices of the webhooks' Services, with None for an ExternalName's."""
    slices: list[Json] = []
    for namespace, name in sorted({(s["namespace"], s["name"]) for s in webhook_services(objects)}):
        service = api.find(json_client.resource_path("v1", "services", namespace, name))
        if service and service["spec"].get("type") == "ExternalName":
            metadata = {"namespace": namespace, "name": name, "labels": {SERVICE_NAME: name}}
            slices.append({"metadata": metadata, "endpoints": None})
        selector = f"{SERVICE_NAME}={name}"
        items = api.stream(
            "discovery.k8s.io/v1", "endpointslices", namespace, labelSelector=selector
        )
        slices += [{"metadata": _metadata(i), "endpoints": i.get("endpoints") or []} for i in items]
    return slices
