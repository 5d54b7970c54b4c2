"""The fewest broken parts that explain all symptoms.

First what is certain: machines that are off. Then parts that don't serve, from the ground up: one
that needs another broken part is no cause of its own. What is left is about parts that serve, but
not as they should: of these, the one that explains most is taken again and again, less what speaks
for it, since checks of it hold. Answers that came too late are an overloaded host's own fault,
unless they follow from what is certain.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from labtool.verify.causes import parts
from labtool.verify.causes.model import Facts, Part, Symptom
from labtool.verify.causes.parts import Dependencies

# Processes that wait for each core: while verify's pods start, a sound lab on two has up to ten.
BUSY = 20.0


@dataclass(slots=True)
class Finding:
    """A broken part, and what it explains.

    Attributes:
        direct: the symptoms that are about it.
        follow: the others that come from it.
        down: whether it doesn't serve at all.
        stops: the part that it keeps from serving, where that showed it.
    """

    part: Part
    direct: list[Symptom] = field(default_factory=list)
    follow: list[Symptom] = field(default_factory=list)
    down: bool = False
    stops: tuple[Part, ...] = ()

    @property
    def broken(self) -> list[Part]:
        """Itself and what it stops."""
        return [self.part, *self.stops]


def explain(
    symptoms: Sequence[Symptom],
    cleared: Mapping[str, Sequence[tuple[Part, ...]]],
    facts: Facts,
    needs: Dependencies,
) -> list[Finding]:
    """The fewest findings that explain all symptoms, the gravest first.

    Args:
        symptoms: what doesn't hold.
        cleared: by the name of a check, the parts that each row of it is about that holds.
        facts: what is known besides.
        needs: what needs what.
    """
    late = [s for s in symptoms if s.late] if facts.load > BUSY else []
    certain = [s for s in symptoms if s not in late]
    off = [Finding(Part(parts.MACHINE, node), down=True) for node in facts.machines]
    found = [*off, *_not_serving(certain, [f.part for f in off], needs)]
    left = _share(found, symptoms, needs)
    if busy := [s for s in left if s in late]:
        found.append(Finding(Part(parts.HOST), follow=busy, down=True))
    return [*found, *_wrong([s for s in left if s not in busy], cleared)]


# --- parts that don't serve ------------------------------------------------------------------


def _not_serving(
    symptoms: Sequence[Symptom], broken: list[Part], needs: Dependencies
) -> list[Finding]:
    """The parts that are down though all that they need works."""
    shown = Counter(s.suspects[0] for s in symptoms if s.down)
    about = {s.suspects[0] for s in symptoms}
    found: list[Finding] = []
    # Of two members of one kind, the one that shows it more: the other may only miss a quorum.
    for part in sorted(shown, key=lambda p: (parts.layer(p), -shown[p], p)):
        lost = needs.all_lost(broken)
        if part in lost or not needs.needs(part).isdisjoint(lost):
            continue
        lower = _below(part, symptoms, about)
        broken += [lower, part]
        if known := next((f for f in found if f.part == lower), None):
            known.stops += (part,)
        else:
            found.append(Finding(lower, down=True, stops=(part,) if part != lower else ()))
    return found


def _below(part: Part, symptoms: Iterable[Symptom], about: set[Part]) -> Part:
    """What keeps a part from serving, where it says so: its certificates, say."""
    said = {p for s in symptoms if s.down and s.suspects[0] == part for p in s.suspects[1:]}
    lower = [p for p in said & about if p.node == part.node and parts.layer(p) < parts.layer(part)]
    return min(lower, key=parts.layer, default=part)


def _share(
    found: Sequence[Finding], symptoms: Iterable[Symptom], needs: Dependencies
) -> list[Symptom]:
    """Give each symptom to the finding that explains it; return those that none does."""
    left: list[Symptom] = []
    lost = {id(f): needs.all_lost(f.broken) for f in found}
    together = needs.all_lost([part for f in found for part in f.broken])
    for symptom in symptoms:
        about = symptom.suspects[0]
        owner = next((f for f in found if f.part == about), None)
        # What is said of a component as a whole is about the one that is down.
        if owner is None and not symptom.late:
            owner = next((f for f in found if Part(f.part.component) == about), None)
        if owner:
            owner.direct.append(symptom)
            continue
        wanted = frozenset().union(*map(needs.needs, symptom.suspects))
        owner = next((f for f in found if not wanted.isdisjoint(lost[id(f)])), None)
        if owner is None and not wanted.isdisjoint(together):
            owner = found[0]  # no one of them alone, but all
        # Where no node is named, any of them may have been in the way.
        if owner is None and symptom.acts and not any(p.node for p in symptom.suspects):
            owner = next((f for f in found if f.part.component in parts.CARRIES_PODS), None)
        (owner.follow if owner else left).append(symptom)
    return left


# --- parts that serve in a wrong way ---------------------------------------------------------


def _wrong(
    symptoms: Sequence[Symptom], cleared: Mapping[str, Sequence[tuple[Part, ...]]]
) -> list[Finding]:
    """The part that explains most, again and again until nothing is left."""
    found, left = [], list(symptoms)
    while left:
        best = max(_suspected(left), key=lambda part: _weight(part, left, cleared))
        finding = Finding(best)
        for symptom in [s for s in left if best in s.suspects]:
            (finding.direct if _is_about(symptom, best) else finding.follow).append(symptom)
            left.remove(symptom)
        found.append(finding)
    return sorted(found, key=_order)


def _order(finding: Finding) -> tuple[bool, int, int]:
    """The lowest layer first. Admission precedes all, as it acts before any node sees an object."""
    part = finding.part
    return (
        part.component != parts.ADMISSION,
        parts.layer(part),
        -len(finding.direct + finding.follow),
    )


def _suspected(symptoms: Iterable[Symptom]) -> list[Part]:
    """Every part that may be it; one that a symptom is about comes before the others."""
    first = [s.suspects[0] for s in symptoms]
    return list(dict.fromkeys([*first, *(p for s in symptoms for p in s.suspects)]))


def _weight(
    part: Part, symptoms: Sequence[Symptom], cleared: Mapping[str, Sequence[tuple[Part, ...]]]
) -> tuple[int, int, bool]:
    """How much speaks for a part: what it explains, less the rows of the same checks that hold."""
    explained = [s for s in symptoms if part in s.suspects]
    names = {s.id.partition("[")[0] for s in explained}
    against = sum(part in about for name in names for about in cleared.get(name, ()))
    direct = sum(s.suspects[0] == part for s in explained)
    return len(explained) - against, direct, bool(part.node)


def _is_about(symptom: Symptom, part: Part) -> bool:
    return symptom.suspects[0].component == part.component
