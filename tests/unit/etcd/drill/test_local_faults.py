"""Tests that destructive faults reach only disposable members, and that a disk really stalls."""

from __future__ import annotations

import subprocess
import sys

import pytest

from labtool.cli.commands.etcd.drill import _runnable_defaults
from labtool.console import Console
from labtool.errors import UsageError
from labtool.etcd.drill import faults, runner
from labtool.etcd.drill.injectors import disk_stall
from labtool.etcd.drill.injectors.lab_injector import LabInjector

LOCAL_ONLY = ["X18", "X19", "X20", "X21", "X22"]


def selected(named=(), default=faults.STANDARD, size=3, *, local):
    return [fault.id for fault in faults.select(named, default, size, None, local=local)]


@pytest.mark.parametrize("default", [faults.STANDARD, faults.REHEARSAL, list(faults.BY_ID)])
def test_lab_drill_never_selects_a_destructive_fault_by_default(default):
    assert not set(selected(default=default, local=False)) & set(LOCAL_ONLY)


@pytest.mark.parametrize("name", LOCAL_ONLY)
def test_destructive_fault_rejects_a_lab_before_it_sends_anything(name):
    """The injector has no lab behind it, so any use of it would raise AttributeError."""
    lab, fault = LabInjector.__new__(LabInjector), faults.BY_ID[name]
    with pytest.raises(UsageError, match=f"{fault.name} requires --local"):
        selected([name], local=False)
    with pytest.raises(UsageError, match="can corrupt data"):
        runner.run(lab, [fault], Console(quiet=True), runner.Options())
    with pytest.raises(UsageError, match="can corrupt data"), fault.inject(lab, 1):
        pass


@pytest.mark.parametrize(("size", "expected"), [(1, set()), (2, {"X1", "X4", "X5"})])
def test_default_drill_injects_faults_between_members_only_with_a_peer(size, expected):
    assert set(selected(size=size, local=False)) & {"X1", "X4", "X5"} == expected


def test_fault_that_can_make_members_diverge_runs_last():
    assert selected(["X22", "X12", "X2"], local=True) == ["X12", "X2", "X22"]


def test_faults_that_the_host_cannot_run_are_rejected_or_skipped_with_a_warning(
    monkeypatch, tmp_path, capsys
):
    monkeypatch.setattr(disk_stall, "supported", lambda: False)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("LABTOOL_CACHE", str(tmp_path))
    defaults = [faults.BY_ID[name] for name in ("X2", "X12", "X20")]
    assert _runnable_defaults(defaults, tmp_path / "etcd", Console()) == defaults[:1]
    warnings = capsys.readouterr().err
    assert "skipping restore-snapshot" in warnings
    assert "skipping stall-disk" in warnings
    with pytest.raises(UsageError, match=r"stall-disk requires Linux 5\.5"):
        selected(["X20"], local=True)


SYNC_ON_REQUEST = """
import os, sys
with open(sys.argv[1], "w") as file:
    print(os.getpid(), flush=True)
    sys.stdin.read()
    print("written", file=file, flush=True)
    print("syncing", flush=True)
    getattr(os, sys.argv[2])(file.fileno())
"""


@pytest.mark.parametrize("call", ["fsync", "fdatasync"])
def test_disk_stall_suspends_a_sync_until_it_ends(tmp_path, call):
    if not disk_stall.supported():
        pytest.skip(f"requires {disk_stall.REQUIREMENT}")
    gate, script = tmp_path / "gate", [sys.executable, "-c", SYNC_ON_REQUEST]
    command = [*disk_stall.launcher(gate), *script, str(tmp_path / "data"), call]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert int(process.stdout.readline()) == process.pid
        with disk_stall.stalled(gate):
            process.stdin.close()
            assert process.stdout.readline() == b"syncing\n"
            with pytest.raises(subprocess.TimeoutExpired):
                process.wait(1)
        assert process.wait(60) == 0
