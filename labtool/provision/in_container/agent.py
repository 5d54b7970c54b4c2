"""The entry point of the controller container, in which labtool runs if Docker is in a VM.

It starts as root and has two subcommands:

    run SETTINGS   switches to the user's UID and executes the labtool command
    watch [ports]  interrupts that command when stdin closes, which means that the labtool
                   process on the host is gone; prints the command's requests to that process
                   and, with `ports`, its loopback ports
"""

from __future__ import annotations

import json
import os
import select
import signal
import socket
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

from labtool.errors import PreflightError
from labtool.wait import poll

SOCKET = "/var/run/docker.sock"
# `run` writes the command's PID, UID and GID here for `watch`.
_PROCESS = Path("/labtool/process.json")
# `watch` receives requests for the host on this socket.
_REQUESTS = Path("/labtool/tmp/requests")
_HOST_SECONDS = 60
# The host never writes to the stdin of `watch`, so it becomes readable only when it is closed.
_STDIN, _STDOUT = 0, 1
# Replaces ssh with a relay to the host's ssh, which has the user's keys and agents.
_SSH = f'#!/bin/sh\nexec {sys.executable} -P -m {__package__}.host_ssh "$@"\n'
# In /proc/net/tcp: 127.0.0.1 on a little-endian CPU, and TCP_LISTEN.
_LOOPBACK, _LISTEN = "0100007F", "0A"


def not_shared(cause: str) -> PreflightError:
    """Return the error for a directory that the VM cannot access."""
    return PreflightError(
        "a directory is not shared with the VM that runs Docker",
        cause=cause,
        next_step="use a path under your home directory, or add a writable share "
        "(Docker Desktop: Settings > Resources > File sharing; Colima: --mount DIR:w). "
        "If the daemon is on another host, run labtool there",
    )


def notify_host(request: str) -> None:
    """Send the labtool process on the host a URL to open, a command to start or a socket to use."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        for _ in poll(_HOST_SECONDS, every=0.05):
            with suppress(FileNotFoundError):  # `watch` has not started yet
                sender.sendto(f"{request}\n".encode(), str(_REQUESTS))
                return


def connect_to_host() -> socket.socket:
    """Return a connection to `host_ssh.serve` on the host."""
    with (
        tempfile.TemporaryDirectory(dir=_REQUESTS.parent) as directory,
        socket.create_server(f"{directory}/ssh", family=socket.AF_UNIX) as server,
    ):
        server.settimeout(_HOST_SECONDS)
        notify_host(server.getsockname())
        return server.accept()[0]


def _run(user: str, markers: list[str], argv: list[str]) -> None:
    """Execute Python as the user. `markers` are files that the host put in shared directories."""
    for marker in map(Path, markers):
        if not os.access(marker, os.W_OK):
            sys.exit(f"error: {not_shared(str(marker.parent))}")
    # File sharing may map IDs, so use the owner that the VM sees on the user's files.
    owner = Path(markers[0]).stat()
    uid, gid = owner.st_uid, owner.st_gid
    for marker in map(Path, markers):
        marker.unlink()
    # The image does not know the user, and programs look up the name and home directory by UID.
    passwd = Path("/etc/passwd")
    entry = f"{user}:x:{uid}:{gid}::{Path.home()}:/bin/sh\n"
    passwd.write_text(entry + passwd.read_text(encoding="utf-8"), encoding="utf-8")
    Path("/usr/bin/ssh").write_text(_SSH, encoding="utf-8")  # sftp and scp ignore PATH
    _PROCESS.write_text(json.dumps([os.getpid(), uid, gid]), encoding="ascii")
    for stream in range(3):  # so that /dev/stdin and /dev/stdout can be opened
        with suppress(OSError):
            os.fchown(stream, uid, gid)
    _become(uid, gid)
    os.execv(sys.executable, [sys.executable, "-P", *argv])  # noqa: S606


def _become(uid: int, gid: int) -> None:
    """Give up root, but keep access to the Docker socket through its group."""
    os.setgroups([Path(SOCKET).stat().st_gid])
    os.setgid(gid)
    os.setuid(uid)


def listening_ports(pid: int) -> list[int]:
    """Return the TCP ports on 127.0.0.1 that a process listens on."""
    sockets = set()
    for descriptor in Path(f"/proc/{pid}/fd").glob("*"):
        with suppress(OSError):
            sockets.add(str(descriptor.readlink()))
    ports = []
    for line in Path("/proc/net/tcp").read_text(encoding="ascii").splitlines()[1:]:
        columns = line.split()
        local, state, inode = columns[1], columns[3], columns[9]
        address, _, hex_port = local.partition(":")  # such as 0100007F:1F90
        if address == _LOOPBACK and state == _LISTEN and f"socket:[{inode}]" in sockets:
            ports.append(int(hex_port, 16))
    return sorted(ports)


def _watch(*, ports: bool) -> None:
    """Report to the host until it is gone, then interrupt the command."""
    requests = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    command = _wait_for_command()
    if command is None:
        return
    pid, uid, gid = command
    with suppress(OSError, ValueError):  # the command must be interrupted even if this fails
        # As its user, this process may list the command's sockets, and the command may write to
        # the request socket.
        _become(uid, gid)
        requests.bind(str(_REQUESTS))
        if ports:
            _print_ports(pid)
    _report_until_stdin_closes(pid, requests, ports=ports)
    os.kill(pid, signal.SIGINT)


def _wait_for_command() -> tuple[int, int, int] | None:
    """Return the command's PID, UID and GID once it has started, or None if stdin closes first."""
    while True:
        stdin_closed, _, _ = select.select([_STDIN], [], [], 0.05)
        if stdin_closed:
            return None
        with suppress(OSError, ValueError):  # `run` has not finished writing the file
            pid, uid, gid = json.loads(_PROCESS.read_bytes())
            return pid, uid, gid


def _report_until_stdin_closes(pid: int, requests: socket.socket, *, ports: bool) -> None:
    while True:
        readable, _, _ = select.select([_STDIN, requests.fileno()], [], [], 0.5)
        if _STDIN in readable:
            return
        if ports:  # first, so that the host forwards a URL's port before it opens the URL
            _print_ports(pid)
        if requests.fileno() in readable:
            os.write(_STDOUT, requests.recv(4096))


def _print_ports(pid: int) -> None:
    with suppress(OSError, ValueError):  # the command may have just exited
        os.write(_STDOUT, "".join(f"{port}\n" for port in listening_ports(pid)).encode())


if __name__ == "__main__":
    if sys.argv[1] == "watch":
        _watch(ports="ports" in sys.argv)
    else:
        _run(**json.loads(sys.argv[2]))
