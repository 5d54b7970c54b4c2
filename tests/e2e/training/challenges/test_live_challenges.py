"""Challenges on real labs: every fault, the terminal, and repairs that must not pass."""

from __future__ import annotations

import re
import sys

import pytest

from labtool.model.plan.topology import Topology
from labtool.provision.providers.docker import DockerProvider
from labtool.training.challenges import placement
from labtool.training.challenges.code import Challenge
from labtool.training.scenarios import fault_library
from labtool.training.scenarios.fault_library import LibraryFault
from labtool.training.scenarios.script_runner import ScriptRunner
from tests.helpers.e2e.challenges import Playthrough
from tests.helpers.e2e.harness import until
from tests.helpers.e2e.pseudo_terminal import Terminal

pytestmark = [pytest.mark.e2e, pytest.mark.learn, pytest.mark.feature("challenges")]

CHANGES = {change.id: change for change in fault_library.changes()}
FAULTS = [name for name, change in CHANGES.items() if isinstance(change, LibraryFault)]


@pytest.fixture(scope="module")
def lab(labs):
    """A private lab, because a reset can replace its nodes."""
    created = labs.create("1-node", "challenges")
    yield created
    created.delete()


@pytest.fixture(scope="module")
def large_lab(labs):
    created = labs.create("3-master", "all-faults")
    yield created
    created.delete()


def playthrough(lab, level, *names):
    challenge = Challenge(level, 0, tuple(CHANGES[name].number for name in names))
    return Playthrough(lab, challenge.id, sys.stdout)


def states(challenge):
    checks = challenge.scenario("check", "--json", code=None).data["checks"]
    return {check["claim"]: check["state"] for check in checks}


def test_hidden_fault_appears_once_the_first_is_repaired(lab):
    names = ("scheduler-verbose", "coredns-scaled-to-zero", "apiserver-obsolete-feature-gate")
    challenge = playthrough(lab, 3, *names)
    story = challenge.start().out
    assert "`kubectl` fails" in story
    assert "look up" not in story
    first, second = challenge.faults
    challenge.repair(first)
    expected = {"kubectl works": "right", "Pods resolve the names of Services": "not yet"}
    until(lambda: states(challenge) == expected, 60, "the hidden complaint")
    challenge.repair(second)
    challenge.await_pass()
    explanation = challenge.scenario("check", "--lang=ru").out
    assert "Неисправность 2" in explanation
    assert "Безвредное изменение" in explanation
    challenge.reset()


def test_repair_that_weakens_security_or_loses_data_does_not_pass(lab):
    challenge = playthrough(lab, 1, "coredns-scaled-to-zero")
    challenge.start()
    challenge.repair(challenge.faults[0])
    binding = ("clusterrolebinding", "quick-fix")
    lab.kubectl("create", *binding, "--clusterrole=cluster-admin", "--group=system:serviceaccounts")
    lab.kubectl("-n", "shop", "patch", "secret", "orders", "-p", '{"stringData":{"data":"lost"}}')
    until(lambda: len(states(challenge)) > 1, 60, "the repair")
    result = challenge.scenario("check", code=1).out
    assert "Secret orders was changed" in result
    assert "Group system:serviceaccounts has the role cluster-admin" in result
    challenge.reset()
    assert lab.kubectl("get", *binding, code=None).code


def test_learn_draws_from_an_area_and_continues_with_another_challenge(lab):
    keys = "q quit"
    terminal = Terminal(lab, "learn", lab.name, "--challenge", "--area=workloads", "--lang=en")
    first = terminal.press("", keys)
    assert "The shop is down" in first
    assert "Where to look: the objects in the API" in terminal.press("h", keys)
    assert "The next hint names a cause" in terminal.press("h", keys)
    assert "counts as failed" in terminal.press("s", "(y/n)")
    assert "To repair it, on m1" in terminal.press("y", keys)
    assert "Discard every change" in terminal.press("n", "(y/n)")
    second = terminal.press("y", keys)
    assert terminal.leave() == 0
    assert len(set(re.findall(r"ch1-[\w-]+", first + second))) == 2
    rows = lab.cli.run("scenario", "list", "--challenges", "--json").data
    assert next(row["seen"] for row in rows if row["area"] == "workloads") >= 1
    lab.cli.run("scenario", "reset", lab.name, "--yes")


@pytest.mark.release("variant")
def test_fault_that_affects_one_of_three_api_servers_never_passes(large_lab):
    challenge = playthrough(large_lab, 1, "firewall-blocks-pods-from-host")
    challenge.start()
    try:
        for _ in range(5):
            assert list(states(challenge).values()) == ["not yet"]
    finally:
        challenge.reset()


@pytest.mark.release("variant")
@pytest.mark.parametrize("name", FAULTS)
def test_fault_is_found_and_repaired_with_the_commands_shown(large_lab, name):
    runner = ScriptRunner(Topology.from_dict(large_lab.topology), DockerProvider())
    assert placement.unmet_requirements(runner, CHANGES[name]) == ""
    challenge = playthrough(large_lab, 1, name)
    challenge.start()
    try:
        challenge.find(challenge.faults[0])
        challenge.repair(challenge.faults[0])
        challenge.await_pass()
    finally:
        challenge.reset()
