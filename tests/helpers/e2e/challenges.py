"""Plays a challenge on a lab with the commands that its explanation shows."""

from __future__ import annotations

import re
from typing import TextIO

from labtool.console import Console
from labtool.model.plan.topology import Topology
from labtool.provision.providers.docker import DockerProvider
from labtool.training.challenges import code, compose, placement, review
from labtool.training.challenges.placement import Placed
from labtool.training.scenarios import selftest
from labtool.training.scenarios.model import NAMESPACE, Solution
from labtool.training.scenarios.script_runner import ScriptRunner
from tests.helpers.e2e.harness import CommandResult, Lab, until

EVIDENCE_SECONDS = 45
SETTLE_SECONDS = 150


class Playthrough:
    """One challenge on a lab that has no namespace `shop`. Any deviation raises AssertionError."""

    def __init__(self, lab: Lab, text: str, transcript: TextIO) -> None:
        self._lab, self._code, self._transcript = lab, text, transcript
        self._runner = ScriptRunner(Topology.from_dict(lab.topology), DockerProvider(), NAMESPACE)
        placed = placement.place_all(code.parse(text), self._runner)
        self.faults = placement.in_repair_order(placed)

    def scenario(self, verb: str, *options: str, code: int | None = 0) -> CommandResult:
        """Run `labtool scenario VERB`."""
        arguments = ("scenario", verb, self._lab.name, *options)
        return self._logged(self._lab.cli.run(*arguments, code=code, timeout=900))

    def start(self) -> CommandResult:
        """Start the challenge. Every complaint that it shows must be true."""
        started = self.scenario("start", self._code)
        checks = self.scenario("check", "--json", code=1).data["checks"]
        assert {check["state"] for check in checks} == {"not yet"}, checks
        return started

    def diagnose(self, fault: Placed) -> None:
        """Record what `status` says about a fault when it does not hide causes."""
        print(f"\nFAULT {fault.change.id}: {fault.cause().en}", file=self._transcript)
        record = self._lab.state / "scenario.json"
        hidden = record.rename(record.with_suffix(".hidden"))
        try:
            self._logged(self._lab.run("status", code=None))
        finally:
            hidden.rename(record)

    def find(self, fault: Placed) -> None:
        """Run the commands that lead to a fault."""
        for step in fault.fault.evidence:
            command, nodes = next(iter(review.commands(self._runner, fault, step).items()))
            pattern = fault.script(step.prints).replace("$NS", NAMESPACE)

            def prints(
                command: str = command, node: str = nodes[0], pattern: str = pattern
            ) -> bool:
                result = self._runner.run(self._runner.topology.node(node), f"set +e\n{command}")
                return bool(re.search(pattern, result.output + result.error))

            until(prints, EVIDENCE_SECONDS, f"{pattern!r} from {command}")

    def repair(self, fault: Placed) -> None:
        """Type the commands that repair a fault."""
        steps = compose.repair(self._runner, fault)
        solution = Solution.model_validate({"name": {"en": fault.change.id}, "steps": steps})
        selftest.solve(self._runner, solution, Console(quiet=True))

    def await_pass(self) -> None:
        """Wait until all checks pass."""
        until(lambda: not self.scenario("check", code=None).code, SETTLE_SECONDS, "a pass")

    def reset(self) -> CommandResult:
        """Reset the lab, which must then be healthy and have no trace of the challenge."""
        result = self.scenario("reset", "--yes")
        self._logged(self._lab.run("status", "--strict"))
        assert NAMESPACE not in self._lab.kubectl("get", "namespaces", "-o", "name").out
        return result

    def _logged(self, result: CommandResult) -> CommandResult:
        print(f"\n{result}", file=self._transcript, flush=True)
        return result
