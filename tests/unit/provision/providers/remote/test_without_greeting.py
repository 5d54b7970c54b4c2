"""Tests the filter that removes a login shell's greeting from the output of ssh."""

from __future__ import annotations

import select
import subprocess
import sys

from labtool import process
from labtool.provision.providers.remote import without_greeting
from labtool.provision.providers.remote.connection import START_MARKER


def test_each_response_arrives_while_the_command_still_runs():
    command = ["sh", "-c", f"echo Welcome; echo {START_MARKER}; exec cat"]
    argv = [sys.executable, "-m", without_greeting.__name__, *command]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
    env = {k: v for k, v in process.clean_environment().items() if k != "PYTHONUNBUFFERED"}
    with subprocess.Popen(argv, env=env, **pipes) as child:
        for request in (b"first\n", b"no newline"):
            child.stdin.write(request)
            assert select.select([child.stdout], [], [], 60)[0]
            assert child.stdout.read(100) == request
    assert child.returncode == 0
