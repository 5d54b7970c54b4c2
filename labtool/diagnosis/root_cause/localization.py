"""Finds the fewest broken parts that explain all symptoms.

A part is a component on a node, a whole node or something cluster-wide. A symptom is a failure
with its suspect parts, and a failure is a broken part with the symptoms that it explains. Layers
order the parts from the node up to the add-ons. The steps are:

1. Stopped nodes, and parts that are down for a reason of their own, are always causes.
2. Parts that are down are causes, lowest layer first, unless they depend on a broken part.
3. If the host is overloaded, it is the cause of the timeouts that are still unexplained.
4. The remaining symptoms come from parts that run but misbehave. These are picked greedily, by the
number of symptoms that a part explains minus the number of its checks that passed.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from labtool.diagnosis.facts import parts
from labtool.diagnosis.facts.model import ADMISSION, HOST, NODE, Kind, Part
from labtool.diagnosis.facts.parts import Dependencies
from labtool.diagnosis.findings.model import Finding
from labtool.diagnosis.root_cause.model import Facts, Symptom


@dataclass(slots=True)
class BrokenPart:
    """A broken part and the symptoms that it explains.

    Attributes:
        direct: symptoms of the part itself.
        indirect: symptoms of other parts that result from it.
        down: whether the part is completely unavailable.
        blocked: parts that are down because of it, and whose symptoms pointed to it.
        fault: the finding that shows it to be broken, if no symptom is needed for that.
    """

    part: Part
    direct: list[Symptom] = field(default_factory=list)
    indirect: list[Symptom] = field(default_factory=list)
    down: bool = False
    blocked: tuple[Part, ...] = ()
    fault: Finding | None = None

    @property
    def symptoms(self) -> list[Symptom]:
        """The direct and the indirect symptoms."""
        return [*self.direct, *self.indirect]

    @property
    def is_only_slow(self) -> bool:
        """Whether nothing but timeouts shows that the part is broken."""
        symptoms = self.direct or self.indirect
        return not self.fault and all(symptom.kind is Kind.TIMEOUT for symptom in symptoms)

    @property
    def broken(self) -> list[Part]:
        """The part and the parts that it blocks."""
        return [self.part, *self.blocked]


def localize(  # noqa: PLR0913, PLR0917 - all are independent inputs
    known: Sequence[BrokenPart],
    symptoms: Sequence[Symptom],
    timeouts: Sequence[Symptom],
    passed_runs: Mapping[str, Sequence[tuple[Part, ...]]],
    facts: Facts,
    dependencies: Dependencies,
) -> list[BrokenPart]:
    """Return the fewest failures that explain all symptoms, most severe first.

    Args:
        known: the parts that are down for a reason of their own.
        symptoms: the failures.
        timeouts: those of them that an overloaded host may have caused.
        passed_runs: for each check name, the parts involved in each run of it that passed.
        facts: node states and other context.
        dependencies: the dependency graph.
    """
    # On an overloaded host, a timeout is no evidence that a part is down.
    reliable_symptoms = [s for s in symptoms if s not in timeouts]
    copies = [replace(failure, direct=[], indirect=[]) for failure in known]
    stopped = [BrokenPart(Part(NODE, node), down=True) for node in facts.stopped_nodes]
    failures = [*stopped, *sorted(copies, key=lambda failure: parts.layer(failure.part))]
    failures += _down_parts(reliable_symptoms, failures, dependencies)
    unexplained = _assign_symptoms(failures, symptoms, dependencies)
    overload_symptoms, others = _split_by_overload(unexplained, timeouts)
    if overload_symptoms:
        failures.append(BrokenPart(Part(HOST), indirect=overload_symptoms, down=True))
    return [*failures, *_misbehaving_parts(others, passed_runs)]


def _split_by_overload(
    unexplained: Sequence[Symptom], timeouts: Sequence[Symptom]
) -> tuple[list[Symptom], list[Symptom]]:
    """Return the symptoms that an overloaded host explains, and the others."""
    # A part that is too slow also fails the health checks of others, which report no error.
    slow = {s.suspects[0] for s in unexplained if s in timeouts}
    overload_symptoms, others = [], []
    for symptom in unexplained:
        has_no_error = symptom.observed and not symptom.error
        if symptom in timeouts or (has_no_error and symptom.suspects[0] in slow):
            overload_symptoms.append(symptom)
        else:
            others.append(symptom)
    return overload_symptoms, others


# --- parts that are down ---------------------------------------------------------------------


def _down_parts(
    symptoms: Sequence[Symptom], known: Sequence[BrokenPart], dependencies: Dependencies
) -> list[BrokenPart]:
    """Return further parts that are down although their dependencies work."""
    tracker = parts.Unavailability(dependencies)
    unavailable = tracker.add(part for failure in known for part in failure.broken)
    down: dict[Part, list[Symptom]] = {}
    for symptom in (s for s in symptoms if s.down):
        down.setdefault(symptom.suspects[0], []).append(symptom)
    primary_suspects = {s.suspects[0] for s in symptoms}
    failures: dict[Part, BrokenPart] = {}
    # Within a layer, take the part with more symptoms first: the other may only lack quorum.
    for part in sorted(down, key=lambda p: (parts.layer(p), -len(down[p]), p)):
        if any(needed in unavailable for needed in dependencies.needs(part)):
            continue
        lower = _underlying_part(part, down[part], primary_suspects)
        unavailable = tracker.add([lower, part])
        if existing := failures.get(lower):
            existing.blocked += (part,)
        else:
            failures[lower] = BrokenPart(lower, down=True, blocked=(part,) if part != lower else ())
    return list(failures.values())


def _underlying_part(part: Part, symptoms: Iterable[Symptom], primary_suspects: set[Part]) -> Part:
    """Return the lower-layer part that a part's symptoms point to, such as its certificates."""
    secondary_suspects = {p for symptom in symptoms for p in symptom.suspects[1:]}
    lower = [
        p
        for p in secondary_suspects & primary_suspects
        if p.node == part.node and parts.layer(p) < parts.layer(part)
    ]
    return min(lower, key=parts.layer, default=part)


@dataclass(frozen=True, slots=True)
class _Outage:
    cause: BrokenPart
    unavailable: frozenset[Part]


def _assign_symptoms(
    failures: Sequence[BrokenPart], symptoms: Iterable[Symptom], dependencies: Dependencies
) -> list[Symptom]:
    """Add each symptom to the failure that explains it, and return the unexplained ones."""
    if not failures:
        return list(symptoms)
    outages = [_Outage(f, dependencies.unavailable_parts(f.broken)) for f in failures]
    # The first failure also gets what only the failures combined explain, such as a lost quorum.
    all_broken = [part for failure in failures for part in failure.broken]
    outages.append(_Outage(failures[0], dependencies.unavailable_parts(all_broken)))
    by_part = {failure.part: failure for failure in reversed(failures)}
    unexplained: list[Symptom] = []
    for symptom in symptoms:
        if cause := by_part.get(symptom.suspects[0]) or _instance_down(symptom, failures):
            cause.direct.append(symptom)
        elif cause := _indirect_cause(symptom, outages, dependencies):
            cause.indirect.append(symptom)
        else:
            unexplained.append(symptom)
    return unexplained


def _instance_down(symptom: Symptom, failures: Sequence[BrokenPart]) -> BrokenPart | None:
    """Return the instance that is down, for a symptom of a component as a whole."""
    primary = symptom.suspects[0]
    if symptom.timed_out or primary.node:
        return None
    return next((f for f in failures if f.part.component == primary.component), None)


def _indirect_cause(
    symptom: Symptom, outages: Sequence[_Outage], dependencies: Dependencies
) -> BrokenPart | None:
    """Return the first failure that makes a dependency of any suspect unavailable."""
    required = frozenset().union(*map(dependencies.needs, symptom.suspects))
    for outage in outages:
        if required & outage.unavailable:
            return outage.cause
    # If the symptom names no node, its pods may have been on any broken node.
    if symptom.uses_objects and not any(part.node for part in symptom.suspects):
        for outage in outages:
            if outage.cause.part.component in parts.NEEDED_BY_PODS:
                return outage.cause
    return None


# --- parts that run but misbehave ------------------------------------------------------------


def _misbehaving_parts(
    symptoms: Sequence[Symptom], passed_runs: Mapping[str, Sequence[tuple[Part, ...]]]
) -> list[BrokenPart]:
    """Pick the part that explains the most symptoms, and repeat until none is left."""
    failures, unexplained = [], list(symptoms)
    while unexplained:
        suspecting: dict[Part, list[Symptom]] = {part: [] for part in _all_suspects(unexplained)}
        for symptom in unexplained:
            for part in set(symptom.suspects):
                suspecting[part].append(symptom)
        best = max(suspecting, key=lambda part: _score(part, suspecting[part], passed_runs))
        failure = BrokenPart(best)
        for symptom in suspecting[best]:
            is_direct = symptom.suspects[0].component == best.component
            (failure.direct if is_direct else failure.indirect).append(symptom)
        unexplained = [symptom for symptom in unexplained if best not in symptom.suspects]
        failures.append(failure)
    return sorted(failures, key=_sort_key)


def _sort_key(failure: BrokenPart) -> tuple[bool, int, int]:
    """Sort by layer, lowest first, except that admission comes before everything else.

    Admission acts on an object before any node sees it.
    """
    part = failure.part
    return part.component != ADMISSION, parts.layer(part), -len(failure.symptoms)


def _all_suspects(symptoms: Iterable[Symptom]) -> list[Part]:
    """Return all suspected parts, primary suspects first."""
    primary = [s.suspects[0] for s in symptoms]
    return list(dict.fromkeys([*primary, *(p for s in symptoms for p in s.suspects)]))


def _score(
    part: Part, explained: Sequence[Symptom], passed_runs: Mapping[str, Sequence[tuple[Part, ...]]]
) -> tuple[int, int, bool]:
    """Score a suspect: the symptoms it explains, minus passing runs of the same checks.

    Ties go to the part that is the primary suspect more often, then to one on a specific node.
    """
    # An ID such as `V-ETCD-HEALTH[m2]` is the check's name followed by its target.
    names = {s.id.partition("[")[0] for s in explained}
    passed = sum(part in involved for name in names for involved in passed_runs.get(name, ()))
    direct = sum(s.suspects[0] == part for s in explained)
    return len(explained) - passed, direct, bool(part.node)
