"""Opens a paramiko SFTP session over an OpenSSH process.

OpenSSH makes the connection, so its configuration applies, and paramiko implements the protocol.
"""

from __future__ import annotations

import select
import socket
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any, cast

import paramiko

from labtool.process import clean_environment


class ConnectionLostError(Exception):
    """The connection closed before the transfer finished."""


class _Stream(socket.socket):
    """A socket with the additional methods that paramiko expects of a channel."""

    def get_name(self) -> str:
        """Return the name used in paramiko's log."""
        return "ssh"

    def recv_ready(self) -> bool:
        """Return whether data is available to read."""
        return bool(select.select([self], [], [], 0)[0])


@contextmanager
def open_client(argv: Sequence[str], marker: str) -> Iterator[paramiko.SFTPClient]:
    """Start an SFTP server through ssh and yield a client for it.

    Args:
        argv: the ssh command that runs the SFTP server.
        marker: the marker printed just before the server starts. Earlier output is discarded.

    Raises:
        ConnectionLostError: the connection was lost. The message is ssh's stderr.
    """
    ours, theirs = socket.socketpair()
    stream = _Stream(fileno=ours.detach())
    with tempfile.TemporaryFile() as errors, stream:
        with theirs:
            ssh = subprocess.Popen(
                argv,
                stdin=theirs.fileno(),
                stdout=theirs.fileno(),
                stderr=errors.fileno(),
                env=clean_environment(),
            )
        try:
            _skip_banner(stream, marker.encode())
            # SFTPClient works with any socket, although its type hints allow only a channel.
            yield paramiko.SFTPClient(cast("Any", stream))
        except (EOFError, ConnectionError, paramiko.SSHException) as error:
            ssh.wait()
            errors.seek(0)
            raise ConnectionLostError(errors.read().decode(errors="replace").strip()) from error
        finally:
            stream.close()
            ssh.kill()
            ssh.wait()


def _skip_banner(stream: socket.socket, marker: bytes) -> None:
    """Discard the login banner, up to and including the marker."""
    last = b""
    while not last.endswith(marker):
        if not (byte := stream.recv(1)):
            raise EOFError
        last = (last + byte)[-len(marker) :]
