"""Pausing a real container while commands start in it."""

from __future__ import annotations

import threading
import time
from contextlib import ExitStack, suppress

import pytest

from labtool import parallel, paths
from labtool.errors import ProviderError
from labtool.provision.host import container_exec, engine, exec_lock
from labtool.provision.host.endpoint import EngineError
from labtool.provision.providers import docker_pause


@pytest.mark.docker
def test_pause_never_freezes_a_command_that_is_starting(container):
    api, done = engine.client(timeout=30).api, threading.Event()

    def run_commands():
        succeeded = 0
        while not done.wait(0.01):
            with suppress(EngineError):  # the container is paused
                succeeded += container_exec.run(container, ["/bin/true"])[0] == 0
        return succeeded

    clients = [parallel.start(run_commands) for _ in range(3)]
    try:
        for delay_ms in range(0, 140, 7):
            time.sleep(delay_ms / 1000)
            docker_pause.pause(api, container)
            paused = api.inspect_container(container)
            try:
                # The daemon does not respond about a command that was frozen while it started.
                commands = [api.exec_inspect(exec_id) for exec_id in paused["ExecIDs"] or ()]
            finally:
                api.unpause(container)
            assert paused["State"]["Paused"]
            assert all(command["Pid"] for command in commands)
    finally:
        done.set()
    assert all(client.result(60) for client in clients)


@pytest.mark.docker
def test_command_that_was_created_but_never_started_does_not_prevent_a_pause(container):
    api = engine.client().api
    api.exec_create(container, ["/bin/true"])
    docker_pause.pause(api, container)
    assert api.inspect_container(container)["State"]["Paused"]
    api.unpause(container)


def test_pause_waits_only_for_commands_in_its_own_container():
    with ExitStack() as locks:
        locks.enter_context(exec_lock.shared("lab-m1"))
        locks.enter_context(exec_lock.shared("lab-m1"))
        locks.enter_context(exec_lock.exclusive("lab-m2", 0))
        with pytest.raises(ProviderError, match="cannot pause lab-m1"):
            locks.enter_context(exec_lock.exclusive("lab-m1", 0))


def test_command_waits_until_the_pause_is_complete():
    def start_command():
        with exec_lock.shared("lab-m1"):
            return "started"

    with exec_lock.exclusive("lab-m1", 0):
        command = parallel.start(start_command)
        time.sleep(0.1)
        assert not command.done()
    assert command.result(60) == "started"


def test_command_starts_even_if_the_state_directory_is_unusable(tmp_path, monkeypatch):
    (tmp_path / "file").touch()
    monkeypatch.setenv("LABTOOL_HOME", str(tmp_path / "file"))
    with exec_lock.shared("lab-m1"):
        assert not paths.state_dir().exists()
