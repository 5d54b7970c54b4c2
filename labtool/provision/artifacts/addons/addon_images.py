"""Builds the images of an add-on on demand, and caches them as one OCI archive.

The images contain the add-on's parts, which are groups of binaries built from one pinned source
(addon_parts.py). If one of those sources ships CRDs, they are stored next to the archive.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path

from labtool.console import Console
from labtool.model.plan.addons import ADD_ONS, AddOn
from labtool.provision.artifacts import missing_parts
from labtool.provision.artifacts.addons import addon_packages
from labtool.provision.artifacts.addons.addon_parts import IMAGES, PARTS, all_parts
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.cache.store import Entry
from labtool.provision.artifacts.container_images import imported_images
from labtool.provision.artifacts.digests import digest, part_digest, rootfs_entry

ARCHIVE = "images.tar"
# Increment when this module produces different output from the same inputs.
_RECIPE = 1
_CRD_KIND = "\nkind: CustomResourceDefinition\n"


def entry(add_on: AddOn) -> Entry:
    """Return the cache entry of an add-on's images and Debian packages."""
    values = {
        "recipe": _RECIPE,
        "parts": [part_digest(part) for part in PARTS[add_on.name]],
        "images": [asdict(image) for image in IMAGES[add_on.name]],
        "rootfs": rootfs_entry().digest,
    }
    if add_on.pulled:
        values["imported"] = [imported.digest for imported in imported_images.for_add_on(add_on)]
    files = addon_packages.sources(add_on)
    return Entry(f"add-on-{add_on.name}", add_on.version, digest(values, files))


def has_archive(add_on: AddOn) -> bool:
    """Return whether labtool copies any of the add-on's images to the nodes."""
    return bool(imported_images.for_add_on(add_on) if add_on.pulled else add_on.images)


def cached_directories() -> Iterator[Path]:
    """Return the cache directories that hold add-on images or binaries."""
    entries = [entry(add_on) for add_on in ADD_ONS.values()] + [
        builder.entry(p) for p in all_parts()
    ]
    return (cache_entry.path for cache_entry in entries if cache_entry.present)


def ensure_all(add_on: AddOn, console: Console) -> None:
    """Download or build everything that the add-on needs: images, packages and binaries.

    Raises:
        ArtifactError: a binary cannot be downloaded or built.
    """
    if has_archive(add_on) or add_on.packaged:
        ensure(add_on, console)
    if add_on.binaries:
        ensure_binaries(add_on, console)


def ensure(add_on: AddOn, console: Console) -> Path:
    """Return the add-on's image archive, building it if it is not cached.

    The archive of its Debian packages, if it has any, is in the same directory.

    Raises:
        ArtifactError: a binary cannot be downloaded or built.
    """
    cache_entry = entry(add_on)
    if not cache_entry.present:
        missing_parts.obtain_parts(PARTS[add_on.name], console)
        title = "Download the {} packages" if add_on.packaged else "Build the {} images"
        with store.build_lock(console), console.step(title.format(add_on.name)) as step:
            if not cache_entry.present:  # another process may have built it while we waited
                cache_entry.create(lambda directory: _write_archive(add_on, directory))
            step.update(f"{cache_entry.size() / 1e6:.0f} MB")
    return cache_entry.path / ARCHIVE


def crd_files(add_on: AddOn) -> list[Path]:
    """Return the add-on's CRD manifests, which are applied unchanged. Call `ensure` first."""
    return sorted(entry(add_on).path.glob("*.yaml"))


def ensure_binaries(add_on: AddOn, console: Console) -> list[Path]:
    """Return the binaries that the add-on installs on nodes, downloading or building them.

    Raises:
        ArtifactError: a binary cannot be downloaded or built.
    """
    parts = PARTS[add_on.name]
    missing_parts.obtain_parts(parts, console)
    directories = {
        binary.name: builder.entry(part).path for part in parts for binary in part.binaries
    }
    return [directories[name] / name for name in add_on.binaries]


def _write_archive(add_on: AddOn, directory: Path) -> dict[str, object]:
    if add_on.packaged:
        addon_packages.download(add_on, directory)
    parts = PARTS[add_on.name]
    for path in (p for part in parts for p in builder.entry(part).path.glob("*.yaml")):
        # Keep only the CRDs. The API server modifies upstream's admission policies, so they would
        # be reapplied on every run.
        documents = path.read_text("utf-8").split("\n---\n")
        crds = [text.strip() for text in documents if _CRD_KIND in f"\n{text}"]
        (directory / path.name).write_text("\n---\n".join(crds) + "\n", encoding="utf-8")
    with missing_parts.image_archive(directory / ARCHIVE, rootfs_entry(), parts) as layout:
        for image in IMAGES[add_on.name]:
            layout.add(image)
        for imported in imported_images.for_add_on(add_on):
            layout.add_imported(imported.names, imported.runtime, imported.layer)
    return {"images": sorted(layout.names)}
