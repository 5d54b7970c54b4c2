"""Starts a local etcd member whose disk can be stalled, without root.

Run as a script, with a gate file and a command, this installs a seccomp filter and executes the
command. The kernel then suspends each fsync and fdatasync of the command until a supervisor process
lets it continue (seccomp_unotify(2)). The supervisor first takes a shared lock on the gate file, so
the disk stalls for as long as another process holds an exclusive one. Reads and buffered writes are
not affected, as if they were served by the page cache.

It imports only the standard library so that it starts quickly.
"""

from __future__ import annotations

import ctypes
import fcntl
import os
import platform
import signal
import struct
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import NoReturn

REQUIREMENT = "Linux 5.5 or later on x86-64 or ARM64, with seccomp user notifications"
# By machine: the numbers of the system calls seccomp, fsync and fdatasync.
_SYSTEM_CALLS = {"x86_64": (317, 74, 75), "aarch64": (277, 82, 83)}
# From linux/prctl.h, linux/seccomp.h and linux/filter.h.
_SET_PDEATHSIG, _SET_NO_NEW_PRIVS = 1, 38
_SET_MODE_FILTER, _FLAG_NEW_LISTENER, _FLAG_CONTINUE = 1, 8, 1
_ALLOW, _NOTIFY = 0x7FFF0000, 0x7FC00000
_RECEIVE, _SEND, _NOTIFICATION_BYTES = 0xC0502100, 0xC0182101, 80
_LOAD, _JUMP_IF_EQUAL, _RETURN = 0x20, 0x15, 0x06
_PROBE_SECONDS = 60


def launcher(gate: Path) -> list[str]:
    """Return the arguments to put before a command, so that `stalled(gate)` affects it."""
    return [sys.executable, "-I", "-S", __file__, str(gate)]


@contextmanager
def stalled(gate: Path) -> Iterator[None]:
    """Suspend every fsync and fdatasync of the command that was started with this gate."""
    with gate.open("a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


@cache
def supported() -> bool:
    """Return whether a command can sync a file under the filter on this host."""
    script = "import os, tempfile; file = tempfile.TemporaryFile(); os.fsync(file.fileno())"
    command = [*launcher(Path(os.devnull)), sys.executable, "-I", "-S", "-c", script]
    with suppress(subprocess.SubprocessError):
        subprocess.run(command, capture_output=True, check=True, timeout=_PROBE_SECONDS)
        return True
    return False


def _install_filter(libc: ctypes.CDLL) -> int:
    """Install the filter in this process, and return the descriptor for its notifications."""
    seccomp, fsync, fdatasync = _SYSTEM_CALLS[platform.machine()]
    # A BPF program. Each row is: operation, rows to skip if true, rows to skip if false, operand.
    instructions = (
        (_LOAD, 0, 0, 0),  # the number of the system call
        (_JUMP_IF_EQUAL, 2, 0, fsync),
        (_JUMP_IF_EQUAL, 1, 0, fdatasync),
        (_RETURN, 0, 0, _ALLOW),
        (_RETURN, 0, 0, _NOTIFY),
    )
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *i) for i in instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))
    libc.prctl(_SET_NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0)))
    numbers = map(ctypes.c_long, (seccomp, _SET_MODE_FILTER, _FLAG_NEW_LISTENER))
    listener: int = libc.syscall(*numbers, program)
    if listener < 0:
        raise OSError(ctypes.get_errno(), "failed to install a seccomp filter")
    return listener


def _supervise(listener: int, gate: Path) -> NoReturn:
    """Let each suspended call continue as soon as the gate is not locked."""
    with gate.open("a") as file:
        while True:
            # A signal can interrupt the call at any point, which withdraws its notification.
            with suppress(FileNotFoundError, InterruptedError):
                notification = fcntl.ioctl(listener, _RECEIVE, bytes(_NOTIFICATION_BYTES))
                fcntl.flock(file, fcntl.LOCK_SH)  # blocks during a stall
                fcntl.flock(file, fcntl.LOCK_UN)
                # struct seccomp_notif_resp: the notification's ID, a result, an error and flags.
                response = notification[:8] + struct.pack("qiI", 0, 0, _FLAG_CONTINUE)
                fcntl.ioctl(listener, _SEND, response)


def _main(gate: str, *command: str) -> None:
    if sys.platform != "linux":
        sys.exit("a disk stall requires Linux")
    libc, parent = ctypes.CDLL(None, use_errno=True), os.getpid()
    listener = _install_filter(libc)
    if os.fork():
        os.close(listener)
        os.execv(command[0], command)  # noqa: S606 - the command keeps this PID
    # The child is the supervisor. It must end with the command, which may already have exited.
    libc.prctl(_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
    if os.getppid() == parent:
        _supervise(listener, Path(gate))


if __name__ == "__main__":
    _main(*sys.argv[1:])
