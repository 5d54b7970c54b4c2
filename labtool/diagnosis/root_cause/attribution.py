"""Picks the finding that explains each broken part, and merges the parts that share one.

A finding fits better if it concerns the part itself rather than a related one, if it cannot work
rather than being merely a change, and above all if an error of the part quotes it. Below
RELATED_DEFECT, nothing ties it to the failure: it is only a suspect, and gets no repair.

A "failure" is a broken part with its symptoms. `Attribution.explain` ranks the findings for each
failure, and then visits the failures from the best supported down. Each is either merged into an
earlier one, its "owner", or kept as a cause of its own.
"""

from __future__ import annotations

import functools
import math
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from http import HTTPStatus

from labtool.diagnosis.facts import summary, upstream_errors
from labtool.diagnosis.facts.model import (
    API,
    DNS,
    ETCD,
    EVERYTHING,
    HOST,
    KUBEADM,
    KUBELET,
    NETWORK,
    NO_RESPONSE_KINDS,
    NODE,
    PROXY,
    Kind,
    Part,
)
from labtool.diagnosis.facts.observation import Instance, NodeFacts, Observation
from labtool.diagnosis.facts.parts import NEEDED_BY_PODS, Dependencies
from labtool.diagnosis.findings.model import Finding, Weight
from labtool.diagnosis.root_cause.localization import BrokenPart
from labtool.diagnosis.root_cause.model import Repair, Symptom
from labtool.model.plan import runtimes
from labtool.model.plan.components import ELECTED
from labtool.model.plan.topology import Topology
from labtool.model.spec.networks import host_port

_MAX_ERRORS = 2
_SERVERS = {API, ETCD}
# Shorter terms, such as `true` or `443`, appear in unrelated errors.
_MIN_TERM_LENGTH = 4
_COMMON_WORDS = (
    "apiVersion", "volumeMounts", "mountPath", "hostPath", "readOnly", "kube-system",
    '"true"', '"false"', '"name"', '"kubernetes"', '"error"', '"default"',
)  # fmt: skip
_LITERAL = re.compile(r'"[a-z]+"|(?<![\w-])--[a-z]+(?![\w-])')
# This error identifies a flag by its whole name, however short or malformed that is.
_UNKNOWN_FLAG = re.compile(r"""unknown flag: --[^\s"'`\\=]*""")
_ADDRESS = re.compile(r"\w+://[^/\s\"]+|(?:[\w.-]+|\]):\d+\b|\b\d+(?:\.\d+){3}\b")


class Fit(IntEnum):
    """How well a finding explains a broken part. QUOTED means that an error contains its terms."""

    NONE = 0
    UNLIKELY = 1  # an old change, or an addition to another part
    OWN_ADDITION = 2  # a further setting, with which the part still starts
    RELATED_CHANGE = 3
    OWN_CHANGE = 4
    RELATED_DEFECT = 5
    RELATED_QUOTED = 6
    OWN_DEFECT = 7
    OWN_QUOTED = 8
    OWN_FAULT = 9


@dataclass(frozen=True, slots=True)
class Quote:
    """An error in upstream's own words.

    Attributes:
        part: the part in whose log it is, if any.
        is_decisive: whether it says why the part fails, rather than that a peer did not respond.
    """

    source: str
    text: str
    part: Part | None = None
    is_decisive: bool = False


@dataclass(slots=True)
class Explanation:
    """A failure with its evidence.

    Attributes:
        fits: the findings that fit at all, the best first.
        parts: the failure's part, and those of the failures that were merged into it.
        origin: the changed setting that produced the best finding, if that is an object's state.
        example: the symptom for the headline, if it is not the failure's most informative one.
        slowest: for an overloaded host, the failure that most of its timeouts would otherwise have.
        age: for how many seconds the part has been failing, if known.
        repair: how to undo its findings.
    """

    failure: BrokenPart
    errors: list[Quote] = field(default_factory=list)
    fits: dict[Finding, Fit] = field(default_factory=dict)
    parts: list[Part] = field(default_factory=list)
    origin: Finding | None = None
    example: Symptom | None = None
    slowest: BrokenPart | None = None
    age: float | None = None
    repair: Repair | None = None

    @property
    def finding(self) -> Finding | None:
        """The best finding."""
        return next(iter(self.fits), None)

    @property
    def fit(self) -> Fit:
        """How well the best finding fits."""
        return next(iter(self.fits.values()), Fit.NONE)

    @property
    def has_evidence(self) -> bool:
        """Whether a stopped node, a finding or an error says why the part fails."""
        is_quoted = any(quote.is_decisive for quote in self.errors)
        return self.is_node_down or self.fit >= Fit.OWN_CHANGE or is_quoted

    @property
    def is_node_down(self) -> bool:
        """Whether the failure is a node that is stopped or does not respond."""
        failure = self.failure
        return failure.part.component == NODE and failure.down and not failure.fault


def overlaps(first: Iterable[Part], second: Iterable[Part]) -> bool:
    """Return whether two groups share a part. A part without a node stands for all instances."""
    others = list(second)
    return any(_is_same_part(part, other) for part in first for other in others)


def _is_same_part(first: Part, second: Part) -> bool:
    if first.component != second.component:
        return False
    return not first.node or not second.node or first.node == second.node


def _dependencies(topology: Topology, _observation: Observation) -> Dependencies:
    return Dependencies(topology)


class Attribution:
    """Explains failures with the evidence of one observation."""

    def __init__(
        self, topology: Topology, observation: Observation, findings: Sequence[Finding]
    ) -> None:
        self._topology = topology
        self._observation = observation
        self._findings = findings
        self.dependencies = observation.cached(_dependencies, topology)
        names = [c.name for node in topology.nodes for c in topology.components(node)]
        addresses = [topology.loopback, *(node.address for node in topology.nodes)]
        self._common = {*map(_term, (*_COMMON_WORDS, *names, *addresses))}

    def explain(self, failures: Sequence[BrokenPart], *separate: Explanation) -> list[Explanation]:
        """Return one explanation for each distinct cause, the best supported first."""
        explanations = [
            *(self._explain(failure, self._findings) for failure in failures),
            *separate,
        ]
        kept: list[Explanation] = []
        for explanation in sorted(explanations, key=_precedence):
            owners = (e for e in kept if self._absorbs(e, explanation))
            owner = next(owners, None) or self._repeated(kept, explanation)
            if owner:
                _merge(owner, explanation)
            else:
                kept.append(explanation)
        position = {id(explanation): i for i, explanation in enumerate(explanations)}
        return sorted(kept, key=lambda e: (*_severity(e), position[id(e)]))

    def separate(self, explanations: Sequence[Explanation]) -> Iterator[Explanation]:
        """Explain each symptom whose own errors confirm another finding than that of its cause."""
        stated = {finding.key for e in explanations for finding in (e.finding, e.origin) if finding}
        spare = [
            finding for finding in self._findings if finding.loaded and finding.key not in stated
        ]
        if not spare:
            return
        for owner in explanations:
            findings, symptoms = spare, owner.failure.symptoms
            # A part that is down explains any missing response, and so do all changes to that part.
            if owner.failure.down:
                findings = [
                    finding
                    for finding in spare
                    if not overlaps(finding.parts, owner.failure.broken)
                ]
                symptoms = owner.failure.indirect
            for symptom in symptoms:
                if not symptom.observed:
                    continue
                failure = BrokenPart(symptom.suspects[0], [symptom], down=symptom.down)
                other = self._explain(failure, findings)
                if self._is_separate_cause(symptom, owner, other):
                    yield other

    def _is_separate_cause(self, symptom: Symptom, owner: Explanation, other: Explanation) -> bool:
        """Return whether a symptom's errors confirm the finding of `other`, and not its owner's."""
        finding = other.finding
        if not finding or other.fit < Fit.RELATED_QUOTED:
            return False
        if finding.is_state and not other.origin:
            return False  # this state can be an effect of the owner's cause
        errors = " ".join([symptom.error, *(quote.text for quote in other.errors)])
        if owner.finding and self._quotes(errors, owner.finding):
            return False
        is_vague = {symptom.kind, upstream_errors.classify(errors)} & NO_RESPONSE_KINDS
        if is_vague:
            return self._quotes(errors, finding) and not owner.failure.down
        return True

    # --- explaining one failure ------------------------------------------------------------------

    def _explain(self, failure: BrokenPart, findings: Sequence[Finding]) -> Explanation:
        explanation = Explanation(failure, parts=[failure.part])
        if explanation.is_node_down or failure.part.component == HOST:
            return explanation
        errors = list({quote.text: quote for quote in self._errors(failure)}.values())
        explanation.age = summary.failing_for(self._observation, failure.part)
        explanation.fits = self._fitting_findings(explanation, findings, errors)
        if finding := explanation.finding:
            explanation.origin = self._origin(finding, findings)
            explanation.example = self._example(failure, finding)
        explanation.errors = self._best_errors(explanation, errors)
        return explanation

    def _fitting_findings(
        self, explanation: Explanation, findings: Sequence[Finding], errors: list[Quote]
    ) -> dict[Finding, Fit]:
        """Return the findings that fit a failure at all, the best first."""
        failure = explanation.failure
        text = _relevant_text(failure, errors)
        related = self._related(failure, errors)
        ranked = []
        for finding in findings:
            quoted_terms = sum(term in text for term in self._terms(finding))
            fit = _fit(finding, explanation, related, is_quoted=quoted_terms > 0)
            if fit:
                ranked.append((fit, _tie_breakers(finding, failure, quoted_terms), finding))
        # A change to a part that the failed requests pass comes before one to another dependency.
        path = [Part(NETWORK), *{part for s in failure.symptoms for part in s.suspects}]
        changes = {f for fit, _, f in ranked if fit is Fit.RELATED_CHANGE}
        off_path = {change for change in changes if not overlaps(change.parts, path)}
        if off_path != changes:
            ranked = [(Fit.UNLIKELY if f in off_path else fit, key, f) for fit, key, f in ranked]
        ranked.sort(key=lambda item: item[:2], reverse=True)
        return {finding: fit for fit, _, finding in ranked}

    def _origin(self, finding: Finding, findings: Sequence[Finding]) -> Finding | None:
        """Return the changed setting that produced a finding, if that is an object's state."""
        if not finding.is_state:
            return None
        changes = (c for c in findings if c.weight is Weight.CHANGE and not c.is_state)
        state = " ".join((*finding.terms, finding.actual))
        return next((change for change in changes if self._quotes(state, change)), None)

    def _example(self, failure: BrokenPart, finding: Finding) -> Symptom | None:
        """Return a symptom that quotes the finding, unless the part is simply down."""
        if failure.down and not failure.is_only_slow:
            return None
        for symptom in failure.symptoms:
            if symptom.observed and not symptom.timed_out and self._quotes(symptom.error, finding):
                return symptom
        return None

    def _quotes(self, text: str, finding: Finding) -> bool:
        words = _searchable(text)
        return any(term in words for term in self._terms(finding))

    def _best_errors(self, explanation: Explanation, errors: list[Quote]) -> list[Quote]:
        """Return the error that says why the part fails, and the one that quotes its finding."""
        finding, example = explanation.finding, explanation.example
        if example:
            response = Quote("error", upstream_errors.readable(example.error), is_decisive=True)
            errors = [response, *(quote for quote in errors if quote.part)]
        quoting = [quote for quote in errors if finding and self._quotes(quote.text, finding)]
        decisive = [quote for quote in errors if quote.is_decisive]
        best = [*decisive[:1], *quoting[:1], *(quote for quote in decisive if quote.part)]
        if not best:
            best = _fallback_errors(explanation.failure, errors)
        return list(dict.fromkeys(best))[:_MAX_ERRORS]

    def _terms(self, finding: Finding) -> list[str]:
        terms = (_term(t) for t in finding.terms if sum(map(str.isalnum, t)) >= _MIN_TERM_LENGTH)
        return [term for term in terms if term not in self._common]

    def _related(self, failure: BrokenPart, errors: list[Quote]) -> list[Part]:
        """Return the other parts whose defects could make this one fail in the observed way."""
        part = failure.part
        symptoms = failure.direct or failure.indirect
        related = [suspect for symptom in symptoms for suspect in symptom.suspects]
        kinds = _failure_kinds(failure, errors)
        carries_traffic = part.component in {self._topology.pod_network, PROXY, DNS}
        has_started = kinds != {Kind.NOT_STARTED}
        if kinds & NO_RESPONSE_KINDS or (carries_traffic and has_started):
            related.append(Part(NETWORK))
        has_failed_requests = kinds - {Kind.WRONG_VALUE, Kind.NOT_STARTED}
        # The runtime uses none of the cluster's credentials.
        if has_failed_requests and part.component not in runtimes.UNITS:
            related.append(EVERYTHING)
        if Kind.REJECTED in kinds:
            related.append(Part(KUBEADM))  # these include RBAC objects
        if kinds != {Kind.WRONG_VALUE}:
            instances = [part] if part.node else self.dependencies.instances(part.component)
            for instance in instances:
                related += self.dependencies.direct_dependencies(instance)
        return related

    def _errors(self, failure: BrokenPart) -> Iterator[Quote]:
        """Yield the errors of a broken part, the most informative first."""
        instances = [i for part in failure.broken for i in self._observation.instances(part)]
        for part, facts, instance in instances:
            yield from _exit_errors(part, facts, instance)
        for symptom in failure.direct:
            if symptom.observed and symptom.error:
                has_responded = symptom.kind not in NO_RESPONSE_KINDS and not failure.down
                is_reason = has_responded or symptom.kind is Kind.NOT_STARTED
                yield Quote("error", upstream_errors.readable(symptom.error), None, is_reason)
        is_observed = any(symptom.observed for symptom in failure.direct)
        is_denied = {upstream_errors.is_forbidden(s.error) for s in failure.direct} == {True}
        for part, facts, instance in instances:
            if not instance.process:
                continue
            for line in upstream_errors.recent(instance, facts.time):
                # A connection that fails does not explain why a user has no permission.
                if is_denied and upstream_errors.classify(line) in NO_RESPONSE_KINDS:
                    continue
                is_reason = is_observed and upstream_errors.is_permanent(line)
                yield Quote(f"{part.component} on {part.node} logs", line, part, is_reason)

    # --- merging failures ------------------------------------------------------------------------

    def _absorbs(self, owner: Explanation, other: Explanation) -> bool:
        """Return whether a better supported explanation also explains another failure."""
        if other.is_node_down or owner.is_node_down:
            return False
        is_superseded = owner.finding and owner.finding.supersedes(other.failure.part.node)
        if is_superseded or _share_a_finding(owner, other):
            return True
        has_own_error = any(quote.is_decisive and quote.part for quote in other.errors)
        if has_own_error:
            return False
        symptoms = other.failure.symptoms
        if symptoms and all(self._names(owner, symptom) for symptom in symptoms):
            return True
        # A failure without evidence of its own follows from a broken part that it depends on.
        if not owner.has_evidence or other.fit > Fit.OWN_CHANGE:
            return False
        return self._follow_from(symptoms, owner)

    def _follow_from(self, symptoms: Sequence[Symptom], owner: Explanation) -> bool:
        """Return whether the test pods or suspects of the symptoms depend on a broken part."""
        if all(self._blocks_test_pods(owner, symptom) for symptom in symptoms):
            return True
        if all(symptom.kind is Kind.WRONG_VALUE for symptom in symptoms):
            return False
        suspects = [suspect for symptom in symptoms for suspect in symptom.suspects]
        needed = {part for suspect in suspects for part in self.dependencies.needs(suspect)}
        return overlaps(needed, owner.parts)

    def _repeated(self, kept: Sequence[Explanation], other: Explanation) -> Explanation | None:
        """Return an earlier explanation, if the earlier ones together name all failed checks."""
        if other.is_node_down:
            return None
        owners = [
            next((owner for owner in kept if self._names(owner, symptom)), None)
            for symptom in other.failure.symptoms
        ]
        return owners[0] if owners and all(owners) else None

    def _names(self, owner: Explanation, symptom: Symptom) -> bool:
        """Return whether a failed check names a defective file, or a port that is down."""
        if symptom.observed:
            return False
        subjects = []
        if owner.finding and owner.finding.weight > Weight.CHANGE:
            subjects += [term for term in owner.finding.terms if term.startswith("/")]
        if owner.failure.down:
            subjects += self._endpoints(owner.parts)
        text = f"{symptom.what} {symptom.error}"
        return any(subject in text for subject in subjects)

    def _endpoints(self, parts: Sequence[Part]) -> Iterator[str]:
        """Yield each address and port on which one of the parts listens."""
        for node in self._topology.nodes:
            for component in self._topology.components(node):
                if Part(component.name, node.name) in parts:
                    yield from (host_port(node.address, port.number) for port in component.ports)

    def _blocks_test_pods(self, owner: Explanation, symptom: Symptom) -> bool:
        """Return whether a broken part keeps the pods of a failed check from running."""
        component = owner.failure.part.component
        nodes = {part.node for part in owner.parts}
        if component in {*NEEDED_BY_PODS, self._topology.pod_network}:
            return symptom.uses_objects and {part.node for part in symptom.suspects} <= {*nodes, ""}
        # Without these, test pods are not created, not scheduled or not added to Services.
        unavailable = self.dependencies.unavailable_parts(owner.parts)
        if component in ELECTED and Part(component) in unavailable:
            return symptom.timed_out and not symptom.observed
        return component in {API, ETCD, PROXY} and symptom.uses_objects and symptom.timed_out


def _fit(
    finding: Finding, explanation: Explanation, related: list[Part], *, is_quoted: bool
) -> Fit:
    """Return how well a finding explains a failure."""
    failure = explanation.failure
    is_own = overlaps(finding.parts, failure.broken)
    is_slow_server = failure.is_only_slow and failure.part.component in _SERVERS
    if is_slow_server and finding.is_state and not is_own:
        return Fit.NONE  # a taint or a pending CSR makes no other part slow
    if finding is failure.fault:
        return Fit.OWN_FAULT
    if is_own:
        return _own_fit(finding, explanation, is_quoted=is_quoted)
    is_quoted_fault = is_quoted and finding.weight is Weight.FAULT
    if is_quoted_fault or overlaps(finding.parts, related):
        return _related_fit(finding, explanation, is_quoted=is_quoted)
    return Fit.NONE


def _own_fit(finding: Finding, explanation: Explanation, *, is_quoted: bool) -> Fit:
    """Return the fit of a finding that concerns the broken part itself."""
    if finding.weight is Weight.FAULT and not explanation.failure.fault:
        return Fit.OWN_FAULT
    if is_quoted:
        return Fit.OWN_QUOTED
    if _is_defect(finding):
        return Fit.OWN_DEFECT
    is_accepted = not any(s.kind is Kind.NOT_STARTED for s in explanation.failure.direct)
    fit = Fit.OWN_ADDITION if finding.is_addition and is_accepted else Fit.OWN_CHANGE
    return min(fit, _suspicion(finding, explanation))


def _related_fit(finding: Finding, explanation: Explanation, *, is_quoted: bool) -> Fit:
    """Return the fit of a finding that concerns another part."""
    if is_quoted:
        return Fit.RELATED_QUOTED
    if _is_defect(finding):
        return Fit.RELATED_DEFECT
    fit = Fit.UNLIKELY if finding.is_addition else Fit.RELATED_CHANGE
    return min(fit, _suspicion(finding, explanation))


def _is_defect(finding: Finding) -> bool:
    return finding.weight > Weight.CHANGE or finding.active


def _suspicion(finding: Finding, explanation: Explanation) -> Fit:
    """Return the best fit of a change that neither an error nor a failed request points to."""
    failure = explanation.failure
    # A filter that matched a failed request of the probes would be active.
    is_cleared = finding.parts[0].component == NETWORK and all(s.observed for s in failure.symptoms)
    if is_cleared or not finding.loaded or any(symptom.starting for symptom in failure.direct):
        return Fit.NONE
    is_recent = finding.age is None or finding.precedes(explanation.age)
    return Fit.OWN_CHANGE if is_recent else Fit.UNLIKELY


def _tie_breakers(finding: Finding, failure: BrokenPart, quoted_terms: int) -> tuple[float, ...]:
    """Return the sort key of findings that fit equally well. The highest key wins."""
    recency = -(finding.age or 0)
    if finding.weight is not Weight.CHANGE:
        return finding.weight, recency
    suspect_nodes = {part.node for symptom in failure.symptoms for part in symptom.suspects}
    return finding.weight, quoted_terms, finding.node in suspect_nodes, recency


def _failure_kinds(failure: BrokenPart, errors: list[Quote]) -> set[Kind | None]:
    """Return the ways in which a part fails. None stands for an error of no known kind."""
    if errors and errors[0].is_decisive and not upstream_errors.classify(errors[0].text):
        return {Kind.NOT_STARTED}  # it has an error of its own
    kinds = {upstream_errors.classify(quote.text) for quote in errors}
    return kinds | {symptom.kind for symptom in failure.direct}


def _relevant_text(failure: BrokenPart, errors: list[Quote]) -> str:
    """Return the text in which to look for the terms of findings."""
    # A running component logs many errors that have nothing to do with the failure.
    relevant = [
        quote.text
        for quote in errors
        if quote.is_decisive or not quote.part or upstream_errors.is_significant(quote.text)
    ]
    relevant += [symptom.error for symptom in failure.direct or failure.indirect]
    return _searchable(" ".join(map(_quotable_text, relevant)))


def _fallback_errors(failure: BrokenPart, errors: list[Quote]) -> list[Quote]:
    """Return a response and a log line, unless the failure is clear without them."""
    if failure.fault or all(symptom.kind is Kind.WRONG_VALUE for symptom in failure.symptoms):
        return []
    responses = [quote for quote in errors if not quote.part]
    logged = [quote for quote in errors if quote.part]
    if not failure.down:
        logged = [quote for quote in logged if upstream_errors.is_significant(quote.text)]
    return [*responses[:1], *logged[:1]]


def _precedence(explanation: Explanation) -> tuple[bool, int, float]:
    """Order explanations for merging. If only another part changed, the most affected one leads."""
    failure, fit = explanation.failure, explanation.fit
    fit = fit if fit > Fit.OWN_ADDITION else Fit.NONE
    extent = math.inf if failure.down or fit != Fit.RELATED_CHANGE else len(failure.symptoms)
    return not explanation.is_node_down, -fit, -extent


def _share_a_finding(owner: Explanation, other: Explanation) -> bool:
    finding = owner.finding
    if not finding:
        return False
    # One may name a changed setting, and the other the state that this setting produced.
    if other.origin is finding:
        return True
    if owner.origin and owner.origin in (other.finding, other.origin):
        return True
    is_twin = other.finding and other.finding is not finding and other.finding.key == finding.key
    if is_twin and other.failure.part.component != owner.failure.part.component:
        return True
    fit = other.fits.get(finding, Fit.NONE)
    # Its own suspects do not make a failure a cause of its own.
    if fit and owner.fit > Fit.OWN_ADDITION and other.fit <= max(fit, Fit.OWN_CHANGE):
        return True
    # A defect of the whole cluster, such as a different CA, also explains lesser defects.
    is_deeper = EVERYTHING in finding.parts and fit >= Fit.RELATED_QUOTED
    return is_deeper and other.fit < Fit.OWN_FAULT


def _exit_errors(part: Part, facts: NodeFacts, instance: Instance) -> Iterator[Quote]:
    """Yield why a component exited or, if it never started, what the kubelet says about its pod."""
    source = f"{part.component} on {part.node}"
    is_healthy = instance.health and instance.health["status"] == HTTPStatus.OK
    if is_healthy and not upstream_errors.has_crashed(instance, facts.time):
        return
    if instance.containers and instance.containers[0]["reason"] == "StartError":
        message = upstream_errors.readable(instance.containers[0]["message"])
        yield Quote("the container runtime", message, is_decisive=True)
    crash = upstream_errors.crash(instance, facts.time)
    if crash and upstream_errors.killed_by(instance):
        # Its last lines are not the reason, but a failed request may have failed its probe.
        for line in filter(upstream_errors.is_significant, crash):
            yield Quote(f"{source} logs", line, part, is_decisive=False)
        return
    for number, line in enumerate(crash):
        is_reason = upstream_errors.classify(line) not in NO_RESPONSE_KINDS
        yield Quote(f"{source} {'logs' if number else 'exits with'}", line, part, is_reason)
    if crash or instance.process or instance.unit:
        return
    if kubelet := facts.components.get(KUBELET):
        for line in upstream_errors.about_pod(kubelet, part.component, facts.time):
            yield Quote(
                f"kubelet on {part.node} logs", line, Part(KUBELET, part.node), is_decisive=True
            )


def _merge(owner: Explanation, other: Explanation) -> None:
    failure = owner.failure
    owner.parts += other.parts
    if other.failure.part.component == failure.part.component:
        failure.down |= other.failure.down
        failure.direct += other.failure.direct
    else:
        failure.indirect += other.failure.direct
    failure.indirect += other.failure.indirect
    if not owner.errors and other.fit >= Fit.RELATED_QUOTED:
        owner.errors = other.errors[:1]


def _severity(explanation: Explanation) -> tuple[bool, ...]:
    """Return the sort key for the report. Each condition that is true moves a cause down."""
    failure, fit = explanation.failure, explanation.fit
    return (
        not explanation.is_node_down,
        failure.part.component == HOST,
        not failure.symptoms,
        not (fit >= Fit.RELATED_DEFECT or failure.down),
        fit < Fit.OWN_CHANGE and not failure.down,
        # A slow response says less than a cause with evidence.
        fit < Fit.OWN_CHANGE and all(s.timed_out for s in failure.direct if s.down),
    )


def _quotable_text(error: str) -> str:
    """Reduce a timeout to its addresses: it repeats the request, but does not object to it."""
    is_timeout = upstream_errors.classify(error) is Kind.TIMEOUT
    return " ".join(_ADDRESS.findall(error)) if is_timeout else error


def _normalized(text: str) -> str:
    """Remove case and punctuation, so that `--feature-gates` matches `featureGates`."""
    pieces = re.findall(r"[a-z]+|\d+", text.lower())
    return "".join(f"<{piece}>" if piece.isdigit() else piece for piece in pieces)  # whole numbers


def _term(term: str) -> str:
    """Return what to look for. A single word keeps its quotes or dashes, since it is common."""
    if unknown := _UNKNOWN_FLAG.match(term.lower()):
        return f" {unknown[0]} "
    return f" {term.lower()} " if _LITERAL.fullmatch(term.lower()) else _normalized(term)


@functools.lru_cache(4096)  # each finding and each step looks in the same errors
def _searchable(text: str) -> str:
    """Return a text in which to look for the results of `_term`."""
    literals = _LITERAL.findall(re.sub(r"""\\*["'`]""", '"', text.lower()))
    return " ".join([_normalized(text), *literals, *_UNKNOWN_FLAG.findall(text.lower()), ""])
