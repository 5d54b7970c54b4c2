"""Tests on real labs that each scenario's solutions pass, and that doing nothing fails."""

from __future__ import annotations

import shutil
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from labtool.paths import asset
from labtool.training.scenarios import library
from tests.helpers.e2e.harness import CommandResult, Lab, Labs, until
from tests.helpers.e2e.pseudo_terminal import Terminal
from tests.helpers.e2e.scenario_lists import ALL, PLAIN, each_of

pytestmark = [pytest.mark.e2e, pytest.mark.learn, pytest.mark.feature("scenarios")]


def run_scenario(lab: Lab, verb: str, *args: str, **options: Any) -> CommandResult:
    """Run `labtool scenario VERB LAB ARGS`."""
    return lab.cli.run("scenario", verb, lab.name, *args, **options)


def wait_for_free_namespace(lab: Lab) -> None:
    """Wait until the next scenario would get the namespace `shop`."""
    query = ("get", "namespaces,persistentvolumes")
    until(lambda: "Terminating" not in lab.kubectl(*query).out, 90, "the previous namespace")


def self_test(lab: Lab, name: str) -> None:
    """Run `scenario test`, and assert that each solution passes and each mistake fails."""
    result = run_scenario(lab, "test", name, "--yes", timeout=1800)
    assert result.out.count("passes; start") == len(library.find(name).solutions)
    assert result.out.count("fails as expected") == len(library.find(name).mistakes)


@pytest.mark.release("variant")
@each_of(s for s in PLAIN if s.topology == "1-node")
def test_single_node_scenario_passes_its_self_test(node_lab: Lab, name: str) -> None:
    self_test(node_lab, name)


@pytest.mark.release("variant")
@each_of(s for s in PLAIN if s.topology == "3-master")
def test_ha_scenario_passes_its_self_test(ha_lab: Lab, name: str) -> None:
    self_test(ha_lab, name)


@pytest.mark.release("variant")
@each_of(s for s in PLAIN if any("back_up_control_plane" in step.do for step in s.prepare))
def test_control_plane_task_requires_the_change_on_every_node(ha_lab: Lab, name: str) -> None:
    """Each of these tasks has a mistake that changes only one of several control-plane nodes."""
    self_test(ha_lab, name)


def test_every_scenario_declares_a_topology_that_these_tests_create():
    assert {scenario.topology for scenario in PLAIN} == {"1-node", "3-master"}


@pytest.mark.release("variant")
def test_scenarios_for_two_load_balancers_pass_their_self_tests(labs: Labs) -> None:
    lab = labs.create("3-master", "twins", "--set", "lb=2")
    for scenario in ALL:
        if scenario.balancers > 1:
            self_test(lab, scenario.id)
    lab.delete()


@pytest.mark.release("variant")
@each_of(s for s in ALL if s.addons)
def test_addon_scenario_passes_its_self_test(addons_lab: Lab, name: str) -> None:
    self_test(addons_lab, name)


@pytest.mark.heavy
@pytest.mark.release("variant")
@each_of(s for s in library.all_scenarios() if "vm" in s.only)
def test_vm_scenario_passes_its_self_test(vm_worker_lab: Lab, name: str) -> None:
    self_test(vm_worker_lab, name)


@pytest.mark.release("variant")
@each_of(s for s in library.all_scenarios() if s.blank)
def test_kubeadm_scenario_passes_its_self_test_on_a_minimal_lab(labs, name):
    lab = labs.create(library.find(name).topology, "blank", "--blank")
    try:
        self_test(lab, name)
    finally:
        lab.delete()


def test_kubeadm_scenario_is_rejected_if_the_user_already_ran_kubeadm(labs):
    lab = labs.create("1-node", "used", "--blank")
    # Reset would destroy the user's own cluster.
    lab.on("m1", "kubeadm", "init", "phase", "certs", "ca", "--config=/root/kubeadm-config.yaml")
    assert (
        "nodes without a cluster" in run_scenario(lab, "start", "initialize-a-cluster", code=2).err
    )
    lab.on("m1", "test", "-s", "/etc/kubernetes/pki/ca.key")
    lab.delete()


def test_scenario_can_be_started_hinted_solved_and_reset(ha_lab: Lab) -> None:
    """Resetting the scenario keeps the learner's own objects."""
    ha_lab.kubectl("create", "configmap", "my-own")
    run_scenario(ha_lab, "start", "service-refuses")
    assert "unfinished scenario" in ha_lab.run("status").err
    first = run_scenario(ha_lab, "check", "--json", code=1).data
    assert (first["reached"], first["points"]) == (0, 3)
    assert "list of addresses" in run_scenario(ha_lab, "hint").out
    again = run_scenario(ha_lab, "start", "pods-stay-pending", code=2)
    assert "unfinished scenario" in again.err
    run_scenario(ha_lab, "solve", "--solution", "2", "--apply")
    assert run_scenario(ha_lab, "check", "--json").data["reached"] == 3
    run_scenario(ha_lab, "reset")
    ha_lab.kubectl("get", "configmap", "my-own")
    ha_lab.kubectl("delete", "configmap", "my-own")
    assert "no scenario is running" in run_scenario(ha_lab, "check", code=2).err


def test_reset_deletes_the_cluster_objects_of_the_task_and_keeps_others(node_lab: Lab) -> None:
    def names() -> set[str]:
        kinds = "clusterroles,clusterrolebindings,priorityclasses"
        return set(node_lab.kubectl("get", kinds, "-o", "name").out.split())

    wait_for_free_namespace(node_lab)
    before = names()
    run_scenario(node_lab, "start", "grant-deploy-permissions")
    pod = '{"spec":{"priorityClassName":"urgent","schedulingGates":[{"name":"held"}]}}'
    for command in (
        *(f"create clusterrole {n} --verb=get --resource=pods" for n in ("bound", "idle", "own")),
        "create clusterrolebinding all --clusterrole=bound --group=system:serviceaccounts:shop",
        "create clusterrolebinding own --clusterrole=own --user=anna",
        "create priorityclass urgent --value=1",
        f"-n shop run held --image=unused --overrides={pod}",
    ):
        node_lab.kubectl(*command.split())
    run_scenario(node_lab, "reset")
    node_lab.kubectl("delete", "clusterrole/own", "clusterrolebinding/own")  # fails if one is gone
    assert names() == before


def test_start_waits_for_a_controller_manager_that_lost_its_lease(node_lab: Lab) -> None:
    """That happens if the previous scenario restarted the API server."""
    resume = "systemd-run --on-active=30 --timer-property=AccuracySec=1 kill -CONT $pid"
    node_lab.script("m1", f"pid=$(pidof kube-controller-manager); {resume}; kill -STOP $pid")
    run_scenario(node_lab, "start", "permit-trusted-registries")
    assert "pod/queued" in node_lab.kubectl("get", "pods", "--all-namespaces", "-oname").out
    run_scenario(node_lab, "reset")


def test_learn_responds_to_keys_and_resumes_a_scenario(ha_lab: Lab) -> None:
    """Quitting with q leaves the scenario running, and the next `learn` resumes it."""
    keys = "q quit"
    terminal = Terminal(ha_lab, "learn", ha_lab.name, "service-refuses", "--lang", "en")
    assert "refuses every connection" in terminal.press("", keys)
    assert "points: 0 / 3" in terminal.press("c", keys)
    assert "hint 1 / 3" in terminal.press("h", keys)
    assert terminal.leave() == 0
    run_scenario(ha_lab, "solve", "--apply")
    again = Terminal(ha_lab, "learn", ha_lab.name, "--lang", "ru")
    assert "Поды исправны" in again.press("", "q выход")
    assert "все проверки пройдены" in again.press("c", "q выход")
    assert again.leave() == 0
    run_scenario(ha_lab, "reset")


def test_exam_tracks_tasks_and_reports_the_score(ha_lab: Lab, tmp_path: Path) -> None:
    """One task is solved, and the other is submitted unsolved."""
    task_dir = tmp_path / "two"
    for name in ("service-refuses", "dns-fails-in-all-pods"):
        shutil.copytree(asset("scenarios") / name, task_dir / name)
    exam = partial(ha_lab.cli.run, "exam")
    wait_for_free_namespace(ha_lab)
    exam("start", ha_lab.name, "--tasks", "2", "--seed", "1", "--only", str(task_dir))
    assert "during an exam" in run_scenario(ha_lab, "solve", "--apply", code=2).err
    selector = '[{"op": "remove", "path": "/spec/selector/tier"}]'
    ha_lab.kubectl("-n", "shop", "patch", "service", "web", "--type=json", "-p", selector)
    exam("flag", ha_lab.name)
    exam("next", ha_lab.name)
    exam("open", ha_lab.name, "1")
    tasks = exam("status", ha_lab.name, "--json").data["tasks"]
    assert [(t["state"], t["flagged"]) for t in tasks] == [("current", True), ("submitted", False)]
    result = exam("end", ha_lab.name, "--json", "--report", str(tmp_path / "out"), code=1).data
    assert [task["reached"] for task in result["tasks"]] == [3, 0]
    assert result["per_cent"] == 50
    assert (tmp_path / "out" / "exam.html").exists()


@pytest.mark.release("variant")
def test_lab_passes_verify_after_all_scenarios(ha_lab: Lab) -> None:
    assert ha_lab.verified()


@pytest.mark.release("variant")
def test_single_node_lab_passes_verify_after_all_scenarios(node_lab: Lab) -> None:
    assert node_lab.verified()
