"""The lab's API as verify uses it: plain objects over labtool.kube.api_client.

Calls go to the address the kubeconfig names, the published port of the load
balancer. Where the API doesn't answer, the first call finds out and all later ones
fail at once with the same sentence, so that a dead API costs seconds and not minutes.
"""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import Callable, Iterator
from typing import Any, cast

import httpx2

from labtool.errors import LabtoolError
from labtool.kube import api_client, retries
from labtool.plan.topology import Topology
from labtool.verify.cluster import pod_streams
from labtool.verify.cluster.pod_streams import EXEC_PROTOCOL, FORWARD_PROTOCOL
from labtool.verify.model import CheckFailed

Json = dict[str, Any]
_SECONDS = 8.0
# The API server gives a webhook 10 s by default, and then names the one that hangs.
_CREATE_SECONDS = 12.0
_CONNECT_SECONDS = 3.0
RETRY_SECONDS = 5.0


class ApiRefused(CheckFailed):
    """The API answered with an error."""

    def __init__(
        self, method: str, path: str, status: int, message: str, *, again: bool = False
    ) -> None:
        super().__init__(
            f"the API returned {status} for {method} {path.split('?', maxsplit=1)[0]}",
            tried=f"{method} {path}",
            got=message,
        )
        self.status = status
        self.message = message
        self.again = again


class Api:
    """A client of one lab.

    Args:
        http: the connection to it.
        patience: how many times longer than usual its machines take.
    """

    def __init__(self, http: httpx2.Client, patience: int = 1) -> None:
        self.server = str(http.base_url).rstrip("/")
        connect = _CONNECT_SECONDS * patience
        self._create_timeout = httpx2.Timeout(_CREATE_SECONDS * patience, connect=connect)
        self._http = http
        self._http.timeout = httpx2.Timeout(_SECONDS * patience, connect=connect)
        self._dead = ""
        self._stream_seconds = _SECONDS * patience
        self._again_seconds = RETRY_SECONDS * patience

    @classmethod
    def of(cls, topology: Topology) -> Api:
        """Connect with the lab's kubeconfig.

        Raises:
            CheckFailed: the kubeconfig is missing or invalid.
        """
        try:
            return cls(api_client.raw(topology, RETRY_SECONDS), topology.patience)
        except (LabtoolError, OSError) as error:
            reason = str(error).partition("\n")[0]
            raise CheckFailed(f"cannot read the lab's kubeconfig: {reason}") from error

    @property
    def answers(self) -> bool:
        """Whether no call has found the API dead so far."""
        return not self._dead

    def try_anew(self) -> None:
        """Forget that the API was found dead: it may be back."""
        self._dead = ""

    def response(self, method: str, path: str, **more: Any) -> httpx2.Response:
        """One call; any status is an answer.

        Raises:
            CheckFailed: the API did not answer at all.
        """
        if self._dead:
            raise self._no_answer()
        try:
            return self._http.request(method, path, **more)
        except (httpx2.ReadTimeout, httpx2.WriteTimeout, httpx2.PoolTimeout) as error:
            # A slow answer to one call says nothing about the next one.
            raise CheckFailed(
                f"API request timed out: {method} {path.split('?', maxsplit=1)[0]}",
                tried=f"{method} {self.server}{path}",
                got=error,
            ) from error
        except httpx2.HTTPError as error:
            self._dead = f"{type(error).__name__}: {error}"
            raise self._no_answer() from error

    def _no_answer(self) -> CheckFailed:
        return CheckFailed(
            f"the API did not respond at {self.server}", tried=f"GET {self.server}", got=self._dead
        )

    def call(self, method: str, path: str, body: Json | None = None, **more: Any) -> Json:
        """One call that must succeed.

        Raises:
            ApiRefused: the API answered with an error.
        """
        if body is not None:
            more["content"] = json.dumps(body)
            more.setdefault("headers", {"Content-Type": "application/json"})
        reply = self.response(method, path, **more)
        if reply.is_error:
            again = bool(reply.extensions.get(retries.RETRIED))
            raise ApiRefused(method, path, reply.status_code, _message(reply), again=again)
        return cast("Json", reply.json())

    def get(self, path: str) -> Json:
        """Read one object or a list."""
        return self.call("GET", path)

    def find(self, path: str) -> Json | None:
        """Read one object, or None where there is none."""
        try:
            return self.call("GET", path)
        except ApiRefused as error:
            if error.status == 404:  # noqa: PLR2004
                return None
            raise

    def items(self, path: str) -> list[Json]:
        """Read a list's items."""
        return cast("list[Json]", self.call("GET", path)["items"])

    def watch(self, path: str, version: str) -> Iterator[tuple[str, Json]]:
        """The changes to a list since a resourceVersion, until an error or a quiet period."""
        query = {"watch": "true", "resourceVersion": version}
        with (
            contextlib.suppress(httpx2.HTTPError),
            self._http.stream("GET", path, params=query) as reply,
        ):
            for event in map(json.loads, reply.raise_for_status().iter_lines()):
                if event["type"] == "ERROR":
                    return
                yield event["type"], event["object"]

    def create(self, path: str, body: Json) -> Json:
        """Create an object."""
        try:
            return self.call("POST", path, body, timeout=self._create_timeout)
        except ApiRefused as error:
            if error.status != 409 or not error.again:  # noqa: PLR2004
                raise
            # The first try made it, and its answer was lost.
            return self.get(f"{path.partition('?')[0]}/{body['metadata']['name']}")

    def patch(self, path: str, body: Json) -> Json:
        """Merge a change into an object."""
        kind = {"Content-Type": "application/merge-patch+json"}
        return self.call("PATCH", path, body, headers=kind)

    def delete(self, path: str) -> None:
        """Delete an object; it's fine if there is none."""
        reply = self.response("DELETE", path)
        if reply.is_error and reply.status_code not in {404, 409}:
            raise ApiRefused("DELETE", path, reply.status_code, _message(reply))

    def text(self, path: str) -> str:
        """Read what isn't JSON: a log, a pod's own answer."""
        reply = self.response("GET", path)
        if reply.is_error:
            raise ApiRefused("GET", path, reply.status_code, _message(reply))
        return str(reply.text)

    def execute(self, pod_path: str, argv: list[str]) -> str:
        """Run a command in a pod, as `kubectl exec` does.

        Raises:
            CheckFailed: the stream broke, or the command ended with an error.
        """
        wanted = {"command": argv, "stdout": "true"}
        return self._stream(
            f"{pod_path}/exec",
            wanted,
            EXEC_PROTOCOL,
            lambda stream: pod_streams.read_exec(stream, self._stream_seconds),
        )

    def forward(self, pod_path: str, port: int, request: str) -> str:
        """Send one request to a pod's port, as `kubectl port-forward` does; what comes back.

        Raises:
            CheckFailed: the stream broke, or nothing came.
        """
        return self._stream(
            f"{pod_path}/portforward",
            {"ports": str(port)},
            FORWARD_PROTOCOL,
            lambda stream: pod_streams.ask_port(stream, request, self._stream_seconds),
        )

    def _stream(
        self, path: str, query: dict[str, Any], protocol: str, talk: Callable[[Any], str]
    ) -> str:
        """Hold a conversation over a WebSocket; one that broke on the way is begun again."""
        if self._dead:
            raise self._no_answer()
        end = time.monotonic() + self._again_seconds
        while True:
            try:
                with self._http.websocket(path, params=query, subprotocols=[protocol]) as stream:
                    try:
                        return talk(stream)
                    finally:
                        pod_streams.stop_reader(stream)
            except CheckFailed:
                raise
            except Exception as error:
                # A stream that broke says nothing of the kubelet.
                if time.monotonic() > end:
                    raise CheckFailed(
                        f"failed to open the {path.rpartition('/')[2]} stream to a pod",
                        tried=f"{path} {query}",
                        got=repr(error),
                    ) from error
            time.sleep(0.3)

    def close(self) -> None:
        """Close all connections."""
        self._http.close()


def _message(reply: httpx2.Response) -> str:
    with contextlib.suppress(ValueError, AttributeError):
        return str(reply.json().get("message") or reply.text)
    return str(reply.text)
