"""Observes a running lab and diagnoses it."""

from __future__ import annotations

import re
from dataclasses import replace

from labtool.diagnosis import collect, summary, symptoms
from labtool.diagnosis.diagnose import diagnose, stopped_nodes
from labtool.diagnosis.model import API, Confidence, Diagnosis, Part
from labtool.diagnosis.observation import RUNNING, Observation
from labtool.lab_ops import blank
from labtool.machines import Provider
from labtool.plan.topology import Topology
from labtool.state.redaction import Redactor

_CONTROL_CHARACTERS = re.compile(r"[\x00-\x1f\x7f-\x9f]+")


def examine(topology: Topology, provider: Provider) -> tuple[Observation, Diagnosis]:
    """Observe and diagnose a lab. Until a blank lab has a cluster, only nodes can fail."""
    states = collect.node_states(topology, provider)
    if topology.blank and not (
        RUNNING in states.states.values() and blank.connect(topology, provider)
    ):
        stopped = {name: node.state for name, node in stopped_nodes(states).items()}
        return states, diagnose(topology, replace(states, states=stopped))
    observer = collect.Observer(topology, provider, states)
    quick = None
    if not stopped_nodes(states):
        diagnosis = diagnose(topology, quick := observer.observe(detailed=False))
        # Only the details show whether a defect already has an effect, as `verify` would report.
        has_warning = any(note.level == "warning" for note in diagnosis.notes)
        if not (diagnosis.causes or has_warning or _has_failed_health_check(quick)):
            return quick, redacted(topology, diagnosis)
    # Observing again also keeps one slow response from being reported as a fault.
    detailed = observe_in_detail(topology, observer, quick)
    return detailed, redacted(topology, diagnose(topology, detailed))


def _has_failed_health_check(observation: Observation) -> bool:
    """Return whether a running component is unhealthy. Its log shows if it is only starting."""
    return any(
        instance.process and instance.health and instance.health["status"] not in summary.SERVING
        for facts in observation.nodes.values()
        for instance in facts.components.values()
    )


def observe_in_detail(
    topology: Topology, observer: collect.Observer, previous: Observation | None = None
) -> Observation:
    """Observe a lab, and do so again if a timeout that `previous` lacks may have been chance."""
    first = observer.observe(detailed=True)
    timeouts = _timeouts(topology, first)
    new = timeouts - (_timeouts(topology, previous) if previous else set())
    hung = first.states.keys() - first.nodes.keys() - (previous.nodes.keys() if previous else set())
    if hung or not new:
        return first
    causes = diagnose(topology, first).causes
    has_api_facts = not (first.api and first.api.error and Part(API) in new)
    if has_api_facts and all(cause.confidence is Confidence.CONFIRMED for cause in causes):
        return first
    second = observer.observe(detailed=True)
    return second if len(_timeouts(topology, second)) <= len(timeouts) else first


def _timeouts(topology: Topology, observation: Observation) -> set[Part]:
    return {s.suspects[0] for s in symptoms.observed(topology, observation) if s.timed_out}


def redacted(topology: Topology, diagnosis: Diagnosis) -> Diagnosis:
    """Remove secrets and control characters from what was quoted from logs and files."""
    if diagnosis == Diagnosis():
        return diagnosis
    redactor = Redactor(topology)

    def clean(text: str) -> str:
        redacted_text = redactor(text.encode(errors="replace")).decode(errors="replace")
        return _CONTROL_CHARACTERS.sub(" ", redacted_text)

    return Diagnosis(
        tuple(
            replace(
                c,
                what=clean(c.what),
                next_step=clean(c.next_step),
                command=clean(c.command),
                evidence=tuple(map(clean, c.evidence)),
            )
            for c in diagnosis.causes
        ),
        tuple(replace(n, what=clean(n.what), command=clean(n.command)) for n in diagnosis.notes),
    )
