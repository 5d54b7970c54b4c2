"""Reads the data of a snapshot or a copied data directory, through a local etcd member."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from labtool.clients.etcd.client import Client
from labtool.clients.etcd.credentials import LoginState
from labtool.clients.etcd.etcd_errors import DeniedError, EtcdError
from labtool.errors import LabtoolError
from labtool.provision.artifacts.binaries import local_etcd


@contextmanager
def serving(
    binary: Path, directory: Path, data: Path, *flags: str, login: LoginState | None = None
) -> Iterator[Client]:
    """Run a single member for the duration of a `with` block, and yield a client for it.

    Anyone who can open the directory can read the keys, so it must be private.

    Args:
        binary: the etcd binary.
        directory: the directory for the sockets and the log.
        data: the data directory.
        flags: additional flags.
        login: the user to log in as, if the data has authentication enabled.

    Raises:
        CommandError: etcd exited during startup. The error includes its log.
        EtcdError: the data has authentication enabled, and the user may not read it.
        WaitTimeoutError: etcd was not ready in time.
    """
    session = LoginState(login.user, login.password) if login and login.user else None
    with (
        local_etcd.socket_path(directory) as socket,
        Client(f"unix://{socket}", session=session) as client,
    ):
        is_ready = partial(_serves_reads, client)
        with local_etcd.running(binary, directory, data, flags, is_ready):
            yield client


def _serves_reads(client: Client) -> bool:
    try:
        client.get("labtool/read")
    except DeniedError as error:
        raise EtcdError(
            "the data has etcd authentication enabled, so reading it requires a password",
            next_step="with --endpoints, pass --user with a user that has the root role",
        ) from error
    except LabtoolError:
        return False
    return True
