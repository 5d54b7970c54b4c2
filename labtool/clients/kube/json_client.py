"""The client for the Kubernetes API, and helpers for API paths and error responses.

It reads and writes objects of any kind as plain JSON, and exposes the response headers, such as
the audit ID.
"""

from __future__ import annotations

import json
import time
from collections.abc import Collection, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from functools import partial
from http import HTTPStatus
from typing import Any, Self, cast
from urllib.parse import parse_qsl, quote

import httpx2

from labtool.clients.kube import api_client, pages, retries
from labtool.clients.kube.retries import NoResponseError, RequestError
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


class RejectedError(RequestError):
    """The API server responded with an error status."""

    def __init__(self, method: str, path: str, response: httpx2.Response) -> None:
        super().__init__(f"failed to {method.lower()} {path}", cause=message_of(response))
        self.response = response


class Api:
    """Sends requests to an API server. Every method but `send` raises an error for an error status.

    A subclass can report failures in its own way: see `_no_response` and `_rejected`.

    Args:
        http: the connection, from `api_client.raw`.
        topology: the cluster that error messages name.

    Attributes:
        server: the API's URL.
        continued_at: the monotonic time at which a list last requested a further page.
    """

    def __init__(self, http: httpx2.Client, topology: Topology | None = None) -> None:
        self._http = http
        self._topology = topology
        self._date = ""
        self.server = str(http.base_url).rstrip("/")
        self.continued_at = 0.0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the connections."""
        self._http.close()

    # --- requests -------------------------------------------------------------

    def send(self, method: str, path: str, **options: Any) -> httpx2.Response:
        """Send a request and return the response, whatever its status.

        Raises:
            NoResponseError: there was no response.
        """
        try:
            response = self._http.request(method, path, **options)
        except httpx2.HTTPError as error:
            raise self._no_response(method, path, error) from error
        self._date = response.headers.get("Date", self._date)
        return response

    def request(
        self, method: str, path: str, allowed: Collection[int] = (), **options: Any
    ) -> httpx2.Response:
        """Send a request, and return the response if it is a success or its status is allowed."""
        response = self.send(method, path, **options)
        if response.is_error and response.status_code not in allowed:
            raise self._rejected(method, path, response)
        return response

    def call(self, method: str, path: str, body: Json | None = None, **options: Any) -> Json:
        """Send a request and return the decoded response."""
        if body is not None:
            options["content"] = json.dumps(body)
            options.setdefault("headers", {"Content-Type": "application/json"})
        return cast("Json", self.request(method, path, **options).json())

    def _no_response(self, method: str, path: str, error: httpx2.HTTPError) -> Exception:  # noqa: ARG002
        """Return the exception for a request that got no response."""
        cause = str(error) or type(error).__name__
        if (cluster := self._topology) is None:
            return NoResponseError(f"the API server at {self.server} does not respond", cause=cause)
        name = f"lab {cluster.name}" if cluster.is_lab else cluster.name
        return NoResponseError(
            f"the API server of {name} does not respond",
            cause=cause,
            next_step=f"labtool status {cluster.selector}",
        )

    def _rejected(self, method: str, path: str, response: httpx2.Response) -> Exception:
        """Return the exception for an error status."""
        return RejectedError(method, path, response)

    def age(self, timestamp: str) -> float:
        """Return the seconds from a timestamp to the latest response, by the server's clock."""
        now = parsedate_to_datetime(self._date) if self._date else datetime.now(UTC)
        return (now - datetime.fromisoformat(timestamp)).total_seconds()

    # --- objects --------------------------------------------------------------

    def get(self, path: str, **options: Any) -> Json:
        """Read one object."""
        return self.call("GET", path, **options)

    def find(self, path: str) -> Json | None:
        """Read one object, or return None if it does not exist."""
        response = self.request("GET", path, {HTTPStatus.NOT_FOUND})
        return None if response.is_error else cast("Json", response.json())

    def text(self, path: str) -> str:
        """Read a plain-text response, such as a log or a response proxied from a pod."""
        return self.request("GET", path).text

    def patch(self, path: str, body: Json) -> Json:
        """Apply a JSON merge patch to an object."""
        headers = {"Content-Type": "application/merge-patch+json"}
        return self.call("PATCH", path, body, headers=headers)

    def delete(self, path: str, **options: Any) -> None:
        """Delete an object if it exists."""
        self.request("DELETE", path, {HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT}, **options)

    # --- collections ----------------------------------------------------------

    def stream(
        self, api_version: str, plural: str, namespace: str = "", **query: str
    ) -> Iterator[Json]:
        """Yield all objects of a collection, with only one page in memory. See `pages.read`."""
        return pages.read(resource_path(api_version, plural, namespace), self._page, **query)

    def objects(
        self, api_version: str, plural: str, namespace: str = "", **query: str
    ) -> list[Json]:
        """Return all objects of a small collection."""
        return list(self.stream(api_version, plural, namespace, **query))

    def items(self, path: str) -> list[Json]:
        """Like `objects`, for the path of a collection. It may include a query."""
        path, _, query = path.partition("?")
        return list(pages.read(path, self._page, **dict(parse_qsl(query))))

    def names(self, api_version: str, plural: str, namespace: str = "") -> list[str]:
        """Return the names in a collection, without downloading the content of its objects."""
        path = resource_path(api_version, plural, namespace)
        get = partial(self._page, headers={"Accept": _METADATA_ONLY})
        return [item["metadata"]["name"] for item in pages.read(path, get)]

    def _page(self, path: str, params: dict[str, str], **options: Any) -> httpx2.Response:
        if "continue" in params:
            self.continued_at = time.monotonic()
        return self.request("GET", path, params=params, **options)

    def plurals(self, api_version: str) -> set[str]:
        """Return the names of the resources that an API version serves."""
        return {kind["name"] for kind in self.get(resource_path(api_version))["resources"]}


def connect(
    topology: Topology, timeout: float = 10, nodes: object = None, *, retry: bool = False
) -> Api:
    """Return a client for a cluster's API. Its timeouts are scaled by the lab's patience.

    Args:
        topology: the cluster.
        timeout: the seconds that each request may take.
        nodes: see `api_client.raw`.
        retry: whether to retry temporary failures. A caller that polls, or that needs the state at
            this moment, does not want that.

    Raises:
        LabtoolError: the lab's keys or kubeconfig are missing.
    """
    if topology.is_lab:
        lab.require_keys(topology)
    http = api_client.raw(
        topology,
        retries.SECONDS if retry else 0,
        retry_statuses=retry,
        seconds=timeout * topology.patience,
        nodes=nodes,
    )
    return Api(http, topology)


def node_path(name: str) -> str:
    """Return the URL path of a Node."""
    return resource_path("v1", "nodes", name=name)


def pod_path(pod: Json) -> str:
    """Return the URL path of a pod."""
    return resource_path("v1", "pods", pod["metadata"]["namespace"], pod["metadata"]["name"])


def runtime_uid(pod: Json) -> str:
    """Return the UID by which the container runtime knows a pod. A mirror pod has its own."""
    metadata = pod["metadata"]
    return str(metadata.get("annotations", {}).get("kubernetes.io/config.mirror", metadata["uid"]))
