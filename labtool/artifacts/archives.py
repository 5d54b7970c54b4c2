"""Reads archives of container images, as `docker save` and OCI tools write them.

Sources: https://github.com/moby/docker-image-spec/blob/main/spec.md (manifest.json) and
https://github.com/opencontainers/image-spec/blob/main/image-layout.md (index.json).
"""

from __future__ import annotations

import bz2
import gzip
import json
import lzma
import platform
import shutil
import sys
import tarfile
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from labtool.artifacts import store
from labtool.errors import UsageError

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def architecture() -> str:
    """This machine's architecture as images call it."""
    machine = platform.machine()
    return _ARCHITECTURES.get(machine, machine)


@dataclass(frozen=True, slots=True)
class Saved:
    """An image in an archive.

    Attributes:
        digest: its configuration's, which engines show as the image's id.
        config: the path of its configuration in the archive.
        layers: the paths of its layers, the lowest first.
    """

    names: tuple[str, ...]
    digest: str
    config: str
    layers: tuple[str, ...]


# How packed files begin, and what unpacks them; `docker load` takes the same ones.
_PACKED: dict[bytes, Any] = {
    b"\x1f\x8b": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ\x00": lzma.open,
    b"\x28\xb5\x2f\xfd": zstd.open,
    b"\x50\x2a\x4d\x18": zstd.open,  # pzstd starts with a skippable frame
}
# How a file shows that it was cut short, or that its disk or a download changed it.
DAMAGES = (
    tarfile.TarError, EOFError, KeyError, ValueError, zlib.error, lzma.LZMAError, gzip.BadGzipFile,
    zstd.ZstdError,
)  # fmt: skip


@contextmanager
def unpacked(file: Path) -> Iterator[Path]:
    """The archive as a plain tar: the file itself, or a copy in the cache while it is used.

    Raises:
        UsageError: it is damaged.
    """
    with file.open("rb") as source:
        start = source.read(8)
    opened = next((how for sign, how in _PACKED.items() if start.startswith(sign)), None)
    if opened is None:
        yield file
        return
    with store.scratch("archive") as folder:
        plain = folder / "plain.tar"
        try:
            with opened(file) as source, plain.open("wb") as target:
                shutil.copyfileobj(source, target, 1 << 20)
        except (*DAMAGES, OSError) as error:
            if isinstance(error, OSError) and error.errno:
                raise  # a full disk; damages have no number
            raise UsageError(f"failed to decompress {file}: {error}") from error
        yield plain


def named(file: Path, called: str | Path) -> list[Saved]:
    """The images in an archive, all of which a pod can name.

    Args:
        file: the archive.
        called: its user's name for it.

    Raises:
        UsageError: it has none for this machine, or one without a name.
    """
    saved = contents(file)
    if not saved:
        raise UsageError(
            f"{called} has no image for {architecture()}",
            next_step=f"docker pull --platform linux/{architecture()} IMAGE, "
            "then docker save -o FILE IMAGE",
        )
    for image in saved:
        if not image.names or not all("/" in name or ":" in name for name in image.names):
            raise UsageError(
                f"an image in {called} has no name: {image.digest}",
                next_step="tag the image and save it by name instead of ID: docker save -o "
                "FILE NAME:TAG",
            )
    return saved


def contents(file: Path) -> list[Saved]:
    """The images in a docker or OCI archive; of several platforms this machine's.

    Raises:
        UsageError: it is no archive of images.
    """
    try:
        with tarfile.open(file) as tar:
            found = _docker if "manifest.json" in tar.getnames() else _oci
            return list(found(tar))
    except (tarfile.TarError, OSError, EOFError, KeyError, ValueError) as error:
        raise UsageError(
            f"{file} is not a container image archive: {error}",
            next_step="create one with: docker save -o FILE IMAGE",
        ) from error


def _docker(tar: tarfile.TarFile) -> Iterator[Saved]:
    """`docker save`: manifest.json names each configuration, by a path that ends in its digest."""
    for row in json.loads(member(tar, "manifest.json")):
        digest = Path(row["Config"]).name.removesuffix(".json")
        names, layers = tuple(row.get("RepoTags") or ()), tuple(row.get("Layers") or ())
        yield Saved(names, f"sha256:{digest}", row["Config"], layers)


def _oci(tar: tarfile.TarFile) -> Iterator[Saved]:
    """An OCI layout: index.json, manifest, configuration."""
    for row in json.loads(member(tar, "index.json"))["manifests"]:
        manifest = _manifest(tar, row)
        notes = row.get("annotations", {})
        name = notes.get("io.containerd.image.name") or notes.get(
            "org.opencontainers.image.ref.name", ""
        )
        if manifest:
            config = manifest["config"]["digest"]
            layers = tuple(_blob(layer) for layer in manifest.get("layers", ()))
            yield Saved((name,) if name else (), config, _blob(manifest["config"]), layers)


def _manifest(tar: tarfile.TarFile, row: dict[str, Any]) -> dict[str, Any] | None:
    """The manifest that an entry leads to: behind an index, that of this machine's platform."""
    try:
        found: dict[str, Any] = json.loads(member(tar, _blob(row)))
    except KeyError:  # Docker 29 lists every platform, and saves those that it has
        return None
    if "config" in found:
        return found
    for one in found.get("manifests", ()):
        asked = one.get("platform", {})
        if (asked.get("os"), asked.get("architecture")) == ("linux", architecture()):
            return _manifest(tar, one)
    return None


def _blob(descriptor: dict[str, Any]) -> str:
    return "blobs/" + str(descriptor["digest"]).replace(":", "/")


def member(tar: tarfile.TarFile, name: str) -> bytes:
    """The content of a file in an archive.

    Raises:
        KeyError: there is none of this name.
    """
    file = tar.extractfile(name)
    if file is None:
        raise KeyError(name)
    return file.read()
