"""A stack leaves the host's daemon, network and mounts as they are."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys

import pytest

from tests.helpers import stacks

HOST = "cat /etc/resolv.conf; ls -d /run/docker.sock /run/in-stack /sys/class/net/in-stack; true"


def shell(script, *prefix):
    argv = [*prefix, "sh", "-c", script]
    return subprocess.run(argv, capture_output=True, text=True, check=True).stdout


@pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("slirp4netns"), reason="needs root and slirp4netns"
)
def test_stack_hides_the_hosts_daemon_and_keeps_its_changes_to_itself():
    before = shell(HOST)
    with stacks._namespaces() as pid:
        enter = ("nsenter", f"--target={pid}", "--net", "--mount")
        shell("touch /run/in-stack && ip link add in-stack type bridge", *enter)
        assert shell(HOST, *enter).splitlines()[1:] == ["/run/in-stack", "/sys/class/net/in-stack"]
        assert shell(HOST) == before


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ("--stack newest", "invalid choice"),
        ("--stack=current --run", "--run needs a command"),
        ("etcd --stack current --run bash", "cannot be combined with test arguments"),
    ],
)
def test_launcher_rejects_invalid_stack_options(arguments, error):
    argv = [sys.executable, "-m", "labtool.cli.launcher", "test", *arguments.split()]
    result = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert result.returncode == 2
    assert error in result.stderr
