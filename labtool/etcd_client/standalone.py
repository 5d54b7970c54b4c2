"""Runs a single etcd member as a plain process on this host, on a private Unix socket.

labtool uses it to read the data of a snapshot or a copied data directory without a cluster.
"""

from __future__ import annotations

import socket
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from labtool.errors import CommandError, LabtoolError, WaitTimeoutError
from labtool.etcd_client.client import Client
from labtool.etcd_client.credentials import Session
from labtool.etcd_client.error_messages import DENIED, NO_USER
from labtool.etcd_client.etcd_errors import EtcdError
from labtool.process import clean_environment
from labtool.wait import poll

START_SECONDS = 60.0
_STOP_SECONDS = 5.0
_POLL_SECONDS = 0.02
# A single member has no peers to wait for, and temporary data needs no fsync.
_FAST_FLAGS = ("--heartbeat-interval=10", "--election-timeout=100", "--unsafe-no-fsync")
# etcd 3.6 requires a port, which becomes part of the file name. 3.7 does not need one.
_CLIENT, _PEER = "client.sock:0", "peer.sock:0"
NAME, PEER_URL = "trial", f"unix://{_PEER}"


@contextmanager
def serving(
    binary: Path, directory: Path, data: Path, *flags: str, login: Session | None = None
) -> Iterator[Client]:
    """Run a single member for the duration of a `with` block, and yield a client for it.

    Anyone who can open the directory can read the keys, so it must be private.

    Args:
        binary: the etcd binary.
        directory: the directory for the sockets and the log. Its path must be short, because socket
            paths are limited in length.
        data: the data directory.
        flags: additional flags.
        login: the user to log in as, if the data has authentication enabled.

    Raises:
        CommandError: etcd exited during startup. The error includes its log.
        EtcdError: the data has authentication enabled, and the user may not read it.
        WaitTimeoutError: etcd was not ready within START_SECONDS.
    """
    argv = [str(binary), *_flags(data), *_FAST_FLAGS, *flags]
    log = directory / "log"
    session = Session(login.user, login.password) if login and login.user else None
    with log.open("wb") as sink:
        process = subprocess.Popen(
            argv, cwd=directory, env=clean_environment(), stdin=subprocess.DEVNULL,
            stdout=sink, stderr=subprocess.STDOUT,
        )  # fmt: skip
        try:
            with Client(f"unix://{directory / _CLIENT}", session=session) as client:
                _wait(process, client, directory)
                yield client
        finally:
            _stop(process)


def _flags(data: Path) -> Sequence[str]:
    return (
        f"--name={NAME}",
        f"--data-dir={data}",
        f"--listen-client-urls=unix://{_CLIENT}",
        f"--advertise-client-urls=unix://{_CLIENT}",
        f"--listen-peer-urls={PEER_URL}",
        f"--initial-advertise-peer-urls={PEER_URL}",
        f"--initial-cluster={NAME}={PEER_URL}",
    )


def _wait(process: subprocess.Popen[bytes], client: Client, directory: Path) -> None:
    for _ in poll(START_SECONDS, every=_POLL_SECONDS):
        if _listens(directory / _CLIENT) and _serves_reads(client):
            return
        if process.poll() is not None:
            log = (directory / "log").read_text(encoding="utf-8", errors="replace")
            raise CommandError(["etcd"], process.returncode, log)
    raise WaitTimeoutError(f"etcd did not become ready within {START_SECONDS:.0f} s")


def _serves_reads(client: Client) -> bool:
    try:
        client.get("labtool/read")
    except LabtoolError as error:
        if NO_USER in error.what or DENIED in error.what:
            raise EtcdError(
                "the data has etcd authentication enabled, so reading it requires a password",
                next_step="with --endpoints, pass --user with a user that has the root role",
            ) from error
        return False
    return True


def _listens(path: Path) -> bool:
    """Return whether a socket accepts connections. httpx leaks a socket if it fails to connect."""
    with socket.socket(socket.AF_UNIX) as sock, suppress(OSError):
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
