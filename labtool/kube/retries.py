"""Decides which requests to a Kubernetes API are repeated, and for how long.

As client-go does: what the server says it has not done, when it wants to be asked again
(rest/with_retry.go). Beyond that, what broke with its connection, since a lab's masters are
stopped on purpose: labtool's changes name what they want, so that a second one finds the first
one's work or is refused. Whoever must not do a thing twice asks for a client that tries once.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from http import HTTPStatus
from typing import TypeVar

import httpx2
from lightkube.core.exceptions import ApiError

SECONDS = 30.0
# The response extension that is true if the request was sent more than once.
RETRIED = "labtool_retried"
_FIRST_PAUSE, _LONGEST_PAUSE = 0.2, 3.0

_T = TypeVar("_T")


class RetryTransport(httpx2.BaseTransport):
    """Repeats requests until they are answered, or too much time has passed.

    Args:
        inner: makes each request.
        seconds: after so many the last answer, or error, is what counts.
        statuses: whether to retry on statuses such as 503, in addition to connection errors.
    """

    def __init__(
        self, inner: httpx2.BaseTransport, seconds: float = SECONDS, *, statuses: bool = True
    ) -> None:
        self._statuses = statuses
        self._inner = inner
        self._seconds = seconds

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        """Make a request, again where that helps."""
        deadline, pause = time.monotonic() + self._seconds, _FIRST_PAUSE
        while True:
            try:
                response = self._inner.handle_request(request)
            # Not one that is still at work on it: it had its time, and may do it yet.
            except (httpx2.NetworkError, httpx2.RemoteProtocolError, httpx2.ConnectTimeout):
                if time.monotonic() + pause > deadline:
                    raise
                wait = pause
            else:
                asked = _wait_of(response)
                wait = pause if asked is None else asked
                retry = self._statuses and _is_undone(response, asked)
                if not retry or time.monotonic() + wait > deadline:
                    response.extensions[RETRIED] = pause > _FIRST_PAUSE
                    return response
                response.close()
            time.sleep(wait)
            pause = min(2 * pause, _LONGEST_PAUSE)

    def close(self) -> None:
        """Close the connections."""
        self._inner.close()


def _wait_of(response: httpx2.Response) -> float | None:
    """The seconds after which the server wants to be asked again; None where it says none."""
    text = response.headers.get("Retry-After", "")
    return float(text) if text.isdecimal() else None


def _is_undone(response: httpx2.Response, asked: float | None) -> bool:
    """Whether a server has not done what was asked, and may do so soon.

    A refusal for good, such as a disruption budget's, is a 429 that names no time.
    """
    status = response.status_code
    if status == HTTPStatus.SERVICE_UNAVAILABLE:
        return True
    late = status == HTTPStatus.TOO_MANY_REQUESTS or status >= HTTPStatus.INTERNAL_SERVER_ERROR
    return late and asked is not None


def on_conflict(change: Callable[[], _T], seconds: float = SECONDS) -> _T:
    """Read, change and write an object again where somebody else wrote it in between.

    As client-go's util/retry, RetryOnConflict.

    Args:
        change: reads the object and writes it with its version.
        seconds: for how long.

    Raises:
        ApiError: another refusal, or still the same one.
    """
    deadline = time.monotonic() + seconds
    while True:
        try:
            return change()
        except ApiError as error:
            if error.status.code != HTTPStatus.CONFLICT or time.monotonic() > deadline:
                raise
        time.sleep(_FIRST_PAUSE)
