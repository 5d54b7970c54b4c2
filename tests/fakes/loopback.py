"""A fake upstream on loopback that serves release files and images, with injectable faults.

Files are served at `files/HOST/PATH`, the layout of kubespray's mirrors. Images are served as blobs
and manifests by digest, and require a token like ghcr.io.
"""

from __future__ import annotations

import hashlib
import io
import json
import ssl
import tarfile
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from labtool.provision.artifacts.binaries.parts import ArtifactPart
from labtool.provision.artifacts.container_images.archives import architecture
from labtool.provision.artifacts.releases import checksums, fetch, reachability, sources
from labtool.provision.artifacts.releases.sources import Source

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
INDEX = "application/vnd.oci.image.index.v1+json"
CONFIG = "application/vnd.oci.image.config.v1+json"
LAYER = "application/vnd.oci.image.layer.v1.tar+gzip"


def digest(content: bytes) -> str:
    """Return the hexadecimal SHA-256."""
    return hashlib.sha256(content).hexdigest()


def archive(files: dict[str, bytes], mode: str = "w:gz") -> bytes:
    """Return an archive whose member names start with `./`, like those of the CNI plugins."""
    target = io.BytesIO()
    with tarfile.open(fileobj=target, mode=mode, compresslevel=1) as tar:
        for name, content in files.items():
            info = tarfile.TarInfo(f"./{name}")
            info.size, info.mode = len(content), 0o755
            tar.addfile(info, io.BytesIO(content))
    return target.getvalue()


class Upstream:
    """The content, request log and pending faults of the fake upstream.

    Attributes:
        files: content by `host/path`.
        blobs: the content and media type of image blobs, by digest.
        tags: the digest of each image by `repository:tag`.
        requests: the path and Range header of every request.
        faults: handlers that each replace one response, by path suffix.
    """

    def __init__(self) -> None:
        self.files: dict[str, bytes] = {}
        self.blobs: dict[str, tuple[bytes, str]] = {}
        self.tags: dict[str, str] = {}
        self.requests: list[tuple[str, str]] = []
        self.faults: dict[str, list[Callable[[Handler], None]]] = {}
        self.port = 0

    @property
    def mirrors(self) -> str:
        """The LABTOOL_MIRRORS value that sends every upstream host to this server."""
        home = f"http://127.0.0.1:{self.port}"
        registries = ("registry.k8s.io", "ghcr.io", "quay.io")
        return " ".join([f"{home}/files", *(f"{host}={home}/{host}" for host in registries)])

    def publish(
        self, part: ArtifactPart, make_binary: Callable[[str, str], bytes], way: int = 0
    ) -> list[str]:
        """Publish a part, and return its rows for the digest table."""
        rows = []
        for source in sources.download_options(part, architecture())[way]:
            content = {path: make_binary(part.name, name) for name, path in source.programs.items()}
            sha256 = (
                self._image(source, content) if source.is_image else self._file(source, content)
            )
            rows.append(f"{source.address}\t{sha256}\ta test")
        return rows

    def _file(self, source: Source, content: dict[str, bytes]) -> str:
        data = content[""] if "" in content else archive({"README.md": b"read me", **content})
        self.files[source.address] = data
        name = source.address.rpartition("/")[2]
        if source.sums.endswith(".sha256"):
            self.files[source.sums] = digest(data).encode()
        else:
            line = f"{digest(data)}  {name}\n".encode()
            self.files[source.sums] = self.files.get(source.sums, b"") + line
        return digest(data)

    def _image(self, source: Source, content: dict[str, bytes]) -> str:
        """Publish an image whose binaries are in a middle layer, and return its digest."""
        files: list[dict[str, bytes]] = [{"etc/passwd": b"root"}, content, {"etc/hosts": b""}]
        layers = [self.blob(archive(layer_files), LAYER) for layer_files in files]
        config = self.blob(b"{}", CONFIG)
        manifest = {"schemaVersion": 2, "mediaType": MANIFEST, "config": config}
        own = self.blob(json.dumps({**manifest, "layers": layers}).encode(), MANIFEST)
        other = self.blob(json.dumps({**manifest, "layers": layers[:1]}).encode(), MANIFEST)
        platforms = ((other, "riscv64"), (own, architecture()))
        entries = [{**d, "platform": {"os": "linux", "architecture": a}} for d, a in platforms]
        text = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries})
        index = self.blob(text.encode(), INDEX)
        self.tags[source.address] = index["digest"]
        return str(index["digest"]).removeprefix("sha256:")

    def blob(self, content: bytes, kind: str) -> dict[str, Any]:
        """Store a blob and return its descriptor."""
        name = f"sha256:{digest(content)}"
        self.blobs[name] = content, kind
        return {"mediaType": kind, "digest": name, "size": len(content)}


class Handler(BaseHTTPRequestHandler):
    """Handles one request to the fake upstream."""

    protocol_version = "HTTP/1.1"
    upstream: Upstream

    def do_GET(self) -> None:
        """Run the next matching fault, or respond normally."""
        self.upstream.requests.append((self.path, self.headers.get("Range", "")))
        for suffix, faults in self.upstream.faults.items():
            if self.path.endswith(suffix) and faults:
                faults.pop(0)(self)
                return
        self.respond()

    def respond(self) -> None:
        """Respond as the real upstream would."""
        path = self.path.partition("?")[0]
        if path == "/token":
            self.send(b'{"token": "for everybody"}', "application/json")
        elif path.startswith("/v2/"):
            self._registry(path)
        elif content := self.upstream.files.get(path.removeprefix("/files/")):
            self.send(content, "application/octet-stream")
        else:
            self.send_status(404)

    def _registry(self, path: str) -> None:
        if self.headers.get("Authorization") != "Bearer for everybody":
            realm = f"http://127.0.0.1:{self.upstream.port}/token"
            challenge = f'Bearer realm="{realm}",service="here",scope="repository:x:pull"'
            self.send_status(401, {"WWW-Authenticate": challenge})
            return
        repository, _, name = path.removeprefix("/v2/").rpartition("/")
        image = f"{repository.rpartition('/')[0]}:{name}"
        content, kind = self.upstream.blobs.get(self.upstream.tags.get(image, name), (b"", ""))
        self.send(content, kind) if kind else self.send_status(404)

    def send(self, content: bytes, kind: str, *, upto: int | None = None) -> None:
        """Send the requested range. With `upto`, drop the connection after that many bytes."""
        begin = int(self.headers.get("Range", "bytes=0-").removeprefix("bytes=").partition("-")[0])
        if begin >= len(content) > 0:
            self.send_status(416)
            return
        self.send_response(206 if "Range" in self.headers else 200)
        if "Range" in self.headers:
            self.send_header("Content-Range", f"bytes {begin}-{len(content) - 1}/{len(content)}")
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(content) - begin))
        self.end_headers()
        self.wfile.write(content[begin:] if upto is None else content[begin : begin + upto])
        self.close_connection = upto is not None

    def send_status(
        self, code: int, headers: dict[str, str] | None = None, body: bytes = b""
    ) -> None:
        """Send a short response."""
        self.send_response(code)
        for name, value in {"Content-Length": str(len(body)), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    # the base class names it
    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        """Suppress logging."""


def busy(code: int, seconds: str = "0") -> Callable[[Handler], None]:
    """Return a fault that responds with this status and a Retry-After header."""
    return lambda answer: answer.send_status(code, {"Retry-After": seconds})


def disconnects(upto: int) -> Callable[[Handler], None]:
    """Return a fault that drops the connection after `upto` bytes."""

    def fault(answer: Handler) -> None:
        content = answer.upstream.files[answer.path.removeprefix("/files/")]
        answer.send(content, "application/octet-stream", upto=upto)

    return fault


def trickles(answer: Handler) -> None:
    """Send the response so slowly that it would take minutes."""
    answer.send_response(200)
    answer.send_header("Content-Length", "10000")
    answer.end_headers()
    for _ in range(10_000):
        answer.wfile.write(b"x")
        time.sleep(0.02)


def login_page(answer: Handler) -> None:
    """Respond with a captive portal's login page."""
    answer.send_status(
        200, {"Content-Type": "text/html; charset=utf-8"}, b"<html>your room number?</html>"
    )


def wrong_content(answer: Handler) -> None:
    """Respond with the wrong content."""
    answer.send(b"something else", "application/octet-stream")


def stalls(answer: Handler) -> None:
    """Accept the connection but send nothing."""
    time.sleep(2)
    answer.close_connection = True


class _Server(ThreadingHTTPServer):
    """A server that ignores client disconnects."""

    def handle_error(self, request: object, client_address: object) -> None:
        """Suppress the traceback."""


@contextmanager
def serving(upstream: Upstream, tls: ssl.SSLContext | None = None) -> Iterator[Upstream]:
    """Run the fake upstream on a free loopback port."""
    handler = type("Handler", (Handler,), {"upstream": upstream})
    with _Server(("127.0.0.1", 0), handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        server.daemon_threads = True
        upstream.port = server.server_port
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        try:
            yield upstream
        finally:
            server.shutdown()
            thread.join()


def record(rows: Iterable[str], table: Path) -> None:
    """Write a digest table."""
    table.parent.mkdir(parents=True, exist_ok=True)
    table.write_text("\n".join(["address\tsha256\tsource", *rows, ""]), encoding="utf-8")


@contextmanager
def only_mirror(upstream, monkeypatch):
    """Run the fake upstream as labtool's only download source."""
    monkeypatch.setattr(fetch, "RETRY_DELAYS", (0.0,))
    # These results are cached by URL, and an earlier test's server may have had the same port.
    reachability._probe_hosts.cache_clear()
    checksums._with_published_digests.cache_clear()
    with serving(upstream):
        monkeypatch.setenv("LABTOOL_SOURCE", "auto")
        monkeypatch.setenv("LABTOOL_MIRRORS", upstream.mirrors)
        monkeypatch.setenv("LABTOOL_MIRRORS_ONLY", "1")
        monkeypatch.setenv("GOPROXY", "off")
        yield upstream
