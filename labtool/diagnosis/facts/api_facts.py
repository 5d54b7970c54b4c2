"""Collects what the Kubernetes API knows about the nodes and the lab's components."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import Future, wait
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import httpx2

from labtool import parallel
from labtool.clients.kube import api_client, pages
from labtool.clients.kube.json_client import Api, message_of
from labtool.clients.kube.retries import NoResponseError
from labtool.diagnosis.drift import objects
from labtool.diagnosis.drift.managed_objects import managed_objects
from labtool.diagnosis.facts import contents, kubeadm_facts, service_facts, work_facts
from labtool.diagnosis.facts.model import NO_RESPONSE_KINDS
from labtool.diagnosis.facts.observation import ApiFacts
from labtool.diagnosis.facts.parsing import mapping
from labtool.diagnosis.facts.parts import TEST_NAMESPACE, namespaces
from labtool.diagnosis.facts.upstream_errors import classify, failed_policy
from labtool.diagnosis.workloads import policies
from labtool.diagnosis.workloads.link import condition, is_true
from labtool.errors import LabtoolError, ProviderError
from labtool.model import Json
from labtool.model.merge import ABSENT
from labtool.model.plan.cni.pod_network import PodNetwork
from labtool.model.plan.components import CLUSTER, ELECTED
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.provision.providers import NodeAccess

_FAILURES = (OSError, ValueError, LabtoolError)
_EVENT_SECONDS = 300
_DEFAULTED_MEMORY = re.compile(r"memory[\w, -]* limit for (?:init )?container ([a-z0-9-]+)")
_ADMISSION_POD = Path(__file__).with_name("admission_pod.yaml")
# In request timeouts: how long the queries may take without a further page, and in total.
_IDLE_TIMEOUTS, _TOTAL_TIMEOUTS = 2.5, 10
_GRACE_SECONDS = 0.1
# A workload's own status covers its pods, which are nearly all pods of a large cluster.
WITHOUT_CONTROLLER = "!pod-template-hash,!controller-revision-hash,!batch.kubernetes.io/job-name"


def collect(
    topology: Topology,
    nodes: Sequence[Node],
    names: Sequence[str],
    timeout: float,
    access: NodeAccess | None = None,
) -> ApiFacts:
    """List the Nodes, and fill the named fields of `ApiFacts` or record them as `unread`.

    Args:
        topology: the lab.
        nodes: the nodes whose kubelets the API server should reach.
        names: the fields.
        timeout: how many seconds each request may take.
        access: the nodes, which carry the requests to a user's own cluster.
    """
    try:
        api = Api(api_client.raw(topology, seconds=timeout, nodes=access), topology)
    except _FAILURES as error:
        return ApiFacts(error=str(error).partition("\n")[0])
    # Each of these findings is true by itself, so it is kept if its list is cut short. The other
    # facts need whole lists, or an object that was not read would count as missing.
    findings: dict[str, list[Json]] = {}

    def gather(name: str, items: Iterator[Json]) -> list[Json]:
        for item in items:
            findings.setdefault(name, []).append(item)
        return findings.get(name, [])

    queries: dict[str, Callable[[], Any]] = {
        "pods": lambda: [_pod(api, pod) for pod in _in_namespaces(api, topology, "pods")],
        "leases": lambda: _leases(api),
        "unavailable_apis": lambda: _unavailable_apis(api),
        "sandbox_errors": lambda: _sandbox_errors(api),
        "unready": lambda: gather("unready", _unready(api, topology)),
        "admission": lambda: _admission(api, timeout),
        "kubelets": lambda: _kubelets(api, [n for n in nodes if n.role in CLUSTER]),
        "events": lambda: _events(api, topology),
        "pending_csrs": lambda: _pending_csrs(api),
        "policies": lambda: _policies(api, topology),
        "default_memory_limits": lambda: _default_memory_limits(api, topology),
        "backlog": lambda: gather("backlog", work_facts.backlog(api)),
        "services": lambda: service_facts.collect(
            api, has_dns_cache=topology.spec.discovered.has_dns_cache
        ),
        "webhook_rules": lambda: work_facts.webhook_rules(api),
        "out_of_memory": lambda: work_facts.out_of_memory(api, topology.spec.limits.memory),
        "stored": lambda: kubeadm_facts.stored_configuration(api),
        "plugin_objects": lambda: kubeadm_facts.plugin_objects(api, topology),
        "default_rbac": lambda: kubeadm_facts.edited_default_rbac(api, topology),
        "contents": lambda: contents.collect(api, topology),
        "objects": lambda: kubeadm_facts.edited_objects(api, topology),
    }
    with closing(api):
        started = time.monotonic()
        pending = {name: parallel.start(queries[name]) for name in names}
        facts = _nodes(api, topology.cni, is_balanced=len(topology.masters) > 1)
        wait(pending.values(), _GRACE_SECONDS)
        if classify(facts.error) not in NO_RESPONSE_KINDS:
            _wait_while_pages_arrive(api, pending.values(), started, timeout)
        return _with_results(facts, pending, findings)


def _wait_while_pages_arrive(
    api: Api, pending: Collection[Future[Any]], started: float, timeout: float
) -> None:
    final_deadline = started + _TOTAL_TIMEOUTS * timeout
    while not all(future.done() for future in pending):
        idle_deadline = max(started, api.continued_at) + _IDLE_TIMEOUTS * timeout
        remaining = min(idle_deadline, final_deadline) - time.monotonic()
        if remaining <= 0:
            return
        wait(pending, remaining)


def _with_results(
    facts: ApiFacts, pending: Mapping[str, Future[Any]], findings: Mapping[str, list[Json]]
) -> ApiFacts:
    """Add the result of each query, or else why it has none and its findings so far."""
    values: dict[str, Any] = {}
    unread = dict(facts.unread)
    for name, future in pending.items():
        if not future.done():
            unread[name] = "the API responded too slowly; try again"
            continue
        try:
            values[name] = future.result()
        except _FAILURES as error:
            unread[name] = pages.describe_failure(error)
    for name in unread:
        if name in findings:
            values[name] = findings[name].copy()  # the query may still be running
    return replace(facts, **values, unread=unread)


def _error(response: httpx2.Response) -> str:
    return message_of(response, response.text.strip()[:600] or f"status {response.status_code}")


def _in_namespaces(api: Api, topology: Topology, plural: str, **query: str) -> Iterator[Json]:
    for namespace in namespaces(topology):
        yield from api.stream("v1", plural, namespace, **query)


def _nodes(api: Api, cni: PodNetwork, *, is_balanced: bool) -> ApiFacts:
    """List the Nodes. The first page also tests whether the API works."""

    def get(path: str, params: Json) -> httpx2.Response:
        try:
            response = api.send("GET", path, params=params)
        except NoResponseError as error:
            if error.timed_out and not is_balanced:
                raise
            # A load balancer needs a moment to notice that an API server has failed.
            response = api.send("GET", path, params=params)
        if response.is_error:
            raise LabtoolError(_error(response))
        return response

    try:
        items = pages.read("/api/v1/nodes", get)
        return ApiFacts(nodes={item["metadata"]["name"]: _node(api, cni, item) for item in items})
    except pages.IncompleteListError as error:
        return ApiFacts(unread={"nodes": pages.describe_failure(error)})
    except ProviderError:  # the relay was lost, which says nothing about the API
        return ApiFacts()
    except NoResponseError as error:
        return ApiFacts(error=error.cause)
    except _FAILURES as error:
        return ApiFacts(error=str(error) or type(error).__name__)


def _node(api: Api, cni: PodNetwork, node: Json) -> Json:
    spec, status = node["spec"], node["status"]
    annotations = node["metadata"].get("annotations", {})
    return {
        "conditions": {
            item["type"]: [item["status"], item.get("message", "")]
            for item in status.get("conditions", ())
        },
        "unready_for": _unready_for(api, node),
        "taints": spec.get("taints", []),
        "tunnel": {
            key.removeprefix(cni.tunnel.annotations): value
            for key, value in annotations.items()
            if cni.tunnel and key.startswith(cni.tunnel.annotations)
        },
        "plugin_address": annotations.get(cni.datastore.address, "") if cni.datastore else "",
        "labels": node["metadata"].get("labels", {}),
        "versions": {k: v for k, v in status.get("nodeInfo", {}).items() if v and "Version" in k},
        "pod_cidrs": spec.get("podCIDRs", []),
        "addresses": [item["address"] for item in status.get("addresses", ())],
    }


def _pod(api: Api, pod: Json) -> Json:
    status = pod["status"]
    containers = [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]
    waiting = [
        f"{state['reason']}: {state['message']}"
        for container in containers
        if "message" in (state := container["state"].get("waiting", {}))
    ]
    defaults = pod["metadata"].get("annotations", {}).get("kubernetes.io/limit-ranger", "")
    defaulted = _DEFAULTED_MEMORY.findall(defaults)
    return {
        "name": f"{pod['metadata']['namespace']}_{pod['metadata']['name']}",
        "node": pod["spec"].get("nodeName", ""),
        "address": "" if "deletionTimestamp" in pod["metadata"] else status.get("podIP", ""),
        "ready": is_true(pod, "Ready"),
        "unready_for": _unready_for(api, pod),
        "fails": "deletionTimestamp" not in pod["metadata"] and any(map(_fails, containers)),
        "exceeds_default_memory": any(
            _is_oom_killed(c) for c in containers if c["name"] in defaulted
        ),
        "problem": condition(pod, "PodScheduled").get("message")
        or status.get("message")
        or "".join(waiting[:1]),
    }


def _is_oom_killed(container: Json) -> bool:
    states = container["state"], container.get("lastState", {})
    was_killed = any(s.get("terminated", {}).get("reason") == "OOMKilled" for s in states)
    return was_killed and _fails(container)


def _unready_for(api: Api, obj: Json) -> float | None:
    ready = condition(obj, "Ready")
    if ready and ready["status"] != "True":
        return api.age(ready["lastTransitionTime"] or obj["metadata"]["creationTimestamp"])
    return None


def _fails(container: Json) -> bool:
    """Return whether a container cannot start or keeps exiting, in any phase of its back-off."""
    state = container["state"]
    last = container.get("lastState", {})
    if "waiting" in state:
        reason = str(state["waiting"].get("reason"))
        return reason.endswith(("BackOff", "Error", "Pull", "Name"))
    exits = (s.get("terminated", {}).get("reason") for s in (state, last))
    return all(reason in {"Error", "OOMKilled", "StartError"} for reason in exits)


def _leases(api: Api) -> dict[str, Json]:
    leases = {}
    for lease in api.objects("coordination.k8s.io/v1", "leases", "kube-system"):
        name = lease["metadata"]["name"]
        if name not in ELECTED:
            continue
        spec = lease["spec"]
        renewed = spec.get("renewTime")
        # Candidates ignore this time. They wait from the moment at which they see a change.
        if not renewed or api.age(renewed) < -1:
            renewed = work_facts.last_change(lease)
        leases[name] = {
            "holder": (spec.get("holderIdentity") or "").rpartition("_")[0],
            "identity": spec.get("holderIdentity") or "",
            "renew_time": spec.get("renewTime"),
            "age": api.age(renewed),
            "held_for": api.age(spec.get("acquireTime") or renewed),
            "duration": spec.get("leaseDurationSeconds", 0),
        }
    return leases


def _unavailable_apis(api: Api) -> dict[str, str]:
    messages = {}
    for service in api.objects("apiregistration.k8s.io/v1", "apiservices"):
        available = condition(service, "Available")
        if available and available["status"] != "True":
            messages[service["metadata"]["name"]] = available.get("message", "")
    return messages


def _admission(api: Api, timeout: float) -> str:
    """Return why a pod cannot be created. A policy that denies it is working as intended."""
    # With a timeout, the API server reports which webhook it was waiting for.
    query = {"dryRun": "All", "timeout": f"{timeout:.1f}s"}
    pods = "/api/v1/namespaces/default/pods"
    pod = mapping(_ADMISSION_POD.read_text(encoding="utf-8"))
    response = api.send("POST", pods, json=pod, params=query, timeout=2 * timeout)
    error = _error(response) if response.is_error else ""
    return error if response.is_server_error or failed_policy(error) else ""


def _kubelets(api: Api, nodes: Sequence[Node]) -> dict[str, str]:
    def request(node: Node) -> tuple[str, str]:
        try:
            response = api.send("GET", f"/api/v1/nodes/{node.name}/proxy/healthz")
        except NoResponseError as error:
            if not error.timed_out:
                raise
            return node.name, "timed out"
        return node.name, _error(response) if response.is_error else ""

    return dict(parallel.each(request, nodes))


def _events(api: Api, topology: Topology) -> list[Json]:
    events = []
    for event in _in_namespaces(api, topology, "events", fieldSelector="type=Warning"):
        series = event.get("series") or {}
        seen = event.get("lastTimestamp") or series.get("lastObservedTime") or event["eventTime"]
        age = api.age(seen or event["metadata"]["creationTimestamp"])
        subject = event["involvedObject"]
        if age < _EVENT_SECONDS:
            name = f"{subject.get('namespace', '')}_{subject.get('name', '')}"
            events.append({"object": name, "age": age, "message": event.get("message", "")[:900]})
    return sorted(events, key=lambda event: event["age"])


def _sandbox_errors(api: Api) -> dict[str, str]:
    """Return the latest error of each node on which a pod still waits for its sandbox."""
    errors = [
        {
            "time": event.get("lastTimestamp") or "",
            "pod": event["involvedObject"].get("uid"),
            "message": event.get("message", "")[:900],
        }
        for event in api.stream("v1", "events", fieldSelector="reason=FailedCreatePodSandBox")
    ]
    if not errors:
        return {}
    node_of = {
        pod["metadata"]["uid"]: pod["spec"]["nodeName"]
        for pod in api.stream("v1", "pods", fieldSelector="status.phase=Pending")
        if _waits_for_sandbox(pod)
    }
    errors.sort(key=lambda error: error["time"])
    return {node_of[error["pod"]]: error["message"] for error in errors if error["pod"] in node_of}


def _waits_for_sandbox(pod: Json) -> bool:
    # A RuntimeClass with an unknown handler is a fault of the pod, not of the node.
    if "runtimeClassName" in pod["spec"] or not pod["spec"].get("nodeName"):
        return False
    return condition(pod, "PodReadyToStartContainers").get("status") == "False"


def _unready(api: Api, topology: Topology) -> Iterator[Json]:
    """Yield the workloads outside the components' namespaces that lack ready pods."""
    outside = ",".join(f"metadata.namespace!={name}" for name in namespaces(topology))
    lists = {
        kind: api.stream("apps/v1", f"{kind}s", fieldSelector=outside)
        for kind in ("deployment", "statefulset", "daemonset")
    }
    lists["pod"] = api.stream("v1", "pods", fieldSelector=outside, labelSelector=WITHOUT_CONTROLLER)
    for kind, items in lists.items():
        for item in items:
            metadata = item["metadata"]
            if metadata["namespace"].startswith(TEST_NAMESPACE) or "deletionTimestamp" in metadata:
                continue
            if not _is_ready(kind, item):
                yield {"namespace": metadata["namespace"], "name": f"{kind}/{metadata['name']}"}


def _is_ready(kind: str, item: Json) -> bool:
    status = item.get("status", {})
    if kind == "pod":
        is_owned = "ownerReferences" in item["metadata"]
        return is_owned or status.get("phase") == "Succeeded" or is_true(item, "Ready")
    if status.get("unavailableReplicas") or status.get("numberUnavailable"):
        return False
    return kind == "daemonset" or status.get("readyReplicas", 0) >= item["spec"].get("replicas", 1)


def _pending_csrs(api: Api) -> list[Json]:
    """Return each kubelet's latest request to each signer, unless it was approved or denied."""

    def created(request: Json) -> str:
        return str(request["metadata"]["creationTimestamp"])

    latest: dict[tuple[str, str], Json] = {}
    for request in api.stream("certificates.k8s.io/v1", "certificatesigningrequests"):
        user, signer = request["spec"]["username"], request["spec"]["signerName"]
        if user.startswith("system:node:"):
            latest[user, signer] = max(request, latest.get((user, signer), request), key=created)
    return [
        {
            "name": request["metadata"]["name"],
            "user": user,
            "signer": signer,
            "pem": request["spec"].get("request", ""),
        }
        for (user, signer), request in latest.items()
        if not request["status"].get("conditions")
    ]


def _policies(api: Api, topology: Topology) -> list[list[Any]]:
    return [
        [namespace, policy["metadata"]["name"], policies.limits_dns_to_pods(policy)]
        for namespace in namespaces(topology)
        for policy in api.objects("networking.k8s.io/v1", "networkpolicies", namespace)
    ]


def _default_memory_limits(api: Api, topology: Topology) -> dict[str, str]:
    return {
        "{namespace}/{name}".format_map(limit_range["metadata"]): limit["default"]["memory"]
        for limit_range in _in_namespaces(api, topology, "limitranges")
        for limit in limit_range["spec"]["limits"] or ()
        if "memory" in limit.get("default", {})
    }


def compare_objects(
    topology: Topology, provider: NodeAccess, masters: Sequence[Node]
) -> list[Json]:
    """Return each managed object, whether it was deleted, and its changed fields.

    Raises:
        LabtoolError: no API server responds.
    """
    for node in masters:
        with suppress(LabtoolError):
            compared = managed_objects(topology, provider, node).compare()
            return [
                {"name": name, "deleted": not managed.live, "fields": _fields(managed)}
                | _content(managed)
                for name, managed in compared.items()
            ]
    raise LabtoolError("no API server responds")


def _content(managed: objects.Managed) -> Json:
    if not managed.edited:
        return {}
    is_config_map = managed.applied["kind"] == "ConfigMap"
    content = kubeadm_facts.config_map_content(managed.live) if is_config_map else {}
    return content | {"version": kubeadm_facts.version(managed.live)}


def _fields(managed: objects.Managed) -> list[list[Any]]:
    if not managed.live or managed.applied["kind"] == "Secret":
        return []
    changed = objects.changed_fields(managed.expected, managed.actual)
    return [[None if value is ABSENT else value for value in field] for field in changed]
