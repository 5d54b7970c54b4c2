"""Tests image lookups that use the Docker socket directly, without the SDK."""

from __future__ import annotations

import http.server
import socketserver
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from labtool.errors import ArtifactError
from labtool.provision.artifacts.container_images import engine_images
from labtool.provision.host.engine import api_version

PRESENT = "labtool/node:there"


class FakeDaemon(http.server.BaseHTTPRequestHandler):
    """A fake Docker daemon that has one image."""

    def do_GET(self) -> None:
        """Respond to `GET /images/NAME/json` and `GET /_ping`."""
        exists = self.path in {f"/images/{PRESENT}/json", "/_ping"}
        self.send_response(200 if exists else 404)
        self.send_header("Api-Version", "1.44")
        self.end_headers()
        self.wfile.write(b"{}" if exists else b"no such image")

    def address_string(self) -> str:
        """A Unix socket has no address."""
        return ""

    def log_message(self, *_: object) -> None:
        """Suppress logging."""


@pytest.fixture
def served(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Run the fake daemon on its own socket, and point DOCKER_HOST at it."""
    path = tmp_path / "engine.sock"
    with socketserver.UnixStreamServer(str(path), FakeDaemon) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        monkeypatch.setenv("DOCKER_HOST", f"unix://{path}")
        yield
        server.shutdown()


@pytest.mark.usefixtures("served")
def test_image_exists_check_distinguishes_present_and_missing_images() -> None:
    assert engine_images.image_exists(PRESENT)
    assert not engine_images.image_exists("labtool/node:missing")


@pytest.mark.usefixtures("served")
def test_docker_api_version_is_read_from_response_header() -> None:
    assert api_version() == "1.44"


@pytest.mark.parametrize("url", ["unix:///none.sock", "tcp://127.0.0.1:1"])
def test_docker_api_version_is_auto_if_daemon_is_unreachable(
    url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The SDK then negotiates the version, and reports the connection error itself."""
    monkeypatch.setenv("DOCKER_HOST", url)
    assert api_version() == "auto"


def test_image_exists_check_raises_if_docker_daemon_is_unreachable(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none.sock")
    with pytest.raises(ArtifactError, match="cannot connect to the Docker") as caught:
        engine_images.image_exists(PRESENT)
    assert caught.value.next_step == "labtool doctor"


def test_importing_artifacts_package_loads_no_slow_dependencies() -> None:
    """If everything is cached, `create` needs neither the Docker SDK nor filelock's asyncio."""
    code = "import sys, labtool.provision.artifacts; print(*sys.modules)"
    loaded = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True
    ).stdout.split()
    assert not {"docker", "requests", "jinja2", "filelock"} & set(loaded)
