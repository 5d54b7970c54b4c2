"""The relay to node ports, with real sockets. This host's loopback address stands in for a node."""

from __future__ import annotations

import asyncio
import hashlib
import shutil
import socket
import ssl
import subprocess
from contextlib import asynccontextmanager

import httpx2
import pytest
from tornado.httpclient import HTTPRequest
from tornado.httpserver import HTTPServer
from tornado.web import Application, RequestHandler
from tornado.websocket import WebSocketHandler, websocket_connect

from labtool.errors import UsageError
from labtool.model.plan.component_types import Role
from labtool.model.plan.node import Node
from labtool.training.ui import connections
from labtool.training.ui.node_ports import MAX_LISTENERS, NodePorts, route
from labtool.training.ui.site import Site, configure

pytestmark = pytest.mark.skipif(not shutil.which("socat"), reason="needs socat")

NODE = Node("m1", Role.MASTER, "lab-m1", "127.0.0.1")


class Echo(RequestHandler):
    """Describes the request."""

    def get(self):
        request = self.request
        self.settings["seen"].append(request.uri)
        digest = hashlib.sha256(request.body).hexdigest()
        self.write({"uri": request.uri, "cookie": request.headers.get("Cookie"), "body": digest})

    post = get


class EchoSocket(WebSocketHandler):
    """Returns each message."""

    def on_message(self, message):
        self.write_message(message)


class Scene:
    """An application on a node, and a browser that has not been admitted yet."""

    def __init__(self, port, browser):
        self.port, self.browser, self.seen, self.relays = port, browser, [], []
        self.ports = NodePorts(lambda _, argv: self.relays.append(argv) or argv)

    async def open(self, port=None):
        listener = await self.ports.open(NODE, port or self.port, Site(), 65535)
        return listener, Site().origin(listener.local_port)


@asynccontextmanager
async def serving():
    sockets = Site().bind(0)
    async with httpx2.AsyncClient(trust_env=False, follow_redirects=True, timeout=60) as browser:
        scene = Scene(sockets[0].getsockname()[1], browser)
        server = HTTPServer(Application([("/ws", EchoSocket), (".*", Echo)], seen=scene.seen))
        server.add_sockets(sockets)
        yield scene
    scene.ports.close()
    server.stop()
    await server.close_all_connections()
    async with asyncio.timeout(30):
        while scene.ports._connections:  # noqa: ASYNC110
            await asyncio.sleep(0.02)


def in_scene(test):
    async def run():
        async with serving() as scene:
            await test(scene)

    return lambda: asyncio.run(run())


@in_scene
async def test_node_port_receives_requests_and_bodies_but_no_keys(scene):
    listener, origin = await scene.open()
    scene.browser.cookies.update({"theme": "dark", "labtool-port-1": "key-of-another-port"})
    response = await scene.browser.get(f"{origin}{listener.entry}/shop?item=1")
    assert "HttpOnly" in response.history[0].headers["Set-Cookie"]
    body = bytes(range(256)) * 8000
    echo = (await scene.browser.post(f"{origin}/upload", content=body)).json()
    assert (echo["body"], echo["cookie"]) == (hashlib.sha256(body).hexdigest(), "theme=dark")
    assert scene.seen == ["/shop?item=1", "/upload"]
    assert len(scene.relays) == 1


@in_scene
async def test_node_port_rejects_a_browser_without_its_own_key(scene):
    listener, origin = await scene.open()
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        other, _ = await scene.open(unused.getsockname()[1])
    cookie = f"labtool-port-{listener.local_port}"
    for path, cookies in [("/", ""), (f"{other.entry}/", ""), ("/", f"{cookie}={other.key}")]:
        response = await scene.browser.get(origin + path, headers={"Cookie": cookies})
        assert response.status_code == 403
    assert scene.relays == []


@in_scene
async def test_node_port_cannot_install_a_service_worker_or_redirect_elsewhere(scene):
    listener, origin = await scene.open()
    entry = await scene.browser.get(f"{origin}{listener.entry}//elsewhere", follow_redirects=False)
    assert entry.headers["Location"] == "/elsewhere"
    response = await scene.browser.get(f"{origin}/sw.js", headers={"Service-Worker": "script"})
    assert (response.status_code, scene.seen) == (403, [])


@in_scene
async def test_node_port_relays_websockets(scene):
    listener, origin = await scene.open()
    headers = {"Cookie": f"labtool-port-{listener.local_port}={listener.key}"}
    client = await websocket_connect(HTTPRequest(f"ws{origin[4:]}/ws", headers=headers))
    await client.write_message("ping")
    assert await client.read_message() == "ping"
    client.close()
    assert await client.read_message() is None


@in_scene
async def test_closed_node_port_is_reported_with_its_node_and_cause(scene):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        listener, origin = await scene.open(unused.getsockname()[1])
        response = await scene.browser.get(f"{origin}{listener.entry}/")
    assert response.status_code == 502
    assert f"port {listener.port} of node m1" in response.text
    assert "Connection refused" in response.text


@in_scene
async def test_node_port_rejects_malformed_and_oversized_requests(scene):
    listener, _ = await scene.open()
    for head in (b"\x16\x03\x01\r\n\r\n", b"GET / HTTP/1.1\r\nA: " + b"a" * 66_000 + b"\r\n\r\n"):
        reader, writer = await asyncio.open_connection("127.0.0.1", listener.local_port)
        writer.write(head)
        assert await reader.readline() == b"HTTP/1.1 400 Bad Request\r\n"
        writer.close()


@in_scene
async def test_listener_is_reused_and_the_oldest_closes_at_the_limit(scene):
    listener, _ = await scene.open()
    assert (await scene.open())[0] is listener
    server = scene.ports._listeners["m1", scene.port][1].__self__
    for port in range(1, MAX_LISTENERS + 1):
        assert server.is_serving()
        await scene.open(port)  # only listens; nothing connects to these ports
    assert not server.is_serving()


@pytest.fixture
def tls(tmp_path):
    """A site with TLS, and a client context that trusts it."""
    if not shutil.which("openssl"):
        pytest.skip("needs openssl")
    certificate, key = tmp_path / "crt", tmp_path / "key"
    request = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=class"
    options = ["-addext", "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key]
    subprocess.run([*request.split(), *options], check=True, capture_output=True)
    site = configure("127.0.0.1", None, certificate, key)
    return site, ssl.create_default_context(cafile=certificate)


def test_node_port_of_a_site_with_tls_uses_its_certificate(tls):
    site, trust = tls

    async def visit(scene):
        listener = await scene.ports.open(NODE, scene.port, site, 65535)
        url = f"{site.origin(listener.local_port)}{listener.entry}/shop"
        async with httpx2.AsyncClient(verify=trust, trust_env=False, timeout=60) as browser:
            response = await browser.get(url, follow_redirects=True)
        assert (response.url.scheme, response.json()["uri"]) == ("https", "/shop")
        assert response.history[0].headers["Set-Cookie"].endswith("; Secure")

    in_scene(visit)()


@pytest.mark.parametrize("secure", [False, True])
def test_node_port_closes_idle_connections_but_not_admitted_ones(tls, secure, monkeypatch, caplog):
    monkeypatch.setattr(connections, "MAX_PER_SECRET", 4)
    site, trust = tls if secure else (Site(), True)

    async def flood(scene):
        listener = await scene.ports.open(NODE, scene.port, site, 65535)
        origin = site.origin(listener.local_port)
        async with httpx2.AsyncClient(verify=trust, trust_env=False, timeout=60) as browser:
            await browser.get(f"{origin}{listener.entry}/", follow_redirects=True)
            idle = [await asyncio.open_connection(site.host, listener.local_port) for _ in range(9)]
            try:
                for reader, _ in idle[:5]:
                    assert await asyncio.wait_for(reader.read(), 20) == b""
                assert (await browser.get(origin)).status_code == 200
            finally:
                for _, writer in idle:
                    writer.close()
        assert len(scene.relays) == 1

    in_scene(flood)()
    assert not [record for record in caplog.records if record.levelname == "ERROR"]


@in_scene
async def test_proxy_reaches_a_node_port_by_name_and_reuses_no_connection(scene):
    site = Site(url="https://labs.test", app_url="https://*.apps.test")
    (sock,) = site.bind(0)
    url = site.origin(sock.getsockname()[1])
    server = await asyncio.start_server(lambda *streams: route(site, *streams), sock=sock)
    own = await scene.ports.open(NODE, scene.port, site, 8800)
    other = await NodePorts(lambda *_: ["false"]).open(NODE, scene.port, site, 8800)

    async def get(listener, path="/"):
        host = listener.origin.removeprefix("https://")
        headers = {"Host": host, "Cookie": f"labtool-port-8801={own.key}"}
        return await scene.browser.get(url + path, headers=headers, follow_redirects=False)

    assert "Secure" in (await get(own, f"{own.entry}/")).headers["Set-Cookie"]
    response = await get(own)
    assert (response.headers["Connection"], response.json()["cookie"]) == ("close", None)
    assert (await get(other)).status_code == 403
    headers = dict(response.request.headers)
    del headers["connection"]
    echo = await websocket_connect(HTTPRequest(f"ws{url[4:]}/ws", headers=headers))
    await echo.write_message("hello")
    assert await echo.read_message() == "hello"
    scene.ports.close()
    assert await echo.read_message() is None
    echo.close()
    assert (await get(own)).status_code == 403
    server.close()


@in_scene
async def test_node_port_never_falls_back_to_the_origin_of_the_proxy(scene):
    with pytest.raises(UsageError, match="--app-url"):
        await scene.ports.open(NODE, scene.port, Site(url="https://labs.test"), 8800)


@in_scene
async def test_node_port_relays_http_1_0_but_no_ambiguous_request(scene):
    listener, _ = await scene.open()
    cookie = f"Cookie: labtool-port-{listener.local_port}={listener.key}"
    statuses = {
        "A: b": b"200",
        "Transfer-Encoding: chunked": b"411",
        "Content-Length: 1\r\nContent-Length: 2": b"400",
        "Content-Length : 1": b"400",
        "A: b\n\nGET /second HTTP/1.0": b"400",
    }
    for fields, status in statuses.items():
        reader, writer = await asyncio.open_connection("127.0.0.1", listener.local_port)
        writer.write(f"GET / HTTP/1.0\r\n{cookie}\r\n{fields}\r\n\r\n".encode())
        assert (await reader.read()).split()[1] == status
        writer.close()
    assert scene.seen == ["/"]
