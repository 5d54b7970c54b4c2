"""Describes a guarantee that etcd violated in a drill, and the published bug that it resembles."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any

from labtool.etcd import known_bugs


class Guarantee(StrEnum):
    """The guarantees of https://etcd.io/docs/v3.6/learning/api_guarantees/ that a drill checks."""

    WATCH_ORDER = "watch events are ordered and unique"
    WATCH_COMPLETE = "a watch skips no event"
    WATCH_ATOMIC = "a watch delivers each revision in one response"
    WATCH_START = "a watch starts at the requested revision"
    WATCH_PROGRESS = "a progress notification follows the events that it covers"
    WATCH_CONTENT = "watch events match the writes"
    READS = "reads and transactions agree with the revisions"
    REJECTION = "a rejected transaction changes nothing"
    LEASES = "a key lives as long as its lease"

    @property
    def of_watch(self) -> bool:
        """Whether the guarantee is about watches."""
        return self.name.startswith("WATCH_")


@dataclass(frozen=True, slots=True)
class Violation:
    """A violated guarantee.

    Attributes:
        evidence: the few requests and responses that demonstrate it.
        issue: the number of the published bug that has this symptom in these circumstances.
        count: how often the drill saw it.
    """

    guarantee: Guarantee
    what: str
    evidence: tuple[str, ...]
    issue: int | None = None
    count: int = 1

    @property
    def bug(self) -> known_bugs.Bug | None:
        """The published bug that is the likely cause."""
        return known_bugs.by_number(self.issue) if self.issue else None

    def details(self, versions: Sequence[str]) -> list[str]:
        """Return the evidence and the likely cause, for members that ran these etcd versions."""
        lines = [*self.evidence]
        if self.count > 1:
            lines.append(f"seen {self.count} times")
        if bug := self.bug:
            lines.append(f"likely cause: {bug}, fixed in {', '.join(bug.fixed)} ({bug.url})")
            if versions and not any(map(bug.affects, versions)):
                lines.append(
                    f"etcd {' and '.join(versions)} should not have this bug, so this may be a "
                    "regression or another bug with the same symptom"
                )
        return lines

    def as_dict(self) -> dict[str, Any]:
        """Return plain data for JSON."""
        bug = self.bug
        return {
            "guarantee": self.guarantee.value,
            "what": self.what,
            "evidence": list(self.evidence),
            "count": self.count,
            "likely_cause": bug and {"issue": bug.number, "url": bug.url, "fixed": list(bug.fixed)},
        }


def condense(violations: Iterable[Violation]) -> tuple[Violation, ...]:
    """Keep the violation with the shortest evidence for each guarantee and cause.

    Those without a known cause come first.
    """
    groups: defaultdict[tuple[int, Guarantee], list[Violation]] = defaultdict(list)
    for violation in violations:
        groups[violation.issue or 0, violation.guarantee].append(violation)
    return tuple(
        replace(min(group, key=lambda v: len(v.evidence)), count=len(group))
        for _, group in sorted(groups.items())
    )
