"""Container images that the user brings: what labtool can't build itself, kept in the cache.

Each is kept as one layer, under a digest of its own, and becomes a part of the node image of
every lab that may want it (`for_lab`).
"""

from __future__ import annotations

import json
import shutil
import tarfile
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from labtool.artifacts import archives, store
from labtool.artifacts.archives import Saved
from labtool.artifacts.debian import clean
from labtool.artifacts.flatten import merge
from labtool.artifacts.store import MANIFEST, Entry
from labtool.console import Console
from labtool.errors import UsageError
from labtool.plan.addons import ADD_ONS, AddOn
from labtool.plan.cni import NETWORKS
from labtool.spec.image_names import full_name

_PREFIX = "image-"
# Of those that labtool built itself: an earlier one that has the same cache would take others for
# somebody's own, and put them into the nodes of every lab.
_BUILT = "built-"
_LAYER = "layer.tar"
# What of an image's configuration says how it is run.
_RUNTIME = ("Cmd", "Entrypoint", "Env", "Labels", "StopSignal", "User", "Volumes", "WorkingDir")


@dataclass(frozen=True, slots=True)
class ImportedImage:
    """An image in the cache.

    Attributes:
        names: its full names.
        digest: its configuration's, as the archive had it.
        file: the archive that it came from.
        runtime: what its configuration says of how it is run.
        path: its folder.
        inputs: a digest of what labtool built it from; empty where somebody brought it.
    """

    names: tuple[str, ...]
    digest: str
    file: str
    runtime: dict[str, Any]
    path: Path
    inputs: str = ""

    @property
    def layer(self) -> Path:
        """All its files, as a plain tar."""
        return self.path / _LAYER

    def read(self, program: str) -> bytes | None:
        """A program of it, by its last name; None where it has none of this name."""
        with tarfile.open(self.layer) as tar:
            for info in tar:
                if info.isreg() and clean(info.name).rpartition("/")[2] == program:
                    file = tar.extractfile(info)
                    return file.read() if file else None
        return None


def everything() -> tuple[ImportedImage, ...]:
    """Every image in the cache, by its name."""
    folders = (f for start in (_PREFIX, _BUILT) for f in store.parts_dir().glob(f"{start}*"))
    found = (_read(folder) for folder in folders if (folder / MANIFEST).is_file())
    return tuple(sorted(found, key=lambda one: one.names))


def _read(folder: Path) -> ImportedImage:
    about = json.loads((folder / MANIFEST).read_text(encoding="utf-8"))
    return ImportedImage(
        tuple(about["names"]), about["digest"], about["file"], about["runtime"], folder,
        about.get("built_from", ""),
    )  # fmt: skip


def for_lab(cni: str) -> tuple[ImportedImage, ...]:
    """The images that go into the nodes of a lab: not those of other CNIs or of add-ons."""
    others = tuple(n.registry for n in NETWORKS.values() if n.registry and n.name != cni)
    others += tuple(name for one in ADD_ONS.values() if one.pulled for name in one.images.values())
    return tuple(one for one in everything() if not one.names[0].startswith(others))


def for_add_on(add_on: AddOn) -> tuple[ImportedImage, ...]:
    """The imported images that an add-on would otherwise pull."""
    wanted = set(add_on.images.values()) if add_on.pulled else set()
    return tuple(one for one in everything() if wanted.intersection(one.names))


def programs(cni: str) -> dict[str, tuple[bytes, int]]:
    """What the images of a pod network have for people's hands: content and mode by path."""
    found = {}
    for name, image in NETWORKS[cni].tools.items():
        start = f"{NETWORKS[cni].registry}{image}:"
        for one in for_lab(cni):
            if one.names[0].startswith(start) and (program := one.read(name)):
                found[f"usr/local/bin/{name}"] = program, 0o755
    return found


def add(file: Path, console: Console) -> list[ImportedImage]:
    """Keep the images of an archive; one of the same name makes place.

    Args:
        file: a docker or OCI archive.
        console: where progress goes.

    Raises:
        UsageError: it is no archive, or an image in it has no name or is for other machines.
    """
    with archives.unpacked(file) as plain:
        saved = archives.named(plain, file)
        with store.only_builder(console) as tell:
            tell(f"images from {file}")
            keep(plain, file, saved, console)
    names = {full_name(name) for image in saved for name in image.names}
    return [one for one in everything() if names & set(one.names)]


def keep(
    plain: Path, called: Path, saved: Iterable[Saved], console: Console, built_from: str = ""
) -> None:
    """The same for the only builder.

    Args:
        plain: the archive, unpacked.
        called: its user's name for it.
        saved: the images in it.
        console: where progress goes.
        built_from: a digest of the inputs, where labtool built them.

    Raises:
        UsageError: something in it is damaged, or for other machines.
    """
    try:
        with tarfile.open(plain) as tar:
            for image in saved:
                with console.step(f"Import {image.names[0]}") as step:
                    _keep(tar, called, image, built_from)
                    step.update(image.digest[:19])
    except archives.DAMAGES as error:
        raise UsageError(
            f"{called} is corrupt: {error}", next_step="recreate it: docker save -o FILE IMAGE"
        ) from error


def _keep(tar: tarfile.TarFile, file: Path, image: Saved, built_from: str) -> None:
    config = json.loads(archives.member(tar, image.config))
    if config.get("architecture", archives.architecture()) != archives.architecture():
        raise UsageError(
            f"{image.names[0]} in {file} is built for {config['architecture']}, not "
            f"{archives.architecture()}",
            next_step="docker pull --platform ..., then docker save again",
        )
    names = [full_name(name) for name in image.names]
    own = config.get("config") or {}
    runtime = {key: own[key] for key in _RUNTIME if own.get(key)}

    def build(folder: Path) -> dict[str, object]:
        layers = [_extracted(tar, name, folder / f"{n}") for n, name in enumerate(image.layers)]
        merge(layers, folder / _LAYER)
        for layer in layers:
            layer.unlink()
        return {
            "names": names, "digest": image.digest, "file": str(file.absolute()),
            "runtime": runtime, "added": store.now(), "built_from": built_from,
        }  # fmt: skip

    older = [one for one in everything() if set(names) & set(one.names)]
    start = _BUILT if built_from else _PREFIX
    place = Entry(start + names[0].rpartition("/")[2].partition(":")[0], _tag(names[0]),
                  image.digest.removeprefix("sha256:"))  # fmt: skip
    place.create(build)
    for one in older:
        if one.path != place.path:
            store.discard(one.path)


def _tag(name: str) -> str:
    return name.rpartition("/")[2].partition(":")[2] or "latest"


def _extracted(tar: tarfile.TarFile, name: str, target: Path) -> Path:
    source = tar.extractfile(name)
    if source is None:
        raise UsageError(f"a layer is missing from the archive: {name}")
    with source, target.open("wb") as file:
        shutil.copyfileobj(source, file, 1 << 20)
    return target


def remove(names: Iterable[str], console: Console) -> list[ImportedImage]:
    """Forget images by their names, or by a beginning of their digests.

    Raises:
        UsageError: there is none; nothing was removed.
    """
    there = everything()
    chosen = {name: [one for one in there if _is(one, name)] for name in names}
    if unknown := [name for name, found in chosen.items() if not found]:
        known = ", ".join(one.names[0] for one in there) or "none"
        raise UsageError(
            f"no imported image is named {', '.join(unknown)}",
            next_step=f"imported images: {known}",
        )
    gone = [one for found in chosen.values() for one in found]
    with store.only_builder(console):
        for one in gone:
            store.discard(one.path)
    return gone


def _is(one: ImportedImage, word: str) -> bool:
    digest = one.digest.removeprefix("sha256:")
    return full_name(word) in one.names or (
        len(word) >= 6 and digest.startswith(word.removeprefix("sha256:"))  # noqa: PLR2004
    )
