"""Rules about the Nodes' registration, taints and memory limits."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from labtool.console import shell_word, summarize
from labtool.diagnosis.commands import kubectl
from labtool.diagnosis.facts import etcd_clusters
from labtool.diagnosis.facts.model import API, KUBELET, SCHEDULER, Part
from labtool.diagnosis.facts.observation import Observation, baseline_of
from labtool.diagnosis.findings.model import Finding, Weight, about_object
from labtool.diagnosis.workloads.names import is_condition_taint
from labtool.model import Json
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec import node_settings


def findings(
    topology: Topology, observation: Observation, nodes: dict[str, Json]
) -> Iterator[Finding]:
    """Yield the Nodes that are missing, or differ from how they registered."""
    differences: list[Finding] = []
    for node in topology.cluster_nodes:
        differences += _registration(topology, node, nodes.get(node.name))
    for finding in (*differences, *_taints(topology, nodes)):
        is_notable = finding.weight > Weight.CHANGE or finding.id == "node-cordoned"
        # Taints, and Nodes without a pod CIDR, are normal in a user's own cluster.
        yield replace(finding, is_note=topology.is_lab or is_notable)
    if blank := topology.spec.discovered.blank_hosts:
        yield _blank_hosts(topology, observation, blank)


def _blank_hosts(topology: Topology, observation: Observation, hosts: Sequence[str]) -> Finding:
    """Return a warning, which is urgent if the control plane seems to have lost one of them."""
    what = (
        f"the control-plane group has blank hosts, which are not in the cluster: {summarize(hosts)}"
    )
    baseline = baseline_of(observation)
    was_joined = baseline and any(node.machine in hosts for node in baseline.topology.masters)
    plan = f"add-nodes {topology.selector}"
    if member := etcd_clusters.former_node(topology, observation):
        plan = f"remove-node {topology.selector} {shell_word(member)}"
    warning = Finding("host-not-joined", Weight.DEFECT, what, (), "", f"labtool plan {plan}")
    is_lost = bool(was_joined) or len(topology.masters) % 2 == 0
    return replace(warning.as_warning(), is_imminent=is_lost)


def _registration(topology: Topology, node: Node, registered: Json | None) -> Iterator[Finding]:
    name, kubelet = node.name, Part(KUBELET, node.name)
    differs = partial(about_object, topology, f"node/{name}", weight=Weight.CHANGE)
    if registered is None:
        if topology.expects(node):
            what = f"the Node {name} does not exist, and a kubelet registers only when it starts"
            terms = (f"nodes {name} not found",)
            yield differs("node-unregistered", what=what, parts=[kubelet], terms=terms)
        return
    if not registered["pod_cidrs"] and topology.pod_network:
        yield differs(
            "node-pod-cidr-missing",
            what=f"Node {name} has no pod CIDR",
            parts=[Part(topology.pod_network, name)],
            terms=("pod cidr",),
            is_state=True,
        )
    if (addresses := registered["addresses"]) and node.address not in addresses:
        yield differs(
            "node-address-differs",
            what=f"Node {name} reports the address {addresses[0]}, not {node.address}",
            parts=[kubelet, Part(API)],
            terms=(addresses[0],),
            is_state=True,
            actual=addresses[0],
            expected=node.address,
        )


def _taints(topology: Topology, nodes: dict[str, Json]) -> Iterator[Finding]:
    taints = {
        name: [taint for taint in node["taints"] if taint["effect"] != "PreferNoSchedule"]
        for name, node in nodes.items()
    }
    all_tainted = all(taints.values())
    for node in topology.expected_nodes:
        configured = topology.spec.node(node.name).taints
        planned = topology.default_taints(node) if configured is None else configured
        expected = {node_settings.taint_object(t)["key"] for t in planned}
        for taint in taints.get(node.name, ()):
            if taint["key"] not in expected and not is_condition_taint(taint["key"]):
                yield _added_taint(topology, node, taint, all_tainted=all_tainted)


def _added_taint(topology: Topology, node: Node, taint: Json, *, all_tainted: bool) -> Finding:
    is_cordon = taint["key"] == "node.kubernetes.io/unschedulable"
    state = "is cordoned" if is_cordon else f"has the taint {taint['key']}:{taint['effect']}"
    others = ", and no other node accepts ordinary pods" if all_tainted else ""
    removal = f"taint node {node.name} {taint['key']}:{taint['effect']}-"
    undo = kubectl(topology, f"uncordon {node.name}" if is_cordon else removal)
    return Finding(
        "node-cordoned" if is_cordon else "node-tainted",
        Weight.DEFECT if all_tainted else Weight.CHANGE,
        f"Node {node.name} {state}{others}",
        parts=(Part(SCHEDULER), Part(KUBELET, node.name)),
        node=node.name,
        command=kubectl(topology, f"describe node {node.name}"),
        terms=("unschedulable",) if is_cordon else ("untolerated taint",),
        outlook="new pods stay Pending",
        loaded=False,
        is_state=True,
        object=f"node/{node.name}",
        actual=f"{taint['key']}:{taint['effect']}",
        advice=f"if nobody needs this any more: {undo}",
    )


def out_of_memory(topology: Topology, pods: list[Json]) -> Iterator[Finding]:
    """Yield the nodes whose memory limit has killed pods."""
    vms = topology.vm_nodes
    for node in (n.name for n in topology.cluster_nodes if n not in vms):
        if names := [pod["name"] for pod in pods if pod["node"] == node]:
            limit = f"{node} is limited to {topology.spec.limits.memory} MiB"
            what = f"{limit}, and pods were killed for lack of memory: {summarize(names)}"
            command = kubectl(topology, "describe pod -n " + names[0].replace("/", " "))
            yield Finding(
                "node-out-of-memory",
                Weight.DEFECT,
                what,
                (),
                node,
                command,
                outlook="",
                items=tuple(names),
            )
