"""Summarizes an observation as the states that `labtool status` shows for each component."""

from __future__ import annotations

import csv
import io
from collections.abc import Iterator
from http import HTTPStatus
from textwrap import shorten

from labtool.clients.etcd.responses import Status
from labtool.console import summarize
from labtool.diagnosis.facts import etcd_clusters, service_work
from labtool.diagnosis.facts.model import API, ENDPOINT, Part
from labtool.diagnosis.facts.observation import RUNNING, ApiFacts, NodeFacts, Observation
from labtool.diagnosis.facts.parts import certificates_dir, tests_dns
from labtool.model import Json
from labtool.model.plan.components import CONTROL_PLANE
from labtool.model.plan.node import Node
from labtool.model.plan.runtimes import CRI_DOCKERD
from labtool.model.plan.topology import Topology

NO_RESPONSE, NO_LEADER = "no answer", "no leader"
READY, NO_CLUSTER = "ready", "not initialized"
_MAX_QUERIES, _MAX_REASON = 2, 160
# A component that rejects the anonymous health request is nevertheless serving.
SERVING = frozenset({HTTPStatus.OK, HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN})
# What the query for each field of ApiFacts reads.
_QUERY_SUBJECTS = {
    "nodes": "the Nodes",
    "contents": "the objects for a comparison",
    "pods": "the components' pods",
    "leases": "the leader Leases",
    "kubelets": "the API server's access to the kubelets",
    "admission": "the admission of new pods",
    "unavailable_apis": "the APIServices",
    "sandbox_errors": "failed pod sandboxes",
    "events": "the components' events",
    "pending_csrs": "pending CSRs",
    "policies": "the components' NetworkPolicies",
    "unready": "the readiness of some workloads",
    "objects": "changes to the components' objects",
    "plugin_objects": "the CNI plugin's objects",
    "stored": "kubeadm's stored configuration",
    "backlog": "some of the work that waits for the scheduler or a controller",
    "services": "the DNS records and proxy rules of Services",
    "webhook_rules": "the admission webhooks",
    "out_of_memory": "pods that ran out of memory",
}


def components(topology: Topology, observation: Observation) -> dict[str, dict[str, str]]:
    """Return the state of each control-plane component, by node."""
    return {
        node.name: {name: _state(observation, node, name) for name in CONTROL_PLANE}
        for node in topology.masters
    }


def _state(observation: Observation, node: Node, component: str) -> str:
    instance = observation.nodes.get(node.name, NodeFacts()).components.get(component)
    if instance is None:
        return NO_RESPONSE
    status = instance.health["status"] if instance.health else None
    is_serving = status in SERVING if instance.health else bool(instance.process)
    if is_serving:
        leases = observation.api.leases if observation.api else None
        holder = (leases or {}).get(component, {}).get("holder")
        return "leader" if holder == node.effective_hostname else "ready"
    if component == API:
        return "not ready" if status else NO_RESPONSE
    return "not ready" if instance.process or instance.containers else "missing"


def node_conditions(observation: Observation) -> dict[str, str]:
    """Return `Ready` or `NotReady` for each Node."""
    nodes = observation.api.nodes if observation.api else None
    return {
        name: "Ready" if node["conditions"].get("Ready", [""])[0] == "True" else "NotReady"
        for name, node in (nodes or {}).items()
    }


def members(topology: Topology, observation: Observation) -> dict[str, Json]:
    """Return the role and statistics of each etcd member, by node."""
    return {
        n.name: member(observation.nodes.get(n.name, NodeFacts())) for n in topology.etcd_members
    }


def member(facts: NodeFacts) -> Json:
    """Return the role and statistics of a node's etcd member."""
    status = etcd_clusters.status_of(facts)
    if status is None:
        return {"role": NO_RESPONSE}
    return {
        "role": role(status),
        "revision": status.revision,
        "term": status.term,
        "bytes": status.size,
        "errors": list(status.errors),
    }


def role(status: Status) -> str:
    """Return a member's role, or that a voting member knows of no leader."""
    return status.role if status.learner or status.has_leader else NO_LEADER


def backends(topology: Topology, observation: Observation) -> dict[str, dict[str, str]]:
    """Return HAProxy's state of each API server, by load balancer."""
    return {
        node.name: parse_backends(observation.nodes.get(node.name, NodeFacts()).haproxy or "")
        for node in topology.api_proxies
    }


def parse_backends(text: str) -> dict[str, str]:
    """Parse the API servers' states from HAProxy's statistics (manual, 9.1, CSV format)."""
    rows = csv.DictReader(io.StringIO(text.removeprefix("# ")))
    return {
        row["svname"]: row["status"]
        for row in rows
        if row.get("pxname") == "masters" and row.get("svname") not in {"FRONTEND", "BACKEND"}
    }


def api_state(topology: Topology, observation: Observation) -> str:
    """Return `ready`, or else why the API does not serve its clients."""
    if observation.api is None:
        return NO_CLUSTER if RUNNING in observation.states.values() else "stopped"
    if error := observation.api.error or endpoint_error(observation):
        return f"doesn't answer ({error})"
    # An API server that fails /readyz may still serve some requests.
    states = (_state(observation, node, API) for node in topology.masters)
    return "not ready" if all(state == "not ready" for state in states) else READY


def unavailable_parts(topology: Topology, observation: Observation) -> Iterator[str]:
    """Describe the nodes, API servers and etcd members that were seen not to work."""
    yield from (f"{name} is {s}" for name, s in observation.states.items() if s != RUNNING)
    conditions = node_conditions(observation)
    if observation.api and observation.api.nodes is not None:
        for node in topology.cluster_nodes:
            if (condition := conditions.get(node.name, "not registered")) != "Ready":
                yield f"Node {node.name} is {condition}"
    yield from control_plane_failures(topology, observation)


def control_plane_failures(topology: Topology, observation: Observation) -> Iterator[str]:
    """Describe each unready API server, and why etcd is not one complete cluster with a leader."""
    for node in (n for n in topology.masters if n.name not in observation.unobserved):
        if (state := _state(observation, node, API)) != READY:
            failure = "did not respond" if state == NO_RESPONSE else f"is {state}"
            yield f"{API} on {node.name} {failure}"
    for node in (n for n in topology.etcd_members if n.name not in observation.unobserved):
        status = etcd_clusters.status_of(observation.nodes.get(node.name, NodeFacts()))
        if status is None:
            yield f"etcd on {node.name} did not report its status"
            continue
        if role(status) == NO_LEADER:
            yield f"etcd on {node.name} has no leader"
    if etcd_clusters.find(topology, observation).separate:
        yield "the etcd members belong to different clusters"


def endpoint_error(observation: Observation) -> str:
    """Return why the API's endpoint fails, if it does from every node that tested it."""
    tests = (test for facts in observation.nodes.values() for test in facts.connections)
    errors = [str(test["error"]) for test in tests if test["component"] == ENDPOINT]
    return errors[0] if errors and all(errors) else ""


def unread_queries(observation: Observation) -> list[str]:
    """Describe the queries that failed or were cut short, although the API responds."""
    api = observation.api or ApiFacts()
    if api.nodes is None and "nodes" not in api.unread:
        return []
    # During an outage, many queries fail with errors that differ only in their URL.
    if len(api.unread) > _MAX_QUERIES:
        subjects = summarize([_QUERY_SUBJECTS.get(name, name) for name in api.unread])
        return [f"{subjects} ({shorten(next(iter(api.unread.values())), _MAX_REASON)})"]
    return [
        f"{_QUERY_SUBJECTS.get(name, name)} ({shorten(reason, _MAX_REASON)})"
        for name, reason in api.unread.items()
    ]


def failed_observations(topology: Topology, observation: Observation) -> Iterator[str]:
    """Name the parts of the cluster that labtool could not read. They prevent a healthy verdict."""
    yield from unread_queries(observation)
    nodes = observation.nodes
    if missing := [node.name for node in topology.nodes if node.name not in nodes]:
        yield f"the files and processes of {summarize(missing)}"
    if partial := [name for name, facts in nodes.items() if facts.errors]:
        yield f"some facts about {summarize(partial)}, because a probe failed"
    if topology.is_lab:
        return
    api = observation.api or ApiFacts()
    if api.nodes is None and "nodes" not in api.unread:
        yield (
            "the API objects"
            if api.error
            else "the API objects, because an SSH connection was lost"
        )
    if not topology.etcd_members:
        yield "etcd, whose hosts are not in the inventory"


def limits(topology: Topology, observation: Observation) -> Iterator[str]:
    """Name what the diagnosis of a user's own cluster does not cover, even if it is healthy."""
    if topology.is_lab:
        return
    api, nodes = observation.api or ApiFacts(), observation.nodes
    queried = (api.pods, api.objects, api.stored, api.backlog, api.webhook_rules)
    lacks_objects = not topology.spec.discovered.workloads or (None in queried and not api.unread)
    if api.nodes is not None and lacks_objects:
        yield "some API objects"
    yield from _untested_services(topology, api)
    yield from service_work.gaps(topology, observation)
    if unlisted := [name for name, facts in nodes.items() if facts.cri_timed_out]:
        yield f"the containers of {summarize(unlisted)}, because crictl is missing or slow"
    masters = {n.name: certificates_dir(topology, n) for n in topology.masters if n.name in nodes}
    if unread := {d for n, d in masters.items() if f"{d}/ca.crt" not in nodes[n].certificates}:
        yield f"certificates outside {summarize(sorted(unread))}"
    if not topology.pod_network:
        yield "the CNI plugin, which labtool does not know"
    if len(topology.masters) > 1:
        yield "the load balancer's health checks"
    yield "new pods and their traffic, because nothing is created"


def not_observed(topology: Topology, observation: Observation) -> list[str]:
    """Name everything that the diagnosis does not cover."""
    return [*failed_observations(topology, observation), *limits(topology, observation)]


def _untested_services(topology: Topology, api: ApiFacts) -> Iterator[str]:
    if any(only_pods for *_, only_pods in api.policies or ()):
        yield "DNS, because a NetworkPolicy admits only pods to CoreDNS"
    elif not tests_dns(topology, topology.masters[0]):
        yield "DNS, because labtool did not find both CoreDNS and a Service proxy that it knows"
    discovered = topology.spec.discovered
    if discovered.has_dns_cache and not discovered.dns_cache_addresses:
        yield "the nodes' DNS caches"
    if any(topology.runtime(node.name) is CRI_DOCKERD for node in topology.cluster_nodes):
        yield "the Docker daemon behind cri-dockerd"


def failing_for(observation: Observation, part: Part) -> float | None:
    """Return for how many seconds a part has been failing, if the API shows that."""
    api = observation.api or ApiFacts()
    node = (api.nodes or {}).get(part.node, {})
    lease = (api.leases or {}).get(part.component)
    pods = [pod for pod in api.pods or () if part.component in pod["name"]]
    if part.node:
        pods = [pod for pod in pods if pod["node"] == part.node]
    ages = [item.get("unready_for") for item in (*pods, node)]
    if lease and lease["age"] > lease["duration"]:
        ages.append(lease["age"])
    return max(filter(None, ages), default=None)
