"""A read-only container registry with one small image, for mirror and proxy tests.

It supports TLS and basic authentication, and can act as an HTTP proxy. It implements end-2 and
end-3 of https://github.com/opencontainers/distribution-spec.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import io
import json
import ssl
import tarfile
import threading
import urllib.parse
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from tests.helpers.e2e.harness import execute

_TYPE = "application/vnd.oci.image"
MANIFEST = f"{_TYPE}.manifest.v1+json"


def _digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


@dataclass(slots=True)
class Image:
    """A single-layer image that runs one static binary."""

    blobs: dict[str, bytes] = field(default_factory=dict)
    manifest: bytes = b""

    @classmethod
    def of(cls, binary: bytes, *argv: str) -> Image:
        """Build an image whose only file is `/busybox`. BusyBox requires that file name."""
        layer = io.BytesIO()
        with tarfile.open(fileobj=layer, mode="w") as tar:
            info = tarfile.TarInfo("busybox")
            info.size, info.mode = len(binary), 0o755
            tar.addfile(info, io.BytesIO(binary))
        config = {
            "architecture": "amd64",
            "os": "linux",
            "config": {"Entrypoint": ["/busybox", *argv]},
            "rootfs": {"type": "layers", "diff_ids": [_digest(layer.getvalue())]},
        }
        image = cls()
        parts = [
            image._add(f"{_TYPE}.config.v1+json", json.dumps(config).encode()),
            image._add(f"{_TYPE}.layer.v1.tar+gzip", gzip.compress(layer.getvalue(), 1)),
        ]
        image.manifest = json.dumps(
            {"schemaVersion": 2, "mediaType": MANIFEST, "config": parts[0], "layers": parts[1:]}
        ).encode()
        return image

    def _add(self, kind: str, content: bytes) -> dict[str, str | int]:
        self.blobs[_digest(content)] = content
        return {"mediaType": kind, "digest": _digest(content), "size": len(content)}


@dataclass(frozen=True, slots=True)
class RunningRegistry:
    """A running registry.

    Attributes:
        requests: Each request received, as `METHOD path`. Proxy requests contain the full URL.
        logins: Each `name:password` received.
    """

    port: int
    requests: list[str]
    logins: set[str]


class _Handler(BaseHTTPRequestHandler):
    """Serves the server's image."""

    server: _Server

    def do_GET(self) -> None:
        """Serve a manifest or a blob."""
        self.server.requests.append(f"{self.command} {self.path}")
        scheme, _, encoded = self.headers.get("Authorization", "").partition(" ")
        if scheme == "Basic":
            self.server.logins.add(base64.b64decode(encoded).decode())
        credentials = self.server.login
        if credentials and self.headers.get("Authorization") != credentials:
            self._respond(401, b"", "text/plain", {"WWW-Authenticate": 'Basic realm="test"'})
            return
        image, path = self.server.image, urllib.parse.urlsplit(self.path).path
        if path == "/v2/":
            self._respond(200, b"{}", "application/json")
        elif "/manifests/" in path:
            headers = {"Docker-Content-Digest": _digest(image.manifest)}
            self._respond(200, image.manifest, MANIFEST, headers)
        elif (blob := image.blobs.get(path.rpartition("/")[2])) is not None:
            self._respond(200, blob, "application/octet-stream")
        else:
            self._respond(404, b"", "text/plain")

    do_HEAD = do_GET  # noqa: N815 - the name that http.server requires

    def _respond(
        self, status: int, body: bytes, kind: str, extra_headers: dict[str, str] | None = None
    ) -> None:
        self.send_response(status)
        headers = {"Content-Type": kind, "Content-Length": str(len(body))}
        for key, value in {**headers, **(extra_headers or {})}.items():
            self.send_header(key, value)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""


class _Server(ThreadingHTTPServer):
    """An HTTP server that holds the image, the credentials and the request log."""

    def __init__(self, address: str, image: Image, login: str) -> None:
        super().__init__((address, 0), _Handler)
        self.image = image
        self.login = f"Basic {base64.b64encode(login.encode()).decode()}" if login else ""
        self.requests: list[str] = []
        self.logins: set[str] = set()


@contextmanager
def serving(
    image: Image, address: str, *, login: str = "", certificate: Path | None = None
) -> Iterator[RunningRegistry]:
    """Serve an image under every repository name.

    Args:
        image: The image to serve.
        address: The address to listen on. A free port is chosen.
        login: The required `name:password`. If empty, no authentication is required.
        certificate: A file with a certificate and its key, which enables HTTPS.
    """
    server = _Server(address, image, login)
    if certificate:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        server.socket = context.wrap_socket(server.socket, server_side=True)
    thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
    thread.start()
    try:
        yield RunningRegistry(server.server_address[1], server.requests, server.logins)
    finally:
        server.shutdown()
        server.server_close()
        thread.join()


def certificate(directory: Path, address: str) -> Path:
    """Write a self-signed certificate for an address and its key to one file."""
    key, crt = directory / "key.pem", directory / "ca.crt"
    names = ("-subj", "/CN=registry", "-addext", f"subjectAltName=IP:{address}")
    kind = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "1")
    execute("openssl", "req", "-x509", *kind, *names, "-keyout", str(key), "-out", str(crt))
    bundle = directory / "server.pem"
    bundle.write_bytes(key.read_bytes() + crt.read_bytes())
    return bundle
