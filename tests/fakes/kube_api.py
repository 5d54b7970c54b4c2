"""An HTTP transport that stores objects as an API server does, below the real client."""

import json
import re

import httpx2

from labtool.clients.kube import json_client
from tests.fakes.paged_api import PagedApi

_PATH = re.compile(r"/(?:api|apis/[^/]+)/v1(?:/namespaces/([^/]+))?/(\w+)(?:/([^/]+))?(/eviction)?")


class StoredApi(PagedApi):
    """Serves lists of objects by plural, and also reads, creates, replaces and deletes them.

    Attributes:
        writes: the method, object name and body of each request other than GET.
        intercept: called with each request. It may return a response or raise an error.
    """

    def __init__(self, intercept=lambda _: None, **objects):
        super().__init__(objects)
        self.intercept = intercept
        self.writes = []
        self._revision = 7

    def client(self):
        return json_client.Api(httpx2.Client(base_url="https://127.0.0.1", transport=self))

    def install(self, monkeypatch):
        """Make `json_client.connect` reach this server."""
        monkeypatch.setattr(json_client, "connect", lambda *_, **__: self.client())
        return self

    def handle_request(self, request):
        namespace, plural, name, eviction = _PATH.fullmatch(request.url.path).groups()
        body = json.loads(request.content or "null")
        if request.method == "POST":
            name = body["metadata"]["name"]
        if request.method != "GET":
            self.writes.append((request.method, name, body))
        if response := self.intercept(request):
            return response
        if not name:
            return super().handle_request(request)
        method = "DELETE" if eviction else request.method
        return self._handle_object(method, plural, namespace, name, body)

    def _handle_object(self, method, plural, namespace, name, body):
        items = self.objects.setdefault(plural, [])
        stored = next((item for item in items if _is_named(item, namespace, name)), None)
        if method == "POST":
            return rejection(409) if stored else self._store(items, namespace, body)
        if stored is None:
            return rejection(404)
        if method == "PUT":
            version = stored["metadata"].get("resourceVersion")
            if body["metadata"].get("resourceVersion", version) != version:
                return rejection(409)
            items.remove(stored)
            return self._store(items, namespace, body)
        if method == "DELETE":
            items.remove(stored)
        return httpx2.Response(200, json=stored)

    def _store(self, items, namespace, body):
        self._revision += 1
        metadata = {"namespace": namespace, "resourceVersion": str(self._revision)}
        items.append(body | {"metadata": body["metadata"] | metadata})
        return httpx2.Response(200, json=items[-1])


def rejection(code, message="rejected", **fields):
    """Return an error response with a Status object."""
    return httpx2.Response(code, json={"code": code, "message": message, **fields})


def _is_named(item, namespace, name):
    return (item["metadata"].get("namespace"), item["metadata"]["name"]) == (namespace, name)
