"""Runs commands on a host over SSH, and uploads files with paramiko's SFTP client.

OpenSSH makes the connection, using the same ssh_config as Ansible, so both reach a host in the same
way. Sessions share one connection (ControlMaster). If sshd limits the number of sessions, ssh opens
more connections.
"""

from __future__ import annotations

import hashlib
import os
import re
import shlex
import socket
import subprocess
import tempfile
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, NoReturn

from labtool import paths
from labtool.errors import ProviderError
from labtool.model.plan.host import in_controller
from labtool.process import ExecResult, clean_environment, run
lazy from labtool.provision.providers.remote import sftp

_CHUNK = 1 << 18
# Use the PATH of a Debian root login shell, because SSH commands may get a shorter one. Unset the
# proxies from the host's /etc/environment, which are meant for downloads and not for lab traffic.
_PROXIES = ("http_proxy", "https_proxy", "all_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY")
_ENVIRONMENT = [
    "env", *(f"--unset={name}" for name in _PROXIES),
    "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C.UTF-8",
]  # fmt: skip
# From the openssh-sftp-server package, a dependency of sshd on Debian and Ubuntu.
_SFTP_SERVER = "/usr/lib/openssh/sftp-server"
# Printed before each command, to separate its output from that of the shell's startup files.
START_MARKER = "labtool-begins-here"
_SSH_FAILED = 255
_RESUME_HINT = "run the same command again to resume"


def ssh_command(config: Path, *options: str, persistent: bool = False) -> list[str]:
    """Return the ssh command prefix for a lab's hosts.

    Args:
        config: the lab's ssh_config.
        options: additional ssh options.
        persistent: keep the connection open for later commands.
    """
    multiplexing = ["-oControlPath=none"]
    if persistent:
        sockets = paths.control_dir(config.parent)
        multiplexing = [
            "-oControlMaster=auto",
            "-oControlPersist=60s",
            f"-oControlPath={sockets}/%C",
            "-oStreamLocalBindUnlink=yes",  # ssh leaves forwarded sockets behind
        ]
    return ["ssh", "-F", str(config), *multiplexing, *options]


class SshConnection:
    """An SSH connection to one host.

    Args:
        machine: the host's name in the inventory.
        config: the lab's ssh_config.
        inventory: the file that errors refer to instead of `config`, if that is temporary.
    """

    def __init__(self, machine: str, config: Path, inventory: Path | None = None) -> None:
        self.machine = machine
        self._config = config
        self._inventory = inventory
        self._is_root: bool | None = None

    # -- commands ---------------------------------------------------------------------

    def run(self, argv: Sequence[str], stdin: bytes = b"") -> ExecResult:
        """Run a command as root, quoting its arguments so that no shell interprets them.

        Raises:
            ProviderError: the host is unreachable, or sudo requires a password.
        """
        return self.run_as_user(shlex.join([*self._root_prefix(), *argv]), stdin)

    def command(self, argv: Sequence[str]) -> list[str]:
        """Return the ssh command that `run` would start, for long-running processes.

        Raises:
            ProviderError: the host is unreachable.
        """
        return self._argv(shlex.join([*self._root_prefix(), *argv]))

    def run_as_user(self, line: str, stdin: bytes = b"") -> ExecResult:
        """Run a shell command line as the login user.

        Raises:
            ProviderError: the host is unreachable, or the user is not allowed to run commands.
        """
        result = subprocess.run(
            self._argv(line), input=stdin, capture_output=True, env=clean_environment(), check=False
        )
        output, error = (s.decode(errors="replace") for s in (result.stdout, result.stderr))
        greeting, marker, command_output = output.partition(f"{START_MARKER}\n")
        if marker:
            if result.returncode == _SSH_FAILED:
                raise ProviderError(
                    f"{self.machine}: connection lost", cause=error, next_step=_RESUME_HINT
                )
            return ExecResult(result.returncode, command_output, error)
        if result.returncode == _SSH_FAILED:
            self._raise_connection_error()
        # Cloud images accept a root login only to print which user to log in as.
        raise ProviderError(
            f"{self.machine}: the login user is not allowed to run commands",
            cause=(greeting + error).strip(),
            next_step="set ansible_user in the inventory to the user named in the host's message",
        )

    def _argv(self, line: str) -> list[str]:
        return [
            *ssh_command(self._config, persistent=True),
            self.machine,
            f"echo {START_MARKER}; {line}",
        ]

    def _root_prefix(self) -> list[str]:
        if self._is_root is None:
            self._is_root = self.run_as_user("id -u").output.strip() == "0"
        return [*([] if self._is_root else ["sudo", "-n"]), *_ENVIRONMENT]

    # -- ports ------------------------------------------------------------------------

    def socket(self, destination: str) -> Path:
        """Return the private Unix socket that `forward` connects to an `address:port`."""
        if in_controller():
            return Path(tempfile.gettempdir(), f"{os.getpid()}-{hash(self._config)}-{destination}")
        return paths.control_dir(self._config.parent) / destination.replace(":", "_")

    def forward(self, destination: str) -> None:
        """Forward a socket through this host for as long as the shared SSH connection lasts.

        Raises:
            ProviderError: the host is unreachable, or the socket cannot be created.
        """
        self.run_as_user("true")  # opens the shared connection
        if in_controller():  # ssh would listen on the user's host
            argv = [*ssh_command(self._config, "-W", destination, persistent=True), self.machine]
            with suppress(OSError):  # this process already listens
                server = socket.create_server(str(self.socket(destination)), family=socket.AF_UNIX)
                threading.Thread(target=_run_per_client, args=(server, argv), daemon=True).start()
            return
        request = ("-O", "forward", "-L", f"{self.socket(destination)}:{destination}")
        result = run(
            [*ssh_command(self._config, *request, persistent=True), self.machine], check=False
        )
        if result.returncode:
            raise ProviderError(
                f"{self.machine}: failed to forward {destination}: {result.stderr.strip()}"
            )

    # -- files ------------------------------------------------------------------------

    def send(self, file: Path, target: str, on_bytes: Callable[[int], None]) -> None:
        """Upload a large file, resuming an earlier partial upload.

        Args:
            file: the local file.
            target: the remote path. It has the suffix `.partial` until the upload is complete.
            on_bytes: called with the total number of bytes sent.

        Raises:
            ProviderError: the connection was lost, the disk is full or the checksum differs.
        """
        partial = shlex.quote(f"{target}.partial")
        offset = self._resume_offset(file, partial)
        with file.open("rb") as source:
            source.seek(offset)
            self._stream(source, f"{target}.partial", offset, on_bytes)
        digest = _sha256(file, file.stat().st_size)
        move = f"mv {partial} {shlex.quote(target)}"
        result = self.run(["sh", "-c", f"sha256sum {partial} | grep -q ^{digest} && {move}"])
        if result.code:
            self.run(["sh", "-c", f"rm -f {partial}"])
            raise ProviderError(
                f"{self.machine}: checksum mismatch after uploading {target}",
                next_step="run the same command again to repeat the upload",
            )

    def _resume_offset(self, file: Path, partial: str) -> int:
        """Return how many bytes are already uploaded. Truncate a partial file that differs."""
        script = f"mkdir -p $(dirname {partial}); wc -c < {partial}; sha256sum < {partial}"
        # The output is the size and then the digest, or nothing if there is no partial file.
        fields = self.run(["sh", "-c", f"{script} 2>/dev/null || true"]).output.split()
        size = int(fields[0]) if fields and fields[0].isdigit() else 0
        if size and size <= file.stat().st_size and fields[1] == _sha256(file, size):
            return size
        self.run(["sh", "-c", f": > {partial}"])
        return 0

    def _stream(
        self, source: IO[bytes], partial: str, sent: int, on_bytes: Callable[[int], None]
    ) -> None:
        server = shlex.join([*self._root_prefix(), _SFTP_SERVER])
        try:
            with (
                sftp.open_client(self._argv(server), f"{START_MARKER}\n") as files,
                files.open(partial, "ab") as target,
            ):
                target.set_pipelined(True)
                while chunk := source.read(_CHUNK):
                    target.write(chunk)
                    sent += len(chunk)
                    on_bytes(sent)
        except sftp.ConnectionLostError as error:
            raise ProviderError(
                f"{self.machine}: the transfer was interrupted after {sent >> 20} MiB",
                cause=str(error),
                next_step=_RESUME_HINT,
            ) from error
        except OSError as error:
            raise ProviderError(
                f"{self.machine}: the transfer failed after {sent >> 20} MiB",
                cause=str(error),
                next_step="free disk space on the host and retry",
            ) from error

    # -- diagnostics ----------------------------------------------------------------------

    def _raise_connection_error(self) -> NoReturn:
        """Diagnose why ssh cannot connect to the host.

        Raises:
            ProviderError: always.
        """
        # With a persistent connection, ssh discards the errors of jump hosts, so connect again
        # without one.
        error = self._try_connecting()
        cause = error.strip()
        test_command = ["ssh", "-F", str(self._config), self.machine]
        if self._inventory:
            test_command = ["ansible", "-i", str(self._inventory), self.machine, "-m", "ping"]
        next_step = f"test the connection: {shlex.join(test_command)}"
        message = "host is unreachable"
        if "IDENTIFICATION HAS CHANGED" in error:
            message = "the host key has changed: this is a different host, or it was reinstalled"
            remove = re.search(r"ssh-keygen -f .*", error)
            next_step = (
                f"if this is expected: {remove[0].strip() if remove else 'ssh-keygen -R HOST'}"
            )
        elif unknown := re.search(r"No (\S+) host key is known for (\S+)", error):
            message = f"the host key of {unknown[2]} is not known"
            cause = f"{unknown[1]} {self._fingerprint()}"
            key_type = unknown[1].lower().removesuffix("-cert")
            next_step = (
                "check the fingerprint on the host (ssh-keygen -lf "
                f"/etc/ssh/ssh_host_{key_type}_key.pub), then log in once with ssh to keep the "
                "key, or pass --accept-new"
            )
        elif "Permission denied" in error:
            message = "public key authentication failed"
            next_step = (
                "set ansible_user and ansible_ssh_private_key_file, or add the key to ssh-agent"
            )
        elif "Could not resolve hostname" in error:
            message, next_step = "cannot resolve the host name", "set ansible_host"
        raise ProviderError(f"{self.machine}: {message}", cause=cause, next_step=next_step)

    def _fingerprint(self) -> str:
        """Return the key fingerprint of the host, or of the first unknown jump host."""
        log = self._try_connecting("-v")
        fingerprints = re.findall(r"Server host (?:key|certificate): \S+ ([^\s,]+)", log)
        # ssh prints one key per hop, and stops at the first that it does not know.
        return str(fingerprints[-1]) if fingerprints else ""

    def _try_connecting(self, *options: str) -> str:
        """Try a new, unshared connection and return ssh's stderr."""
        argv = [*ssh_command(self._config, *options), self.machine, "true"]
        return subprocess.run(
            argv, capture_output=True, text=True, errors="replace", check=False
        ).stderr


def _run_per_client(server: socket.socket, argv: Sequence[str]) -> None:
    while True:
        with server.accept()[0] as client:
            stream = client.fileno()
            subprocess.Popen(argv, stdin=stream, stdout=stream, stderr=subprocess.DEVNULL)


def _sha256(file: Path, size: int) -> str:
    """Return the SHA-256 digest of a file's first `size` bytes."""
    digest = hashlib.sha256()
    with file.open("rb") as source:
        while size > 0 and (chunk := source.read(min(size, _CHUNK))):
            digest.update(chunk)
            size -= len(chunk)
    return digest.hexdigest()
