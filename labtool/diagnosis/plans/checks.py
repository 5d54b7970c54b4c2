"""Chooses the tests with which a repair ends: the requests and the parts that failed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from labtool.diagnosis.facts.flows import Flow
from labtool.diagnosis.facts.model import API, ETCD, KUBELET, NETWORK, Part
from labtool.diagnosis.facts.parts import Dependencies, kubeconfigs
from labtool.diagnosis.findings.model import Finding
from labtool.diagnosis.findings.node_view import NodeView
from labtool.diagnosis.plans import actions
from labtool.diagnosis.plans.actions import Action
from labtool.diagnosis.plans.model import Context
from labtool.diagnosis.plans.planners.objects import workload_of
from labtool.diagnosis.root_cause.attribution import Explanation, overlaps
from labtool.model.plan.components import ELECTED

_MAX_FLOWS = 3


def final_tests(
    context: Context,
    explanation: Explanation,
    findings: Sequence[Finding],
    others: Sequence[Explanation],
) -> Iterator[Action]:
    """Yield the tests, except those that could still fail because of one of the other causes."""
    dependencies = Dependencies(context.view(findings[0].node).topology)
    broken = [part for other in others if other.failure.down for part in other.parts]

    def can_work(*parts: Part) -> bool:
        needed = [need for part in parts for need in dependencies.needs(part)]
        lost = dependencies.unavailable_parts(broken)
        return not overlaps(parts, broken) and lost.isdisjoint(needed)

    symptoms = [s for s in explanation.failure.symptoms if s.observed and not others]
    flows = [symptom.flow for symptom in symptoms if symptom.flow]
    for finding in (finding for finding in findings if finding.node in context.views):
        view = context.view(finding.node)
        uses_dns = Part(NETWORK, view.name) in finding.parts or finding.id == "kubelet-dns-setting"
        if uses_dns and not others:
            flows += _pod_flows(view)
        if (kubeconfig := kubeconfigs(view.topology, view.node).get(finding.file)) and not others:
            yield actions.AwaitKubeconfig(view.name, finding.file, kubeconfig.resource)
    for flow in [*dict.fromkeys(flows)][:_MAX_FLOWS]:
        yield actions.AwaitFlow(flow.sender, flow)
    kubelets = [p for s in explanation.failure.direct for p in s.suspects if p.component == KUBELET]
    # If the API works now, the other causes do not keep it from working.
    api = context.view(findings[0].node).observation.api
    has_api = bool(api and not api.error) or can_work(Part(API), Part(ETCD))
    for part in [*dict.fromkeys(filter(can_work, (*explanation.parts, *kubelets)))][:_MAX_FLOWS]:
        yield from _part_tests(context, part, has_api=has_api)


def _pod_flows(view: NodeView) -> Iterator[Flow]:
    """Yield a node's requests that pass the pod network."""
    yield from (Flow(view.name, address) for address in [*view.facts.tunnels][:1])
    api = view.observation.api
    # A NetworkPolicy may keep the nodes from CoreDNS.
    if not (api and any(only_pods for *_, only_pods in api.policies or ())):
        yield from (Flow(view.name, q["host"], name=q["name"]) for q in view.facts.queries)


def _part_tests(context: Context, part: Part, *, has_api: bool) -> Iterator[Action]:
    if part.node in context.views and part.component in context.view(part.node).components:
        yield actions.AwaitHealth(part.node, part.component)
    if not has_api or not any(API in view.components for view in context.views.values()):
        return
    master = context.view("")
    name = workload_of(master, part.component)
    if part.component in ELECTED:
        name = f"lease/kube-system/{part.component}"
    elif part.component in {KUBELET, master.runtime, master.topology.pod_network} and part.node:
        name = f"node/{part.node}"
    yield actions.AwaitObject(master.name, name, reaches_kubelet=part.component == KUBELET)
