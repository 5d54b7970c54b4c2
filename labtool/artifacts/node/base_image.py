"""Runs the Debian container that builds root file systems, so the host needs no mmdebstrap."""

from __future__ import annotations

import collections
import functools
import io
import os
import tarfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from labtool.artifacts.container_images import engine_images as engines
from labtool.artifacts.container_images import tar_streams
from labtool.artifacts.node import debian
from labtool.controller import image as controller_image
from labtool.host import engine, location
from labtool.spec import downloads

VARIABLE = "LABTOOL_BASE_IMAGE"
_DEFAULT = f"docker.io/library/debian:{debian.SUITE}-slim"
CA_BUNDLE = Path("/etc/ssl/certs/ca-certificates.crt")
_REGISTRY_TIMEOUT = 20
# A container left by a killed build removes itself after this many seconds.
_LIFETIME = 7200
INSTALL_MMDEBSTRAP = """
echo 'I: installing mmdebstrap'
if [ -n "$SOURCES" ]; then
  rm -f /etc/apt/sources.list.d/*
  echo "$SOURCES" >/etc/apt/sources.list
fi
apt-get -q -o Acquire::Retries=1 --error-on=any update
apt-get -q -y --no-install-recommends install mmdebstrap
"""


def available() -> str:
    """Return the base image's name if Docker has it or can pull it, or else an empty string."""
    if location.in_controller() and not os.environ.get(VARIABLE):
        return controller_image.tag()  # also Debian, and already present
    usable = engine.has_image(_name()) or (_may_pull() and not _registry_error(_name()))
    return _name() if usable else ""


def pull_problem() -> str:
    """Return why the base image cannot be pulled, or "" if it is available or was not tried."""
    if available() or not _may_pull():
        return ""
    return f"cannot pull the base image {_name()}: {_registry_error(_name())}"


def _name() -> str:
    return os.environ.get(VARIABLE) or _DEFAULT


def _may_pull() -> bool:
    settings = downloads.effective()
    return _name() != _DEFAULT or not (settings.source == "build" or settings.mirrors_only)


@functools.cache
def _registry_error(image: str) -> str:
    from docker.errors import DockerException  # noqa: PLC0415 - slow import

    try:
        images = engine.client(timeout=_REGISTRY_TIMEOUT).images
        if engine.is_podman():  # it cannot query a registry without pulling
            images.pull(image)
        else:
            images.get_registry_data(image)
    except (DockerException, OSError) as error:
        return str(getattr(error, "explanation", None) or error) or type(error).__name__
    return ""


@contextmanager
def container(image: str, environment: Mapping[str, str], output: Path) -> Iterator[str]:
    """Run an idle container and yield its ID; afterwards copy its `/<output.name>` to `output`.

    Raises:
        ArtifactError: the daemon failed to pull or run the image.
    """
    with engines.wrap_errors(f"building a root file system in {image}"):
        started_container = engines.client().containers.run(
            image,
            entrypoint=["sleep", str(_LIFETIME)],
            environment=dict(environment),
            # The host's apt mirror or proxy may be on loopback or behind a VPN.
            network_mode="host",
            labels=engines.labels("rootfs"),
            auto_remove=True,
            detach=True,
        )
        try:
            if CA_BUNDLE.is_file():  # for HTTPS mirrors; the image trusts no CA
                archive = io.BytesIO()
                with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
                    tar.add(CA_BUNDLE)
                started_container.put_archive("/", archive.getvalue())
            yield str(started_container.id)
            chunks, _ = started_container.get_archive(f"/{output.name}")
            _extract(chunks, output)
        finally:
            started_container.remove(force=True)


def _extract(chunks: Iterator[bytes], output: Path) -> None:
    with tar_streams.reader(chunks) as tar:
        for member in tar:
            tar.makefile(member, output)
    collections.deque(chunks, maxlen=0)  # consume the rest of the stream
