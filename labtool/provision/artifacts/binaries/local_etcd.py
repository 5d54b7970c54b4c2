"""Runs a single etcd member as a plain process on this host, on a private Unix socket."""

from __future__ import annotations

import ctypes
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from labtool.errors import CommandError, WaitTimeoutError
from labtool.process import clean_environment
from labtool.wait import poll

START_SECONDS = 60.0
_STOP_SECONDS = 5.0
_POLL_SECONDS = 0.02
# A single member has no peers to wait for, and temporary data needs no fsync.
_FAST_FLAGS = ("--heartbeat-interval=10", "--election-timeout=100", "--unsafe-no-fsync")
# etcd 3.6 requires a port, which becomes part of the file name. 3.7 does not need one.
SOCKET, _PEER = "client.sock:0", "peer.sock:0"
NAME, PEER_URL = "trial", f"unix://{_PEER}"
# Makes the kernel kill a child if labtool is killed (PR_SET_PDEATHSIG in prctl(2)).
EXIT_WITH_PARENT = (
    partial(ctypes.CDLL(None).prctl, 1, ctypes.c_ulong(signal.SIGKILL))
    if sys.platform == "linux"
    else None
)


@contextmanager
def running(
    binary: Path,
    directory: Path,
    data: Path,
    flags: Sequence[str] = (),
    is_ready: Callable[[], bool] = lambda: True,
) -> Iterator[None]:
    """Run a member during a `with` block. Its log and its `SOCKET` are in `directory`.

    Raises:
        CommandError: etcd exited during startup. The error includes its log.
        WaitTimeoutError: etcd did not listen, or was not ready, within START_SECONDS.
    """
    log = directory / "log"
    with log.open("wb") as sink:
        argv = [str(binary), *_flags(data), *_FAST_FLAGS, *flags]
        process = subprocess.Popen(
            argv, cwd=directory, env=clean_environment(), stdin=subprocess.DEVNULL,
            stdout=sink, stderr=subprocess.STDOUT,
            preexec_fn=EXIT_WITH_PARENT,  # noqa: PLW1509 - one system call, without locks
        )  # fmt: skip
    try:
        for _ in poll(START_SECONDS, every=_POLL_SECONDS):
            if _listens(directory) and is_ready():
                break
            if process.poll() is not None:
                output = log.read_text(encoding="utf-8", errors="replace")
                raise CommandError(["etcd"], process.returncode, output)
        else:
            raise WaitTimeoutError(f"etcd did not become ready within {START_SECONDS:.0f} s")
        yield
    finally:
        _stop(process)


@contextmanager
def socket_path(directory: Path) -> Iterator[Path]:
    """Yield a path to a member's socket that is within Linux's limit of 107 bytes."""
    if sys.platform != "linux":
        yield directory / SOCKET
        return
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield Path(f"/proc/self/fd/{descriptor}", SOCKET)
    finally:
        os.close(descriptor)


def _flags(data: Path) -> Sequence[str]:
    return (
        f"--name={NAME}",
        f"--data-dir={data}",
        f"--listen-client-urls=unix://{SOCKET}",
        f"--advertise-client-urls=unix://{SOCKET}",
        f"--listen-peer-urls={PEER_URL}",
        f"--initial-advertise-peer-urls={PEER_URL}",
        f"--initial-cluster={NAME}={PEER_URL}",
    )


def _listens(directory: Path) -> bool:
    """Return whether a member accepts connections. httpx leaks a socket if it fails to connect."""
    with socket_path(directory) as path, socket.socket(socket.AF_UNIX) as sock, suppress(OSError):
        sock.connect(str(path))
        return True
    return False


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(timeout=_STOP_SECONDS)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()
