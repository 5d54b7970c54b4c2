"""Tests verify's API client: retries, pod streams and the pod watch."""

from __future__ import annotations

import json
import socket
import threading
from collections.abc import Callable

import httpx2
import pytest
from httpcore2._backends.sync import SyncStream
from httpx2.websockets import WebSocketSession

from labtool.verify.cluster import pod_streams
from labtool.verify.cluster.api import ApiRejected, CheckApi
from labtool.verify.cluster.pod_streams import read_response
from labtool.verify.cluster.pod_watch import PodWatch

BODY = {"metadata": {"name": "c"}}
MockApi = Callable[[Callable[[httpx2.Request], httpx2.Response]], CheckApi]


def test_verify_api_create_returns_existing_object_after_lost_response(mock_api: MockApi) -> None:
    """The connection breaks after the object was created, so the retry gets a conflict."""
    methods: list[str] = []

    def handler(request: httpx2.Request) -> httpx2.Response:
        methods.append(request.method)
        if len(methods) == 1:
            raise httpx2.ReadError("gone")
        if request.method == "POST":
            return httpx2.Response(409, json={"message": "already exists"})
        return httpx2.Response(200, json={"path": request.url.path})

    assert mock_api(handler).create("/things?dryRun=All", BODY) == {"path": "/things/c"}
    assert methods == ["POST", "POST", "GET"]


def test_verify_api_create_raises_conflict_if_request_was_not_retried(mock_api: MockApi) -> None:
    api = mock_api(lambda _: httpx2.Response(409, json={"message": "already exists"}))
    with pytest.raises(ApiRejected, match="the API returned 409 for POST /things"):
        api.create("/things", BODY)


class FakeStream:
    """A fake stream of messages, each starting with its channel number."""

    def __init__(self, *messages: bytes) -> None:
        self._messages = iter(messages)

    def receive_bytes(self, timeout: float) -> bytes:
        """Return the next message."""
        del timeout
        return next(self._messages)


def test_verify_port_forward_response_is_assembled_from_several_messages() -> None:
    """Reading continues until the body is complete or the error channel has a message."""
    chunks = [b"\0HTTP/1.1 200 OK\r\nContent-Le", b"\0ngth: 4\r\n\r\nm", b"\0-1\n"]
    assert read_response(FakeStream(*chunks), 1).endswith("\r\n\r\nm-1\n")
    assert read_response(FakeStream(b"\0HTTP/1.1 204 No Content\r\n\r\n"), 1).startswith(
        "HTTP/1.1 204"
    )
    assert read_response(FakeStream(b"\0HTTP", b"\1connection refused"), 1) == "connection refused"


def test_verify_pod_watch_applies_events_and_relists_after_expiry(mock_api):
    """The watch starts at the list's resourceVersion."""
    a, b, c = ({"metadata": {"name": name}} for name in "abc")
    lists, events = [[c], [a]], [("ADDED", b), ("DELETED", a), ("ERROR", {})]

    def handler(request):
        if "watch" not in request.url.params:
            listed = {"items": lists.pop(), "metadata": {"resourceVersion": str(len(lists))}}
            return httpx2.Response(200, json=listed)
        if request.url.params["resourceVersion"] != "1":
            return httpx2.Response(410)
        return httpx2.Response(
            200, text="\n".join(json.dumps({"type": t, "object": o}) for t, o in events)
        )

    pods = PodWatch(mock_api(handler))
    pods.current()
    pods._watching.result(30)
    assert pods._pods == {"b": b}
    assert pods.current() == {"c": c}


def test_verify_does_not_close_a_pod_websocket_during_a_read():
    reading, closed_while_reading = threading.Event(), []

    class Watched(SyncStream):
        def read(self, *args):
            reading.set()
            try:
                return super().read(*args)
            finally:
                reading.clear()

        def close(self):
            closed_while_reading.append(reading.is_set())
            super().close()

    client, server = socket.socketpair()
    with server, WebSocketSession(Watched(client)) as stream:
        assert reading.wait(10)
        pod_streams.stop_reader(stream)
    assert set(closed_while_reading) == {False}


def test_verify_sends_a_close_frame_after_it_stops_reading_a_pod_websocket():
    client, server = socket.socketpair()
    with server:
        server.sendall(b"\x88\0")
        with WebSocketSession(SyncStream(client)) as stream:
            pod_streams.stop_reader(stream)
        assert server.recv(1) == b"\x88"
