"""Implements the client side of `kubectl exec` and `port-forward` for `labtool verify`.

A stream is a WebSocket in which the first byte of each message is a channel number.
"""

from __future__ import annotations

import json
import re
import socket
from contextlib import suppress
from typing import Any

from httpx2.websockets import HTTPXWSException, WebSocketSession

from labtool.verify.model import CheckFailed

_EXEC_STDOUT, _EXEC_ERROR = 1, 3
# k8s.io/apimachinery, pkg/util/remotecommand; k8s.io/kubelet, pkg/cri/streaming/portforward.
EXEC_PROTOCOL, FORWARD_PROTOCOL = "v5.channel.k8s.io", "v4.channel.k8s.io"


def request_port(stream: Any, request: str, seconds: float) -> str:
    """Send one request to a forwarded port, and return the response."""
    for _ in ("data", "errors"):  # each channel starts with the port number
        stream.receive_bytes(timeout=seconds)
    stream.send_bytes(b"\0" + request.encode())
    return read_response(stream, seconds)


def read_response(stream: Any, seconds: float) -> str:
    """Read an HTTP response, which may span several messages, or the error channel's message."""
    received = b""
    while not _is_complete(received):
        message = stream.receive_bytes(timeout=seconds)
        if message[0]:  # any channel but 0, the data channel
            return str(message[1:].decode(errors="replace"))
        received += message[1:]
    return received.decode(errors="replace")


def _is_complete(response: bytes) -> bool:
    """Return whether the headers and the whole body have arrived (RFC 9112, section 6)."""
    head, separator, body = response.partition(b"\r\n\r\n")
    content_length = re.search(rb"(?i)^content-length: *(\d+)", head, re.MULTILINE)
    return bool(separator) and len(body) >= (int(content_length[1]) if content_length else 0)


def read_exec(stream: Any, seconds: float) -> str:
    """Return a command's standard output.

    Raises:
        CheckFailed: the command failed.
    """
    out = b""
    while True:
        message = stream.receive_bytes(timeout=seconds)
        channel, data = message[0], message[1:]
        if channel == _EXEC_STDOUT:
            out += data
        elif channel == _EXEC_ERROR:
            status = json.loads(data)
            if status.get("status") != "Success":
                raise CheckFailed("a command in a pod failed", got=status.get("message", data))
            return out.decode(errors="replace")


def stop_reader(stream: WebSocketSession) -> None:
    """Shut down the receiving side of a WebSocket, and wait until its reader thread has noticed.

    httpx2 2.16 closes the socket while that thread is still reading. The thread then consumes
    TLS records of the next connection that gets the same file descriptor. The sending side stays
    open for the Close frame.
    """
    with suppress(OSError, HTTPXWSException):
        # SSLSocket.shutdown would discard the TLS state that the reader is using.
        socket.socket.shutdown(stream.stream.get_extra_info("socket"), socket.SHUT_RD)
        while True:
            stream.receive(timeout=1)
