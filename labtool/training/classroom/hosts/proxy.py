"""Serves the web UI of a student whose lab is on another host.

All pages share one origin, so a host must not supply anything that a browser would run. The scripts
and the response headers come from this computer, and the student's token never leaves it.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from http import HTTPStatus
from pathlib import Path
from typing import Any

from tornado.httpclient import HTTPResponse
from tornado.web import HTTPError
from tornado.websocket import WebSocketClosedError

from labtool.model.plan.components import Role
from labtool.model.plan.node import Node
from labtool.training.classroom.hosts import mirror
from labtool.training.classroom.hosts.tunnel import FAILURES, Tunnel
from labtool.training.ui import courses, server
from labtool.training.ui.node_ports import NodePorts
from labtool.training.ui.open_port import OpenPort
from labtool.training.ui.security import Guarded
from labtool.training.ui.shell import TAKEN
from labtool.training.ui.terminal import TerminalSocket

UNREACHABLE = "The host of your lab is unreachable. This page continues when it is back."
_REQUEST_SECONDS = 1800  # a check of a course can take minutes
_MAX_REQUESTS = 32


class Session:
    """Holds a student's connections to their host."""

    def __init__(self, name: str, lab: str, tunnel: Tunnel) -> None:
        self.name, self.lab, self.tunnel = name, lab, tunnel
        self.closed, self.requests = False, 0
        self.terminals: set[asyncio.Task[None]] = set()
        self.node_ports = NodePorts(lambda node, argv: tunnel.node_command(lab, node.name, argv))

    def tidy(self) -> None:
        """Forget the terminals that have ended."""
        self.terminals = {task for task in self.terminals if not task.done()}

    def close(self) -> None:
        """End the terminals and relays."""
        self.closed = True
        for task in list(self.terminals):
            task.get_loop().call_soon_threadsafe(task.cancel)
        self.node_ports.close()


def routes(prefix: str, xterm: Path | None) -> list[Any]:
    """Return the routes of one student."""
    return [
        (f"{prefix}/api/port", _OpenPort),
        (rf"{prefix}/(api/[\w/-]+)", _Api),
        (f"{prefix}/terminal", _Terminal),
        (f"{prefix}/(image)", _Image),
        *server.shared_files(prefix, xterm),
    ]


def _safe_status(response: HTTPResponse) -> HTTPStatus:
    """Return OK or an error status, so that a host cannot send the browser a redirect."""
    if not response.error:
        return HTTPStatus.OK
    return HTTPStatus(max(response.code, HTTPStatus.BAD_REQUEST))


class _Api(Guarded):
    """Forwards a request to the host, and serves the response only as JSON or as an image."""

    async def get(self, path: str) -> None:
        session: Session = self.settings["session"]
        request = self.request
        if session.requests >= _MAX_REQUESTS:
            raise HTTPError(HTTPStatus.TOO_MANY_REQUESTS)
        session.requests += 1
        try:
            response = await session.tunnel.fetch(
                session.lab,
                f"{path}?{request.query}",
                method=request.method,
                body=request.body if request.method == "POST" else None,
                request_timeout=_REQUEST_SECONDS,
            )
            self.set_status(_safe_status(response))
        except FAILURES:
            self.set_status(HTTPStatus.SERVICE_UNAVAILABLE)
            self.write({"error": UNREACHABLE, "offline": True})
            return
        finally:
            session.requests -= 1
        kind = response.headers.get("Content-Type", "")
        is_image = kind in courses.IMAGE_TYPES.values()
        self.set_header("Content-Type", kind if is_image else "application/json")
        self.set_header("Content-Security-Policy", courses.SANDBOX)
        self.write(response.body)

    post = get


class _Image(_Api):
    """Forwards a request for a course's image."""

    # An <img> element cannot send the token. The secret path prefix protects this route.
    needs_token = False


class _OpenPort(OpenPort):
    """Opens a listener on this computer that relays to a port of a node on the host."""

    def nodes(self) -> dict[str, Node]:
        session: Session = self.settings["session"]
        addresses = mirror.state(session.name, session.lab).nodes
        # A Node requires a role, but the relay ignores it.
        return {name: Node(name, Role.WORKER, name, str(ip)) for name, ip in addresses.items()}


class _Terminal(TerminalSocket):
    """Copies messages between the page's WebSocket and a terminal's WebSocket on the host."""

    async def get(self, *_: str, **__: str) -> None:
        self._session: Session = self.settings["session"]
        try:
            self._host = await self._session.tunnel.terminal(self._session.lab, self.request.query)
        except FAILURES:
            raise HTTPError(HTTPStatus.SERVICE_UNAVAILABLE) from None
        try:
            await super().get()  # returns when the page has closed the connection
        finally:
            self._host.close(self.close_code)

    def open(self, *_: str, **__: str) -> None:
        self.set_nodelay(True)
        self._session.terminals.add(asyncio.create_task(self._copy_output()))

    async def _copy_output(self) -> None:
        try:
            while not self._session.closed and (data := await self._host.read_message()):
                with suppress(WebSocketClosedError):
                    await self.write_message(data, binary=isinstance(data, bytes))
        finally:
            # TAKEN tells the page not to reconnect, because another page now has its shell.
            self.close(TAKEN if self._host.close_code == TAKEN else None)

    async def on_message(self, message: str | bytes) -> None:
        with suppress(WebSocketClosedError):
            if not self._session.closed:
                await self._host.write_message(message, binary=isinstance(message, bytes))
