"""Derives symptoms from an observation: what does not work, without saying why."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from http import HTTPStatus
from typing import NamedTuple

from labtool.diagnosis import commands
from labtool.diagnosis.facts import elections, flows, service_work, summary, upstream_errors
from labtool.diagnosis.facts.flows import Flow
from labtool.diagnosis.facts.model import (
    ADMISSION,
    API,
    BALANCER,
    CERTIFICATES,
    CONTROLLER_MANAGER,
    DNS,
    DNS_CACHE,
    ENDPOINT,
    ETCD,
    KUBE_VIP,
    KUBEADM,
    KUBECTL,
    KUBELET,
    NODE,
    PROXY,
    SCHEDULER,
    Kind,
    Part,
)
from labtool.diagnosis.facts.observation import RUNNING, ApiFacts, Instance, NodeFacts, Observation
from labtool.diagnosis.facts.parts import api_entry, kubeconfigs, pod_pattern, service_proxy
from labtool.diagnosis.facts.upstream_errors import error_kind
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.root_cause.model import Symptom
from labtool.model import Json
from labtool.model.plan import runtimes
from labtool.model.plan.components import ELECTED, Component, RunsAs
from labtool.model.plan.node import Node
from labtool.model.plan.node_layout import local_proxy
from labtool.model.plan.topology import Topology
from labtool.model.spec.networks import host_port

_STARTING, _START_SECONDS = "has just started, and is not ready yet", 15
# How long a restarted component may take to pass its probes.
_SETTLE_SECONDS = 45
# A Lease that was not renewed for this time, or for twice its duration, has no candidate.
_LEASE_SECONDS = 30
# How long a candidate may need to take an expired Lease, and a leader to process an object.
_WORK_SECONDS = 10
# A client backs off for up to a minute, and a scheduler then waits for its Lease and its probes.
_RECONNECT_SECONDS = 120
# A container that keeps running for this time after it became active has stopped crashing.
_STABLE_SECONDS = 5
_NO_QUORUM = "is running without quorum"
_NOT_FOLLOWING = "is running, but does not follow the leader of the other members"


def observed(topology: Topology, observation: Observation) -> list[Symptom]:
    """Return the symptoms on the nodes, then those that the API reports."""
    return list(observation.cached(_observed, topology))


def _observed(topology: Topology, observation: Observation) -> list[Symptom]:
    symptoms: list[Symptom] = []
    unreachable = _unreachable_dns_nodes(observation)
    for node in topology.nodes:
        if facts := observation.nodes.get(node.name):
            on_node = (
                *_components(topology, node, observation),
                *_kubeconfigs(topology, node, facts),
                *_connections(topology, node, facts),
                *_pod_connection(topology, node, facts),
                *_queries(topology, node, observation, unreachable),
                *_tunnels(topology, node, observation),
            )
            symptoms += (replace(symptom, sender=node.name) for symptom in on_node)
        elif observation.states.get(node.name) == RUNNING and node.name in observation.unavailable:
            what = f"{node.name} is running but not responding"
            symptoms.append(_symptom(what, Kind.TIMEOUT, Part(NODE, node.name), down=True))
    if api := observation.api:
        symptoms += (
            *_api(topology, api),
            *_idle(topology, observation, api),
            *_leaders(topology, observation, api),
            *_backlog(topology, observation, api),
            *_rejected_clients(topology, observation),
            *_nodes(topology, api),
            *_sandboxes(topology, api),
            *_static_pods(topology, observation, api),
            *_workloads(topology, observation, api),
            *_outdated(topology, observation, api),
        )
    return symptoms


def of_defects(findings: Iterable[Finding]) -> Iterator[Symptom]:
    """Yield the running components that have loaded a kubeconfig which cannot work."""
    for finding in (
        finding for finding in findings if finding.weight is Weight.DEFECT and finding.active
    ):
        part = finding.parts[0]
        what = f"{part.component} on {part.node} is running but cannot use the API"
        yield _symptom(what, Kind.ABSENT, part, down=True)


def of_changes(findings: Iterable[Finding], observation: Observation) -> Iterator[Symptom]:
    """Yield the healthy components whose requests fail with a name or address that is new."""
    for finding in findings:
        is_recent_change = finding.weight is Weight.CHANGE and finding.precedes(None)
        if not is_recent_change or not finding.parts:
            continue
        part = finding.parts[0]
        # Keep the addresses and domain names, such as `10.0.0.9` or `api.example.com`.
        terms = [term for term in finding.terms if re.search(r"\w[.:]\w+[.:/]", term)]
        errors = (
            line
            for _, facts, instance in observation.instances(part)
            for line in upstream_errors.recent(instance, facts.time)
            if upstream_errors.classify(line) and any(term in line for term in terms)
        )
        if error := next(errors, ""):
            name = f"{part.component} on {part.node}" if part.node else part.component
            yield _symptom(
                f"{name} is running, but requests fail", Kind.REJECTED, part, error=error
            )


def reconnecting_seconds(observation: Observation) -> float:
    """Return how long the API has been back if its clients may still be reconnecting, or else 0."""
    if not observation.api or observation.api.error:
        return 0
    uptime = max(_uptimes(observation, API))
    oldest_client = max(max(_uptimes(observation, name)) for name in (*ELECTED, PROXY))
    # In a new or restarted cluster, the clients start with the API server and have no back-off.
    had_outage = oldest_client > uptime + _START_SECONDS
    return uptime if had_outage and uptime < _RECONNECT_SECONDS else 0


def _symptom(
    what: str, kind: Kind, *suspects: Part, down: bool = False, error: str = ""
) -> Symptom:
    timed_out = kind is Kind.TIMEOUT
    return Symptom(
        what, what, suspects, down, timed_out=timed_out, kind=kind, observed=True, error=error
    )


# --- symptoms that the nodes report ------------------------------------------------------------


class _Failure(NamedTuple):
    """The fault of a component. `state` follows its name, such as "is not running"."""

    state: str
    kind: Kind
    error: str = ""


def _components(topology: Topology, node: Node, observation: Observation) -> Iterator[Symptom]:
    facts = observation.nodes[node.name]
    for component in topology.components(node):
        instance = facts.components.get(component.name)
        if not instance or component.runs_as not in {RunsAs.STATIC_POD, RunsAs.SYSTEMD_UNIT}:
            continue
        if failure := _failure(component, instance, facts):
            part = Part(component.name, node.name)
            if failure.state == _NO_QUORUM and _has_etcd_leader(topology, observation):
                failure = failure._replace(state=_NOT_FOLLOWING)
            what = f"{component.name} on {node.name} {failure.state}"
            symptom = _symptom(what, failure.kind, part, down=True, error=failure.error)
            yield replace(symptom, starting=failure.state == _STARTING)
    for master, state in summary.parse_backends(facts.haproxy or "").items():
        if not state.startswith("UP"):
            what = f"haproxy on {node.name} marked backend {master} as {state}"
            yield _symptom(what, Kind.REFUSED, Part(API, master), Part(BALANCER, node.name))


def _has_etcd_leader(topology: Topology, observation: Observation) -> bool:
    return any(m["role"] == "leader" for m in summary.members(topology, observation).values())


def _failure(component: Component, instance: Instance, facts: NodeFacts) -> _Failure | None:
    """Return what is wrong with a unit or static pod, if anything."""
    health, unit = instance.health, instance.unit
    is_serving = health["status"] in summary.SERVING if health else bool(instance.process)
    if is_serving:
        if instance.containers is None and _is_cri_failure(component, facts):
            return _Failure("is running, but its CRI service does not respond", Kind.REFUSED)
        return _member_failure(instance, facts) if component.name == ETCD and not health else None
    if exit_status := exited(instance, facts.time):
        return _Failure(exit_status, Kind.NOT_STARTED)
    if not instance.process:
        return _Failure(f"is {unit['ActiveState']}" if unit else "is not running", Kind.ABSENT)
    return _health_failure(component, instance, facts)


def _member_failure(instance: Instance, facts: NodeFacts) -> _Failure | None:
    """Judge a running etcd that has no metrics port, and therefore no health endpoint."""
    role, state = summary.member(facts)["role"], (instance.unit or {}).get("ActiveState")
    if role == summary.NO_LEADER:
        return _Failure(_NO_QUORUM, Kind.TIMEOUT)
    if role != summary.NO_RESPONSE or state not in {"activating", "deactivating"}:
        return None
    if exit_status := exited(instance, facts.time):
        return _Failure(exit_status, Kind.NOT_STARTED)
    return _Failure(f"is {state}, and serves no requests", Kind.TIMEOUT)


def _health_failure(component: Component, instance: Instance, facts: NodeFacts) -> _Failure:
    """Describe a component whose process runs but whose health endpoint fails."""
    health = instance.health or {}
    process = instance.process or {}
    if component.name == ETCD and summary.member(facts)["role"] == summary.NO_LEADER:
        return _Failure(_NO_QUORUM, Kind.TIMEOUT)
    has_restarted = any(container["restarts"] for container in instance.containers or ())
    if facts.time - process["started"] < _START_SECONDS and not has_restarted:
        return _Failure(_STARTING, Kind.TIMEOUT)
    error = _health_error(health)
    kind = error_kind(health["text"], Kind.TIMEOUT)
    state = "is running but not ready" if health["status"] else "is not responding"
    return _Failure(state, kind, error)


def _health_error(health: Json) -> str:
    return f"{health['url']}: {upstream_errors.failed_checks(health['text'])}"


def _is_cri_failure(component: Component, facts: NodeFacts) -> bool:
    """Return whether a failure of crictl shows a fault, not a busy node or its own settings.

    If the runtime hangs, the kubelet reports that in the Node's conditions.
    """
    socket = component.health.removeprefix("unix://")
    is_configured = component.name in runtimes.UNITS and socket in facts.text("/etc/crictl.yaml")
    return is_configured and not facts.cri_timed_out


def exited(instance: Instance, now: float) -> str:
    """Describe how a component exited, or return "" if it has not failed."""
    failed = next((c for c in instance.containers or () if c["exit_code"]), None)
    if failed and failed["reason"] == "OOMKilled":
        return "is killed because it exceeds its memory limit (OOMKilled)"
    if failed and failed["reason"] == "StartError":
        return "fails to start"
    if not upstream_errors.crash(instance, now):
        return ""
    code = failed["exit_code"] if failed else _unit_exit_code(instance)
    if signal := upstream_errors.killed_by(instance):
        return f"was killed by {signal} (exit code {code})"
    return f"exits with code {code}" if code else "exits"


def _unit_exit_code(instance: Instance) -> int:
    if status := int((instance.unit or {}).get("ExecMainStatus", 0)):
        return status
    # ExecMainStatus is 0 again as soon as systemd has restarted the unit.
    logged = [code for _, code in upstream_errors.unit_exits(instance)]
    return logged[-1] if logged else 0


def _kubeconfigs(topology: Topology, node: Node, facts: NodeFacts) -> Iterator[Symptom]:
    for path, kubeconfig in kubeconfigs(topology, node).items():
        test = facts.kubeconfigs.get(path, {})
        user = kubeconfig.component
        # An administrator may have switched to a less privileged context on purpose.
        if upstream_errors.is_forbidden(test.get("error") or "") and not (
            user == KUBECTL and test["recent"]
        ):
            what = f"the API server does not authorize {user} on {node.name}"
            suspects = Part(user, node.name), *_api_servers(topology), Part(KUBEADM)
            yield _symptom(what, Kind.REJECTED, *suspects, error=test["error"])
        elif upstream_errors.is_wrong_name(test.get("error") or "") and not test["recent"]:
            what = f"{user} on {node.name} rejects the certificate of the API server"
            servers = _api_servers(topology)
            certificates = (Part(CERTIFICATES, server.node) for server in servers)
            yield _symptom(what, Kind.TLS, *servers, *certificates, error=test["error"])


def _connections(topology: Topology, node: Node, facts: NodeFacts) -> Iterator[Symptom]:
    for target in (target for target in facts.connections if target["error"]):
        peer = Part(target["component"], target["node"])
        address = host_port(target["host"], target["port"])
        name = f"{peer.component} on {peer.node}"
        suspects = [peer, Part(NODE, node.name)]
        if flows.is_to_service(target):
            name = "the kubernetes Service"
            suspects = [peer, Part(API), *_api_servers(topology)]
        elif peer == api_entry(topology, node) and local_proxy(topology, node):
            name = f"the API through {peer.component}"
            suspects += _api_servers(topology)
        elif peer.component == ENDPOINT:
            name = f"the {ENDPOINT} {address} (its load balancer, virtual IP or DNS name)"
            # A load balancer needs a moment to notice that an API server has failed.
            suspects += [*_api_servers(topology), *(Part(NODE, n.name) for n in topology.balancers)]
            suspects += _kube_vips(topology)
        what = f"{node.name} cannot connect to {name}"
        error = f"{address}: {target['error']}"
        symptom = _symptom(what, error_kind(target["error"], Kind.REFUSED), *suspects, error=error)
        yield replace(symptom, flow=Flow(node.name, target["host"], target["port"]))


def _pod_connection(topology: Topology, node: Node, facts: NodeFacts) -> Iterator[Symptom]:
    if error := facts.pod_connection:
        what = f"pods on {node.name} cannot connect to the kubernetes Service"
        suspects = *_carriers(topology, node)[::-1], Part(DNS), *_api_servers(topology)
        yield _symptom(what, Kind.REFUSED, *suspects, error=error)


def _carriers(topology: Topology, node: Node) -> list[Part]:
    """Return what carries a node's traffic to Services: its Service proxy, and its CNI plugin."""
    names = dict.fromkeys((service_proxy(topology, node), topology.pod_network))
    return [Part(name, node.name) for name in names if name]


def _unreachable_dns_nodes(observation: Observation) -> list[Part]:
    """Return the nodes that are down, but get DNS queries until their Nodes are NotReady."""
    pods = (observation.api and observation.api.pods) or ()
    hosts = (pod["node"] for pod in pods if pod["name"].startswith(f"kube-system_{DNS}-"))
    return [Part(NODE, node) for node in hosts if node in observation.unavailable]


def _queries(
    topology: Topology, node: Node, observation: Observation, unreachable: Sequence[Part]
) -> Iterator[Symptom]:
    api = observation.api or ApiFacts()
    expected = {""}
    if any(only_pods for *_, only_pods in api.policies or ()):
        expected.add("timed out")  # a NetworkPolicy keeps the nodes from CoreDNS
    facts = observation.nodes[node.name]
    # Without a Service proxy, a query leaves the node, and a router may answer it.
    reaches_services = not any(t["error"] for t in facts.connections if flows.is_to_service(t))
    # A cache's query comes last, and tests the cache only if the Service responds.
    for query in [query for query in facts.queries if query["error"]][:1]:
        if query["error"] in expected:
            continue
        what = f"{node.name} cannot resolve {query['name']}"
        path = [*_carriers(topology, node), *unreachable]
        error = f"{query['host']}:53: {query['error']}"
        if query["component"] == DNS_CACHE:
            what = f"the DNS cache on {what}, which the DNS Service resolves"
            symptom = _symptom(what, Kind.REFUSED, Part(DNS_CACHE, node.name), error=error)
        elif query["error"].isupper() and reaches_services:  # a DNS response code
            symptom = _symptom(what, Kind.REJECTED, Part(DNS), error=error)
        else:
            kind = error_kind(query["error"], Kind.REFUSED)
            symptom = _symptom(what, kind, Part(DNS), *path, error=error)
        yield replace(symptom, flow=Flow(node.name, query["host"], name=query["name"]))


def _tunnels(topology: Topology, node: Node, observation: Observation) -> Iterator[Symptom]:
    """Yield the nodes whose end of the pod network's tunnel exists, but does not respond."""
    for address, peer in flows.failed_tunnels(topology, observation, node.name):
        what = f"the pod network does not carry traffic between {node.name} and {peer}"
        ends = (Part(topology.pod_network, name) for name in (peer, node.name))
        symptom = _symptom(what, Kind.REFUSED, *ends, error=f"{address}: timed out")
        yield replace(symptom, flow=Flow(node.name, address))


def _kube_vips(topology: Topology) -> list[Part]:
    components = ((node, c) for node in topology.masters for c in topology.components(node))
    return [Part(KUBE_VIP, node.name) for node, c in components if c.name == KUBE_VIP]


def _api_servers(topology: Topology) -> list[Part]:
    return [Part(API, node.name) for node in topology.masters]


# --- symptoms that the API reports -------------------------------------------------------------


def _api(topology: Topology, api: ApiFacts) -> Iterator[Symptom]:
    if api.error:
        kind = error_kind(api.error, Kind.REFUSED)
        balancers = [Part(BALANCER, node.name) for node in topology.balancers]
        balancers += [Part(ENDPOINT), *_kube_vips(topology)] if topology.has_kube_vip else []
        kubeconfig = "the lab's kubeconfig" if topology.is_lab else "admin.conf"
        what = f"requests to the API with {kubeconfig} fail"
        yield _symptom(what, kind, Part(API), *_api_servers(topology), *balancers, error=api.error)
        return
    if error := api.admission_error:
        by_webhook = upstream_errors.failed_webhook(error)
        is_slow = not by_webhook and upstream_errors.classify(error) is Kind.TIMEOUT
        if upstream_errors.failed_policy(error):
            yield _symptom("pods cannot be created", Kind.REJECTED, Part(ADMISSION), error=error)
        # Without a webhook to wait for, a slow response shows only that the host is busy.
        elif by_webhook or (is_slow and api.webhook_rules):
            yield _symptom("pods cannot be created", Kind.TIMEOUT, Part(ADMISSION), error=error)
        elif not is_slow:
            suspects = Part(API), *_api_servers(topology), Part(ETCD)
            yield _symptom("pods cannot be created", Kind.REJECTED, *suspects, error=error)


def _idle(topology: Topology, observation: Observation, api: ApiFacts) -> Iterator[Symptom]:
    """Yield the components that Kubernetes considers healthy although they do no work."""
    ready = {pod["name"].replace("_", "/") for pod in api.pods or () if pod["ready"]}
    # Right after the API server has started, its clients still log errors and wait to retry.
    is_api_settled = not api.error and max(_uptimes(observation, API)) > _SETTLE_SECONDS
    for node in topology.cluster_nodes:
        facts = observation.nodes.get(node.name, NodeFacts())
        for component in topology.components(node):
            instance = facts.components.get(component.name, Instance())
            if not instance.process:
                continue
            age = facts.time - instance.process["started"]
            is_ready = component.runs_as is RunsAs.DAEMON_SET and instance.pod in ready
            if not _may_be_idle(component, instance, age, api, is_ready=is_ready):
                continue
            part = Part(component.name, node.name)
            name = f"{component.name} on {node.name}"
            if upstream_errors.has_crashed(instance, facts.time):
                if state := exited(instance, facts.time):
                    yield _symptom(f"{name} {state}", Kind.NOT_STARTED, part, down=True)
            elif is_ready and instance.health:
                fails = is_api_settled and upstream_errors.failing_requests(instance, facts.time)
                if fails or age > _SETTLE_SECONDS:
                    what = f"{name} is running but not healthy"
                    kind = error_kind(instance.health["text"], Kind.REFUSED)
                    error = _health_error(instance.health)
                    yield _symptom(what, kind, part, down=True, error=error)


def _may_be_idle(
    component: Component, instance: Instance, age: float, api: ApiFacts, *, is_ready: bool
) -> bool:
    """Return whether a process that has run for `age` seconds has yet to show that it works."""
    if component.name in ELECTED:
        if api.error:
            return False
        # The controller manager is healthy until it takes the Lease and starts its work.
        lease = (api.leases or {}).get(component.name)
        return not lease or age - lease["age"] < _STABLE_SECONDS
    if not is_ready:
        return False
    if instance.health:
        return instance.health["status"] not in summary.SERVING
    return age < _STABLE_SECONDS


def _leaders(topology: Topology, observation: Observation, api: ApiFacts) -> Iterator[Symptom]:
    for name in ELECTED:
        candidates = elections.candidates(observation, name)
        if api.leases is None or not all(c.uses_default_lease for c in candidates):
            continue
        # A leader that loses its Lease restarts, so the oldest candidate counts.
        waited = min(max(_uptimes(observation, component)) for component in (name, API))
        suspects = (*(Part(name, node.name) for node in topology.masters), Part(name))
        lease = api.leases.get(name)
        if not lease:
            if waited > _SETTLE_SECONDS * topology.patience:
                what = f"{name} has no leader: its Lease does not exist"
                yield _symptom(what, Kind.TIMEOUT, *suspects)
            continue
        is_starting = 0 < waited < lease["duration"] + _STABLE_SECONDS * topology.patience
        age = elections.unrenewed_seconds(observation, lease)
        if age > max(2 * lease["duration"], _LEASE_SECONDS) and not is_starting:
            what = f"{name} has no leader: its Lease was last renewed {age:.0f} s ago"
            yield _symptom(what, Kind.TIMEOUT, *suspects)


def _backlog(topology: Topology, observation: Observation, api: ApiFacts) -> Iterator[Symptom]:
    """Yield the elected components that leave an object waiting."""
    for name in ELECTED:
        lease = (api.leases or {}).get(name, {})
        leader = ""
        # A restarted instance waits for its former Lease, and then for its caches.
        if lease and lease["age"] < _WORK_SECONDS:
            leader = elections.holder_node(topology, observation, lease)
            active_seconds = lease.get("held_for", 0)
        elif all(c.uses_default_lease for c in elections.candidates(observation, name)):
            continue
        else:
            active_seconds = min(_uptimes(observation, name)) - _SETTLE_SECONDS
        working_seconds = min(*_uptimes(observation, API), active_seconds)
        subject = f"{name} on {leader} is the leader, but" if leader else name
        for item in (item for item in api.backlog or () if item["component"] == name):
            if min(item["age"], working_seconds) > _WORK_SECONDS * topology.patience:
                what = f"{subject} {item['what']}"
                yield _symptom(what, Kind.ABSENT, Part(name, leader), Part(API, leader))
                break


def _outdated(topology: Topology, observation: Observation, api: ApiFacts) -> Iterator[Symptom]:
    """Yield the running components on nodes that have missed a change in the API."""
    settled = service_work.SYNC_SECONDS * (topology.patience if topology.is_lab else 1)
    # A watcher waits for up to a minute before it reconnects to a restarted API server.
    if min(_uptimes(observation, API)) < 2 * settled:
        return
    for wrong in service_work.wrong_answers(topology, observation):
        if not wrong.rules and wrong.service["age"] > settled:
            what = f"pod {wrong.pod} on {wrong.node} {wrong.description}"
            yield replace(_symptom(what, Kind.ABSENT, Part(DNS)), sender=wrong.node)
    conditions = summary.node_conditions(observation)
    for node, facts in observation.nodes.items():
        missing = next(service_work.missing_rules(api, facts.unproxied or [], settled), "")
        if missing and facts.uptime(PROXY) > settled:
            what = f"{PROXY} on {node} is running, but has no rule for {missing}"
            yield _symptom(what, Kind.ABSENT, Part(PROXY, node))
        waiting = [i for i in api.backlog or () if i.get("node") == node and i["age"] > 2 * settled]
        if waiting and conditions.get(node) == "Ready" and facts.uptime(KUBELET) > 2 * settled:
            what = f"{KUBELET} on {node} reports Ready, but {waiting[0]['what']}"
            yield _symptom(what, Kind.ABSENT, Part(KUBELET, node))


def _rejected_clients(topology: Topology, observation: Observation) -> Iterator[Symptom]:
    """Yield the running components that the API server or a kubelet keeps rejecting."""
    if topology.configures_cluster:
        return
    api_uptime = min(_uptimes(observation, API))
    for node, facts in observation.nodes.items():
        if error := facts.kubelet_error:
            what = f"{API} on {node} cannot use the kubelet's API, so logs and exec fail"
            suspects = Part(API, node), Part(KUBELET, node)
            yield _symptom(what, error_kind(error, Kind.REFUSED), *suspects, error=error)
        for name, instance in facts.components.items():
            if error := upstream_errors.rejected_watch(instance, facts.time, api_uptime):
                what = f"{name} on {node} is running, but its requests to the API are rejected"
                suspects = Part(name, node), Part(API)
                yield _symptom(what, error_kind(error), *suspects, error=error)


def _uptimes(observation: Observation, component: str) -> list[float]:
    """Return the age of each of a component's processes, or 0 if none runs."""
    return [f.uptime(component) for f in observation.nodes.values() if f.process(component)] or [0]


def _nodes(topology: Topology, api: ApiFacts) -> Iterator[Symptom]:
    if api.nodes is None:
        return
    for node in topology.cluster_nodes:
        kubelet = Part(KUBELET, node.name)
        registered = api.nodes.get(node.name)
        if registered is None:
            if topology.expects(node):
                yield _symptom(f"the cluster has no Node {node.name}", Kind.ABSENT, kubelet)
            continue
        for condition, (status, message) in registered["conditions"].items():
            if condition == "Ready" and status != "True":
                yield _not_ready(topology, node, status, message)
            elif condition.endswith("Pressure") and status == "True":
                what = f"node {node.name} has the condition {condition}, so the kubelet evicts pods"
                yield _symptom(what, Kind.ABSENT, kubelet, error=message)
        if error := api.kubelets.get(node.name):
            what = f"the API server cannot reach the kubelet on {node.name}, so logs and exec fail"
            kind = error_kind(error, Kind.REFUSED)
            yield _symptom(what, kind, kubelet, *_api_servers(topology), error=error)


def _not_ready(topology: Topology, node: Node, status: str, message: str) -> Symptom:
    """Return the symptom for the status and message of a Node's Ready condition."""
    what = f"node {node.name} is NotReady"
    suspect = KUBELET
    if upstream_errors.NO_NETWORK.search(message):
        suspect = topology.pod_network or KUBELET
        if not topology.has_pod_network:
            what += "; the lab was created without a CNI plugin"
    kind = Kind.TIMEOUT if status == "Unknown" else Kind.ABSENT
    runtime = Part(topology.runtime(node.name).unit, node.name)
    return _symptom(what, kind, Part(suspect, node.name), runtime, error=message)


def _sandboxes(topology: Topology, api: ApiFacts) -> Iterator[Symptom]:
    for node, error in (api.sandbox_errors or {}).items():
        runtime = Part(topology.runtime(node).unit, node)
        plugin = Part(topology.pod_network or runtime.component, node)
        suspects = (
            (plugin, runtime) if upstream_errors.CNI_ERROR.search(error) else (runtime, plugin)
        )
        what = f"new pods cannot start on {node}"
        logs = commands.logs(topology, node, suspects[0].component)
        yield replace(_symptom(what, Kind.NOT_STARTED, *suspects, error=error), next_step=logs)


def _static_pods(topology: Topology, observation: Observation, api: ApiFacts) -> Iterator[Symptom]:
    """Yield the static pods that stay unready, such as because of a wrong probe."""
    unready = {pod["name"] for pod in api.pods or () if not pod["ready"]}
    conditions = summary.node_conditions(observation)
    for node in (node for node in topology.masters if conditions.get(node.name) == "Ready"):
        facts = observation.nodes.get(node.name, NodeFacts())
        for name, instance in facts.components.items():
            pod = f"kube-system_{name}-{node.name}"
            # The kubelet's probes are anonymous too, so waiting does not help.
            is_rejected = (instance.health or {}).get("status") == HTTPStatus.UNAUTHORIZED
            if pod in unready and (facts.uptime(name) > _SETTLE_SECONDS or is_rejected):
                what = f"the pod of {name} on {node.name} is not Ready"
                error = _latest_event(api, re.escape(pod))
                yield _symptom(what, Kind.REJECTED, Part(name, node.name), error=error)


def _workloads(topology: Topology, observation: Observation, api: ApiFacts) -> Iterator[Symptom]:
    """Yield the components whose pods are missing or not Ready."""
    if api.pods is None or not topology.has_pod_network:
        return
    seen = set()
    on_node: dict[str, list[Json]] = {}
    for pod in api.pods:
        on_node.setdefault(pod["node"], []).append(pod)
    for node in topology.cluster_nodes:
        for component in topology.components(node):
            if component.runs_as not in {RunsAs.DEPLOYMENT, RunsAs.DAEMON_SET}:
                continue
            is_per_node = component.runs_as is RunsAs.DAEMON_SET
            part = Part(component.name, node.name if is_per_node else "")
            if (component.where, part.node) in seen:
                continue
            seen.add((component.where, part.node))
            pattern = pod_pattern(component, node)
            candidates = on_node.get(node.name, []) if is_per_node else api.pods
            pods = [pod for pod in candidates if re.fullmatch(pattern, pod["name"])]
            # During a rollout, an old pod keeps serving while the new ones fail.
            failing = [p for p in pods if p.get("fails") and p["node"] in observation.nodes]
            is_expected = pods or topology.creates_cluster
            if is_expected and not any(pod["ready"] for pod in pods):
                yield _workload_symptom(component, part, pods, observation, topology.pod_network)
            elif failing:
                yield _workload_symptom(component, part, failing, observation, topology.pod_network)


def _workload_symptom(
    component: Component, part: Part, pods: list[Json], observation: Observation, pod_network: str
) -> Symptom:
    name = f"{part.component} on {part.node}" if part.node else part.component
    hosts = (Part(part.component, pod["node"]) for pod in pods if pod["node"])
    exits = (exited(i, facts.time) for host in hosts for _, facts, i in observation.instances(host))
    if state := next(filter(None, exits), ""):
        return _symptom(f"{name} {state}", Kind.NOT_STARTED, part, down=True)
    namespace, _, workload = component.where.split("/")
    names = "|".join(pod["name"] for pod in pods) or rf"{namespace}_{workload}(-\w+)?"
    error = next((pod["problem"] for pod in pods if pod["problem"]), "")
    if not error:
        error = _latest_event(observation.api or ApiFacts(), names)
    if not pods:
        creators = (Part(CONTROLLER_MANAGER), Part(ADMISSION))
        return _symptom(f"{name} has no pod", Kind.ABSENT, part, *creators, error=error)
    # A Deployment's pod depends on the node that it runs on, or else on the scheduler.
    placed = [Part(part.component, pod["node"]) if pod["node"] else Part(SCHEDULER) for pod in pods]
    if not part.node:
        placed += [Part(pod_network, pod["node"]) for pod in pods if pod["node"]]
    suspects = [part, *placed]
    what = f"{name} has no ready pod"
    if all(pod.get("fails") for pod in pods):
        what = f"{name} has a pod that fails to run"
    return _symptom(what, Kind.ABSENT, *dict.fromkeys(suspects), error=error)


def _latest_event(api: ApiFacts, pattern: str) -> str:
    """Return the latest warning about an object whose name matches."""
    messages = (e["message"] for e in api.events or () if re.fullmatch(pattern, e["object"]))
    return str(next(messages, ""))
