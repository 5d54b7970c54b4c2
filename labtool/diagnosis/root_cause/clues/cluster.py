"""Clues from the API: edited or deleted objects, the state of Nodes, webhooks and API services."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from labtool.console import shell_word, summarize
from labtool.diagnosis.commands import kubectl
from labtool.diagnosis.root_cause import upstream_errors
from labtool.diagnosis.root_cause.clues.credentials import kubelet_client_has_group
from labtool.diagnosis.root_cause.clues.parsing import Edit, edits, mapping
from labtool.diagnosis.root_cause.model import (
    ADMISSION,
    API,
    DNS,
    KUBEADM,
    KUBELET,
    PROXY,
    SCHEDULER,
    Clue,
    Part,
    Weight,
)
from labtool.diagnosis.root_cause.observation import Instance, Observation
from labtool.diagnosis.workloads.names import is_condition_taint
from labtool.model import Json
from labtool.model.plan.components import ELECTED, RunsAs
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec import node_settings

_KUBELET_BINDING = "kubeadm:apiserver-kubelet-client"


def clues(topology: Topology, observation: Observation) -> Iterator[Clue]:
    """Yield the clues about the cluster's objects."""
    if not (api := observation.api):
        return
    if webhook := upstream_errors.failed_webhook(api.admission_error):
        what = f"no pod can be created: the admission webhook {webhook} fails, and is not optional"
        command = kubectl(
            topology, "get mutatingwebhookconfigurations,validatingwebhookconfigurations"
        )
        yield Clue(Weight.FAULT, what, (Part(ADMISSION),), "", command, terms=(webhook,))
    if policy := upstream_errors.failed_policy(api.admission_error):
        what = (
            f"ordinary pods cannot be created: an expression of the admission policy {policy} "
            "fails to evaluate, and its failurePolicy is Fail"
        )
        command = kubectl(topology, f"get validatingadmissionpolicy {shell_word(policy)} -o yaml")
        yield Clue(Weight.FAULT, what, (Part(ADMISSION),), "", command, terms=(policy,))
    yield from _out_of_memory(topology, api.out_of_memory or [])
    hooks = [hook for hook in api.webhook_rules or () if hook["name"] != webhook]
    yield from (_webhook(topology, observation, hook) for hook in hooks)
    for name, message in (api.unavailable_apis or {}).items():
        what = f"the APIService {name} is not available: {message}"
        details = ("API discovery fails for it, and deleted namespaces stay Terminating.",)
        command = kubectl(topology, f"get apiservice {name}")
        yield Clue(Weight.FAULT, what, (Part("API aggregation"),), "", command, details=details)
    for name in dict.fromkeys(h["configuration"] for h in api.webhook_rules or () if api.admission):
        command = kubectl(topology, f"get {name} -o yaml")
        yield Clue(Weight.CHANGE, f"the API server calls {name}", (Part(ADMISSION),), "", command)
    for request in api.pending_csrs or ():
        node = request["user"].removeprefix("system:node:")
        what = (
            f"the CSR {request['name']} of {request['user']} ({request['signer']}) is not approved"
        )
        command = kubectl(topology, "get csr")
        fix = kubectl(topology, f"certificate approve {_csr_argument(request['name'])}")
        yield Clue(
            Weight.CHANGE,
            what,
            (Part(KUBELET, node),),
            node,
            command,
            ("tls: internal error",),
            fix=fix,
            is_state=True,
        )
    yield from (_unready(topology, **workload) for workload in api.unready or ())
    for namespace, name, _ in api.policies or ():
        what = f"the NetworkPolicy {namespace}/{name} restricts the traffic of system pods"
        command = kubectl(topology, f"describe networkpolicy {name} -n {namespace}")
        parts = _in_namespace(topology, namespace)
        yield Clue(Weight.CHANGE, what, parts, "", command, is_note=topology.is_lab)
    for managed in _relevant_objects(observation, api.objects or []):
        yield from _object(topology, managed)
    for clue in _nodes(topology, api.nodes) if api.nodes else ():
        # Taints, and Nodes without a pod CIDR, are normal in a user's own cluster.
        yield replace(clue, is_note=topology.is_lab or clue.weight > Weight.CHANGE)


def _csr_argument(name: str) -> str:
    """Quote a name that a node chose. It must not be taken for an option either."""
    return shell_word(f"csr/{name}" if name.startswith("-") else name)


def _webhook(topology: Topology, observation: Observation, hook: Json) -> Clue:
    """Describe a webhook. Even an optional one delays writes, for longer than a leader can wait."""
    command, resources = (
        kubectl(topology, f"get {hook['configuration']} -o yaml"),
        hook["resources"],
    )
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
    what += ", and calls to it fail" if errors and not service else ""
    on_leases = not {"leases", "*", "*/*"}.isdisjoint(resources)
    names = [ADMISSION] * is_blocking + [*ELECTED] * on_leases
    weight, terms = Weight.FAULT if is_blocking else Weight.CHANGE, (hook["name"],)
    clue = Clue(weight, what, tuple(map(Part, names)), "", command, terms, age=hook["age"])
    return replace(clue, details=tuple(errors[:1]), loaded=on_leases, active=fails, is_note=fails)


def _nodes(topology: Topology, nodes: dict[str, Json]) -> Iterator[Clue]:
    for node in topology.cluster_nodes:
        yield from _registration(topology, node, nodes.get(node.name))
    yield from _taints(topology, nodes)


def _unready(topology: Topology, namespace: str, name: str) -> Clue:
    """Point to `explain`. A user's workload breaks no part of the lab, so this stays a note."""
    command = f"labtool explain {topology.selector} {name} -n {namespace}"
    what = f"{name} in namespace {namespace} is not ready. To find out why: {command}"
    return Clue(Weight.CHANGE, what, (), "", command, loaded=False, is_state=True)


def _relevant_objects(observation: Observation, objects: list[Json]) -> Iterator[Json]:
    """Leave out a missing binding that the cluster does not need, and may never have had."""
    for managed in objects:
        lacks_binding = managed["deleted"] and managed["name"].endswith(_KUBELET_BINDING)
        if not (lacks_binding and kubelet_client_has_group(observation)):
            yield managed


def _object(topology: Topology, managed: Json) -> Iterator[Clue]:
    kind, _, qualified = managed["name"].partition("/")
    namespace, _, name = qualified.rpartition("/")
    where, parts = f"{kind} {qualified}", _owners(topology, namespace, name)
    command = kubectl(
        topology, f"get {kind} {shell_word(name)} -o yaml" + (namespace and f" -n {namespace}")
    )
    if managed["deleted"]:
        weight = Weight.CHANGE if parts == (Part(KUBEADM),) else Weight.DEFECT
        terms: tuple[str, ...] = (name, "is forbidden: User") if "role" in kind else (name,)
        if name == _KUBELET_BINDING:
            parts, terms = (Part(API),), (name, "user=kube-apiserver-kubelet-client")
        fix = "rerun the original `labtool create` command, which restores it"
        if not topology.configures_cluster:
            fix = "create it again; `kubeadm init phase --help` lists what kubeadm can recreate"
        yield Clue(weight, f"{where} was deleted", parts, "", command, terms, fix=fix, outlook="")
    for path, old, new in managed["fields"]:
        if "age" in managed:  # from managedFields, which lack the former value
            for edit in list(edits(old, new, path)) or [Edit(path, "", "")]:
                value = f" to {'contain ' * (not edit.name)}{edit.new[:300]}" if edit.new else ""
                field = edit.name or path or ("a key" if kind == "configmap" else "a field")
                what = f"{field} in {where} was changed{value}"
                terms = (*edit.terms, *(["is forbidden: User"] if "role" in kind else []))
                yield Clue(Weight.CHANGE, what, parts, "", command, terms, age=managed["age"])
            continue
        if kind == "configmap" and new is None and path.startswith("data."):
            key = path.removeprefix("data.")
            what = f"the key {key} was removed from {where}"
            yield Clue(Weight.CHANGE, what, parts, "", command, (key,))
            continue
        for edit in edits(_embedded(old), _embedded(new), "" if kind == "configmap" else path):
            yield Clue(Weight.CHANGE, edit.describe(where), parts, "", command, edit.terms)


def _owners(topology: Topology, namespace: str, name: str) -> tuple[Part, ...]:
    """Return the components that a managed object belongs to, by its name or its namespace."""
    if name == "kube-dns":
        return (Part(DNS),)
    if name.removeprefix("system:") in ELECTED:
        return (Part(name.removeprefix("system:")),)
    owners = {
        Part(component.name)
        for component in topology.components(topology.masters[0])
        if component.runs_as in {RunsAs.DAEMON_SET, RunsAs.DEPLOYMENT}
        and (
            component.name in name
            or (namespace != "kube-system" and component.where.startswith(f"{namespace}/"))
        )
    }
    if not owners and topology.pod_network and topology.cni.name in name:
        return (Part(topology.pod_network),)
    # kubeadm calls the binding of kube-proxy's service account `kubeadm:node-proxier`.
    return tuple(sorted(owners)) or (Part(PROXY if "node-proxier" in name else KUBEADM),)


def _in_namespace(topology: Topology, namespace: str) -> tuple[Part, ...]:
    """Return the components with pods that a NetworkPolicy in the namespace can select."""
    components = topology.components(topology.cluster_nodes[0])
    deployments = (c for c in components if c.runs_as is RunsAs.DEPLOYMENT)
    return tuple(Part(c.name) for c in deployments if c.where.startswith(f"{namespace}/"))


def _embedded(value: object) -> object:
    """Parse a ConfigMap's value if it is a YAML or JSON document, to compare it by field."""
    return (isinstance(value, str) and "\n" in value and mapping(value)) or value


def _registration(topology: Topology, node: Node, registered: Json | None) -> Iterator[Clue]:
    name, kubelet = node.name, Part(KUBELET, node.name)
    command = kubectl(topology, f"get node {name} -o yaml")
    if registered is None:
        if node in topology.expected_nodes:
            what = f"the Node {name} was deleted, and a kubelet registers only when it starts"
            yield Clue(Weight.CHANGE, what, (kubelet,), name, command, (f"nodes {name} not found",))
        return
    if not registered["pod_cidrs"] and topology.pod_network:
        what, plugin = f"Node {name} has no pod CIDR", Part(topology.pod_network, name)
        yield Clue(Weight.CHANGE, what, (plugin,), name, command, ("pod cidr",), is_state=True)
    if (addresses := registered["addresses"]) and node.address not in addresses:
        what = f"Node {name} reports the address {addresses[0]}, not {node.address}"
        parts = (kubelet, Part(API))
        yield Clue(Weight.CHANGE, what, parts, name, command, (addresses[0],), is_state=True)


def _taints(topology: Topology, nodes: dict[str, Json]) -> Iterator[Clue]:
    taints = {
        name: [taint for taint in node["taints"] if taint["effect"] != "PreferNoSchedule"]
        for name, node in nodes.items()
    }
    is_everywhere = all(taints.values())
    for node in topology.expected_nodes:
        configured = node_settings.of(topology.spec, node.name).taints
        planned = topology.default_taints(node) if configured is None else configured
        expected = {node_settings.taint_object(t)["key"] for t in planned}
        added = (taint for taint in taints.get(node.name, ()) if taint["key"] not in expected)
        for taint in (taint for taint in added if not is_condition_taint(taint["key"])):
            is_cordon = taint["key"] == "node.kubernetes.io/unschedulable"
            state = (
                "is cordoned" if is_cordon else f"has the taint {taint['key']}:{taint['effect']}"
            )
            others = ", and no other node accepts ordinary pods" if is_everywhere else ""
            yield Clue(
                Weight.DEFECT if is_everywhere else Weight.CHANGE,
                f"Node {node.name} {state}{others}",
                (Part(SCHEDULER), Part(KUBELET, node.name)),
                node.name,
                kubectl(topology, f"describe node {node.name}"),
                terms=("unschedulable",) if is_cordon else ("untolerated taint",),
                outlook="new pods stay Pending",
                loaded=False,
                is_state=True,
            )


def _out_of_memory(topology: Topology, pods: list[Json]) -> Iterator[Clue]:
    for node in (n.name for n in topology.cluster_nodes if n not in topology.vm_nodes):
        if names := [pod["name"] for pod in pods if pod["node"] == node]:
            limit = f"{node} is limited to {topology.spec['limits']['memory']} MiB"
            what = f"{limit}, and pods were killed for lack of memory: {summarize(names)}"
            command = kubectl(topology, "describe pod -n " + names[0].replace("/", " "))
            yield Clue(Weight.DEFECT, what, (), node, command, outlook="")
