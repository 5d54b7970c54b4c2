"""Reads and writes the heads of the HTTP/1 messages that pass through `node_ports`.

Bodies stay in their streams, so that the relay can copy them unchanged.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass
from http import HTTPStatus

import h11

END_OF_HEAD = b"\r\n\r\n"
_VERSIONS = (b"1.0", b"1.1")


class RejectedError(Exception):
    """Ends a connection with a response of the relay's own."""

    def __init__(self, status: HTTPStatus, text: str, *headers: tuple[str, str]) -> None:
        body = f"{text}\n".encode()
        fields = [
            ("Content-Type", "text/plain; charset=utf-8"),
            ("Content-Length", str(len(body))),
            ("X-Content-Type-Options", "nosniff"),
            ("Cache-Control", "no-store"),
            ("Referrer-Policy", "no-referrer"),
            ("Connection", "close"),
            *headers,
        ]
        self.response = _head(f"HTTP/1.1 {status.value} {status.phrase}", fields) + body


@dataclass(frozen=True, slots=True)
class Request:
    """The head of a request."""

    method: str
    target: str
    version: str
    headers: list[tuple[str, str]]

    @classmethod
    async def read(cls, reader: asyncio.StreamReader) -> Request:
        """Read the next request up to its body, or raise RejectedError."""
        try:
            head = await reader.readuntil(END_OF_HEAD)
        except asyncio.LimitOverrunError:
            raise RejectedError(HTTPStatus.BAD_REQUEST, "The headers are too large.") from None
        request = _parse(h11.Connection(h11.SERVER), head)
        if not isinstance(request, h11.Request) or not request.target.startswith(b"/"):
            raise RejectedError(HTTPStatus.BAD_REQUEST, "This port expects HTTP/1.1.")
        fields = request.headers.raw_items()
        return cls(
            request.method.decode(),
            request.target.decode(),
            request.http_version.decode(),
            [(name.decode(), value.decode("latin-1")) for name, value in fields],
        )

    def header(self, name: str) -> str:
        """Return the values of a header, given its name in lowercase."""
        return "; ".join(value for key, value in self.headers if key.lower() == name)

    @property
    def cookies(self) -> list[str]:
        """The cookies, each as `name=value`."""
        return [cookie.strip() for cookie in self.header("cookie").split(";") if cookie.strip()]

    def without_cookies(self, prefix: str) -> bytes:
        """Return the head without the cookies whose names have this prefix."""
        fields = [(name, value) for name, value in self.headers if name.lower() != "cookie"]
        if kept := [cookie for cookie in self.cookies if not cookie.startswith(prefix)]:
            fields.append(("Cookie", "; ".join(kept)))
        return _head(f"{self.method} {self.target} HTTP/{self.version}", fields)


def response_status(head: bytes) -> int | None:
    """Return the status code of a response, or None if its head is invalid."""
    client = h11.Connection(h11.CLIENT)
    # h11 accepts a response only after a request, and status 101 only after an offer to upgrade.
    offer = [("Host", "node"), ("Upgrade", "websocket")]
    client.send(h11.Request(method="GET", target="/", headers=offer))
    response = _parse(client, head)
    if isinstance(response, h11.Response | h11.InformationalResponse):
        return response.status_code
    return None


def _parse(connection: h11.Connection, head: bytes) -> h11.Event | None:
    """Return None unless the bytes are exactly one valid head."""
    connection.receive_data(head)
    try:
        event = connection.next_event()
    except h11.ProtocolError:
        return None
    if not isinstance(event, h11.Request | h11.Response | h11.InformationalResponse):
        return None
    unparsed, _ = connection.trailing_data
    return event if event.http_version in _VERSIONS and not unparsed else None


def _head(first_line: str, fields: Iterable[tuple[str, str]]) -> bytes:
    """Format a head. h11 cannot write HTTP/1.0, which some reverse proxies use."""
    lines = [first_line, *(f"{name}: {value}" for name, value in fields)]
    return "\r\n".join(lines).encode("latin-1") + END_OF_HEAD
