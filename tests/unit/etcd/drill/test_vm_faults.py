"""Tests when the drill's VM faults apply, how they report data loss, and who reverts them."""

from __future__ import annotations

import json
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock
from xml.etree import ElementTree as ET

import pytest

from labtool.console import Console
from labtool.errors import UsageError, WaitTimeoutError
from labtool.etcd.drill import faults, runner
from labtool.etcd.drill.checkers.history import Operation
from labtool.etcd.drill.checkers.linearizability import Verdict
from labtool.etcd.drill.comparison import DrillSeries
from labtool.etcd.drill.faults import vm_faults
from labtool.etcd.drill.reports import report
from labtool.etcd.drill.settings.sites import Sites
from labtool.etcd.drill.workloads.ledger import DataLossError
from labtool.model.state import lab, operations
from labtool.operations import timed_faults
from labtool.process import ExecResult
from labtool.provision.providers import guest_faults
from tests.fakes.drill_results import WINDOW, drill_result
from tests.helpers.plans import plan

VM_FAULTS = ["X23", "X24", "X25", "X26", "X27"]
LAB = plan("1-master-3-etcd", name="lab", vm="etcd")
BAD_WAL = '{"level":"fatal","msg":"failed to read WAL, cannot be repaired","error":"crc mismatch"}'


def selected(named=(), sites=None, *, vms):
    topology = LAB if vms else plan("1-master-3-etcd")
    chosen = faults.select(named, faults.STANDARD, 3, sites, local=False, lab=topology)
    return [fault.id for fault in chosen]


def test_default_drill_includes_vm_faults_only_if_the_members_are_vms():
    assert vm_faults.supported(LAB)
    assert not vm_faults.supported(plan("1-master-3-etcd", vm="control-plane"))
    assert set(selected(vms=True)) - set(selected(vms=False)) == set(VM_FAULTS)
    assert set(selected(vms=False)) - set(selected(vms=True)) == {"X14"}


@pytest.mark.parametrize("name", VM_FAULTS)
def test_vm_fault_on_other_members_suggests_the_vm_option(name):
    with pytest.raises(UsageError, match=f"{faults.BY_ID[name].name} requires .* --vm etcd"):
        selected([name], vms=False)
    with pytest.raises(UsageError, match="--vm etcd"), faults.BY_ID[name].inject(object(), 1):
        pass


def test_fault_that_reboots_a_member_rejects_a_simulated_network():
    sites = Mock(Sites)
    assert selected(["X25"], sites, vms=True) == ["X25"]
    with pytest.raises(UsageError, match="cut-all-power requires a drill without --sites"):
        selected(["X23"], sites, vms=True)


def wait_for_members(monkeypatch, ready, logs):
    """Run the wait on members that are ready or down for good."""
    names = ("e1", "e2", "e3")
    endpoints = [
        SimpleNamespace(url=n, error="refused", linear=SimpleNamespace(succeeded=n in ready))
        for n in names
    ]
    monkeypatch.setattr(vm_faults, "inspect_cluster", lambda _: Mock(endpoints=endpoints))
    monkeypatch.setattr(vm_faults, "_machines", lambda injector: injector)
    injector = Mock(names=names, log=lambda name: logs.get(name, "waiting for a leader"))
    injector.target = Mock(urls=names, patience=0.002)
    monkeypatch.setattr(vm_faults, "slowdown", lambda _: 0.01)
    return vm_faults._wait_for_members(injector)


def test_member_with_a_damaged_log_is_reported_with_its_error(monkeypatch):
    logs = {"e3": f"starting\n{BAD_WAL}\nexited"}
    assert wait_for_members(monkeypatch, ["e1", "e2"], logs) == (["e1", "e2"], {"e3": BAD_WAL})


def test_intact_member_without_a_quorum_is_not_reported_as_damaged(monkeypatch):
    logs = dict.fromkeys(("e1", "e2"), BAD_WAL)
    assert wait_for_members(monkeypatch, [], logs) == ([], logs)


def test_member_that_is_down_for_another_reason_is_not_data_loss(monkeypatch):
    with pytest.raises(WaitTimeoutError, match="e3 did not become ready"):
        wait_for_members(monkeypatch, ["e1", "e2"], {})


def test_reports_list_lost_writes_with_the_error_and_the_recovery():
    lost = [
        Operation(client="ledger", op="write", key=f"k{n}", value=n, start=1, end=2, revision=n)
        for n in range(1, 31)
    ]
    loss = DataLossError("lost 30 writes", lost, cause="e3: <crc>", next_step="labtool etcd x")
    window = replace(WINDOW, error=loss.what, tests_durability=True, data_loss=loss)
    result = replace(drill_result(), windows=(window,))
    assert (result.verdict, result.headline) == (Verdict.NO, "Failed: etcd lost data")
    ((_, evidence),) = report.list_problems(result)
    assert evidence[0] == "k1 = 1, acknowledged at revision 1"
    assert evidence[19:] == [
        "... 10 more; the JSON report lists them all",
        "k30 = 30, acknowledged at revision 30",
        "e3: <crc>",
        "to recover: labtool etcd x",
    ]
    assert len(json.loads(json.dumps(result.as_dict()))["data_loss"]["lost_writes"]) == 30
    assert "e3: &lt;crc&gt;" in report.html(DrillSeries((result,)))
    suite = ET.fromstring(report.junit(result))  # noqa: S314 - the test wrote this XML
    assert suite.find("*[@name='acknowledged writes survive a power loss']/failure") is not None


def test_fault_without_effect_neither_passes_nor_fails():
    result = replace(drill_result(), windows=(replace(WINDOW, no_effect="no snapshot"),))
    assert (result.verdict, result.headline) == (Verdict.UNKNOWN, "Did not test kill-leader")
    assert "X2 had no effect: no snapshot" in result.caveats
    suite = ET.fromstring(report.junit(result))  # noqa: S314 - the test wrote this XML
    assert suite.find("*[skipped]").get("name").startswith("X2")


def test_slow_lab_gets_fewer_clients_unless_the_user_sets_their_number():
    def clients(patience, requested):
        injector = Mock(connectors={"etcd": [Mock()]}, target=Mock(patience=patience))
        return len(runner._workloads(injector, requested)["etcd"]._threads)

    assert [clients(1, None), clients(3, None), clients(10, None), clients(3, 8)] == [8, 2, 1, 8]


def test_next_command_restores_only_the_vms_of_an_interrupted_drill(monkeypatch):
    restore = Mock(side_effect=[KeyboardInterrupt, None])
    monkeypatch.setattr(guest_faults, "restore", restore)
    lab.save(LAB)
    nodes = [LAB.node("e2")]
    with (
        pytest.raises(KeyboardInterrupt),
        timed_faults.record_drill(LAB),
        timed_faults.on_machines(LAB, nodes, lambda: None),
    ):
        pass
    provider = Mock()
    provider.states.return_value = {node.name: "running" for node in LAB.nodes}
    provider.execute.return_value = ExecResult(0, "")
    for _ in range(2):
        timed_faults.revert_leftover_faults(LAB, provider, Console(quiet=True))
    assert [call.args for call in restore.mock_calls] == [(LAB, nodes)] * 2
    assert operations.find(LAB.name, operations.OperationKind.DRILL) is None


def test_write_is_lost_if_any_member_lacks_it_even_after_a_failed_read(monkeypatch):
    first, second, third = (Mock(key=f"k{n}") for n in range(3))
    replies = [[], WaitTimeoutError("no leader"), [third], [second, third]]
    ledger = Mock(acknowledged=[first, second, third], missing=Mock(side_effect=replies))
    monkeypatch.setattr(vm_faults, "slowdown", lambda _: 0)
    lost = vm_faults._lost_writes(Mock(patience=1), ledger, ["e1", "e2", "e3"])
    assert lost == [second, third]
