"""Tests reading container output on a daemon whose log driver the SDK cannot read."""

from __future__ import annotations

import io
import tarfile
from pathlib import Path

import pytest
from second_engine import isolated_dockerd, needs_dockerd, running, socket_dir  # noqa: F401 - fixtures

from labtool.provision.artifacts.container_images import engine_images


def script(text: str) -> bytes:
    """Return a root file system with a script, and symlinks into the host's mounted /usr."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name in ("bin", "lib", "lib64"):
            info = tarfile.TarInfo(name)
            info.type, info.linkname = tarfile.SYMTYPE, f"usr/{name}"
            tar.addfile(info)
        info = tarfile.TarInfo("say")
        info.size, info.mode = len(text), 0o755
        tar.addfile(info, io.BytesIO(text.encode()))
    return buffer.getvalue()


@needs_dockerd
@pytest.mark.usefixtures("isolated_dockerd")
def test_container_output_is_readable_with_local_log_driver(
    socket_dir: Path,  # noqa: F811 - the fixture
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Docker recommends `local`, and the test run of a new node image must read its output."""
    with running(socket_dir, "--log-driver=local", "--storage-driver=vfs") as url:
        monkeypatch.setenv("DOCKER_HOST", url)
        client = engine_images.client()
        client.api.import_image_from_data(script("#!/bin/sh\necho linked\n"), "labtool/say", "1")
        shared = {
            "network_mode": "none",
            "volumes": {"/usr": {"bind": "/usr", "mode": "ro"}},
        }
        run = client.containers.run
        assert run("labtool/say:1", "/say", **shared) is None
        log = engine_images.readable_log()
        assert run("labtool/say:1", "/say", log_config=log, **shared) == b"linked\n"
