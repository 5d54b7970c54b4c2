"""The entry point of the controller container, in which labtool runs if Docker is in a VM.

It starts as root and has two subcommands:

    run SETTINGS   switches to the user's UID and executes the labtool command
    watch [ports]  interrupts that command when stdin closes, which means that the labtool
                   process on the host is gone; with `ports`, also prints its loopback ports
"""

from __future__ import annotations

import json
import os
import select
import signal
import sys
from contextlib import suppress
from pathlib import Path

from labtool.errors import PreflightError

SOCKET = "/var/run/docker.sock"
# `run` writes the command's PID, UID and GID here for `watch`.
_PROCESS = Path("/labtool/process.json")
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


def _run(user: str, markers: list[str], argv: list[str]) -> None:
    """Execute labtool as the user. `markers` are files that the host put in shared directories."""
    for marker in map(Path, markers):
        if not os.access(marker, os.W_OK):
            sys.exit(f"error: {not_shared(str(marker.parent))}")
    # File sharing may map IDs, so use the owner that the VM sees on the user's files.
    owner = Path(markers[0]).stat()
    uid, gid = owner.st_uid, owner.st_gid
    for marker in map(Path, markers):
        marker.unlink()
    passwd = Path("/etc/passwd")
    entry = f"{user}:x:{uid}:{gid}::{Path.home()}:/bin/sh\n"
    passwd.write_text(entry + passwd.read_text(encoding="utf-8"), encoding="utf-8")
    _PROCESS.write_text(json.dumps([os.getpid(), uid, gid]), encoding="ascii")
    for stream in range(3):  # so that /dev/stdin and /dev/stdout can be opened
        with suppress(OSError):
            os.fchown(stream, uid, gid)
    _become(uid, gid)
    os.execv(sys.executable, [sys.executable, "-P", "-m", "labtool", *argv])  # noqa: S606


def _become(uid: int, gid: int) -> None:
    os.setgroups([Path(SOCKET).stat().st_gid])
    os.setgid(gid)
    os.setuid(uid)


def listening_ports(pid: int) -> list[int]:
    """Return the TCP ports on 127.0.0.1 that a process listens on."""
    sockets = set()
    for descriptor in Path(f"/proc/{pid}/fd").glob("*"):
        with suppress(OSError):
            sockets.add(str(descriptor.readlink()))
    # Columns: 1 is the local address and port in hex, 3 the state, and 9 the socket's inode.
    rows = map(str.split, Path("/proc/net/tcp").read_text(encoding="ascii").splitlines()[1:])
    return sorted(
        int(row[1].partition(":")[2], 16)
        for row in rows
        if row[1].startswith(_LOOPBACK) and row[3] == _LISTEN and f"socket:[{row[9]}]" in sockets
    )


def _watch(*, ports: bool) -> None:
    pid = 0
    # Poll every half second until stdin (descriptor 0) closes.
    while not select.select([0], [], [], 0.5)[0]:
        with suppress(OSError, ValueError):  # the command has not started yet
            if not pid:
                pid, uid, gid = json.loads(_PROCESS.read_bytes())
                _become(uid, gid)
            if ports:
                os.write(1, "".join(f"{port}\n" for port in listening_ports(pid)).encode())
    if pid:
        os.kill(pid, signal.SIGINT)


if __name__ == "__main__":
    if sys.argv[1] == "watch":
        _watch(ports="ports" in sys.argv)
    else:
        _run(**json.loads(sys.argv[2]))
