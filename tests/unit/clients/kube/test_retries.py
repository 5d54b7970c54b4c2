"""Tests which Kubernetes API requests are retried."""

from __future__ import annotations

from types import SimpleNamespace

import httpx2
import pytest

from labtool.clients.kube import retries
from labtool.clients.kube.retries import RetryTransport


class Server(httpx2.BaseTransport):
    """A fake transport that returns the given responses or errors in order, and then 200."""

    def __init__(self, *responses: httpx2.Response | Exception) -> None:
        self.responses = list(responses)
        self.request_count = 0

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        """Return the next response, or raise the next error."""
        self.request_count += 1
        request.read()
        response = self.responses.pop(0) if self.responses else httpx2.Response(200)
        if isinstance(response, Exception):
            raise response
        return response


@pytest.fixture
def slept(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Record sleeps instead of waiting."""
    pauses: list[float] = []
    monkeypatch.setattr(retries.time, "sleep", pauses.append)
    return pauses


def send(server: Server, method: str = "PATCH", seconds: float = 30) -> int:
    """Send one request and return its status code."""
    with httpx2.Client(transport=RetryTransport(server, seconds)) as client:
        return client.request(method, "https://lab/api/v1/nodes/w1", content=b"{}").status_code


@pytest.mark.parametrize(
    "failure",
    [
        pytest.param(httpx2.Response(429, headers={"Retry-After": "1"}), id="429-with-retry-after"),
        pytest.param(httpx2.Response(500, headers={"Retry-After": "1"}), id="500-with-retry-after"),
        pytest.param(httpx2.Response(503), id="503"),
        pytest.param(httpx2.ConnectError("refused"), id="connection-refused"),
        pytest.param(httpx2.ReadError("reset"), id="connection-reset"),
        pytest.param(httpx2.RemoteProtocolError("closed"), id="closed-without-response"),
    ],
)
@pytest.mark.parametrize("method", ["GET", "PATCH", "POST", "DELETE"])
def test_kubernetes_api_request_is_retried_after_connection_error_or_temporary_status(
    slept: list[float], failure: httpx2.Response | Exception, method: str
) -> None:
    """The delay is the server's Retry-After if it sent one."""
    server = Server(failure)
    assert send(server, method) == 200
    assert server.request_count == 2
    has_retry_after = isinstance(failure, httpx2.Response) and "Retry-After" in failure.headers
    assert slept == [1.0 if has_retry_after else 0.2]


@pytest.mark.parametrize(
    "response",
    [
        pytest.param(httpx2.Response(429), id="429-from-disruption-budget"),
        pytest.param(httpx2.Response(409), id="conflict"),
        pytest.param(httpx2.Response(500), id="500-without-retry-after"),
        pytest.param(httpx2.Response(404, headers={"Retry-After": "1"}), id="not-found"),
    ],
)
def test_final_kubernetes_api_error_status_is_not_retried(
    slept: list[float], response: httpx2.Response
) -> None:
    server = Server(response)
    assert send(server) == response.status_code
    assert (server.request_count, slept) == (1, [])


def test_kubernetes_api_read_timeout_is_not_retried(slept: list[float]) -> None:
    """A slow server may still complete the request."""
    server = Server(httpx2.ReadTimeout("slow"))
    with pytest.raises(httpx2.ReadTimeout):
        send(server)
    assert (server.request_count, slept) == (1, [])


def test_kubernetes_api_retries_stop_with_last_result_before_deadline(slept: list[float]) -> None:
    unavailable = httpx2.Response(503, headers={"Retry-After": "60"})
    assert send(Server(unavailable)) == 503
    with pytest.raises(httpx2.ConnectError):
        send(Server(httpx2.ConnectError("refused")), seconds=0.1)
    assert slept == []


@pytest.mark.parametrize(
    ("error", "seconds", "requests"),
    [
        (httpx2.RemoteProtocolError, 5, 2),
        (httpx2.ReadError, 5, 2),
        (httpx2.ReadError, 0, 1),
        (httpx2.ConnectTimeout, 5, 2),
        (httpx2.ConnectTimeout, 0, 1),
    ],
)
def test_connection_that_fails_late_is_retried_once(monkeypatch, error, seconds, requests):
    server = Server(*[error("failed")] * 3)
    clock = SimpleNamespace(monotonic=lambda: 6 * server.request_count, sleep=lambda _: None)
    monkeypatch.setattr(retries, "time", clock)
    with pytest.raises(error):
        send(server, seconds=seconds)
    assert server.request_count == requests
