"""Starts a challenge. From then on, it is a scenario, whose reset loads a save."""

from __future__ import annotations

from dataclasses import replace
from random import SystemRandom

import yaml

from labtool import paths, verify
from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.operations.saves import catalog
from labtool.provision.providers import Provider, require_running
from labtool.training.challenges import code, compose, draw, history
from labtool.training.challenges.code import Challenge
from labtool.training.scenarios import baseline, exam, play, progress
from labtool.training.scenarios.attempts import Attempt
from labtool.training.scenarios.model import FILE, Scenario, read
from labtool.training.scenarios.script_runner import ScriptRunner

# A file in the save's directory, which records that the saved lab has passed `verify`.
_VERIFIED = "verified"


def unmet_requirements(topology: Topology, provider: Provider) -> str:
    """Describe why a lab supports no challenge, or return ""."""
    if not topology.supports("saves"):
        return "SSH hosts, which a reset cannot restore"
    if topology.creates_cluster and not topology.has_pod_network:
        return "no CNI plugin that labtool manages"
    return ScriptRunner(topology, provider).unmet_minimum("1-node", ())


def _require_supported(topology: Topology, provider: Provider) -> None:
    if unmet := unmet_requirements(topology, provider):
        raise UsageError(
            f"challenges do not run on lab {topology.name}, which has {unmet}",
            next_step="labtool create 3-master --name practice",
        )


def new(topology: Topology, provider: Provider, level: int, area: str) -> Challenge:
    """Draw a challenge, preferring the faults that the learner has not seen or has failed.

    Raises:
        UsageError: the lab supports no such challenge.
    """
    _require_supported(topology, provider)
    outcomes = history.outcomes(topology.name)
    return draw.draw(ScriptRunner(topology, provider), level, area, outcomes, SystemRandom())


def require_runnable(topology: Topology, provider: Provider, challenge: Challenge) -> None:
    """Raise UsageError unless a lab of this kind can run the challenge."""
    _require_supported(topology, provider)
    compose.scenario(challenge, ScriptRunner(topology, provider))


def start(
    topology: Topology, provider: Provider, challenge: Challenge, console: Console
) -> Attempt:
    """Save the lab, break it, and wait until the complaints are true.

    Raises:
        UsageError: the lab is unsuitable or unhealthy, or another task is running.
        LabtoolError: the setup failed and was reverted.
    """
    _require_supported(topology, provider)
    contents = compose.scenario(challenge, ScriptRunner(topology, provider))
    exam.reject_help(topology)
    operations.require_finished(topology.name, conflicts=play.CONFLICTS)
    require_running(topology, provider, [node.name for node in topology.nodes])
    save = baseline.ensure(topology, provider, console)
    _require_healthy(topology, save, console)
    directory = paths.private_dir(paths.lab_dir(topology.name) / "challenges" / challenge.id)
    text = yaml.safe_dump(contents, allow_unicode=True, sort_keys=False)
    paths.write_private(directory / FILE, text.encode())
    attempt = play.start(topology, provider, read(directory), console, save=save)
    progress.record_challenge(progress.ChallengeRun(challenge.id), topology.name)
    return attempt


def start_task(
    topology: Topology, provider: Provider, task: Challenge | Scenario, console: Console
) -> Attempt:
    """Start a challenge or an ordinary scenario."""
    if isinstance(task, Challenge):
        return start(topology, provider, task, console)
    return play.start(topology, provider, task, console)


def start_over(
    topology: Topology, provider: Provider, attempt: Attempt, console: Console
) -> Attempt:
    """Reset the running challenge or scenario, and start it again."""
    scenario = attempt.scenario
    play.reset(topology, provider, attempt, console)
    if not attempt.baseline:
        return play.start(topology, provider, scenario, console)
    topology = lab.find(topology.name)  # a full load can change the published port
    restarted = start(topology, provider, code.parse(scenario.id), console)
    # The learner still knows what the hints revealed.
    return replace(restarted, hints=attempt.hints).save(topology.name)


def _require_healthy(topology: Topology, save: str, console: Console) -> None:
    """Verify the lab once for each save, because no repair could pass on a lab that fails."""
    marker = catalog.save_dir(topology.name, save) / _VERIFIED
    if marker.exists():
        return
    with console.step("Verify the lab before its first challenge"):
        report = verify.run(topology, (), Console(quiet=True))
    if failures := [result.failure.what for result in report.results if result.failure]:
        raise UsageError(
            f"cannot start a challenge on lab {topology.name}, because it is not healthy",
            cause=failures[0],
            next_step=f"labtool verify {topology.name}",
        )
    marker.touch(0o600)
