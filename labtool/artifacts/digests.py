"""Digests of inputs: they name what is built, so that any changed input leads to a new build."""

from __future__ import annotations

import hashlib
import json
import platform
from collections.abc import Iterable
from dataclasses import asdict
from pathlib import Path
from typing import Any

from labtool import paths
from labtool.artifacts import imported_images, network_parts, store
from labtool.artifacts.debian import PACKAGES, SUITE
from labtool.artifacts.images import images
from labtool.artifacts.parts import Part, node_files, parts
from labtool.artifacts.store import Entry
from labtool.spec.versions import DEFAULT_CNI, Versions

# Count up when builder.py or debian.py makes something else of the same inputs: another
# build takes minutes, so an edited comment there must not cause it.
PART_RECIPE = 1
ROOTFS_RECIPE = 1
# Putting the image together takes half a minute, so here the code itself counts.
_RECIPE = (
    "agnhost_cert.py",
    "containerd_root.py",
    "empty_snapshot.py",
    "images.py",
    "node_image.py",
    "node_layer.py",
    "oci.py",
)

TEMPLATE = "node_image"
ROOTFS = "rootfs"


def digest(values: Any, files: Iterable[tuple[str, Path]] = ()) -> str:
    """A sha256 over plain data and the content of named files, as hexadecimal.

    Not their modes: a wheel doesn't keep them, and the name must be the same from there.
    """
    total = hashlib.sha256(json.dumps(values, sort_keys=True, default=str).encode())
    for name, path in sorted(files):
        content = path.read_bytes()
        total.update(f"\0{name}\0{len(content)}\0".encode())
        total.update(content)
    return total.hexdigest()


def tree(folder: Path) -> list[tuple[str, Path]]:
    """Every file below a folder with its relative name, without what Python leaves behind."""
    return [
        (path.relative_to(folder).as_posix(), path)
        for path in folder.rglob("*")
        if path.is_file() and "__pycache__" not in path.parts
    ]


def part_digest(part: Part) -> str:
    """What a part's programs depend on, the Go release apart: a patch of it rebuilds nothing."""
    values = {"recipe": PART_RECIPE, "machine": platform.machine(), **asdict(part)}
    # An estimate and a hint; neither changes what comes out.
    del values["seconds"], values["packages"]
    # Of a folder for each release the first name alone: what lies in it is counted below.
    values["folder"] = part.folder.partition("/")[0]
    return digest(values, tree(paths.asset("artifacts") / part.folder))


def current_rootfs() -> Entry:
    """The root file system that this release builds; its patch levels depend on the mirror."""
    values = {"recipe": ROOTFS_RECIPE, "machine": platform.machine(), "suite": SUITE}
    return Entry(ROOTFS, SUITE, digest({**values, "packages": PACKAGES}))


def rootfs_entry() -> Entry:
    """The root file system in use: the current one, unless only older ones are cached.

    An offline host with a bundle from an earlier release cannot build the current one.
    """
    current = current_rootfs()
    manifests = store.parts_dir().glob(f"{ROOTFS}-*/{store.MANIFEST}")
    if current.present or not (older := [json.loads(m.read_bytes()) for m in manifests]):
        return current
    newest = max(older, key=lambda manifest: manifest.get("built", ""))
    return Entry(ROOTFS, newest["version"], newest["inputs"])


def node_digest(versions: Versions, cni: str) -> str:
    """Everything that goes into the node image of labs with this pod network."""
    # What is built for another pod network's labs is no part of these nodes.
    others = network_parts.NETWORKS - {cni}
    values = {
        "versions": {name: v for name, v in versions.as_dict().items() if name not in others},
        "rootfs": rootfs_entry().digest,
        "parts": [part_digest(part) for part in parts(versions)],
        "images": [asdict(image) for image in images(versions)],
        "files": [asdict(file) for file in node_files(versions)],
        "brought": [(one.names, one.digest) for one in imported_images.for_lab(cni)],
    }
    code = [(f"code/{name}", Path(__file__).with_name(name)) for name in _RECIPE]
    return digest(values, [*tree(paths.asset("templates") / TEMPLATE), *code])


def node_image_tag(versions: Versions, cni: str = DEFAULT_CNI) -> str:
    """The name of the node image: the same inputs have the same name on every machine."""
    return f"labtool/node:{versions.kubernetes}-{node_digest(versions, cni)[:12]}"
