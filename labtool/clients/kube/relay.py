"""Reads the API of a cluster through node_scripts/api_relay.py on one of its nodes."""

from __future__ import annotations

import itertools
import json
import threading
from concurrent.futures import Future
from contextlib import suppress

import httpx2

from labtool import parallel
from labtool.clients.nodes.agent import Channel
from labtool.errors import ProviderError
from labtool.model import Json

# The time for SSH to start the relay and to transfer a response.
_TRANSFER_SECONDS = 10


class Relay(httpx2.BaseTransport):
    """An HTTP transport that can only send GET requests. Closing it leaves its channel open."""

    def __init__(self, channel: Channel) -> None:
        self._numbers = itertools.count()
        self._lock = threading.Lock()
        self._pending: dict[int, Future[Json]] = {}
        self._channel = channel
        parallel.start(self._receive)

    def _receive(self) -> None:
        with suppress(OSError, ValueError):
            for number, reply in map(json.loads, self._channel.responses):
                self._pending.pop(number).set_result(reply)
        while self._pending:
            self._pending.popitem()[1].set_exception(ConnectionError())

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        """Relay one request. A failure of SSH is a ProviderError, because the API may work."""
        if request.method != "GET":
            raise ValueError(f"{request.method} {request.url.path} is not a read-only request")
        number = next(self._numbers)
        seconds = request.extensions["timeout"]["read"]
        future = self._pending[number] = Future[Json]()
        line = json.dumps(
            [number, request.url.raw_path.decode(), seconds, request.headers["Accept"]]
        )
        try:
            with self._lock:
                self._channel.socket.sendall(f"{line}\n".encode())
            reply = future.result(seconds + _TRANSFER_SECONDS)
        except OSError as failure:
            raise ProviderError("the SSH connection was lost or timed out") from failure
        if error := reply.get("error"):
            raise (httpx2.ReadTimeout if "timed out" in error else httpx2.ConnectError)(error)
        return httpx2.Response(reply["status"], headers={"Date": reply["date"]}, text=reply["text"])
