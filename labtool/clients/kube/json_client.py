"""A plain-JSON client for a lab's API server, and helpers for API paths and error responses.

Unlike lightkube, which the rest of labtool uses, it returns objects of any kind as plain JSON and
exposes the response headers, such as the audit ID.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from functools import partial
from typing import Any
from urllib.parse import quote

import httpx2

from labtool import __version__
from labtool.clients.kube import api_client, pages
from labtool.errors import LabtoolError
from labtool.model import Json
from labtool.model.plan.topology import Topology
from labtool.model.state import lab

_METADATA_ONLY = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"


def resource_path(api_version: str, plural: str = "", namespace: str = "", name: str = "") -> str:
    """Return the URL path of an API group, a collection or an object."""
    parts = ["apis" if "/" in api_version else "api", *api_version.split("/", 1)]
    parts += [*(["namespaces", namespace] if namespace else []), plural, name]
    # Percent-encode a segment made of dots too, or the HTTP client would treat `..` as a path step.
    encoded = (quote(part, safe="") if part.strip(".") else "%2E" * len(part) for part in parts)
    return "".join(f"/{part}" for part in encoded if part)


def message_of(response: httpx2.Response, default: str | None = None) -> str:
    """Return the API server's reason for rejecting a request.

    If the body has no message, return `default`, or else the HTTP status.
    """
    with suppress(ValueError, KeyError, TypeError):
        if message := response.json()["message"]:
            return str(message)
    return f"{response.status_code} {response.reason_phrase}" if default is None else default


class JsonClient:
    """Sends requests to a lab's API server, and passes on the HTTP client's errors unchanged.

    Requests are not retried, and each may take `seconds`. If `nodes` is an HTTP transport, as for
    the hosts of an inventory, it carries them.

    Attributes:
        continued_at: the monotonic time at which a list last requested a further page.
    """

    def __init__(self, topology: Topology, seconds: float, nodes: object = None) -> None:
        if isinstance(nodes, httpx2.BaseTransport):
            self._http = httpx2.Client(base_url=topology.published_api, transport=nodes)
        else:
            self._http = api_client.raw(topology, retry_seconds=0)
        self._http.headers["User-Agent"] = f"labtool/{__version__}"
        self._http.timeout = httpx2.Timeout(seconds)
        self._date = ""
        self.continued_at = 0.0

    def send(self, method: str, path: str, **options: Any) -> httpx2.Response:
        """Send a request and return the response, whatever its status."""
        response = self._http.request(method, path, **options)
        self._date = response.headers.get("Date", self._date)
        return response

    def age(self, timestamp: str) -> float:
        """Return the seconds from a timestamp to the latest response, by the server's clock."""
        now = parsedate_to_datetime(self._date) if self._date else datetime.now(UTC)
        return (now - datetime.fromisoformat(timestamp)).total_seconds()

    def get(self, path: str, **options: Any) -> httpx2.Response:
        """Read a path.

        Raises:
            LabtoolError: the response is an error.
        """
        response = self.send("GET", path, **options)
        if response.is_error:
            raise LabtoolError(f"failed to get {path}", cause=message_of(response))
        return response

    def stream(
        self, api_version: str, plural: str, namespace: str = "", **query: str
    ) -> Iterator[Json]:
        """Yield all objects of a collection, with only one page in memory. See `pages.read`."""
        return pages.read(resource_path(api_version, plural, namespace), self._page, **query)

    def items(self, api_version: str, plural: str, namespace: str = "", **query: str) -> list[Json]:
        """Return all objects of a small collection."""
        return list(self.stream(api_version, plural, namespace, **query))

    def names(self, api_version: str, plural: str, namespace: str = "") -> list[str]:
        """Return the names in a collection, without downloading the content of its objects."""
        path = resource_path(api_version, plural, namespace)
        get = partial(self._page, headers={"Accept": _METADATA_ONLY})
        return [item["metadata"]["name"] for item in pages.read(path, get)]

    def _page(self, path: str, params: dict[str, str], **options: Any) -> httpx2.Response:
        if "continue" in params:
            self.continued_at = time.monotonic()
        return self.get(path, params=params, **options)

    def plurals(self, api_version: str) -> set[str]:
        """Return the names of the resources that an API version serves."""
        return {kind["name"] for kind in self.get(resource_path(api_version)).json()["resources"]}

    def close(self) -> None:
        """Close the connections."""
        self._http.close()


class Api(JsonClient):
    """The client for commands. It scales its timeout, and reports failures as labtool's errors."""

    def __init__(self, topology: Topology, timeout: float = 10, nodes: object = None) -> None:
        if topology.is_lab:
            lab.require_keys(topology)
        super().__init__(topology, timeout * topology.patience, nodes)
        self._name = f"lab {topology.name}" if topology.is_lab else topology.name
        self._selector = topology.selector

    def send(self, method: str, path: str, **options: Any) -> httpx2.Response:
        """Send a request and return the response, whatever its status.

        Raises:
            LabtoolError: there was no response.
        """
        try:
            return super().send(method, path, **options)
        except httpx2.HTTPError as error:
            raise LabtoolError(
                f"the API server of {self._name} does not respond",
                cause=str(error),
                next_step=f"labtool status {self._selector}",
            ) from error


def runtime_uid(pod: Json) -> str:
    """Return the UID by which the container runtime knows a pod. A mirror pod has its own."""
    metadata = pod["metadata"]
    return str(metadata.get("annotations", {}).get("kubernetes.io/config.mirror", metadata["uid"]))
