"""Caches the container images that the user imports with `labtool artifacts add`.

Each image is flattened to one layer and stored under its digest. It is then included in the node
image of every lab that may need it (`for_lab`).
"""

from __future__ import annotations

import json
import shutil
import tarfile
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan.addons import ADD_ONS, AddOn
from labtool.model.plan.cni import NETWORKS
from labtool.model.spec.image_names import full_name
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.cache.store import MANIFEST, Entry
from labtool.provision.artifacts.container_images import archives
from labtool.provision.artifacts.container_images.archives import ArchivedImage
from labtool.provision.artifacts.container_images.flatten import merge
from labtool.provision.artifacts.node.debian import normalize_path

_PREFIX = "image-"
# The prefix for images that labtool built. With `_PREFIX`, an older labtool that shares the cache
# would mistake them for user imports and add them to every lab.
_BUILT_PREFIX = "built-"
_LAYER = "layer.tar"
# The keys of an image configuration that determine how its container runs.
_RUNTIME_KEYS = (
    "Cmd",
    "Entrypoint",
    "Env",
    "Labels",
    "StopSignal",
    "User",
    "Volumes",
    "WorkingDir",
)


@dataclass(frozen=True, slots=True)
class ImportedImage:
    """An image in the cache.

    Attributes:
        names: its fully qualified names.
        digest: the digest of its configuration in the original archive.
        file: the archive that it came from.
        runtime: the run settings from its configuration, such as Cmd and Env.
        path: its cache directory.
        inputs: the digest of its build inputs, or empty if the user imported it.
    """

    names: tuple[str, ...]
    digest: str
    file: str
    runtime: dict[str, Any]
    path: Path
    inputs: str = ""

    @property
    def layer(self) -> Path:
        """The image's file system, as an uncompressed tar."""
        return self.path / _LAYER

    def read(self, name: str) -> bytes | None:
        """Return the content of the file with this base name, or None if there is none."""
        with tarfile.open(self.layer) as tar:
            for info in tar:
                if info.isreg() and normalize_path(info.name).rpartition("/")[2] == name:
                    file = tar.extractfile(info)
                    return file.read() if file else None
        return None


def list_all() -> tuple[ImportedImage, ...]:
    """Return all cached images, sorted by name."""
    directories = (
        f for prefix in (_PREFIX, _BUILT_PREFIX) for f in store.parts_dir().glob(f"{prefix}*")
    )
    images = (_read(directory) for directory in directories if (directory / MANIFEST).is_file())
    return tuple(sorted(images, key=lambda image: image.names))


def _read(directory: Path) -> ImportedImage:
    manifest = json.loads((directory / MANIFEST).read_text(encoding="utf-8"))
    return ImportedImage(
        names=tuple(manifest["names"]),
        digest=manifest["digest"],
        file=manifest["file"],
        runtime=manifest["runtime"],
        path=directory,
        inputs=manifest.get("built_from", ""),
    )


def for_lab(cni: str) -> tuple[ImportedImage, ...]:
    """Return the images for a lab's node image, excluding those of other CNIs and of add-ons."""
    excluded_prefixes = tuple(n.registry for n in NETWORKS.values() if n.registry and n.name != cni)
    excluded_prefixes += tuple(
        name for addon in ADD_ONS.values() if addon.pulled for name in addon.images.values()
    )
    return tuple(image for image in list_all() if not image.names[0].startswith(excluded_prefixes))


def for_add_on(add_on: AddOn) -> tuple[ImportedImage, ...]:
    """Return the imported images that an add-on would otherwise pull."""
    wanted = set(add_on.images.values()) if add_on.pulled else set()
    return tuple(image for image in list_all() if wanted.intersection(image.names))


def cni_tools(cni: str) -> dict[str, tuple[bytes, int]]:
    """Return the CLI tools in a CNI plugin's images, as content and mode by path on the node."""
    files = {}
    for name, image in NETWORKS[cni].tools.items():
        prefix = f"{NETWORKS[cni].registry}{image}:"
        for imported in for_lab(cni):
            if imported.names[0].startswith(prefix) and (content := imported.read(name)):
                files[f"usr/local/bin/{name}"] = content, 0o755
    return files


def add(file: Path, console: Console) -> list[ImportedImage]:
    """Import the images in an archive, replacing cached images of the same name.

    Args:
        file: a Docker or OCI archive.
        console: reports progress.

    Raises:
        UsageError: the file is not an archive, or an image has no name or the wrong architecture.
    """
    with archives.decompressed(file) as plain:
        saved = archives.named_images(plain, file)
        with store.build_lock(console) as announce:
            announce(f"images from {file}")
            store_images(plain, file, saved, console)
    names = {full_name(name) for image in saved for name in image.names}
    return [imported for imported in list_all() if names & set(imported.names)]


def store_images(
    archive: Path,
    display_name: Path,
    images: Iterable[ArchivedImage],
    console: Console,
    built_from: str = "",
) -> None:
    """Store images in the cache. The caller must hold the build lock.

    Args:
        archive: the uncompressed archive.
        display_name: the name of the archive in messages.
        images: the images in the archive.
        console: reports progress.
        built_from: the digest of the build inputs, if labtool built the images.

    Raises:
        UsageError: the archive is corrupt, or an image has the wrong architecture.
    """
    try:
        with tarfile.open(archive) as tar:
            for image in images:
                with console.step(f"Import {image.names[0]}") as step:
                    _store_image(tar, display_name, image, built_from)
                    step.update(image.digest[:19])
    except archives.CORRUPTION_ERRORS as error:
        raise UsageError(
            f"{display_name} is corrupt: {error}",
            next_step="recreate it: docker save -o FILE IMAGE",
        ) from error


def _store_image(tar: tarfile.TarFile, file: Path, image: ArchivedImage, built_from: str) -> None:
    config = json.loads(archives.read_member(tar, image.config))
    if config.get("architecture", archives.architecture()) != archives.architecture():
        raise UsageError(
            f"{image.names[0]} in {file} is built for {config['architecture']}, not "
            f"{archives.architecture()}",
            next_step="docker pull --platform ..., then docker save again",
        )
    names = [full_name(name) for name in image.names]
    settings = config.get("config") or {}
    runtime = {key: settings[key] for key in _RUNTIME_KEYS if settings.get(key)}

    def build(directory: Path) -> dict[str, object]:
        layers = [_extract(tar, name, directory / f"{n}") for n, name in enumerate(image.layers)]
        merge(layers, directory / _LAYER)
        for layer in layers:
            layer.unlink()
        return {
            "names": names, "digest": image.digest, "file": str(file.absolute()),
            "runtime": runtime, "added": store.now(), "built_from": built_from,
        }  # fmt: skip

    replaced = [cached for cached in list_all() if set(names) & set(cached.names)]
    prefix = _BUILT_PREFIX if built_from else _PREFIX
    repository, _, tag = names[0].rpartition("/")[2].partition(":")
    entry = Entry(prefix + repository, tag or "latest", image.digest.removeprefix("sha256:"))
    entry.create(build)
    for cached in replaced:
        if cached.path != entry.path:
            store.discard(cached.path)


def _extract(tar: tarfile.TarFile, name: str, target: Path) -> Path:
    source = tar.extractfile(name)
    if source is None:
        raise UsageError(f"a layer is missing from the archive: {name}")
    with source, target.open("wb") as file:
        shutil.copyfileobj(source, file, 1 << 20)
    return target


def remove(names: Iterable[str], console: Console) -> list[ImportedImage]:
    """Remove images from the cache by name or digest prefix.

    Raises:
        UsageError: a name matches no image. Nothing is removed in that case.
    """
    cached = list_all()
    matches = {name: [image for image in cached if _matches(image, name)] for name in names}
    if unknown := [name for name, images in matches.items() if not images]:
        known = ", ".join(image.names[0] for image in cached) or "none"
        raise UsageError(
            f"no imported image is named {', '.join(unknown)}",
            next_step=f"imported images: {known}",
        )
    removed = [image for images in matches.values() for image in images]
    with store.build_lock(console):
        for image in removed:
            store.discard(image.path)
    return removed


def _matches(image: ImportedImage, reference: str) -> bool:
    digest = image.digest.removeprefix("sha256:")
    return full_name(reference) in image.names or (
        len(reference) >= 6 and digest.startswith(reference.removeprefix("sha256:"))  # noqa: PLR2004
    )
