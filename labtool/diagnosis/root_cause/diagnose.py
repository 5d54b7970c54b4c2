"""Turns an observation, and optionally the results of checks, into a diagnosis. Does no I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from labtool.diagnosis.root_cause import clues, messages, quorum_loss, symptoms, upstream_errors
from labtool.diagnosis.root_cause.attribution import Attribution, Explanation, Fit, overlaps
from labtool.diagnosis.root_cause.localization import BrokenPart, localize
from labtool.diagnosis.root_cause.model import (
    HOST,
    NODE,
    CheckResults,
    Clue,
    Diagnosis,
    Facts,
    Kind,
    Symptom,
    UnavailableNode,
    Weight,
)
from labtool.diagnosis.root_cause.observation import RUNNING, Observation
from labtool.model.plan.topology import Topology

# Load average per CPU. A healthy lab on two CPUs reaches 10 while the test pods start.
_OVERLOAD_THRESHOLD = 20.0


def diagnose(
    topology: Topology, observation: Observation, checks: CheckResults | None = None
) -> Diagnosis:
    """Return the causes of everything that does not work, and notes on the other changes.

    Checks can add causes and strengthen the evidence for one. They never displace or reword a cause
    that the observation supports by itself, so that all commands name the same.
    """
    all_clues = clues.find(topology, observation)
    has_passed = checks is not None and not checks.symptoms
    explanations, facts = _explain(
        topology, observation, all_clues, checks or CheckResults(), has_passed=has_passed
    )
    if checks and checks.symptoms:
        observed, _ = _explain(topology, observation, all_clues, CheckResults(facts=facts))
        explanations = _anchored(observed, explanations)
    for first in explanations[:1]:
        _suspect_other_changes(first, _unused(all_clues, explanations))
    unused = _unused(all_clues, explanations)
    components = [explanation.finding.part.component for explanation in explanations]
    for explanation in (e for e in explanations if components.count(e.finding.part.component) == 1):
        patterns = _include_twins(explanation, all_clues)
        unused = [clue for clue in unused if clue.pattern not in patterns]
    notes = map(messages.to_note, messages.merged(clue for clue in unused if clue.is_note))
    unobserved = [messages.unobserved(topology, *item) for item in observation.unobserved.items()]
    causes = messages.to_causes(topology, explanations, facts)
    if not has_passed:
        causes = quorum_loss.put_first(topology, observation, causes)
    return Diagnosis(causes, (*unobserved, *notes))


def _include_twins(explanation: Explanation, all_clues: Sequence[Clue]) -> set[str]:
    """Make each clue of a cause name all nodes that have it. Return the clues' patterns."""
    best: dict[str, Clue] = {}
    for clue in explanation.fits:
        best.setdefault(clue.pattern, clue)
    fits, origin = explanation.fits, explanation.origin
    explanation.fits = {messages.merged([c, *all_clues])[0]: fits[c] for c in best.values()}
    explanation.origin = origin and messages.merged([origin, *all_clues])[0]
    return {*best, origin.pattern if origin else ""}


def is_explained(topology: Topology, observation: Observation) -> bool:
    """Return whether every failure has a confirmed cause, so that no more evidence is needed."""
    all_clues = clues.find(topology, observation)
    explanations, _ = _explain(topology, observation, all_clues, CheckResults())
    return all(e.is_node_down or e.fit >= Fit.RELATED_QUOTED for e in explanations)


def _explain(
    topology: Topology,
    observation: Observation,
    all_clues: Sequence[Clue],
    checks: CheckResults,
    *,
    has_passed: bool = False,
) -> tuple[list[Explanation], Facts]:
    """Explain the symptoms. `has_passed` says that checks ran, and that all of them passed."""
    stopped = {**stopped_nodes(observation), **checks.facts.stopped_nodes}
    facts = replace(checks.facts, machines=stopped, load=max(checks.facts.load, observation.load))
    observed = _observed_symptoms(topology, observation, all_clues, has_passed=has_passed)
    faults = [clue for clue in all_clues if clue.weight is Weight.FAULT]
    known = [
        BrokenPart(c.parts[0], down=True, blocked=c.parts[1:], fault=c) for c in faults if c.down
    ]
    known += _broken_in_themselves(observed, all_clues, observation, known)
    all_symptoms = [*observed, *checks.symptoms]
    attribution = Attribution(topology, observation, all_clues)

    def explain(slow: Sequence[Symptom], *separate: Explanation) -> list[Explanation]:
        taken = {symptom for e in separate for symptom in e.finding.symptoms}
        rest = [symptom for symptom in all_symptoms if symptom not in taken]
        findings = localize(known, rest, slow, checks.passed_runs, facts, attribution.dependencies)
        findings = [f for f in findings if f.symptoms or f.fault or f.part.component == NODE]
        findings += [BrokenPart(clue.parts[0], fault=clue) for clue in faults if not clue.down]
        explanations = attribution.explain(findings, *separate)
        others = [] if separate else list(attribution.separate(explanations))
        return explain(slow, *others) if others else explanations

    explanations = explain(())
    if facts.load > _OVERLOAD_THRESHOLD:
        # The host explains only the timeouts that no defect explains, so a cause that the evidence
        # supports does not depend on the load.
        supported = [s for e in explanations if _is_supported(e) for s in e.finding.symptoms]
        slow = [e.finding for e in explanations if not _is_supported(e)]
        explanations = explain([s for s in all_symptoms if s.timed_out and s not in supported])
        for explanation in explanations:
            if explanation.finding.part.component == HOST:
                explanation.slowest = _slowest(slow, explanation.finding.indirect)
    return explanations, facts


def _observed_symptoms(
    topology: Topology, observation: Observation, all_clues: Sequence[Clue], *, has_passed: bool
) -> list[Symptom]:
    """Return the symptoms that the observation and its clues show without any check."""
    observed = symptoms.observed(topology, observation)
    if has_passed:
        # Checks that have just passed are better evidence than one failed request.
        observed = [s for s in observed if s.down and s.kind is Kind.NOT_STARTED]
    down = {symptom.suspects[0] for symptom in observed if symptom.down}
    observed += [s for s in symptoms.of_defects(all_clues) if s.suspects[0] not in down]
    if not observed and not has_passed:
        observed += symptoms.of_changes(all_clues, observation)
    return observed


def _slowest(findings: Sequence[BrokenPart], timeouts: Sequence[Symptom]) -> BrokenPart | None:
    """Return the finding that has most of an overloaded host's timeouts, unless it has a fault."""

    def count(finding: BrokenPart) -> int:
        return sum(symptom in timeouts for symptom in finding.symptoms)

    slowest = max(findings, key=count, default=None)
    if slowest is None or slowest.fault or count(slowest) == 0:
        return None
    return slowest


def _is_supported(explanation: Explanation) -> bool:
    """Return whether more than a slow response shows that a part is broken."""
    finding = explanation.finding
    if explanation.fit >= Fit.RELATED_DEFECT:
        return True
    if any(not (symptom.timed_out or symptom.observed) for symptom in finding.direct):
        return True
    is_observed = any(symptom.observed for symptom in finding.direct)
    return is_observed and explanation.has_evidence and not messages.may_be_busy(finding)


def _anchored(observed: Sequence[Explanation], checked: Sequence[Explanation]) -> list[Explanation]:
    """Put the supported explanations of the observation first, and add the failed checks to them.

    Args:
        observed: the explanations of the observation by itself.
        checked: those of the observation and the failed checks together.
    """
    anchored: list[Explanation] = []
    remaining = list(checked)
    for anchor in (e for e in observed if e.has_evidence):
        match = next((e for e in remaining if _is_same_cause(anchor, e)), None)
        if match is None:
            # The checks have shown that it follows from another cause, unless it is confirmed.
            is_named = any(anchor.clue in e.fits for e in (*anchored, *remaining))
            anchored += [anchor] if anchor.fit >= Fit.RELATED_QUOTED and not is_named else []
            continue
        remaining = [e for e in remaining if e is not match]
        finding = anchor.finding
        if finding.symptoms:
            anchor.example = anchor.example or messages.best_symptom(finding)
        if anchor.fit < min(match.fit, Fit.RELATED_QUOTED):
            anchored.append(replace(match, example=anchor.example))
            continue
        direct = [s for s in match.finding.direct if s not in finding.symptoms]
        indirect = [s for s in match.finding.indirect if s not in finding.symptoms]
        finding.direct += direct
        finding.indirect += indirect
        anchor.parts += [p for p in match.parts if p.component != finding.part.component]
        anchored.append(anchor)
    return [*anchored, *remaining]


def _is_same_cause(anchor: Explanation, other: Explanation) -> bool:
    if anchor.clue and anchor.clue is other.clue:
        return True
    is_same_part = anchor.finding.part == other.finding.part
    return is_same_part or any(s in other.finding.direct for s in anchor.finding.direct)


def _suspect_other_changes(first: Explanation, unused: Sequence[Clue]) -> None:
    """If nothing explains the first broken part, every change to the lab is a possible cause."""
    finding = first.finding
    is_busy = finding.part.component == HOST or messages.may_be_busy(finding)
    has_own_error = any(quote.is_decisive and quote.part for quote in first.errors)
    if not (first.clue or first.is_node_down or is_busy or has_own_error):
        first.fits = {clue: Fit.RELATED_CHANGE for clue in unused if clue.loaded}


def _unused(all_clues: Sequence[Clue], explanations: Sequence[Explanation]) -> list[Clue]:
    """Return the clues that explain nothing, the weightiest first."""
    used = [clue for e in explanations for clue in (*e.fits, e.origin)]
    broken = [part for explanation in explanations for part in explanation.parts]
    broken += [p for e in explanations if e.clue for p in e.clue.parts if p.node]
    unused = [c for c in all_clues if c not in used and not overlaps(c.parts, broken)]
    return sorted(unused, key=lambda clue: -clue.weight)


def stopped_nodes(observation: Observation) -> dict[str, UnavailableNode]:
    """Return the nodes that are not running, by name."""
    return {
        node: UnavailableNode(state, observation.stopped_seconds.get(node))
        for node, state in observation.states.items()
        if state != RUNNING
    }


def _broken_in_themselves(
    observed: Sequence[Symptom],
    all_clues: Sequence[Clue],
    observation: Observation,
    known: list[BrokenPart],
) -> list[BrokenPart]:
    """Return the parts that would be down even if everything that they depend on worked."""
    defective = [part for clue in all_clues if clue.weight is Weight.DEFECT for part in clue.parts]
    findings = []
    for symptom in observed:
        part = symptom.suspects[0]
        if not symptom.down or any(part in finding.broken for finding in known):
            continue
        if symptom.kind is Kind.NOT_STARTED:
            instances = observation.instances(part)
            errors = (e for _, facts, i in instances for e in upstream_errors.crash(i, facts.time))
            is_own = not any(map(upstream_errors.classify, errors))
        else:
            is_own = symptom.kind is Kind.ABSENT and part in defective
        if is_own:
            findings.append(BrokenPart(part, down=True))
    return findings
