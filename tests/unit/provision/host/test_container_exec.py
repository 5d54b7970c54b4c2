"""Tests running commands in a real container, including their streams and terminal."""

from __future__ import annotations

import os
import pty
import socket
import subprocess
import sys
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from labtool.provision.host import container_exec, engine
from labtool.provision.host.endpoint import EngineError


@pytest.mark.docker
def test_container_exec_captures_all_output_of_fast_command(container: str) -> None:
    """The output may share a packet with the response headers, in which case the SDK loses it."""
    for n in range(20):
        result = container_exec.run(
            container, ["/bin/sh", "-c", f"echo {n}; echo error >&2; exit 3"]
        )
        assert result == (3, f"{n}\n".encode(), b"error\n")


@pytest.mark.docker
def test_container_exec_streams_large_input_and_output(container: str) -> None:
    data = os.urandom(3 << 20)
    assert container_exec.run(container, ["/bin/cat"], data) == (0, data, b"")
    # A command that does not read its input still finishes.
    assert container_exec.run(container, ["/bin/true"], data) == (0, b"", b"")


@pytest.mark.docker
def test_container_exec_reports_missing_or_paused_container_with_http_status(
    container: str,
) -> None:
    """Callers use the status to recognize a container that is still being created."""
    with pytest.raises(EngineError, match="No such container: nobody") as caught:
        container_exec.run("nobody", ["/bin/true"])
    assert caught.value.status == 404
    engine.client().api.pause(container)
    try:
        with pytest.raises(EngineError, match="is paused") as caught:
            container_exec.run(container, ["/bin/true"])
    finally:
        engine.client().api.unpause(container)
    assert caught.value.status == 409


@pytest.mark.docker
def test_container_exec_script_forwards_streams_and_exit_code(container: str) -> None:
    """The PATH is empty, to show that the docker CLI is not used."""
    argv = container_exec.command(container, ["/bin/sh", "-c", "cat; echo no >&2; exit 7"])
    result = subprocess.run(argv, input=b"in", capture_output=True, env={"PATH": ""}, check=False)
    assert (result.returncode, result.stdout, result.stderr) == (7, b"in", b"no\n")
    missing = container_exec.command("nobody", ["/bin/true"])
    result = subprocess.run(missing, capture_output=True, check=False)
    assert (result.returncode, result.stderr) == (126, b"nobody: No such container: nobody\n")


@pytest.mark.docker
def test_container_exec_terminal_forwards_size_and_ctrl_c(container: str) -> None:
    child, keyboard = pty.fork()
    if not child:
        os.environ |= {"COLUMNS": "91", "LINES": "33"}
        argv = container_exec.command(container, ["/bin/bash", "--norc"], terminal=True)
        os.execv(sys.executable, argv)  # noqa: S606 - as `labtool shell` does

    def read_until(expected: bytes) -> bytes:
        output = b""
        while expected not in output:
            output += os.read(keyboard, 1024)
        return output

    read_until(b"# ")  # the shell prompt
    # Print and sleep in one process. Between two commands, the shell itself would receive the
    # Ctrl-C.
    os.write(keyboard, b"sh -c 'echo begun; exec sleep 50'\n")
    read_until(b"begun\r\n")
    os.write(keyboard, b"\x03")
    read_until(b"# ")
    os.write(keyboard, b"stty size; exit 5\n")
    assert b"33 91" in read_until(b"exit\r\n")
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 5


@pytest.mark.docker
def test_docker_client_proxies_are_not_passed_to_containers(
    container: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Proxies from ~/.docker/config.json would also affect the health checks on nodes."""
    (tmp_path / "config.json").write_text(
        '{"proxies": {"default": {"httpProxy": "http://proxy.test:3128"}}}'
    )
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    api = engine.client().api
    image = api.inspect_container(container)["Config"]["Image"]
    created = api.create_container(image, ["/bin/true"])["Id"]
    try:
        assert "proxy" not in str(api.inspect_container(created)["Config"]["Env"]).lower()
    finally:
        api.remove_container(created)


def test_terminal_gets_the_latest_size_if_a_resize_interrupts_another(monkeypatch):
    sizes, sent, handlers = [(80, 24)], [], []

    def resize(*size):
        if len(sizes) == 1:
            sizes.append((120, 42))
            handlers[0]()
        sent.append(size)

    monkeypatch.setattr("shutil.get_terminal_size", lambda: sizes[-1])
    monkeypatch.setattr("signal.signal", lambda _, handler: handlers.append(handler))
    for name in ("termios", "tty"):
        monkeypatch.setattr(container_exec, name, MagicMock())
    with container_exec.raw_terminal(resize):
        assert sent[-1] == (120, 42)


@pytest.mark.parametrize("buffered", [0, 3, 8, 10, 13, 22])
def test_frames_are_complete_wherever_the_packet_with_the_headers_ends(buffered):
    data = b"\1\0\0\0\0\0\0\3out\2\0\0\0\0\0\0\3err"
    execution = object.__new__(container_exec.Exec)
    execution.terminal, execution._buffered = False, data[:buffered]
    execution.socket, daemon = socket.socketpair()
    with execution.socket, daemon:
        daemon.sendall(data[buffered:])
        daemon.shutdown(socket.SHUT_WR)
        assert list(execution.frames()) == [(1, b"out"), (2, b"err")]


def test_standard_input_is_forwarded_and_then_closed(monkeypatch):
    monkeypatch.setattr(container_exec, "os", MagicMock(**{"read.side_effect": [b"a", b"b", b""]}))
    execution = object.__new__(container_exec.Exec)
    execution.terminal, execution._buffered = False, b""
    execution.socket, daemon = socket.socketpair()
    with execution.socket, daemon, daemon.makefile("rb") as received:
        daemon.settimeout(30)
        daemon.shutdown(socket.SHUT_WR)
        container_exec.connect_streams(execution, stdin=True)
        assert received.read() == b"ab"
