"""The results of `labtool etcd drill`: each fault's effect on clients, and the overall verdict.

A drill injects faults into etcd while clients read and write, then checks that their recorded
operations (the history) are consistent.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from labtool.etcd.drill.checkers.consistency import Consistency
from labtool.etcd.drill.checkers.history import Operation
from labtool.etcd.drill.checkers.linearizability import Verdict
from labtool.etcd.drill.checkers.violations import Guarantee, Violation
from labtool.etcd.drill.failover import FAULT_TOLERANT_SIZE
from labtool.etcd.drill.settings.deployment import Deployment
from labtool.etcd.drill.settings.seed import Seed
from labtool.etcd.drill.timing import Timing
from labtool.etcd.drill.workloads.leadership import LeaderTerm
from labtool.etcd.drill.workloads.ledger import DataLossError
from labtool.etcd.known_bugs import Bug, UnsafeFlag

# A headline counts the faults if there are more.
_MAX_NAMES = 5
_PROCEDURES = {"X2": "restart", "X7": "restart_all", "X10": "replace", "X9": "defragment"}


@dataclass(frozen=True, slots=True)
class ClientStats:
    """The statistics of one kind of client during a fault. Times are in seconds.

    Attributes:
        without_writes: the longest time without an acknowledged write.
        slowest: the highest latency of a completed request.
        unknown: the number of requests that got no response.
        write_p99: the p99 latency of acknowledged writes; None if there were none.
    """

    without_writes: float
    slowest: float
    unknown: int
    write_p99: float | None = None


@dataclass(frozen=True, slots=True)
class RoundTrip:
    """The requested round-trip time between two sites, and the median measured under load."""

    between: tuple[str, str]
    requested_ms: float
    measured_ms: float

    @property
    def accurate(self) -> bool:
        """Whether the two are within 10%, or within the 1 ms that user-space timers achieve."""
        return abs(self.measured_ms - self.requested_ms) <= max(self.requested_ms / 10, 1)


@dataclass(frozen=True, slots=True)
class FaultResult:
    """The result of one fault, from its injection until all members were ready again.

    Attributes:
        fault, name: the fault's ID and name, such as X2 and kill-leader.
        start, end: time.monotonic() values.
        without_leader: seconds during which no majority had a leader.
        seen: statistics by kind of client (`etcd` or `API`).
        error: why the fault failed; empty if it passed.
        limits: the longest outage allowed, by kind of client; empty if there is no limit.
        site: the simulated site, such as a data center, that the fault took down; empty if none.
        recovered: whether the cluster was healthy again afterwards.
        probes, tests_durability: as in Fault.
        data_loss: what the fault lost, if anything.
        no_effect: why the fault did not take effect; empty if it did.
        downtime: the seconds from reverting the fault until all members were ready. For X9, it is
            the longest defragmentation of a member. For X10, it starts with the empty member.
    """

    fault: str
    title: str
    start: float
    end: float
    without_leader: float
    seen: Mapping[str, ClientStats]
    error: str = ""
    elections: int = 0
    limits: Mapping[str, float] = field(default_factory=dict)
    site: str = ""
    recovered: bool = True
    probes: tuple[Guarantee, ...] = ()
    tests_durability: bool = False
    data_loss: DataLossError | None = None
    no_effect: str = ""
    downtime: float | None = None
    name: str = field(kw_only=True)

    @property
    def label(self) -> str:
        """The fault as tables and messages show it."""
        return f"{self.name} {self.site}".strip()

    @property
    def seconds(self) -> float:
        """The duration of the fault, including recovery."""
        return self.end - self.start

    def as_dict(self) -> dict[str, Any]:
        """Return plain data for JSON."""
        names = ("fault", "name", "title", "seconds", "without_leader", "error", "no_effect")
        return {
            **{name: getattr(self, name) for name in (*names, "downtime", "elections", "site")},
            "limit": self.limits.get("etcd"),
            "limits": dict(self.limits),
            "seen": {client_kind: asdict(stats) for client_kind, stats in self.seen.items()},
        }


@dataclass(frozen=True, slots=True)
class DrillResult:
    """The complete result of a drill.

    Attributes:
        name: the name of the lab or cluster.
        began, ended: time.monotonic() values.
        windows: the result of each fault, in the order of injection.
        consistency: the result of checking the history for consistency.
        same_data: whether all members had the same hash when the clients stopped; None if unknown.
        violations: the guarantees that watches and the extended load found to be violated.
        histories: the clients' operations, by kind of client.
        reigns: the periods during which each member, by name, was the leader.
        deployment: the etcd settings that the drill ran with.
        baseline: client statistics before the first fault.
        unforced_elections: the number of leaders elected during the baseline.
        versions: the etcd versions that the members reported.
        extended_load: how much the extended load recorded, by kind; empty if it did not run.
        seed: the user's snapshot that the members were restored from; None if they started empty.
        not_recovered: why Kubernetes did not recover after etcd had; empty if it did.
        not_compared: the settings to compare with, if their drill could not run.
    """

    name: str
    began: float
    ended: float
    windows: tuple[FaultResult, ...]
    consistency: Consistency
    same_data: bool | None
    violations: tuple[Violation, ...]
    histories: Mapping[str, Sequence[Operation]]
    reigns: tuple[LeaderTerm, ...]
    members: int = FAULT_TOLERANT_SIZE
    timing: Timing = field(default_factory=Timing)
    deployment: Deployment = field(default_factory=Deployment)
    baseline: Mapping[str, ClientStats] = field(default_factory=dict)
    baseline_seconds: float = 0.0
    unforced_elections: int = 0
    round_trips: tuple[RoundTrip, ...] = ()
    versions: tuple[str, ...] = ()
    unsafe_flags: tuple[UnsafeFlag, ...] = ()
    extended_load: Mapping[str, int] = field(default_factory=dict)
    seed: Seed | None = None
    not_run: tuple[str, ...] = ()  # the faults that were skipped, or followed an early stop
    not_recovered: str = ""
    not_compared: str = ""

    @property
    def measured(self) -> list[FaultResult]:
        """The faults that took effect, and from which the cluster recovered."""
        return [w for w in self.windows if w.recovered and not w.no_effect]

    @property
    def backup_problems(self) -> tuple[str, ...]:
        """The reasons not to rely on the user's snapshot."""
        return self.seed.problems if self.seed else ()

    @property
    def runbook(self) -> dict[str, float]:
        """The seconds that each procedure took, if the drill ran it. The keys are for JSON."""
        seconds = {"restore": self.seed.seconds} if self.seed else {}
        for window in self.measured:
            key = _PROCEDURES.get(window.fault)
            if key and window.downtime:
                seconds[key] = max(window.downtime, seconds.get(key, 0))
        return seconds

    @property
    def watch_problems(self) -> list[str]:
        """The problems with watches, such as wrong or missing events."""
        return [v.what for v in self.violations if v.guarantee.of_watch]

    @property
    def known_bugs(self) -> list[Bug]:
        """The published bugs that are the likely cause of a violation."""
        return list(dict.fromkeys(v.bug for v in self.violations if v.bug))

    @property
    def unexplained(self) -> tuple[Violation, ...]:
        """The violations that match no published bug."""
        return tuple(v for v in self.violations if not v.bug)

    @property
    def only_known_bugs(self) -> bool:
        """Whether the drill failed, and published bugs explain every failure."""
        otherwise = replace(self, violations=self.unexplained).verdict
        return bool(self.known_bugs) and otherwise is not Verdict.NO

    @property
    def data_problem(self) -> str:
        """Why the members were not shown to agree at the very end, which is after X22."""
        diverged = any(v.guarantee is Guarantee.REJECTION and v.bug for v in self.violations)
        if diverged or self.same_data is False:
            return "the members have different data"
        return "" if self.same_data else "the members' data could not be compared"

    @property
    def data_loss(self) -> DataLossError | None:
        """The data loss that ended the drill, or None."""
        return next((w.data_loss for w in self.windows if w.data_loss), None)

    @property
    def durability_tested(self) -> bool:
        """Whether a fault discarded the data that members had not synced."""
        return bool(self.data_loss) or any(w.tests_durability for w in self.measured)

    @property
    def caveats(self) -> list[str]:
        """The sentences that qualify the headline."""
        caveats = list(self.backup_problems)
        if not self.durability_tested:
            caveats.append(
                "Durability was not tested: no fault discarded the unsynced data of all members"
            )
        caveats += [f"etcd ran with {flag}: {flag.risk}" for flag in self.unsafe_flags]
        caveats += [f"{w.fault} had no effect: {w.no_effect}" for w in self.windows if w.no_effect]
        if self.not_run:
            caveats.append(f"Faults that did not run: {', '.join(self.not_run)}")
        if self.seed:
            caveats += self.seed.changes
        return caveats

    def outcome(self, window: FaultResult) -> str:
        """Return a fault's result, including the violations that it is designed to find."""
        probed = [v for v in self.violations if v.guarantee in window.probes]
        if window.error or not all(v.bug for v in probed):
            return "failed"
        if probed:
            return "known bug"
        return "no effect" if window.no_effect else "passed"

    @property
    def headline(self) -> str:
        """A one-sentence summary of the verdict."""
        return self._headline(_list_names)

    def _headline(self, list_faults: Callable[[Sequence[FaultResult]], str]) -> str:
        if self.data_loss:
            return "Failed: etcd lost data"
        if self.consistency.verdict is Verdict.NO or self.unexplained:
            return "Failed: clients saw inconsistent data"
        parts = []
        if bugs := self.known_bugs:
            noun = "a known bug" if len(bugs) == 1 else f"{len(bugs)} known bugs"
            parts.append(f"found {noun} of etcd itself ({', '.join(map(str, bugs))})")
        if survival := self._survival():
            parts.append(survival)
        other_faults = [w for w in self.windows if not w.site or w.no_effect]
        for verb, outcome in (
            ("fails", "failed"),
            ("passes", "passed"),
            ("did not test", "no effect"),
        ):
            if matching := [w for w in other_faults if self.outcome(w) == outcome]:
                parts.append(f"{verb} {list_faults(matching)}")
        sentence = "; ".join([*parts, *self._other_problems()])
        return sentence[:1].upper() + sentence[1:]

    def _other_problems(self) -> list[str]:
        """Return the problems that belong to no single fault."""
        problems = {
            self.data_problem: not self.same_data,
            "the linearizability check timed out": self.consistency.verdict is Verdict.UNKNOWN,
            "Kubernetes did not recover": self.not_recovered,
            f"the comparison with {self.not_compared} could not run": self.not_compared,
        }
        return [problem for problem, applies in problems.items() if applies]

    def _survival(self) -> str:
        """Describe which losses of a site or member the cluster survives, if that is known."""
        sites = {fault.site for fault in self.measured if fault.site}
        fatal_sites = {fault.site for fault in self.windows if fault.site and fault.error}
        survived = " or ".join(sorted(sites - fatal_sites))
        lost = " or ".join(sorted(fatal_sites))
        if survived and lost:
            return f"survives the loss of {survived}, not {lost}"
        if survived:
            return f"survives the loss of {survived}"
        if lost:
            return f"does not survive the loss of {lost}"
        if self.members < FAULT_TOLERANT_SIZE:
            return "does not survive the loss of a member"
        return ""

    @property
    def verdict(self) -> Verdict:
        """NO if anything failed, else UNKNOWN if the drill is incomplete, else the history's."""
        has_error = self.not_recovered or any(w.error for w in self.windows)
        if has_error or self.violations or not self.same_data:
            return Verdict.NO
        is_incomplete = self.not_compared or (self.windows and not self.measured)
        if is_incomplete and self.consistency.verdict is Verdict.YES:
            return Verdict.UNKNOWN
        return self.consistency.verdict

    @property
    def verdict_text(self) -> str:
        """The verdict for reports: "failed" if something other than the history is wrong."""
        other_failure = self.verdict is Verdict.NO and self.consistency.verdict is not Verdict.NO
        return "failed" if other_failure else self.verdict.value

    def as_dict(self) -> dict[str, Any]:
        """Return plain data for JSON, without the history."""
        loss, seed = self.data_loss, self.seed
        return {
            "name": self.name,
            "verdict": self.verdict_text,
            "same_data": not self.data_problem,
            "operations": self.consistency.operations,
            "faults": [w.as_dict() for w in self.windows],
            "contradictions": [c.what for c in self.consistency.contradictions],
            "watch": self.watch_problems,
            "violations": [v.as_dict() for v in self.violations],
            "known_bugs": [bug.number for bug in self.known_bugs],
            "versions": list(self.versions),
            "durability_tested": self.durability_tested,
            "data_loss": _loss_as_dict(loss) if loss else None,
            "unsafe_flags": [str(flag) for flag in self.unsafe_flags],
            "caveats": self.caveats,
            "snapshot": {"source": seed.source, **asdict(seed.status)} if seed else None,
            "runbook": self.runbook,
            "extended_load": dict(self.extended_load),
            "summary": self._headline(lambda faults: ", ".join(w.fault for w in faults)),
            "settings": {
                "source": self.deployment.name,
                "flags": {**self.timing.flags, **self.deployment.flags},
                "not_reproduced": self.deployment.omitted,
            },
            "baseline": {
                client_kind: asdict(stats) for client_kind, stats in self.baseline.items()
            },
            "unforced_elections": self.unforced_elections,
            "round_trips": [{**asdict(r), "accurate": r.accurate} for r in self.round_trips],
        }


def _loss_as_dict(loss: DataLossError) -> dict[str, Any]:
    return {
        "what": loss.what,
        "lost_writes": [
            {"key": w.key, "value": w.value, "revision": w.revision} for w in loss.lost
        ],
        "member_errors": loss.cause.splitlines(),
        "next_step": loss.next_step,
    }


def _list_names(faults: Sequence[FaultResult]) -> str:
    if len(faults) > _MAX_NAMES:
        return f"{len(faults)} faults"
    return ", ".join(fault.label for fault in faults)


def summary(window: FaultResult) -> str:
    """Return a one-line summary of a fault's effect on clients."""
    outages = [
        f"{client_kind} outage {stats.without_writes:.1f} s"
        for client_kind, stats in window.seen.items()
    ]
    failure = [f"FAILED: {window.error}"] if window.error else []
    return "; ".join([*failure, f"{window.without_leader:.1f} s without a leader", *outages])
