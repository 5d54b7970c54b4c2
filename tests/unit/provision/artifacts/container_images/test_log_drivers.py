"""Tests reading container output on a daemon whose log driver the SDK cannot read."""

from __future__ import annotations

import io
import tarfile
from pathlib import Path

import pytest

from labtool.process import ExecResult
from labtool.provision.artifacts.container_images import engine_images
from tests.helpers.e2e.second_engine import isolated_dockerd, needs_dockerd, running, socket_dir  # noqa: F401 - fixtures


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


@pytest.mark.docker
@needs_dockerd
@pytest.mark.usefixtures("isolated_dockerd")
def test_container_output_is_readable_with_local_log_driver(
    socket_dir: Path,  # noqa: F811 - the fixture
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Docker recommends `local`, and the test run of a new node image must read its output."""
    with running(socket_dir, "--log-driver=local") as url:
        monkeypatch.setenv("DOCKER_HOST", url)
        client, binds = engine_images.client(), ["/usr:/usr:ro"]
        archive = script("#!/bin/sh\necho linked; echo warning >&2; exit $1\n")
        engine_images.import_image(client, "labtool/say:1", lambda file: file.write(archive), [])
        result = engine_images.run_container(
            client.api, "labtool/say:1", ["/say", "3"], binds=binds
        )
        assert result == ExecResult(3, "linked\n", "warning\n")
        assert not client.containers.list(all=True)
        options = {"network_mode": "none", "volumes": binds}
        assert client.containers.run("labtool/say:1", "/say 0", **options) is None
