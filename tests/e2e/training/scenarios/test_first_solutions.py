"""Solves each scenario once. test_scenarios.py tests every solution and mistake."""

from __future__ import annotations

import pytest

from labtool.training.scenarios import library
from tests.helpers.e2e.scenario_lists import ALL, PLAIN, each_of

pytestmark = [pytest.mark.e2e, pytest.mark.learn, pytest.mark.feature("first-solutions")]


def solve(lab, name):
    """Assert that the initial state fails, that the first solution passes, and that reset works."""
    result = lab.cli.run("scenario", "test", lab.name, name, "--first", "--yes", timeout=1800)
    assert result.out.count("passes; start") == 1


@each_of(s for s in PLAIN if s.topology == "1-node")
def test_single_node_scenario_passes_with_its_first_solution(node_lab, name):
    solve(node_lab, name)


@each_of(s for s in PLAIN if s.topology == "3-master")
def test_ha_scenario_passes_with_its_first_solution(ha_lab, name):
    solve(ha_lab, name)


@each_of(s for s in ALL if s.addons)
def test_addon_scenario_passes_with_its_first_solution(addons_lab, name):
    solve(addons_lab, name)


@each_of(s for s in ALL if s.balancers > 1)
def test_two_load_balancer_scenario_passes_with_its_first_solution(labs, name):
    lab = labs.create("3-master", "twins", "--set", "lb=2")
    solve(lab, name)
    lab.delete()


@pytest.mark.heavy
@each_of(s for s in library.all_scenarios() if "vm" in s.only)
def test_vm_scenario_passes_with_its_first_solution(vm_worker_lab, name):
    solve(vm_worker_lab, name)


@each_of(s for s in library.all_scenarios() if s.blank)
def test_kubeadm_scenario_passes_with_its_first_solution(labs, name):
    lab = labs.create(library.find(name).topology, "blank", "--blank")
    solve(lab, name)
    lab.delete()
