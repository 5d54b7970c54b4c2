"""Rules about the lines of the Corefile that give wrong answers, or forward to dead servers."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from labtool.console import summarize
from labtool.diagnosis.facts import corefile, service_work
from labtool.diagnosis.facts.corefile import Directive
from labtool.diagnosis.facts.corrections import Lines
from labtool.diagnosis.facts.flows import is_within
from labtool.diagnosis.facts.model import DNS, Part
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.facts.service_work import WrongAnswer
from labtool.diagnosis.findings.model import Finding, Weight, about_object
from labtool.model import Json
from labtool.model.plan.topology import Topology

_RECENT_SECONDS = 24 * 3600
_MAX_QUOTE = 200
_CONFIG_MAP = "configmap/kube-system/coredns"


def findings(topology: Topology, observation: Observation) -> Iterator[Finding]:
    """Yield a fault for each such line, or a warning if its effect may be intended."""
    facts = observation.api and observation.api.services
    if not facts:
        return
    by_rule: dict[Directive, list[WrongAnswer]] = {}
    for wrong in service_work.wrong_answers(topology, observation):
        if wrong.rules:
            by_rule.setdefault(wrong.rules[0], []).append(wrong)
    for rule, answers in by_rule.items():
        yield _override(topology, facts, rule, answers)
    yield from _dead_forwards(topology, observation, facts)


def _fault(topology: Topology, facts: Json, id_: str, rule: Directive, what: str) -> Finding:
    return about_object(
        topology,
        _CONFIG_MAP,
        id_,
        Weight.FAULT,
        what,
        (Part(DNS),),
        age=facts["corefile_age"],
        field="data.Corefile",
        actual=" ".join(rule.tokens)[:_MAX_QUOTE],
    )


def _quote(rule: Directive) -> str:
    text = " ".join(rule.tokens)[:_MAX_QUOTE]
    return f"line {rule.line} of the Corefile in configmap kube-system/coredns has `{text}`"


def _is_recent(facts: Json) -> bool:
    return facts["corefile_age"] is not None and facts["corefile_age"] < _RECENT_SECONDS


def _override(
    topology: Topology, facts: Json, rule: Directive, answers: list[WrongAnswer]
) -> Finding:
    unintended = [wrong for wrong in answers if not _may_be_intended(topology, facts, wrong)]
    example = (unintended or answers)[0]
    what = f"CoreDNS {example.description}, because {_quote(rule)}"
    if corefile.lacks_fallthrough(rule, example.name):
        what += " without `fallthrough`"
    elif rule.name == "kubernetes":
        what += f" without the zone {topology.domain}"
    details = [f"Pods with this answer: {summarize(sorted({wrong.pod for wrong in answers}))}."]
    if others := sorted({wrong.name for wrong in answers} - {example.name}):
        details.append(f"It also affects {summarize(others)}.")
    finding = replace(
        _fault(topology, facts, "dns-wrong-answer", rule, what),
        details=tuple(details),
        terms=(example.error, example.name),
        correction=_correction(topology, facts["corefile"], example),
    )
    return finding if unintended else finding.as_warning()


def _correction(topology: Topology, text: str, wrong: WrongAnswer) -> Lines | None:
    """Correct the directive, if it cannot be meant to block or redirect a name."""
    rule = wrong.rules[0]
    stripped = (line.strip() for line in text.split("\n")[rule.line - 1 : rule.last_line])
    lines = tuple(line for line in stripped if line and not line.startswith("#"))
    if corefile.lacks_fallthrough(rule, wrong.name) and lines[-1] == "}":
        # CoreDNS rejects an entry of `hosts` that follows an option.
        return Lines((), ("fallthrough",), after=lines[-2])
    if rule.name == "kubernetes":
        with_zone = lines[0].replace("kubernetes", f"kubernetes {topology.domain}", 1)
        return Lines(lines[:1], (with_zone,))
    is_hosts_entry = [name.rstrip(".") for name in rule.arguments] == [wrong.name]
    return Lines(lines, ()) if is_hosts_entry and not rule.children else None


def _may_be_intended(topology: Topology, facts: Json, wrong: WrongAnswer) -> bool:
    """Return whether a Service is hidden with an option for that, or redirected to a server."""
    rule, service = wrong.rules[0], wrong.service
    if rule.name in corefile.FILTERS:
        return True
    if not wrong.addresses:
        return False
    if rule.name == "rewrite" and service["address"] != topology.api_service_address:
        return True
    served = {other["address"] for other in facts["sample"]}
    # Only a ClusterIP that no Service has is certain to be wrong.
    return not any(is_within(a, topology.service_cidr) for a in wrong.addresses if a not in served)


def _dead_forwards(topology: Topology, observation: Observation, facts: Json) -> Iterator[Finding]:
    pods = {name: pod for node in observation.nodes.values() for name, pod in node.dns_pods.items()}
    for server in corefile.parse(facts["corefile"]):
        for forward in server.named("forward"):
            upstreams = set(corefile.upstreams(forward))
            failing = [
                name for name, pod in pods.items() if upstreams <= {*pod["failing_upstreams"]}
            ]
            if not (upstreams and failing):
                continue
            zone = server.name if forward.arguments[0] == "." else forward.arguments[0]
            zone = zone.partition(":")[0]
            names = "outside the cluster" if zone == "." else f"in {zone}"
            what = (
                f"CoreDNS cannot resolve names {names}: {_quote(forward)}, "
                f"and no server there responds to {summarize(failing)}"
            )
            finding = _fault(topology, facts, "dns-upstream-down", forward, what)
            finding = replace(finding, terms=(*sorted(upstreams),))
            # A cluster without internet access may never have had a working upstream server.
            yield finding if _is_recent(facts) else finding.as_warning()
