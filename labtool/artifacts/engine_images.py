"""Makes and removes images of the container engine.

Whether the node image exists is asked each time a lab is made, so that goes over the
engine's socket; the SDK, whose import alone takes half a second, comes in only where
something has to be built.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import platform
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

from labtool import paths
from labtool.errors import ArtifactError
from labtool.host import endpoint
from labtool.host import engine as host_engine

if TYPE_CHECKING:
    import docker
    from docker.types import LogConfig

LABEL = "labtool.artifact"
# Whose builder made it: users who share an engine have a cache each, and build at the same time.
LABEL_CACHE = "labtool.cache"
NODE_REPOSITORY = "labtool/node"
# Security options for a build container that mounts file systems.
MAY_MOUNT = ["seccomp=unconfined", "apparmor=unconfined", "label=disable"]
_CHUNK = 1 << 20
# Writing a gigabyte takes a slow disk its time.
_TIMEOUT = 1800


def own_cache() -> str:
    """What the things that this cache's builder has in the engine are told by."""
    place = f"{platform.node()}:{paths.cache_dir()}"
    return hashlib.sha256(place.encode()).hexdigest()[:12]


def labels(value: str) -> dict[str, str]:
    """Of what is there only while something is built."""
    return {LABEL: value, LABEL_CACHE: own_cache()}


def unfinished() -> str:
    """How the names of this cache's node images begin until they have been tried."""
    return f"{NODE_REPOSITORY}:unfinished-{own_cache()}-"


def client() -> docker.DockerClient:
    """The engine by the SDK, for what takes long.

    Raises:
        ArtifactError: no engine answers.
    """
    import docker  # noqa: PLC0415 - see above

    try:
        return host_engine.client(timeout=_TIMEOUT)
    except docker.errors.DockerException as error:
        raise no_engine(str(error)) from error


def readable_log() -> LogConfig:
    """For containers whose output is read, whatever the engine's own log driver is.

    With `local`, which Docker recommends, the SDK returns none; others can't be read back at all.
    """
    from docker.types import LogConfig  # noqa: PLC0415 - see above

    return LogConfig(type=LogConfig.types.JSON)


@contextmanager
def reported(what: str) -> Iterator[None]:
    """Turn the engine's refusals into an error that says what was being done.

    Raises:
        ArtifactError: the engine refused, or went away.
    """
    import docker  # noqa: PLC0415 - see above

    try:
        yield
    except (docker.errors.DockerException, OSError) as error:
        # The requests library's errors are OSErrors, as is a full disk.
        raise ArtifactError(
            f"Docker error while {what}",
            cause=str(error),
            next_step="labtool doctor, then run the command again (completed builds are cached)",
        ) from error


def no_engine(cause: str) -> ArtifactError:
    """The engine doesn't answer."""
    return ArtifactError(
        "cannot connect to the Docker daemon", cause=cause, next_step="labtool doctor"
    )


def image_exists(tag: str) -> bool:
    """Whether the engine has an image.

    Raises:
        ArtifactError: no engine answers.
    """
    if host_engine.has_image(tag):
        return True
    answer, why = host_engine.ping()
    if answer is not host_engine.Answer.READY:
        raise no_engine(why)
    return False


def import_image(
    engine: docker.DockerClient, tag: str, write: Callable[[IO[bytes]], None], changes: list[str]
) -> None:
    """Make an image of one layer from an archive that `write` writes.

    Raises:
        ArtifactError: the engine refused it.
    """
    with piped(write) as stream:
        # Podman ignores a tag that is passed separately.
        said = engine.api.import_image_from_stream(stream, tag, changes=changes)
    if '"error"' in said:
        raise ArtifactError(f"failed to import image {tag} into Docker", cause=said)


def export_image(tag: str, target: Path) -> None:
    """Write an image into an archive, as `docker save` does.

    Raises:
        ArtifactError: the engine refused, or hasn't got it.
    """
    with reported(f"exporting image {tag}"), target.open("wb") as file:
        endpoint.download(f"/images/{tag}/get", file)


def load_image(source: Path) -> None:
    """Take the images of an archive, as `docker load` does.

    Raises:
        ArtifactError: the engine refused.
    """
    with reported("loading an image"), source.open("rb") as file:
        for image in client().images.load(file):
            for tag in image.tags:  # an archive from Podman has qualified names
                if tag.startswith("localhost/labtool/"):
                    image.tag(*host_engine.short_name(tag).rsplit(":", 1))


@contextmanager
def piped(write: Callable[[IO[bytes]], None]) -> Iterator[Iterator[bytes]]:
    """What `write` writes, as chunks, without a copy of it on disk or in memory."""
    reading, writing = os.pipe()
    with suppress(OSError, AttributeError):  # only Linux can, and only within the user's quota
        fcntl.fcntl(writing, fcntl.F_SETPIPE_SZ, _CHUNK)
    failures: list[BaseException] = []

    def work() -> None:
        try:
            with os.fdopen(writing, "wb", buffering=_CHUNK) as file:
                write(file)
        except BrokenPipeError:
            pass  # the reader stopped early, and says why itself
        except BaseException as error:  # noqa: BLE001 - raised in the thread that reads
            failures.append(error)

    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    source = os.fdopen(reading, "rb", buffering=0)

    def chunks() -> Iterator[bytes]:
        while chunk := source.read(_CHUNK):
            yield chunk
        thread.join()
        if failures:
            # A short archive must not become an image that looks complete.
            raise failures[0]

    try:
        yield chunks()
    finally:
        source.close()
        thread.join()


def labelled(engine: docker.DockerClient, value: str) -> list[Any]:
    """Images that carry our label."""
    return list(engine.images.list(filters={"label": f"{LABEL}={value}"}))


def image_size(tag: str) -> int | None:
    """Bytes of an image, or None where it (or an engine) isn't there."""
    import docker  # noqa: PLC0415 - see above

    try:
        return int(client().images.get(tag).attrs["Size"])
    except (ArtifactError, docker.errors.DockerException):
        return None


def node_tags() -> list[str]:
    """Every node image that the engine has."""
    try:
        found = labelled(client(), "node")
    except ArtifactError:
        return []
    return sorted({host_engine.short_name(tag) for image in found for tag in image.tags})


def remove_image(tag: str) -> bool:
    """Remove an image unless containers use it."""
    import docker  # noqa: PLC0415 - see above

    try:
        client().images.remove(tag)
    except docker.errors.APIError:
        return False
    return True
