"""Runs the checks of `labtool etcd check`, and writes the results as JSON, JUnit XML and HTML.

Each check examines the data collected from the cluster (Evidence) and yields findings: messages
with a severity level and, for a problem, advice.
"""

from __future__ import annotations

import json
import math
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from labtool import junit
from labtool.clients.etcd import advice
from labtool.clients.etcd.quorum import describe, next_step, quorum
from labtool.console import counted
from labtool.etcd import reporting
from labtool.etcd.health import problems, space
from labtool.etcd.health.checks import AUDIT, BACKUP, REHEARSAL, VOTERS, backup
from labtool.etcd.health.evidence import Evidence
from labtool.etcd.health.finding import HealthCheck, HealthFinding, Impact, Level
from labtool.verdict import Verdict

_WORST_FIRST = (Level.FAILED, Level.WARNING, Level.OK, Level.SKIPPED)
_CLASS = "labtool.etcd.check"


@dataclass(frozen=True, slots=True)
class HealthResult:
    """One check and its findings."""

    check: HealthCheck
    findings: tuple[HealthFinding, ...]

    @property
    def level(self) -> Level:
        """The level of the worst finding."""
        return min((f.level for f in self.findings), key=_WORST_FIRST.index)

    @property
    def worst(self) -> list[str]:
        """The messages of the findings at the worst level."""
        return [f.what for f in self.findings if f.level is self.level]


@dataclass(frozen=True, slots=True)
class Report:
    """The results of all checks.

    `observed` is False if etcd could not be queried. The report then does not pass, even if no
    check failed.
    """

    evidence: Evidence
    results: tuple[HealthResult, ...]
    observed: bool

    @classmethod
    def of(cls, evidence: Evidence, checks: Sequence[HealthCheck]) -> Report:
        """Run the checks."""
        state = quorum(evidence.cluster)
        results = []
        for check in checks:
            findings = tuple(check.run(evidence))
            if state.lost and check not in BACKUP:
                findings = tuple(replace(f, advice=advice.postponed(f.advice)) for f in findings)
            results.append(HealthResult(check, findings))
        observed = bool(evidence.cluster.responding) and not state.unknown
        return cls(evidence, tuple(results), observed or evidence.backup_only)

    @property
    def health(self) -> Verdict:
        """The verdict. Only an urgent warning makes the cluster degraded."""
        return Verdict.of(
            failures=any(result.level is Level.FAILED for result in self.results),
            faults=any(f.is_urgent for result in self.results for f in result.findings),
            gaps=self.gaps,
        )

    @property
    def passed(self) -> bool:
        """Whether the verdict is healthy."""
        return self.health is Verdict.HEALTHY

    @property
    def gaps(self) -> list[str]:
        """The things that the selected checks could not examine."""
        if not self.observed:
            return ["etcd could not be observed; its state is unknown"]
        is_audit = any(result.check in AUDIT for result in self.results)
        nodes = (n for n in self.evidence.machines if is_audit or n.has_member or n.has_api)
        gaps = [node.gap for node in nodes if node.error]
        gaps += [f"{m.name} cannot be observed from here" for m in self.evidence.cluster.unobserved]
        findings = (finding for result in self.results for finding in result.findings)
        gaps += [f.what for f in findings if f.level is Level.SKIPPED and f.impact]
        if not gaps and all(result.level is Level.SKIPPED for result in self.results):
            gaps.append("every check was skipped")
        return list(dict.fromkeys(gaps))

    @property
    def summary(self) -> str:
        """The verdict and the totals, in one line."""
        counts = Counter(r.level for r in self.results)
        totals = ", ".join(f"{counts[level]} {level}" for level in _WORST_FIRST if counts[level])
        incomplete = sum(any(f.level is Level.SKIPPED for f in r.findings) for r in self.results)
        partly = incomplete - counts[Level.SKIPPED]
        return self.health.summary(totals + (f"; {partly} partly skipped" if partly else ""))

    @property
    def problems(self) -> list[HealthFinding]:
        """The failures and warnings, most urgent first. A lost quorum replaces its symptoms."""
        cluster = self.evidence.cluster
        findings = [finding for result in self.results for finding in result.findings]
        if self.evidence.backup_only or not quorum(cluster).lost:
            return problems.by_urgency(findings)
        loss = HealthFinding(
            Level.FAILED,
            "\n".join(line.strip() for line in describe(cluster, advise=False)),
            advice=next_step(cluster),
            check=VOTERS.id,
            source=VOTERS.source,
            impact=Impact.OUTAGE,
        )
        return [loss, *problems.by_urgency(f for f in findings if not f.is_symptom)]

    @property
    def alert(self) -> str:
        """A summary of urgent problems and upgrade blockers; empty if there are none."""
        urgent = sum(problem.is_urgent for problem in self.problems)
        blocked = any(p.impact is Impact.UPGRADE and p.level is Level.FAILED for p in self.problems)
        outage = f"Urgent: {counted(urgent, 'problem')} can cause an outage or lose data"
        upgrade = "The upgrade is blocked" if blocked else self.undecided
        return ". ".join(filter(None, [outage if urgent else "", upgrade]))

    @property
    def undecided(self) -> str:
        """Why an upgrade cannot be approved even without a blocker; empty if it can."""
        for result in self.results:
            if any(
                f.impact is Impact.UPGRADE and f.level is Level.SKIPPED for f in result.findings
            ):
                return f"The upgrade may be blocked: {result.check.name} is incomplete"
        return ""

    @property
    def sections(self) -> dict[str, tuple[str, list[str]]]:
        """The title and the lines of each optional part of the report, by its JSON key."""
        path = self.evidence.upgrade
        upgrade = [f for r in self.results if r.check.impact is Impact.UPGRADE for f in r.findings]
        rehearsed = [f.what for f in upgrade if f.check == REHEARSAL and f.level is Level.OK]
        unseen = dict.fromkeys(f.what for f in upgrade if f.level is Level.SKIPPED)
        of_backup = [f for r in self.results if r.check in BACKUP for f in r.findings]
        verified = [f.what for f in of_backup if f.level is Level.OK]
        untested = [f.what for f in of_backup if f.level is Level.SKIPPED]
        sections = {
            "space": ("What fills the database", [*space.lines(self.evidence)]),
            "upgrade_steps": ("Upgrade steps", [*path.steps()] if path.releases else []),
            "upgrade_drill": ("What passed in the upgrade drill", rehearsed),
            "upgrade_not_seen": ("What the upgrade check could not see", [*unseen]),
            "backup_verified": ("What passed in the backup check", verified),
            "backup_not_tested": ("What the backup check could not test", untested),
            "rebuild_needs": (
                "What a rebuild needs beside the backup",
                [*backup.rebuild_files(self.evidence)],
            ),
        }
        return {key: section for key, section in sections.items() if section[1]}

    def as_dict(self) -> dict[str, Any]:
        """Return plain data for JSON."""
        data = self.evidence.contents
        seconds = space.seconds_to_quota(self.evidence)
        return {
            "target": self.evidence.target.name,
            "health": self.health,
            "passed": self.passed,
            "not_observed": self.gaps,
            "observed": self.observed,
            "findings": [
                f.as_dict() | {"name": r.check.name} for r in self.results for f in r.findings
            ],
            "alert": self.alert,
            "database": asdict(data) if data else None,
            "seconds_to_quota": None if seconds == math.inf else seconds,
            **{key: lines for key, (_, lines) in self.sections.items()},
        }

    def write(
        self, directory: Path, data: object = None, more: Sequence[junit.Case] = (), **values: Any
    ) -> tuple[Path, ...]:
        """Write the report files. A drill supplies the JSON, more cases and template variables."""
        connection = junit.Case(_CLASS, "connection", "; ".join(self.gaps))
        more = [*more, junit.Case(_CLASS, "upgrade", self.undecided)] if self.undecided else more
        cases = [connection, *map(_case, self.results), *more]
        title = f"labtool etcd check {self.evidence.target.name}"
        files = {
            "check.json": json.dumps(data or self.as_dict(), indent=2) + "\n",
            "check.xml": junit.render(junit.suite(title, cases)),
            "check.html": reporting.html(
                "health/check.html.j2", report=self, levels=_WORST_FIRST, **values
            ),
        }
        return reporting.write(directory, files)


def _case(result: HealthResult) -> junit.Case:
    summary = "; ".join(result.worst)
    lines = (f"{f.level}: {f.what}{f.advice and f'; next: {f.advice}'}" for f in result.findings)
    is_urgent = any(finding.is_urgent for finding in result.findings)
    return junit.Case(
        _CLASS,
        f"{result.check.id}: {result.check.title}",
        failure=summary if result.level is Level.FAILED or is_urgent else "",
        skipped=summary if result.level is Level.SKIPPED else "",
        detail="\n".join(lines),
    )
