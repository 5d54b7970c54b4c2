"""Runs a host's web server for as long as an SSH connection lasts, and forwards a socket to it.

1. `ssh` starts `labtool class host serve` on the host, which prints its port.
2. Through that connection's control socket, a local Unix socket is forwarded to the port.
3. Students' requests use this socket, as does a poll that copies the state of the host's labs.

If the connection fails, the reason is stored for the trainer, and these steps are repeated.
"""

from __future__ import annotations

import asyncio
import re
import secrets
import socket
import time
from contextlib import suppress
from subprocess import PIPE, STDOUT
from typing import Any
from urllib.parse import urlencode

from tornado.httpclient import HTTPClientError, HTTPRequest, HTTPResponse
from tornado.httputil import HTTPInputError
from tornado.netutil import Resolver
from tornado.simple_httpclient import SimpleAsyncHTTPClient
from tornado.websocket import WebSocketClientConnection, WebSocketError, websocket_connect

from labtool import parallel, paths, process
from labtool.console import Console
from labtool.errors import LabtoolError, ProviderError
from labtool.provision.providers.remote import without_greeting
from labtool.provision.providers.remote.connection import START_MARKER
from labtool.training.classroom import record
from labtool.training.classroom.hosts import mirror, remote, share, ssh
from labtool.training.classroom.record import Classroom
from labtool.training.ui.security import path_prefix

FAILURES = (OSError, ValueError, HTTPClientError, HTTPInputError, WebSocketError, LabtoolError)
_ORIGIN = "http://localhost"
_POLL_SECONDS = 2
_RETRY_SECONDS = 5


class _SocketResolver(Resolver):
    def initialize(self, path: str) -> None:
        self._path = path

    async def resolve(self, *_: Any, **__: Any) -> list[tuple[int, Any]]:
        return [(socket.AF_UNIX, self._path)]


class Tunnel:
    """Connects to a host, copies its state, and reconnects until its task is cancelled."""

    def __init__(self, classroom: Classroom, host: str, language: str) -> None:
        self._name, self._host, self._language = classroom.name, classroom.host(host), language
        self._timeout = 30 * classroom.patience
        self._control = paths.control_dir(record.directory(self._name)) / secrets.token_hex(8)
        self._socket = self._control.with_suffix(".http")
        self._resolver = _SocketResolver(path=str(self._socket))
        self._client = SimpleAsyncHTTPClient(
            force_instance=True,
            resolver=self._resolver,
            max_clients=10_000,
            max_body_size=ssh.MAX_OUTPUT_BYTES,
        )
        self.connected = False
        self.task = asyncio.create_task(self._keep_connected())

    async def fetch(self, lab: str, target: str, **options: Any) -> HTTPResponse:
        """Send a request to a lab's web UI, or without a lab to the server's own API."""
        return await self._client.fetch(self._request(lab, target, **options), raise_error=False)

    async def terminal(self, lab: str, query: str) -> WebSocketClientConnection:
        """Open a terminal of a lab."""
        request = self._request(lab, f"terminal?{query}", "ws")
        return await websocket_connect(request, resolver=self._resolver)

    def _request(self, lab: str, target: str, scheme: str = "http", **options: Any) -> HTTPRequest:
        token = share.token(self._host, lab) if lab else self._host.token
        return HTTPRequest(
            f"{scheme}://localhost{path_prefix(token)}/{target}",
            headers={"Authorization": f"Bearer {token}", "Origin": _ORIGIN},
            follow_redirects=False,
            decompress_response=False,
            **options,
        )

    def node_command(self, lab: str, node: str, argv: list[str]) -> list[str]:
        """Return a command line that runs `argv` on a node."""
        shell = [ssh.LABTOOL, "shell", lab, node, "--", *argv]
        command = ssh.command(self._name, self._host.name, shell, "-S", str(self._control))
        return [*without_greeting.COMMAND, *command]

    async def _keep_connected(self) -> None:
        while True:
            try:
                await self._serve()
            except Exception as error:  # noqa: BLE001 - no response of a host may end the retries
                self._report(error)
            await asyncio.sleep(_RETRY_SECONDS)

    def _report(self, error: Exception) -> None:
        reason = str(error) or "timed out"
        with suppress(OSError):  # the class was deleted
            mirror.set_problem(self._name, self._host.name, reason)
            if "timed out" in reason:
                remote.timeout_marker(self._name, self._host.name).touch()

    async def _serve(self) -> None:
        name, host = self._name, self._host.name
        serve = [ssh.LABTOOL, "class", "host", "serve", name, f"--lang={self._language}"]
        master = ("-oControlMaster=yes", "-oControlPersist=no", "-S", str(self._control))
        child = await asyncio.create_subprocess_exec(
            *ssh.command(name, host, serve, *master),
            stdin=PIPE,
            stdout=PIPE,
            stderr=STDOUT,
            env=process.clean_environment(),
            start_new_session=True,
        )
        assert child.stdout  # noqa: S101 - for mypy
        try:
            port = await asyncio.wait_for(_port(child.stdout), 4 * self._timeout)
            forward = ["-Oforward", f"-L{self._socket}:127.0.0.1:{port}", host]
            await asyncio.to_thread(process.run, ["ssh", "-Fnone", "-S", self._control, *forward])
            await self._poll_until_exit(child)
            raise ProviderError("the SSH connection was closed")
        finally:
            self.connected = False
            with suppress(ProcessLookupError):
                child.kill()
            for path in (self._control, self._socket):
                path.unlink(missing_ok=True)
            await child.communicate(b"")

    async def _poll_until_exit(self, child: asyncio.subprocess.Process) -> None:
        """Only the first poll must succeed, so that the students' shells outlive a slow one."""
        while child.returncode is None:
            try:
                await self._poll()
            except FAILURES as error:
                if not self.connected:
                    raise
                self._report(error)
            await asyncio.sleep(_POLL_SECONDS)

    async def _poll(self) -> None:
        name, host, now = self._name, self._host.name, time.time()
        students = record.read(name).students_on(host)
        known = urlencode({s.lab: mirror.state(name, s.lab).revision for s in students})
        try:
            response = await self.fetch("", f"api/snapshot?{known}", request_timeout=self._timeout)
        except FAILURES as error:
            advice = "" if self.connected else "; sshd must allow TCP forwarding"
            raise ProviderError(f"its server does not respond ({error}){advice}") from error
        if response.error:
            raise ProviderError(response.body[:500].decode(errors="replace"))
        await asyncio.to_thread(mirror.store, name, host, response.body, now)
        if not self.connected or mirror.problem(name, host):  # it may have missed a change
            syncing = parallel.start(remote.sync_host, name, host, Console(quiet=True))
            await asyncio.shield(asyncio.wrap_future(syncing))
        self.connected = True


async def _port(output: asyncio.StreamReader) -> int:
    """Return the port that a host's server prints, or raise ProviderError with its last output."""
    log = b""
    async for line in output:
        if match := re.fullmatch(rb"port ([0-9]{1,5})\n", line):
            return int(match[1])
        log = b"" if line.startswith(START_MARKER.encode()) else (log + line)[-500:]
    raise ProviderError(log.decode(errors="replace"))
