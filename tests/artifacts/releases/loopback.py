"""Upstream's hosts on loopback: files, images and tokens, laid out as the real ones, with faults.

Below `files/` lies what servers of files have, in folders by their names, as kubespray's mirrors
have it. Images are blobs and manifests by digest, and ask for a token as ghcr.io does.
"""

from __future__ import annotations

import hashlib
import io
import json
import tarfile
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from labtool.artifacts.archives import architecture
from labtool.artifacts.parts import Part
from labtool.artifacts.releases import fetch, sources
from labtool.artifacts.releases.sources import Source

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
INDEX = "application/vnd.oci.image.index.v1+json"
CONFIG = "application/vnd.oci.image.config.v1+json"
LAYER = "application/vnd.oci.image.layer.v1.tar+gzip"


def digest(content: bytes) -> str:
    """SHA-256 in hexadecimal."""
    return hashlib.sha256(content).hexdigest()


def archive(files: dict[str, bytes], mode: str = "w:gz") -> bytes:
    """An archive whose members begin with `./`, as those of the CNI plugins do."""
    target = io.BytesIO()
    with tarfile.open(fileobj=target, mode=mode, compresslevel=1) as tar:
        for name, content in files.items():
            info = tarfile.TarInfo(f"./{name}")
            info.size, info.mode = len(content), 0o755
            tar.addfile(info, io.BytesIO(content))
    return target.getvalue()


class Upstream:
    """What is released, who asks for it, and what goes wrong.

    Attributes:
        files: content by `host/path`.
        blobs: content and type by digest, of all images.
        tags: the digest of each image by `repository:tag`.
        asked: every path that was asked for, with the range.
        faults: what is done instead of an answer, once each, by the end of a path.
    """

    def __init__(self) -> None:
        self.files: dict[str, bytes] = {}
        self.blobs: dict[str, tuple[bytes, str]] = {}
        self.tags: dict[str, str] = {}
        self.asked: list[tuple[str, str]] = []
        self.faults: dict[str, list[Callable[[Answer], None]]] = {}
        self.port = 0

    @property
    def mirrors(self) -> str:
        """Every host of upstream's, on loopback."""
        home = f"http://127.0.0.1:{self.port}"
        registries = ("registry.k8s.io", "ghcr.io", "quay.io")
        return " ".join([f"{home}/files", *(f"{host}={home}/{host}" for host in registries)])

    def publish(self, part: Part, program: Callable[[str, str], bytes], way: int = 0) -> list[str]:
        """Release a part; returns rows for a table of digests."""
        rows = []
        for source in sources.ways(part, architecture())[way]:
            content = {path: program(part.name, name) for name, path in source.programs.items()}
            found = self._image(source, content) if source.is_image else self._file(source, content)
            rows.append(f"{source.address}\t{found}\ta test")
        return rows

    def _file(self, source: Source, content: dict[str, bytes]) -> str:
        whole = content[""] if "" in content else archive({"README.md": b"read me", **content})
        self.files[source.address] = whole
        name = source.address.rpartition("/")[2]
        if source.sums.endswith(".sha256"):
            self.files[source.sums] = digest(whole).encode()
        else:
            line = f"{digest(whole)}  {name}\n".encode()
            self.files[source.sums] = self.files.get(source.sums, b"") + line
        return digest(whole)

    def _image(self, source: Source, content: dict[str, bytes]) -> str:
        """Two layers; the programs lie in the lower one, below one that a script made."""
        files: list[dict[str, bytes]] = [{"etc/passwd": b"root"}, content, {"etc/hosts": b""}]
        layers = [self.blob(archive(one), LAYER) for one in files]
        config = self.blob(b"{}", CONFIG)
        about = {"schemaVersion": 2, "mediaType": MANIFEST, "config": config}
        own = self.blob(json.dumps({**about, "layers": layers}).encode(), MANIFEST)
        other = self.blob(json.dumps({**about, "layers": layers[:1]}).encode(), MANIFEST)
        machines = ((other, "riscv64"), (own, architecture()))
        entries = [{**d, "platform": {"os": "linux", "architecture": a}} for d, a in machines]
        text = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries})
        index = self.blob(text.encode(), INDEX)
        self.tags[source.address] = index["digest"]
        return str(index["digest"]).removeprefix("sha256:")

    def blob(self, content: bytes, kind: str) -> dict[str, Any]:
        """Keep a part of an image; returns how others refer to it."""
        name = f"sha256:{digest(content)}"
        self.blobs[name] = content, kind
        return {"mediaType": kind, "digest": name, "size": len(content)}


class Answer(BaseHTTPRequestHandler):
    """One request."""

    protocol_version = "HTTP/1.1"
    upstream: Upstream

    def do_GET(self) -> None:
        """Answer, or do what a test wants to go wrong."""
        self.upstream.asked.append((self.path, self.headers.get("Range", "")))
        for end, faults in self.upstream.faults.items():
            if self.path.endswith(end) and faults:
                faults.pop(0)(self)
                return
        self.right()

    def right(self) -> None:
        """What upstream's host would say."""
        path = self.path.partition("?")[0]
        if path == "/token":
            self.send(b'{"token": "for everybody"}', "application/json")
        elif path.startswith("/v2/"):
            self._registry(path)
        elif content := self.upstream.files.get(path.removeprefix("/files/")):
            self.send(content, "application/octet-stream")
        else:
            self.say(404)

    def _registry(self, path: str) -> None:
        if self.headers.get("Authorization") != "Bearer for everybody":
            realm = f"http://127.0.0.1:{self.upstream.port}/token"
            challenge = f'Bearer realm="{realm}",service="here",scope="repository:x:pull"'
            self.say(401, {"WWW-Authenticate": challenge})
            return
        repository, _, name = path.removeprefix("/v2/").rpartition("/")
        image = f"{repository.rpartition('/')[0]}:{name}"
        content, kind = self.upstream.blobs.get(self.upstream.tags.get(image, name), (b"", ""))
        self.send(content, kind) if kind else self.say(404)

    def send(self, content: bytes, kind: str, *, upto: int | None = None) -> None:
        """Content with its range; with `upto` the connection breaks after so many bytes."""
        begin = int(self.headers.get("Range", "bytes=0-").removeprefix("bytes=").partition("-")[0])
        if begin >= len(content) > 0:
            self.say(416)
            return
        self.send_response(206 if "Range" in self.headers else 200)
        if "Range" in self.headers:
            self.send_header("Content-Range", f"bytes {begin}-{len(content) - 1}/{len(content)}")
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(content) - begin))
        self.end_headers()
        self.wfile.write(content[begin:] if upto is None else content[begin : begin + upto])
        self.close_connection = upto is not None

    def say(self, code: int, headers: dict[str, str] | None = None, body: bytes = b"") -> None:
        """A short answer."""
        self.send_response(code)
        for name, value in {"Content-Length": str(len(body)), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - the base's name
        """Say nothing."""


def busy(code: int, seconds: str = "0") -> Callable[[Answer], None]:
    """A fault: come again later."""
    return lambda answer: answer.say(code, {"Retry-After": seconds})


def breaks(upto: int) -> Callable[[Answer], None]:
    """A fault: the connection breaks after so many bytes."""

    def fault(answer: Answer) -> None:
        content = answer.upstream.files[answer.path.removeprefix("/files/")]
        answer.send(content, "application/octet-stream", upto=upto)

    return fault


def trickles(answer: Answer) -> None:
    """A fault: it comes, but would take minutes."""
    answer.send_response(200)
    answer.send_header("Content-Length", "10000")
    answer.end_headers()
    for _ in range(10_000):
        answer.wfile.write(b"x")
        time.sleep(0.02)


def login_page(answer: Answer) -> None:
    """A fault: a hotel's network answers in the place of the host."""
    answer.say(200, {"Content-Type": "text/html; charset=utf-8"}, b"<html>your room number?</html>")


def other(answer: Answer) -> None:
    """A fault: something else under the same name."""
    answer.send(b"something else", "application/octet-stream")


def silent(answer: Answer) -> None:
    """A fault: connected, and then nothing."""
    time.sleep(2)
    answer.close_connection = True


class _Server(ThreadingHTTPServer):
    """Clients that leave are no news."""

    def handle_error(self, request: object, client_address: object) -> None:
        """Say nothing."""


@contextmanager
def serving(upstream: Upstream) -> Iterator[Upstream]:
    """Serve it on a free port of loopback."""
    handler = type("Handler", (Answer,), {"upstream": upstream})
    with _Server(("127.0.0.1", 0), handler) as server:
        server.daemon_threads = True
        upstream.port = server.server_port
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05})
        thread.start()
        try:
            yield upstream
        finally:
            server.shutdown()
            thread.join()


def record(rows: Iterable[str], table: Path) -> None:
    """Write a table of digests."""
    table.parent.mkdir(parents=True, exist_ok=True)
    table.write_text("\n".join(["address\tsha256\tsource", *rows, ""]), encoding="utf-8")


@contextmanager
def only_mirror(upstream, monkeypatch):
    """Serve it as labtool's only download source."""
    monkeypatch.setattr(fetch, "PAUSES", (0.0,))
    with serving(upstream):
        monkeypatch.setenv("LABTOOL_SOURCE", "auto")
        monkeypatch.setenv("LABTOOL_MIRRORS", upstream.mirrors)
        monkeypatch.setenv("LABTOOL_MIRRORS_ONLY", "1")
        yield upstream
