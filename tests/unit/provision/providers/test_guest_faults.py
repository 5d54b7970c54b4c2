"""Tests the faults of VMs. Their scripts run in a real shell, with a stand-in for `guest`."""

from __future__ import annotations

import subprocess
from unittest.mock import Mock

import pytest

from labtool.api.lab import Lab
from labtool.console import Console
from labtool.errors import ProviderError, UsageError
from labtool.provision.host import container_exec
from labtool.provision.providers import guest_faults, guests
from labtool.provision.providers.guest_faults import GuestFault
from labtool.training.ui import cluster
from labtool.training.ui.session import Parameters
from tests.helpers.plans import plan

LAB = plan("1-master-1-worker-1-etcd", name="lab", vm=["etcd", "worker"])
E1, W1 = map(LAB.node, ("e1", "w1"))


@pytest.fixture
def machine(monkeypatch, tmp_path):
    """Records the commands in guests, the QMP commands and the calls of the provider."""
    machine, log = Mock(), tmp_path / "log"
    log.touch()
    (tmp_path / "guest").write_text(f'#!/bin/sh\n[ ! -e {log}.down ] && echo "$*" >>{log}\n')
    (tmp_path / "guest").chmod(0o700)

    def run(container, argv):
        words = [word.replace("/run/", f"{tmp_path}/{container}/") for word in argv]
        env = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
        result = subprocess.run(words, env=env, capture_output=True, check=False)
        return result.returncode, result.stdout, result.stderr

    monkeypatch.setattr(container_exec, "run", run)
    monkeypatch.setattr(guests, "qmp", machine.qmp)
    monkeypatch.setattr(guest_faults, "DockerProvider", lambda: machine.provider)
    machine.provider.states.return_value = {node.name: "running" for node in LAB.nodes}
    machine.commands = lambda: log.read_text().splitlines()
    machine.go_down = log.with_suffix(".down").touch
    return machine


def test_restore_takes_back_the_sum_of_all_clock_steps_once(machine):
    guest_faults.step_clock(LAB, E1, 100)
    guest_faults.step_clock(LAB, E1, -700)
    assert (guest_faults.active(E1), guest_faults.active(W1)) == ([GuestFault.CLOCK_STEP], [])
    for _ in range(2):
        guest_faults.restore(LAB, [E1])
    assert machine.commands() == [f"date -s {step} seconds" for step in (100, -700, 600)]
    assert guest_faults.active(E1) == []


def test_failed_clock_step_is_not_recorded(machine):
    machine.go_down()
    with pytest.raises(ProviderError, match="fault on e1"):
        guest_faults.step_clock(LAB, E1)
    assert guest_faults.active(E1) == []


@pytest.mark.parametrize(("node", "disk"), [(E1, "id"), (W1, "device")])
def test_slow_disk_is_lifted_without_a_reboot(machine, node, disk):
    guest_faults.slow_disk(LAB, node, 3)
    guest_faults.restore(LAB, [node])
    calls = [call.kwargs for call in machine.qmp.mock_calls]
    assert [(disk in call, call["iops_wr"]) for call in calls] == [(True, 3), (True, 0)]
    assert not machine.provider.kill.called


def test_disk_errors_are_inserted_once_and_end_with_a_power_cycle(machine):
    for _ in range(2):
        guest_faults.fail_disk(LAB, E1)
    assert [c.args[1] for c in machine.qmp.mock_calls] == ["blockdev-add", "blockdev-reopen"]
    guest_faults.restore(LAB, [E1])
    assert machine.commands() == ["sync --file-system /"]
    assert [call[0] for call in machine.provider.mock_calls][-2:] == ["kill", "start"]


@pytest.mark.parametrize("method", ["cut_power", "step_clock", "slow_disk", "fail_disk"])
def test_python_api_rejects_a_hardware_fault_on_a_container(machine, method):
    with pytest.raises(UsageError, match=r"m1 of lab lab is not a virtual machine(?s:.*)--vm"):
        getattr(Lab(LAB, Mock(), Console(quiet=True), owned=False), method)("e1", "m1")
    assert not machine.mock_calls


def test_python_api_frees_a_node_after_a_rejected_or_finished_fault(machine):
    lab = Lab(LAB, Mock(), Console(quiet=True), owned=False)
    with pytest.raises(UsageError, match="w1 has no etcd disk"):
        lab.fail_disk("w1")
    with pytest.raises(UsageError, match="at least 1"):
        lab.slow_disk("w1", writes_per_second=0)
    with lab.step_clock("w1", seconds=-5):
        assert guest_faults.active(W1) == [GuestFault.CLOCK_STEP]
    with lab.cut_power("w1"):
        machine.provider.kill.assert_called_once_with(LAB, [W1])
    assert guest_faults.active(W1) == []


@pytest.mark.usefixtures("machine")
def test_web_ui_offers_hardware_faults_only_for_vms():
    guest_faults.slow_disk(LAB, W1)
    assert cluster.faults(Mock(topology=LAB), Parameters()) == {
        "e1": {"offered": ["clock", "slow-disk", "disk-errors"], "active": []},
        "w1": {"offered": ["clock", "slow-disk"], "active": ["slow-disk"]},
    }
