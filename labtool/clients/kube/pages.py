"""Reads a collection of the Kubernetes API one page at a time."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import httpx2

from labtool.clients.kube.retries import NoResponseError, RequestError
from labtool.console import counted
from labtool.errors import LabtoolError
from labtool.model import Json

# Less than kubectl's 500, because all responses of a user's cluster share one SSH connection.
PAGE_SIZE = 200


class IncompleteListError(RequestError):
    """A page after the first could not be read. That is no evidence that the API is down."""


def read(path: str, get: Callable[..., httpx2.Response], **query: str) -> Iterator[Json]:
    """Yield every object of a collection. A page is requested only when its objects are needed.

    Args:
        path: the collection's URL path.
        get: takes the path and `params`, and raises an exception unless the request succeeds.
        query: parameters such as `fieldSelector`. Empty ones are not sent.

    Raises:
        IncompleteListError: a later page failed. An error of the first page is passed on unchanged.
    """
    params = {key: value for key, value in query.items() if value} | {"limit": str(PAGE_SIZE)}
    page = get(path, params=params).json()
    count = 0
    while True:
        for item in page.pop("items") or ():
            count += 1
            yield item
        token = page.get("metadata", {}).get("continue")
        if not token:
            return
        try:
            page = get(path, params=params | {"continue": token}).json()
        except (httpx2.HTTPError, ValueError, LabtoolError) as error:
            raise IncompleteListError(
                f"the list {path} failed after {counted(count, 'object')}",
                cause=describe_failure(error),
                next_step="run the command again",
            ) from error


def describe_failure(error: BaseException) -> str:
    """Return why a request failed, in one line."""
    text = str(error) or type(error).__name__
    if isinstance(error, NoResponseError):
        text = error.cause
    elif isinstance(error, LabtoolError) and error.cause:
        text = f"{error.what}: {error.cause}"
    return text.partition("\n")[0]
