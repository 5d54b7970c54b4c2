"""Tests which scripts inject and revert self-expiring faults, and when they run."""

from __future__ import annotations

from typing import Any, cast

import pytest

from labtool.clients.kube import readiness
from labtool.console import Console
from labtool.errors import LabtoolError, WaitTimeoutError
from labtool.etcd.drill.injectors import lab_injector
from labtool.model.state import lab, operations
from labtool.operations import timed_faults
from labtool.operations.timed_faults import NodeFault
from labtool.process import ExecResult
from labtool.provision.providers import Provider
from tests.fakes import etcd_fakes
from tests.fakes.provider_fakes import FakeProvider


class ScriptRecorder(FakeProvider):
    """A provider that records the scripts run on each node."""

    def __init__(self) -> None:
        super().__init__()
        self.ran: list[tuple[str, str]] = []
        self.broken = ""
        self.ended: set[str] = set()

    def execute(self, _: object, node: Any, argv: list[str]) -> ExecResult:
        if argv[0] == "pidof":
            return ExecResult(int(node.name in self.ended), "")
        self.ran.append((node.name, argv[-1]))
        bad = node.name == self.broken and "harm" in argv[-1]
        return ExecResult(int(bad), "", "no such kernel module" if bad else "")


@pytest.fixture
def fake_provider() -> ScriptRecorder:
    return ScriptRecorder()


def as_provider(machines: ScriptRecorder) -> Provider:
    """Cast the fake to a Provider."""
    return cast("Provider", cast("Any", machines))


def test_drill_fault_is_reverted_on_exit_even_if_injection_fails(
    fake_provider: ScriptRecorder,
) -> None:
    """The revert script must be in place before the fault is injected."""
    fault = NodeFault("do harm", "undo it")
    with timed_faults.injected(
        etcd_fakes.LAB, as_provider(fake_provider), etcd_fakes.NODES[:2], fault, 65
    ):
        pass
    injections, reverts = fake_provider.ran[:2], fake_provider.ran[2:]
    assert {name for name, _ in injections} == {name for name, _ in reverts} == {"m1", "m2"}
    script = injections[0][1]
    assert script.index("undo it") < script.index("systemd-run") < script.index("do harm")
    assert "sleep 65" in script
    assert "systemctl stop labtool-drill" in reverts[0][1]
    fake_provider.ran, fake_provider.broken = [], "m2"
    with (
        pytest.raises(LabtoolError, match="revert a fault on m2") as error,
        timed_faults.injected(
            etcd_fakes.LAB, as_provider(fake_provider), etcd_fakes.NODES[:2], fault, 5
        ),
    ):
        pass
    assert error.value.cause == "no such kernel module"
    assert {name for name, script in fake_provider.ran if "harm" not in script} == {"m1", "m2"}


def test_next_command_reverts_faults_of_a_killed_drill(
    fake_provider: ScriptRecorder, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It does so once, only on running nodes, and not while the drill is still running."""
    monkeypatch.setattr(operations, "lock_holder", lambda _: {"pid": 1})
    lab.save(etcd_fakes.LAB)
    marker = lab.state(etcd_fakes.LAB) / timed_faults.UNIT
    with timed_faults.record_drill(etcd_fakes.LAB):
        assert marker.exists()
        timed_faults.revert_leftover_faults(
            etcd_fakes.LAB, as_provider(fake_provider), Console(quiet=True)
        )
        assert not fake_provider.ran
    assert not marker.exists()
    marker.touch()
    fake_provider.state["m3"] = "exited"
    monkeypatch.setattr(operations, "lock_holder", lambda _: None)
    for _ in range(2):
        timed_faults.revert_leftover_faults(
            etcd_fakes.LAB, as_provider(fake_provider), Console(quiet=True)
        )
    assert sorted(name for name, _ in fake_provider.ran) == ["m1", "m2"]
    assert not marker.exists()
    marker.touch()
    fake_provider.ran, fake_provider.ended = [], {"m1", "m2"}
    timed_faults.revert_leftover_faults(
        etcd_fakes.LAB, as_provider(fake_provider), Console(quiet=True)
    )
    # The members start together, each rejecting its peer until it is serving.
    assert sorted(script for _, script in fake_provider.ran)[-2:] == ["etcd-begin", "etcd-begin"]


def test_drill_reports_a_node_that_does_not_return_its_clock(fake_provider, monkeypatch):
    monkeypatch.setattr(lab_injector.target, "of_lab", lambda *_: etcd_fakes.target())
    injector = lab_injector.LabInjector(etcd_fakes.LAB, as_provider(fake_provider), 5)
    with pytest.raises(LabtoolError, match="cannot read the clock of m1"):
        injector.clock("m1")


@pytest.mark.parametrize(
    ("pending", "servers_ready", "error"),
    [([], True, "wait_ready"), (["w1"], True, "wait_for_api_servers"), (["m1"], False, "")],
)
def test_drill_waits_only_for_what_was_ready_and_reports_a_timeout(
    fake_provider, monkeypatch, pending, servers_ready, error
):
    def timing_out(name):
        def wait(*_):
            raise WaitTimeoutError(name)

        return wait

    monkeypatch.setattr(lab_injector.target, "of_lab", lambda *_: etcd_fakes.target())
    monkeypatch.setattr(readiness, "pending", lambda _: pending)
    monkeypatch.setattr(readiness, "api_servers_ready", lambda _: servers_ready)
    for name in ("wait_ready", "wait_for_api_servers"):
        monkeypatch.setattr(readiness, name, timing_out(name))
    injector = lab_injector.LabInjector(etcd_fakes.LAB, as_provider(fake_provider), 5)
    injector.record_readiness()
    assert injector.wait_for_dependents(Console(quiet=True)) == error


def test_drill_kill_fault_stops_kubelet_if_stacked_and_unit_if_external(
    fake_provider: ScriptRecorder, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lab_injector.target, "of_lab", lambda *_: etcd_fakes.target())
    for preset, expected in (("3-master", "stop kubelet"), ("1-master-3-etcd", "stop etcd")):
        topology = etcd_fakes.planned_lab(preset)
        injector = lab_injector.LabInjector(topology, as_provider(fake_provider), 5)
        with injector.kill(injector.names[:1]):
            pass
        assert any(expected in script and "kill -9" in script for _, script in fake_provider.ran)
    assert set(injector.connectors) == {"etcd", "API"}
