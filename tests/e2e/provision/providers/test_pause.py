"""Pausing a node while other processes start commands on it."""

from __future__ import annotations

import threading
import time
from contextlib import contextmanager

import pytest

import labtool
from labtool import parallel
from labtool.provision.host import container_exec
from tests.helpers.e2e.harness import execute

pytestmark = [pytest.mark.e2e, pytest.mark.ha, pytest.mark.feature("python-api")]


@contextmanager
def starting_commands(lab):
    """Keep diagnosing a lab and running commands on its node, in other processes."""
    done = threading.Event()

    def repeat(*argv):
        while not done.is_set():
            execute(*argv, env=lab.cli.env, code=None)

    commands = [container_exec.command(lab.machine("m1"), ["true"])] * 2
    commands.append([*lab.cli.command, "status", lab.name])
    clients = [parallel.start(repeat, *argv) for argv in commands]
    try:
        yield
    finally:
        done.set()
    for client in clients:
        client.result()


def test_node_resumes_after_every_pause_while_commands_start(node_lab, monkeypatch):
    monkeypatch.setenv("LABTOOL_HOME", node_lab.cli.env["LABTOOL_HOME"])
    monkeypatch.setenv("LABTOOL_CACHE", node_lab.cli.env["LABTOOL_CACHE"])
    lab = labtool.Lab.open(node_lab.name)
    with node_lab.at_risk(), starting_commands(node_lab):
        for delay_ms in range(0, 400, 10):
            time.sleep(delay_ms / 1000)
            with lab.freeze("m1"):
                assert node_lab.states() == {"m1": "paused"}
            assert node_lab.states() == {"m1": "running"}
        node_lab.run("save", "while-busy")
        assert node_lab.states() == {"m1": "running"}
    node_lab.cli.run("saves", "delete", node_lab.name, "while-busy", "--yes")
