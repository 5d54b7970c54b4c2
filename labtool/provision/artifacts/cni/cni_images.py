"""Builds the images of a CNI plugin on demand.

They are cached like imported images
(`labtool.provision.artifacts.container_images.imported_images`), so they are included only in the
node image of labs that use the plugin.

A part is a group of binaries that are built from one pinned source.
"""

from __future__ import annotations

import tarfile
from collections.abc import Sequence
from dataclasses import asdict, replace
from pathlib import Path

from labtool.console import Console
from labtool.errors import ArtifactError
from labtool.model.plan.cni import NETWORKS
from labtool.model.spec.versions import Versions
from labtool.provision.artifacts import missing_parts
from labtool.provision.artifacts.binaries import builder, prefetch
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.cache.store import Entry
from labtool.provision.artifacts.cni.cni_parts import Recipe, recipe_for
from labtool.provision.artifacts.container_images import archives, imported_images
from labtool.provision.artifacts.container_images.images import Layer
from labtool.provision.artifacts.digests import digest, part_digest, rootfs_entry
from labtool.provision.artifacts.node import debian

# Increment when this module produces different output from the same inputs.
_RECIPE = 1


def buildable(versions: Versions, cni: str) -> bool:
    """Return whether labtool can build the images of this CNI plugin."""
    return recipe_for(versions, cni) is not None


def cached_names(versions: Versions, cni: str) -> set[str]:
    """Return the names of cached images, except those built from outdated inputs."""
    recipe = recipe_for(versions, cni)
    # Images that the user imported have empty inputs, and are always valid.
    valid_inputs = {"", _digest(recipe)} if recipe else {""}
    cached = (image for image in imported_images.for_lab(cni) if image.inputs in valid_inputs)
    return {name for image in cached for name in image.names}


def missing(versions: Versions, cni: str) -> list[str]:
    """Return the names of the plugin's released images that are not cached."""
    cached = cached_names(versions, cni)
    return [name for name in NETWORKS[cni].released_images(versions).values() if name not in cached]


def import_instructions(images: Sequence[str]) -> str:
    """Return instructions for importing the images manually."""
    return (
        "on a host with registry access, pull the images and run docker save -o FILE "
        f"{' '.join(images)}; then on this host: labtool artifacts add FILE"
    )


def ensure(versions: Versions, cni: str, console: Console) -> None:
    """Build the plugin's images if labtool can and they are not cached.

    Images that the user imported are kept.

    Raises:
        ArtifactError: a binary or Debian package cannot be downloaded or built.
    """
    recipe = recipe_for(versions, cni)
    if recipe is None:
        return
    names = {image.names[0] for image in recipe.images}
    if names <= cached_names(versions, cni):
        return
    inputs = _digest(recipe)
    missing_parts.obtain_parts(recipe.parts, console)
    packages = _packages(recipe)
    entry = Entry(f"packages-{cni}", debian.SUITE, digest(packages))
    archive = entry.path / "images.tar"
    with store.build_lock(console):
        if names <= cached_names(versions, cni):  # another process built them while we waited
            return
        _install(packages, entry, cni, console)
        with console.step(f"Build the {cni} images") as step:
            _write_archive(recipe, entry, archive)
            step.update(f"{archive.stat().st_size / 1e6:.0f} MB")
        imported_images.store_images(
            archive,
            display_name=archive,
            images=archives.list_images(archive),
            console=console,
            built_from=inputs,
        )
        store.discard(entry.path)  # the images now contain what they need from the packages


def _digest(recipe: Recipe) -> str:
    return digest(
        {
            "recipe": _RECIPE,
            "parts": [part_digest(part) for part in recipe.parts],
            "images": [asdict(image) for image in recipe.images],
            "packages": [rootfs_entry().version, *recipe.packages],
        }
    )


def _packages(recipe: Recipe) -> list[str]:
    layer_packages = {name for i in recipe.images for layer in i.layers for name in layer.packages}
    return sorted({*recipe.packages, *layer_packages, "usr-is-merged"})


def _install(packages: list[str], entry: Entry, cni: str, console: Console) -> None:
    """Install packages into a separate root file system, so that nodes do not get a compiler."""
    if entry.present:
        return
    with (
        prefetch.RootfsBuild(entry, packages) as build,
        console.step(f"Install Debian packages for the {cni} images") as step,
    ):
        try:
            build.finish(step)
        except ArtifactError as error:
            error.what = (
                f"failed to install the Debian packages that {cni} requires: {', '.join(packages)}"
            )
            raise


def _write_archive(recipe: Recipe, rootfs: Entry, archive: Path) -> None:
    """Write the images to one OCI archive."""
    sources = _runtime_sources(recipe)
    with missing_parts.image_archive(archive, rootfs, recipe.parts) as layout:
        first, *others = recipe.images
        # The first image compiles the sources at run time.
        layout.add(replace(first, layers=(*first.layers, Layer("sources", texts=sources))))
        for image in others:
            layout.add(image)


def _runtime_sources(recipe: Recipe) -> dict[str, str]:
    """Return the source files in the parts' archives, such as bpf.tar, by path in the image."""
    part_dirs = [builder.entry(part).path for part in recipe.parts]
    sources = {}
    for archive_name, image_dir in recipe.sources.items():
        for part_dir in part_dirs:
            archive = part_dir / archive_name
            if archive.exists():
                for name, text in _read_sources(archive).items():
                    sources[f"{image_dir}/{name}"] = text
    return sources


def _read_sources(archive: Path) -> dict[str, str]:
    with tarfile.open(archive) as tar:
        files = {info.name: tar.extractfile(info) for info in tar if info.isreg()}
        return {name: file.read().decode() for name, file in files.items() if file}
