"""Tests the filter that removes a login shell's greeting from the output of ssh."""

from __future__ import annotations

import select
import subprocess
import sys
import time
from contextlib import closing

from labtool import process
from labtool.clients.nodes.agent import Channel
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


def test_slow_reader_gets_all_output_although_ssh_makes_the_socket_non_blocking():
    size = 2_000_000
    ssh = f"import os; os.set_blocking(0, False); print({START_MARKER!r}); print('x' * {size})"
    with closing(Channel([*without_greeting.COMMAND, sys.executable, "-c", ssh])) as channel:
        channel.responses.peek()
        time.sleep(0.2)  # the socket's buffer fills up
        received = len(channel.responses.readline())
    assert received == size + 1
