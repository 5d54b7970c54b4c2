"""Turns an observation, and optionally the results of checks, into a diagnosis. Does no I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from labtool.diagnosis import repairs
from labtool.diagnosis.facts import upstream_errors
from labtool.diagnosis.facts.model import HOST, NODE, Kind
from labtool.diagnosis.facts.observation import RUNNING, Observation
from labtool.diagnosis.findings import rules
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.findings.rules import operations
from labtool.diagnosis.render.shell.script import Logins
from labtool.diagnosis.root_cause import messages, quorum_loss, symptoms
from labtool.diagnosis.root_cause.attribution import Attribution, Explanation, Fit, overlaps
from labtool.diagnosis.root_cause.localization import BrokenPart, localize
from labtool.diagnosis.root_cause.model import (
    Cause,
    CheckResults,
    Confidence,
    Diagnosis,
    Facts,
    Note,
    Symptom,
    UnavailableNode,
)
from labtool.model.plan.topology import Topology

# Load average per CPU. A healthy lab on two CPUs reaches 10 while the test pods start.
_OVERLOAD_THRESHOLD = 20.0
# These can break only the requests whose packets they match.
_PACKET_FILTERS = {"firewall-rule", "null-route", "traffic-shaping"}


def diagnose(
    topology: Topology,
    observation: Observation,
    checks: CheckResults | None = None,
    logins: Logins | None = None,
) -> Diagnosis:
    """Return the causes of everything that does not work, and notes on the other changes.

    Checks can add causes and strengthen the evidence for one. They never displace or reword a cause
    that the observation supports by itself, so that all commands name the same. `logins` says how
    a repair reaches the hosts of a user's own cluster.
    """
    all_findings = rules.find(topology, observation)
    has_passed = checks is not None and not checks.symptoms
    checks = checks or CheckResults()
    explanations, facts = _explain(
        topology, observation, all_findings, checks, has_passed=has_passed
    )
    if checks.symptoms:
        without_checks, _ = _explain(topology, observation, all_findings, CheckResults(facts=facts))
        explanations = _anchored(without_checks, explanations)
    # Additions decide neither the causes nor their order, but may be a cause's best suspects.
    for e in (e for e in explanations if e.fit is Fit.OWN_ADDITION):
        e.fits = {f: Fit.OWN_CHANGE if fit is e.fit else fit for f, fit in e.fits.items()}
    scripts: repairs.Scripts = {}
    if explanations:
        _suspect_other_changes(explanations[0], _unused(all_findings, explanations))
        scripts = repairs.attach(topology, observation, explanations, logins or {})

    unused = _unused(all_findings, explanations)
    # Twins are the same finding on several nodes. Once a cause names them, they need no note.
    for explanation in _alone_in_their_component(explanations):
        keys = _keys(explanation)
        unused = [finding for finding in unused if finding.key not in keys]
        _include_twins(explanation, all_findings)

    causes = messages.to_causes(topology, explanations, facts)
    if not has_passed:
        causes = quorum_loss.put_first(topology, observation, causes)
    notes = (*caveats(topology, observation, causes), *_notes(topology, observation, unused))
    return Diagnosis(repairs.without_repeated_scripts(causes, scripts), notes)


def caveats(topology: Topology, observation: Observation, causes: Sequence[Cause]) -> list[Note]:
    """Warn if an unconfirmed cause may be the very repair that has just ended an API outage."""
    api_uptime = symptoms.reconnecting_seconds(observation)
    if not api_uptime or all(cause.confidence is Confidence.CONFIRMED for cause in causes):
        return []
    return [messages.reconnecting(topology, api_uptime)]


def _notes(
    topology: Topology, observation: Observation, unused: Sequence[Finding]
) -> tuple[Note, ...]:
    """Describe the nodes that were not observed, and then the findings that explain nothing."""
    unobserved = [
        messages.unobserved(topology, node, reason)
        for node, reason in observation.unobserved.items()
    ]
    # A note names every node that has the same change, even if only some show its effect.
    keys = {finding.key for finding in unused if finding.is_note}
    notes = map(messages.to_note, messages.merged(c for c in unused if c.key in keys))
    return (
        *unobserved,
        *sorted(notes, key=lambda note: not (note.urgent or note.id in operations.IDS)),
    )


def _alone_in_their_component(explanations: Sequence[Explanation]) -> list[Explanation]:
    components = [explanation.failure.part.component for explanation in explanations]
    return [e for e in explanations if components.count(e.failure.part.component) == 1]


def _keys(explanation: Explanation) -> set[tuple[str, ...]]:
    return {finding.key for finding in (*explanation.fits, explanation.origin) if finding}


def _include_twins(explanation: Explanation, all_findings: Sequence[Finding]) -> None:
    """Make each finding of a cause name all nodes that have it."""
    best_by_key: dict[tuple[str, ...], Finding] = {}
    for finding in explanation.fits:
        best_by_key.setdefault(finding.key, finding)
    explanation.fits = {
        _with_twins(finding, all_findings): explanation.fits[finding]
        for finding in best_by_key.values()
    }
    if explanation.origin:
        explanation.origin = _with_twins(explanation.origin, all_findings)


def _with_twins(finding: Finding, all_findings: Sequence[Finding]) -> Finding:
    twins = [other for other in all_findings if other.key == finding.key]
    return messages.merged([finding, *twins])[0]


def is_explained(topology: Topology, observation: Observation) -> bool:
    """Return whether every failure has a confirmed cause, and no repair may lack a fact."""
    all_findings = rules.find(topology, observation)
    explanations, _ = _explain(topology, observation, all_findings, CheckResults())
    if not all(e.is_node_down or e.fit >= Fit.RELATED_QUOTED for e in explanations):
        return False
    repairs.attach(topology, observation, explanations, {})
    return all(e.repair.script for e in explanations if e.repair)


def _explain(
    topology: Topology,
    observation: Observation,
    all_findings: Sequence[Finding],
    checks: CheckResults,
    *,
    has_passed: bool = False,
) -> tuple[list[Explanation], Facts]:
    """Explain the symptoms. `has_passed` says that checks ran, and that all of them passed."""
    stopped = {**stopped_nodes(observation), **checks.facts.stopped_nodes}
    facts = replace(
        checks.facts, stopped_nodes=stopped, load=max(checks.facts.load, observation.load)
    )
    observed = _observed_symptoms(topology, observation, all_findings, has_passed=has_passed)
    faults = [finding for finding in all_findings if finding.weight is Weight.FAULT]
    known_down = [
        BrokenPart(c.parts[0], down=True, blocked=c.parts[1:], fault=c) for c in faults if c.down
    ]
    known_down += _broken_in_themselves(observed, all_findings, observation, known_down)
    search = _CauseSearch(
        symptoms=[*observed, *checks.symptoms],
        known_down=known_down,
        other_faults=[finding for finding in faults if not finding.down],
        checks=checks,
        facts=facts,
        attribution=Attribution(topology, observation, all_findings),
    )
    if facts.load > _OVERLOAD_THRESHOLD:
        return search.explain_under_load(), facts
    return search.explain(), facts


@dataclass(frozen=True)
class _CauseSearch:
    """Finds the broken parts behind the symptoms, and the finding that explains each part.

    Attributes:
        known_down: the parts that are down for a reason of their own.
        other_faults: the findings that show a part to be broken, but not down.
    """

    symptoms: list[Symptom]
    known_down: list[BrokenPart]
    other_faults: list[Finding]
    checks: CheckResults
    facts: Facts
    attribution: Attribution

    def explain(self, load_timeouts: Sequence[Symptom] = ()) -> list[Explanation]:
        """Explain all symptoms. An overloaded host may have caused `load_timeouts`."""
        explanations = self.attribution.explain(self._failures(self.symptoms, load_timeouts))
        separate = list(self.attribution.separate(explanations))
        if not separate:
            return explanations
        # Some symptoms have a cause of their own. The rest may point to other parts without them.
        explained = {symptom for e in separate for symptom in e.failure.symptoms}
        rest = [symptom for symptom in self.symptoms if symptom not in explained]
        return self.attribution.explain(self._failures(rest, load_timeouts), *separate)

    def explain_under_load(self) -> list[Explanation]:
        """Like `explain`, but blame the host for the timeouts that no defect explains.

        A cause that the evidence supports therefore does not depend on the load.
        """
        ignoring_load = self.explain()
        explained = [s for e in ignoring_load if _is_supported(e) for s in e.failure.symptoms]
        slow_parts = [e.failure for e in ignoring_load if not _is_supported(e)]
        load_timeouts = [s for s in self.symptoms if s.timed_out and s not in explained]
        explanations = self.explain(load_timeouts)
        for explanation in explanations:
            if explanation.failure.part.component == HOST:
                explanation.slowest = _slowest(slow_parts, explanation.failure.indirect)
        return explanations

    def _failures(
        self, unexplained: Sequence[Symptom], load_timeouts: Sequence[Symptom]
    ) -> list[BrokenPart]:
        candidates = localize(
            self.known_down,
            unexplained,
            load_timeouts,
            self.checks.passed_runs,
            self.facts,
            self.attribution.dependencies,
        )
        failures = [f for f in candidates if f.symptoms or f.fault or f.part.component == NODE]
        return failures + [
            BrokenPart(finding.parts[0], fault=finding) for finding in self.other_faults
        ]


def _observed_symptoms(
    topology: Topology,
    observation: Observation,
    all_findings: Sequence[Finding],
    *,
    has_passed: bool,
) -> list[Symptom]:
    """Return the symptoms that the observation and its findings show without any check."""
    observed = symptoms.observed(topology, observation)
    if has_passed:
        # Checks that have just passed are better evidence than one failed request.
        observed = [s for s in observed if s.down and s.kind is Kind.NOT_STARTED]
    down = {symptom.suspects[0] for symptom in observed if symptom.down}
    observed += [s for s in symptoms.of_defects(all_findings) if s.suspects[0] not in down]
    if not observed and not has_passed:
        observed += symptoms.of_changes(all_findings, observation)
    return observed


def _slowest(failures: Sequence[BrokenPart], timeouts: Sequence[Symptom]) -> BrokenPart | None:
    """Return the failure that has most of an overloaded host's timeouts, unless it has a fault."""

    def count(failure: BrokenPart) -> int:
        return sum(symptom in timeouts for symptom in failure.symptoms)

    slowest = max(failures, key=count, default=None)
    if slowest is None or slowest.fault or count(slowest) == 0:
        return None
    return slowest


def _is_supported(explanation: Explanation) -> bool:
    """Return whether more than a slow response shows that a part is broken."""
    failure = explanation.failure
    if explanation.fit >= Fit.RELATED_DEFECT:
        return True
    if any(not (symptom.timed_out or symptom.observed) for symptom in failure.direct):
        return True
    is_observed = any(symptom.observed for symptom in failure.direct)
    return is_observed and explanation.has_evidence and not messages.may_be_busy(failure)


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
            is_named = any(anchor.finding in e.fits for e in (*anchored, *remaining))
            if anchor.fit >= Fit.RELATED_QUOTED and not is_named:
                anchored.append(anchor)
            continue
        remaining = [e for e in remaining if e is not match]
        # Choose the headline now, so that a failed check cannot become it.
        if anchor.failure.symptoms and not anchor.example:
            anchor.example = messages.best_symptom(anchor.failure)
        is_confirmed = anchor.fit >= Fit.RELATED_QUOTED
        if match.fit > anchor.fit and not is_confirmed:
            anchored.append(replace(match, example=anchor.example))
        else:
            _add_failed_checks(anchor, match)
            anchored.append(anchor)
    return [*anchored, *remaining]


def _add_failed_checks(anchor: Explanation, checked: Explanation) -> None:
    failure = anchor.failure
    known = failure.symptoms
    failure.direct += [s for s in checked.failure.direct if s not in known]
    failure.indirect += [s for s in checked.failure.indirect if s not in known]
    anchor.parts += [p for p in checked.parts if p.component != failure.part.component]


def _is_same_cause(anchor: Explanation, other: Explanation) -> bool:
    if anchor.finding and anchor.finding is other.finding:
        return True
    is_same_part = anchor.failure.part == other.failure.part
    return is_same_part or any(s in other.failure.direct for s in anchor.failure.direct)


def _suspect_other_changes(first: Explanation, unused: Sequence[Finding]) -> None:
    """If nothing explains the first broken part, every change to the lab is a possible cause."""
    failure = first.failure
    is_busy = failure.part.component == HOST or messages.may_be_busy(failure)
    has_own_error = any(quote.is_decisive and quote.part for quote in first.errors)
    if not (first.finding or first.is_node_down or is_busy or has_own_error):
        suspects = (f for f in unused if f.loaded and f.id not in _PACKET_FILTERS)
        first.fits = dict.fromkeys(suspects, Fit.RELATED_CHANGE)


def _unused(all_findings: Sequence[Finding], explanations: Sequence[Explanation]) -> list[Finding]:
    """Return the findings that explain nothing, the weightiest first."""
    used = [finding for e in explanations for finding in (*e.fits, e.origin)]
    broken = [part for explanation in explanations for part in explanation.parts]
    broken += [p for e in explanations if e.finding for p in e.finding.parts if p.node]
    unused = [c for c in all_findings if c not in used and not overlaps(c.parts, broken)]
    return sorted(unused, key=lambda finding: -finding.weight)


def stopped_nodes(observation: Observation) -> dict[str, UnavailableNode]:
    """Return the nodes that are not running, by name."""
    return {
        node: UnavailableNode(state, observation.stopped_seconds.get(node))
        for node, state in observation.states.items()
        if state != RUNNING
    }


def _broken_in_themselves(
    observed: Sequence[Symptom],
    all_findings: Sequence[Finding],
    observation: Observation,
    known: list[BrokenPart],
) -> list[BrokenPart]:
    """Return the parts that would be down even if everything that they depend on worked."""
    defective = [
        part
        for finding in all_findings
        if finding.weight is Weight.DEFECT
        for part in finding.parts
    ]
    failures = []
    for symptom in observed:
        part = symptom.suspects[0]
        if not symptom.down or any(part in failure.broken for failure in known):
            continue
        if symptom.kind is Kind.NOT_STARTED:
            instances = observation.instances(part)
            errors = (e for _, facts, i in instances for e in upstream_errors.crash(i, facts.time))
            is_own = not any(map(upstream_errors.classify, errors))
        else:
            is_own = symptom.kind is Kind.ABSENT and part in defective
        if is_own:
            failures.append(BrokenPart(part, down=True))
    return failures
