"""Tests the faults that need a machine on three etcd VMs. The last test damages the lab."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any

import pytest

import labtool
from tests.helpers.e2e.harness import Lab, Labs, until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.vm,
    pytest.mark.feature("vm-etcd"),
    pytest.mark.release("emulated guest"),
]

# Under emulation, a boot takes minutes.
SECONDS = 1800
MEMBERS = ("e1", "e2", "e3")
WRITE_BLOCKS = "dd if=/dev/zero of=/var/lib/etcd/probe bs=4k count=20 oflag=direct"


@pytest.fixture(scope="module")
def vm_lab(labs: Labs) -> Iterator[Lab]:
    lab = labs.create("1-master-3-etcd", "power", "--vm", "etcd", timeout=2 * SECONDS)
    yield lab
    lab.delete()


def drill(lab: Lab, *faults: str, code: int = 0) -> dict[str, Any]:
    result = lab.cli.run("etcd", "drill", lab.name, *faults, "--json", code=code, timeout=SECONDS)
    report: dict[str, Any] = result.data
    assert [fault["fault"] for fault in report["faults"]] == list(faults)
    return report


def boot_ids(lab: Lab) -> set[str]:
    return {lab.on(n, "cat", "/proc/sys/kernel/random/boot_id").out for n in MEMBERS}


def clock_offset(lab: Lab, node: str) -> float:
    return int(lab.on(node, "date", "+%s").out) - time.time()


def test_power_loss_of_all_members_loses_no_acknowledged_write(vm_lab: Lab) -> None:
    before = boot_ids(vm_lab)
    report = drill(vm_lab, "X23")
    assert (report["verdict"], report["same_data"]) == ("linearizable", True)
    assert (report["durability_tested"], report["data_loss"], report["caveats"]) == (True, None, [])
    assert not before & boot_ids(vm_lab)


def test_cluster_survives_hardware_faults_of_its_leader(vm_lab: Lab) -> None:
    report = drill(vm_lab, "X25", "X26", "X24", "X27")
    assert (report["verdict"], report["same_data"]) == ("linearizable", True)
    assert not [fault["no_effect"] for fault in report["faults"] if fault["no_effect"]]
    assert all(fault["elections"] for fault in report["faults"][2:])
    assert all(abs(clock_offset(vm_lab, node)) < 60 for node in MEMBERS)


def test_next_command_boots_the_member_that_a_killed_drill_left_off(vm_lab: Lab, log) -> None:
    job = vm_lab.cli.start("etcd", "drill", vm_lab.name, "X24", "--for", "30s", log=log)
    try:
        until(lambda: "exited" in vm_lab.states().values(), SECONDS, "the power is cut")
    finally:
        job.kill()
        job.wait()
    vm_lab.run("status", code=None, timeout=SECONDS)
    assert set(vm_lab.states().values()) == {"running"}


def test_python_api_changes_the_clock_and_disk_only_inside_the_block(
    vm_lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("LABTOOL_HOME", "LABTOOL_CACHE"):
        monkeypatch.setenv(name, vm_lab.cli.env[name])

    def write_error() -> str:
        result = vm_lab.on("e1", "sh", "-c", WRITE_BLOCKS, code=None)
        return result.err if result.code else ""

    with labtool.Lab.open(vm_lab.name) as lab:
        with pytest.raises(labtool.LabtoolError, match=r"m1 .* is not a virtual machine"):
            lab.cut_power("m1")
        with lab.step_clock("e1", seconds=-600):
            assert clock_offset(vm_lab, "e1") == pytest.approx(-600, abs=60)
        assert clock_offset(vm_lab, "e1") == pytest.approx(0, abs=60)
        with lab.slow_disk("e1", writes_per_second=2):
            start = time.monotonic()
            assert not write_error()
            assert time.monotonic() - start > 9
        with lab.fail_disk("e1"):
            assert write_error()
        assert not write_error()
        vm_lab.on("e1", "rm", "/var/lib/etcd/probe")


def test_power_loss_without_fsync_fails_the_drill_and_lists_lost_writes(
    vm_lab: Lab,
) -> None:
    setting = "--set=extra_args.etcd.unsafe-no-fsync=true"
    arguments = (*vm_lab.create_args, "--name", vm_lab.name, setting)
    vm_lab.cli.run("create", *arguments, timeout=SECONDS)
    report = drill(vm_lab, "X23", code=1)
    assert report["summary"] == "Failed: etcd lost data", report["faults"]
    assert report["unsafe_flags"] == ["--unsafe-no-fsync"]
    assert report["data_loss"]["lost_writes"]
    assert report["data_loss"]["next_step"].startswith("labtool etcd")
