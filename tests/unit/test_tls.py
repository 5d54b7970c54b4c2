"""Tests labtool's TLS clients and servers on loopback, with a hand-made CA."""

from __future__ import annotations

import asyncio
import json
import socket
import ssl
import subprocess
import threading
import time
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx2
import pytest

from labtool import tls
from labtool.clients.etcd.credentials import ClientTLS
from labtool.clients.kube import api_client, json_client
from labtool.model.state import api_servers, lab
from labtool.node_scripts import port_probe
from labtool.provision.artifacts.releases import http_client
from labtool.verify.cluster.api import CheckApi
from labtool.verify.model import CheckFailed
from tests.helpers.plans import plan


class Handler(BaseHTTPRequestHandler):
    """Responds late enough that the client has to wait, or drops the connection."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.server.paths.append(self.path)
        if self.path.startswith(self.server.dropped):
            self.close_connection = True
            return
        time.sleep(0.1)
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    """A directory with a server's certificate, and a CA that has no key usage extension."""
    directory = tmp_path_factory.mktemp("pki")
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    for options in (
        "-subj /CN=ca -keyout ca.key -out ca.crt",
        (
            "-subj /CN=api -keyout key -out crt -CA ca.crt -CAkey ca.key"
            " -addext subjectAltName=IP:127.0.0.1"
        ),
    ):
        subprocess.run(f"{request} {options}".split(), cwd=directory, check=True)
    return directory


@pytest.fixture
def server(pki):
    context = tls.server_context()
    context.load_cert_chain(pki / "crt", pki / "key")
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.url, server.ca = f"https://127.0.0.1:{server.server_port}", pki / "ca.crt"
        server.paths, server.dropped = [], "/dropped"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def topology(server, tmp_path, monkeypatch):
    """A lab whose kubeconfig points to the server."""
    topology, file = plan("1-node"), tmp_path / "kubeconfig"
    cluster = {"server": server.url, "certificate-authority": str(server.ca)}
    config = {
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": {"token": "t"}}],
        "contexts": [{"name": topology.context, "context": {"cluster": "c", "user": "u"}}],
    }
    file.write_text(json.dumps(config))
    monkeypatch.setattr(lab, "kubeconfig", lambda _: file)
    monkeypatch.setattr(lab, "require_keys", lambda _: None)
    return topology


def fail_a_write(server):
    """Leave an error in this thread's OpenSSL queue, on Python 3.13 and later."""
    plain = socket.create_connection(server.server_address, 10)
    with tls.client_context(server.ca).wrap_socket(plain, server_hostname="127.0.0.1") as secure:
        socket.socket.shutdown(secure, socket.SHUT_WR)
        with pytest.raises((BrokenPipeError, ssl.SSLError)):
            secure.send(b"x")


@pytest.mark.parametrize("size", [0, 16 << 20], ids=["read", "write"])
@pytest.mark.parametrize("name", ["kubernetes", "etcd", "download"])
def test_failed_tls_write_does_not_break_another_connection(server, topology, name, size):
    factories = {
        "kubernetes": lambda: api_client.raw(topology, 0),
        "etcd": lambda: httpx2.Client(verify=ClientTLS(server.ca).context(), trust_env=False),
        "download": lambda: http_client.client(str(server.ca)),
    }
    with factories[name]() as client:
        client.get(server.url)
        fail_a_write(server)
        assert client.request("GET", server.url, content=bytes(size)).json() == {}


def test_failed_tls_write_does_not_break_an_asyncio_connection(server):
    async def send_two_requests():
        context = tls.client_context(server.ca)
        reader, writer = await asyncio.open_connection(*server.server_address, ssl=context)
        with closing(writer):
            for _ in range(2):
                writer.write(b"GET / HTTP/1.1\r\n\r\n")
                await reader.readuntil(b"{}")
                fail_a_write(server)
        await writer.wait_closed()

    asyncio.run(asyncio.wait_for(send_two_requests(), 30))


def test_kubernetes_client_trusts_a_hand_made_ca(topology):
    with json_client.connect(topology) as api:
        assert api.get("/version") == {}


def test_api_server_with_a_hand_made_ca_is_ready(server):
    assert api_servers._is_ready(server.url, server.ca, 10)


@pytest.mark.parametrize(("trusted", "name"), [(False, "127.0.0.1"), (True, "another-name")])
def test_tls_client_rejects_an_unknown_ca_and_a_wrong_name(server, trusted, name):
    context = tls.client_context(server.ca if trusted else None)
    with pytest.raises(ssl.SSLCertVerificationError):
        context.wrap_socket(socket.create_connection(server.server_address), server_hostname=name)


def test_port_that_is_silent_after_the_handshake_does_not_count_as_protected(server, monkeypatch):
    monkeypatch.setattr(Handler, "handle", lambda handler: handler.rfile.read())
    result = port_probe.inspect(f"https://127.0.0.1:{server.server_port}", patience=0.5)
    assert "timed out" in result["error"]


def test_one_failed_request_does_not_fail_later_checks(topology):
    with closing(CheckApi(api_client.raw(topology, 0))) as api:
        with pytest.raises(CheckFailed, match="API request failed: GET /dropped"):
            api.get("/dropped")
        assert api.get("/version") == {}


def test_verify_waits_longer_for_a_handshake_only_while_pods_start(server, topology, monkeypatch):
    monkeypatch.setattr("labtool.verify.cluster.api._CONNECT_SECONDS", 0.1)
    handshake = ssl.SSLSocket.do_handshake

    def late_handshake(connection):
        time.sleep(0.5 if connection.server_side else 0)
        handshake(connection)

    monkeypatch.setattr(ssl.SSLSocket, "do_handshake", late_handshake)
    with closing(CheckApi(api_client.raw(topology, 0))) as api:
        with pytest.raises(CheckFailed, match="the API did not respond"):
            api.get("/version")
        api.reset_reachability()
        api.is_busy = lambda: True
        assert api.get("/version") == {}


def test_verify_probes_a_dead_api_once_and_then_sends_no_requests(server, topology):
    server.dropped = "/"
    with closing(CheckApi(api_client.raw(topology, 0.5))) as api:
        for path in ("/first", "/second"):
            with pytest.raises(CheckFailed, match="the API did not respond"):
                api.get(path)
    assert [path for path in server.paths if path != "/first"] == ["/livez/ping"]
