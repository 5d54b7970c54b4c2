"""Runs `labtool etcd drill` once for each set of etcd settings, so that they can be compared.

These runs form a DrillSeries, and a Deployment is one set of settings. If the drill
simulates a network between sites, this module also recommends timeouts and tests them in one more
run.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from typing import Any

from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.etcd.drill import runner
from labtool.etcd.drill.checkers.linearizability import Verdict
from labtool.etcd.drill.faults import Fault
from labtool.etcd.drill.injectors.injector import FaultInjector
from labtool.etcd.drill.options import Options
from labtool.etcd.drill.reports.drill_result import DrillResult
from labtool.etcd.drill.settings.deployment import Deployment
from labtool.etcd.drill.settings.sites import Sites
from labtool.etcd.drill.timing import Timing

# Provides a healthy cluster that runs with the given settings (see clusters.py).
ClusterFactory = Callable[["DrillPlan", Deployment], AbstractContextManager[FaultInjector]]


@dataclass(frozen=True, slots=True)
class Recommendation:
    """Recommended etcd timeouts, and whether a drill with them confirmed that they work."""

    timing: Timing
    confirmed: bool
    evidence: str

    def __str__(self) -> str:
        return f"{self.timing} ({'' if self.confirmed else 'not '}confirmed: {self.evidence})"


@dataclass(frozen=True, slots=True)
class DrillSeries:
    """The results of all runs. The first decides the verdict; later runs are for comparison."""

    runs: tuple[DrillResult, ...]
    recommendation: Recommendation | None = None

    def as_dict(self) -> dict[str, Any]:
        """Return plain data for JSON."""
        first, *others = (run.as_dict() for run in self.runs)
        advice = self.recommendation and {
            "flags": self.recommendation.timing.flags,
            "confirmed": self.recommendation.confirmed,
            "evidence": self.recommendation.evidence,
        }
        return {**first, "other_runs": others, "recommendation": advice}


@dataclass(frozen=True, slots=True)
class DrillPlan:
    """The inputs that all runs of a series share."""

    new_cluster: ClusterFactory
    faults: Sequence[Fault]
    options: Options
    console: Console

    def run_series(self, deployments: Sequence[Deployment], *, confirm: bool = True) -> DrillSeries:
        """Run the drills. With `confirm`, one more run tests the recommended timeouts.

        Raises:
            LabtoolError: the first drill could not start.
        """
        runs: tuple[DrillResult, ...] = (self._run(deployments[0]),)
        for deployment in deployments[1:]:
            if result := self._run_after(runs, deployment):
                runs += (result,)
            else:
                runs = (replace(runs[0], not_compared=deployment.name), *runs[1:])
        # without a simulated network, there is no basis for a recommendation
        if self.options.sites is None:
            return DrillSeries(runs)
        timing = recommend(runs[0], self.options.sites)
        flags = {**deployments[0].flags, **timing.flags}
        if confirm and (result := self._run_after(runs, Deployment("recommended", flags))):
            return DrillSeries((*runs, result), assess(result, self.faults))
        return DrillSeries(runs, Recommendation(timing, confirmed=False, evidence="not tested"))

    def _run(self, deployment: Deployment) -> DrillResult:
        with self.new_cluster(self, deployment) as injector:
            self.console.info(f"Drill with {deployment.name}: {injector.timing}")
            result = runner.run(injector, self.faults, self.console, self.options)
        if all(window.recovered for window in result.windows):
            result = replace(result, not_recovered=injector.wait_for_dependents(self.console))
        return replace(result, deployment=deployment)

    def _run_after(
        self, earlier: Sequence[DrillResult], deployment: Deployment
    ) -> DrillResult | None:
        """Run a further drill, whose failure to start must not discard the earlier results."""
        try:
            return self._run(deployment)
        except LabtoolError as error:
            self.console.warn(f"run {len(earlier) + 1} ({deployment.name}) failed: {error}")
            return None


def recommend(result: DrillResult, sites: Sites) -> Timing:
    """Size the timeouts for the slowest link; at least double them if they proved too short."""
    slowest = max(network.rtt + network.jitter for network in sites.networks.values())
    # An unforced election happened before any fault, which shows that the timeouts are too short.
    # `for_round_trip` sets the election timeout to ten heartbeats.
    doubled_heartbeat = 2 * result.timing.election / 10 if result.unforced_elections else 0
    return Timing.for_round_trip(max(slowest, doubled_heartbeat))


def assess(result: DrillResult, faults: Sequence[Fault]) -> Recommendation:
    """Decide whether a run confirms its timeouts.

    Losing a site that holds the majority is not counted as a failure, because no timeout helps.
    """
    # `windows` holds a run's result for each fault. A site's fault has no outage limit (`rounds` is
    # 0) if losing the site loses the quorum.
    majority_sites = {fault.site for fault in faults if fault.site and not fault.rounds}
    relevant = tuple(w for w in result.windows if w.site not in majority_sites or not w.recovered)
    problems = [f"{w.fault} failed" for w in relevant if w.error]
    problems += [f"{w.fault} had no effect" for w in relevant if w.no_effect]
    # Without the faults' results, the verdict covers only the consistency checks. No timeout can
    # prevent a known bug.
    if replace(result, windows=(), violations=result.unexplained).verdict is not Verdict.YES:
        problems.append("consistency was not verified")
    if result.unforced_elections:
        problems.append(f"{result.unforced_elections} unforced elections")
    passed = "a second run had no unforced elections and passed every fault that leaves a quorum"
    return Recommendation(result.timing, not problems, ", ".join(problems) or passed)
