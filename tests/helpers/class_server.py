"""Runs a class's web server, and sends requests to it."""

from __future__ import annotations

import asyncio
import threading
from contextlib import contextmanager

import httpx2

from labtool.training.classroom.server import ClassServer
from labtool.training.ui.security import path_prefix
from labtool.training.ui.server import ENDPOINTS, listen

WEBSOCKET = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
}
STUDENT_ROUTES = [(*key.replace(" ", " api/").split(), {}) for key in [*ENDPOINTS, "POST port"]]


@contextmanager
def serving(host, address, trust=None):
    """Yield a function that requests a path of one token's page, with another token if given."""
    sockets, done = address.bind(0), threading.Event()
    origin = address.origin(sockets[0].getsockname()[1])

    async def serve():
        router = ClassServer("k8s", address, host.provider, "en", None)
        server = listen(router, address, sockets)
        await asyncio.to_thread(done.wait)
        server.stop()
        await server.close_all_connections()
        await asyncio.to_thread(router.close)

    def request(page, path, token=None, verb="GET", headers=None):
        sent = {"Authorization": f"Bearer {token or page}", "Origin": origin, **(headers or {})}
        return http.request(verb, f"{origin}{path_prefix(page)}/{path}", headers=sent)

    request.origin = origin
    thread = threading.Thread(target=asyncio.run, args=(serve(),))
    thread.start()
    try:
        with httpx2.Client(trust_env=False, timeout=60, verify=trust or True) as http:
            yield request
    finally:
        done.set()
        thread.join()


def statuses(ask, page, routes, token=None, **headers):
    return {ask(page, path, token, verb, more | headers).status_code for verb, path, more in routes}
