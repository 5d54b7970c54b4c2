"""Provides a real container that needs no node image, because it mounts this host's /usr."""

from __future__ import annotations

import io
import tarfile
import uuid
from collections.abc import Iterator

import pytest

from labtool.provision.host import engine
from labtool.provision.host.engine import PingResult

# The top-level symlinks of a system with merged /usr.
_LINKS = ("bin", "lib", "lib64", "sbin")


def _root() -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name in _LINKS:
            info = tarfile.TarInfo(name)
            info.type, info.linkname = tarfile.SYMTYPE, f"usr/{name}"
            tar.addfile(info)
    return buffer.getvalue()


@pytest.fixture(scope="module")
def container() -> Iterator[str]:
    """The name of a running, idle container."""
    if engine.ping()[0] is not PingResult.READY:
        pytest.skip("the Docker daemon is not reachable")
    client = engine.client()
    name = f"labtool-test-{uuid.uuid4().hex[:8]}"
    client.api.import_image_from_data(_root(), "labtool/test", name[-8:])
    running = client.containers.run(
        f"labtool/test:{name[-8:]}",
        ["/bin/sleep", "600"],
        name=name,
        detach=True,
        network_mode="none",
        volumes={"/usr": {"bind": "/usr", "mode": "ro"}},
    )
    yield name
    running.remove(force=True)
    client.images.remove(f"labtool/test:{name[-8:]}")
