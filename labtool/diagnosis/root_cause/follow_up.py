"""Decides what to observe again after a survey."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from labtool.diagnosis.facts.model import ENDPOINT, KUBE_VIP, NODE, Kind, Part
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.facts.parts import Dependencies
from labtool.diagnosis.facts.second_look import FollowUp, is_unhealthy, timed_out
from labtool.diagnosis.findings import rules
from labtool.diagnosis.findings.model import Weight
from labtool.diagnosis.root_cause import symptoms
from labtool.diagnosis.root_cause.model import Symptom
from labtool.model.plan.components import ELECTED
from labtool.model.plan.topology import Topology


def plan(topology: Topology, survey: Observation, known: Collection[str] = ()) -> FollowUp | None:
    """Return what to observe again, or None if there is no need. `known` are suspect nodes."""
    halted = _halted(survey)
    unexplained = list(_unexplained(topology, survey, halted))
    all_findings = list(rules.find(topology, survey))
    defects = [finding for finding in all_findings if finding.weight > Weight.CHANGE]
    defects = [finding for finding in defects if not (finding.down and finding.parts[0] in halted)]
    parts = [symptom.suspects[0] for symptom in unexplained]
    for finding in defects:
        parts += [Part(NODE, finding.node), *finding.parts[:1]]
    suspects = {*known, *_nodes_with_logs(topology, survey, parts)}
    recent_changes = [finding for finding in all_findings if finding.precedes(failure_age=None)]
    suspects |= {finding.node for finding in recent_changes if not finding.is_opaque}
    senders = {symptom.sender for symptom in unexplained}
    if not halted:
        for name, facts in survey.nodes.items():
            # Its log shows whether a running component that is unhealthy is only starting.
            if any(map(is_unhealthy, facts.components.values())):
                suspects.add(name)
            # A tunnel's timeout is a symptom only once the CNI plugin's policies have been read.
            if any(map(timed_out, [(facts.etcd or {}).get("error"), *facts.tunnels.values()])):
                senders.add(name)
    suspects.intersection_update(survey.nodes)
    senders.intersection_update(survey.nodes)
    has_gaps = survey.api and survey.api.unread and not halted
    if not (suspects or senders or unexplained or defects or has_gaps):
        return None
    return FollowUp(frozenset(suspects), frozenset(senders))


def _nodes_with_logs(topology: Topology, survey: Observation, parts: list[Part]) -> set[str]:
    """Return the nodes whose logs may show why these parts fail."""
    nodes = {node for part in set(parts) for node in _hosts(part, survey)}
    # Only the API servers' logs show why a write fails or hangs.
    if any(part.component in ELECTED for part in parts):
        nodes |= {node.name for node in topology.masters}
    if Part(ENDPOINT) in parts:
        nodes |= {node.name for node in topology.balancers} | {*_hosts(Part(KUBE_VIP), survey)}
    return nodes


def _halted(survey: Observation) -> list[Part]:
    """Return the nodes that are off or do not respond, and the processes that a signal stopped."""
    return [Part(NODE, node) for node in survey.unavailable] + [
        Part(name, node)
        for node, facts in survey.nodes.items()
        for name, instance in facts.components.items()
        if instance.process and instance.process["frozen"]
    ]


def _unexplained(topology: Topology, survey: Observation, halted: list[Part]) -> Iterator[Symptom]:
    """Yield the symptoms that do not follow from the halted parts."""
    dependencies = Dependencies(topology)
    lost = dependencies.unavailable_parts(halted)
    for symptom in symptoms.observed(topology, survey):
        has_exited = symptom.down and symptom.kind in {Kind.ABSENT, Kind.NOT_STARTED}
        if has_exited or all(dependencies.needs(p).isdisjoint(lost) for p in symptom.suspects):
            yield symptom


def _hosts(part: Part, survey: Observation) -> list[str]:
    """Return the node of a part or, for a whole component, the nodes that have run it."""
    used = (p.node for p, _, instance in survey.instances(part) if instance.pod or instance.unit)
    return [part.node] if part.node else list(used)
