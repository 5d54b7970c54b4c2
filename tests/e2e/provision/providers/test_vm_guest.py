"""One VM node behaves like a machine. Its lab has no Kubernetes, which is slow under emulation.

The tests share the lab and run in order.
"""

from __future__ import annotations

import os
import pty
import select
import subprocess
import time
from pathlib import Path

import pytest

from tests.helpers import pace
from tests.helpers.e2e.harness import Lab, assert_no_trace, docker_cli, press_ctrl_c, until

pytestmark = [pytest.mark.e2e, pytest.mark.vm, pytest.mark.feature("vm-guest")]
OPTIONS = ("1-master-1-etcd", "--vm", "etcd", "--set=vm.memory=600Mi", "--set=vm.disk=5")
BOOT_SECONDS = 600


@pytest.fixture(scope="module")
def lab(labs, tmp_path_factory):
    """A lab whose first `create` was interrupted while the guest was booting."""
    name, args = labs.name("guest"), (*OPTIONS, "--nodes-only")
    log = tmp_path_factory.mktemp("guest") / "log"
    job = labs.cli.start("create", *args, "--name", name, log=log)
    until(lambda: docker_cli("ps", "-q", f"--filter=name={name}-e1").out, 1800, "the container")
    assert press_ctrl_c(job) == 130
    return Lab(labs.cli, name, args, labs.cli.run("create", *args, "--name", name, timeout=900))


def boot_id(lab):
    return lab.script("e1", "cat /proc/sys/kernel/random/boot_id", code=None).strip()


def test_guest_has_its_own_kernel_and_the_requested_size(lab):
    assert lab.script("e1", "uname -r").strip().endswith(("-cloud-amd64", "-cloud-arm64"))
    assert lab.script("m1", "uname -r").strip() == os.uname().release
    assert 500 < int(lab.script("e1", "free -m | awk '/Mem/ { print $2 }'")) <= 600
    assert lab.script("e1", "df -BG --output=size / /var/lib/etcd").split()[1:] == ["5G", "5G"]
    lab.script("e1", "ping -c1 m1")
    lab.script("m1", "ping -c1 e1")


def test_shell_passes_arguments_input_and_exit_code_without_a_network(lab):
    script = 'ip link set eth0 down; cat; printf %s "$0"; ip link set eth0 up; exit 7'
    text = "a 'b'\n$c \"d\""
    result = lab.run("shell", "e1", "--", "sh", "-c", script, text, stdin="input ", code=7)
    assert result.out == f"input {text}"


def test_kernel_commands_affect_only_the_guest(lab):
    swappiness = Path("/proc/sys/vm/swappiness").read_text()
    script = """
        modprobe dummy; test -e /sys/module/dummy/initstate
        sysctl -qw vm.swappiness=7; sysctl -n vm.swappiness
        fallocate -l 16M /swap; chmod 600 /swap; mkswap -q /swap; swapon /swap
        swapon --show=NAME --noheadings; swapoff -a; swapon --show=NAME --noheadings
        date -s 2001-02-03 >/dev/null; date +%Y"""
    assert lab.script("e1", script).split() == ["7", "/swap", "2001"]
    assert Path("/proc/sys/vm/swappiness").read_text() == swappiness
    assert lab.script("m1", "date +%Y").strip() == time.strftime("%Y")


def test_serial_console_gives_a_root_shell(lab):
    terminal, child_side = pty.openpty()
    argv = [*lab.cli.command, "shell", lab.name, "e1", "--console"]
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), child_side)
    child, screen = subprocess.Popen(argv, env=lab.cli.env, **streams), bytearray()

    def shows(keys, expected):
        os.write(terminal, keys)
        while select.select([terminal], [], [], 3)[0]:
            screen.extend(os.read(terminal, 4096))
        return expected in screen

    try:
        until(lambda: shows(b"\r", b"root@e1"), 120, "a prompt")
        until(lambda: shows(b"echo $((6 * 7))th\r", b"42th"), 60, "the command's output")
        os.write(terminal, b"\x1d")
        assert child.wait(pace.scaled(20)) == 0
    finally:
        child.kill()
        os.close(terminal)
        os.close(child_side)
    assert "not a VM" in lab.run("shell", "m1", "--console", code=2).err


def test_reboot_keeps_files_and_resets_the_clock(lab):
    before = boot_id(lab)
    lab.script("e1", "echo kept >/root/note; reboot", code=None)
    until(lambda: boot_id(lab) not in {"", before}, BOOT_SECONDS, "the reboot")
    assert lab.script("e1", "cat /root/note; date +%Y").split() == ["kept", time.strftime("%Y")]


def test_power_loss_loses_only_unsynced_data(lab):
    files = "/var/lib/etcd/synced /var/lib/etcd/unsynced"
    lab.script("e1", f"set -- {files}; touch $2; echo one >$1; sync; echo two >$2")
    docker_cli("kill", lab.machine("e1"))
    lab.create(timeout=900)
    assert lab.script("e1", f"cat {files}").split() == ["one"]


def test_guest_that_does_not_boot_shows_its_console_log(lab):
    lab.script("e1", "ln -sf /bin/false /sbin/init; sync")
    docker_cli("kill", lab.machine("e1"))
    error = lab.create(code=1, timeout=900).err
    assert "virtual machine e1" in error
    assert "Kernel panic" in error
    assert "--console" in error


def test_delete_leaves_nothing_behind(lab):
    lab.delete()
    assert_no_trace(lab.cli, lab.name)
