"""The images of an add-on as one archive, made when it is asked for.

Beside it lie definitions of the kinds that the add-on serves, where one of its modules has them.
"""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import closing
from dataclasses import asdict
from pathlib import Path

from labtool import paths
from labtool.artifacts import builder, debian, imported_images, missing_parts, store
from labtool.artifacts.addon_parts import IMAGES, PARTS, every_part
from labtool.artifacts.debian import Rootfs
from labtool.artifacts.digests import digest, part_digest, rootfs_entry
from labtool.artifacts.oci import Layout
from labtool.artifacts.store import Entry
from labtool.console import Console
from labtool.plan.addons import ADD_ONS, AddOn

ARCHIVE = "images.tar"
# Count up when this module makes something else of the same inputs.
_RECIPE = 1
_DEFINITION = "\nkind: CustomResourceDefinition\n"


def entry(add_on: AddOn) -> Entry:
    """Where the archive of an add-on's images is kept."""
    values = {
        "recipe": _RECIPE,
        "parts": [part_digest(part) for part in PARTS[add_on.name]],
        "images": [asdict(image) for image in IMAGES[add_on.name]],
        "rootfs": rootfs_entry().digest,
    }
    if add_on.pulled:
        values["imported"] = [one.digest for one in imported_images.for_add_on(add_on)]
    return Entry(f"add-on-{add_on.name}", add_on.version, digest(values))


def has_archive(add_on: AddOn) -> bool:
    """Whether labtool copies any images of this add-on to the nodes."""
    return bool(imported_images.for_add_on(add_on) if add_on.pulled else add_on.images)


def present() -> Iterator[Path]:
    """The folders of the cache that hold something of an add-on."""
    places = [entry(add_on) for add_on in ADD_ONS.values()] + [
        builder.entry(p) for p in every_part()
    ]
    return (place.path for place in places if place.present)


def have(add_on: AddOn, console: Console) -> None:
    """Have all that a lab with this add-on takes: images, and programs for its nodes.

    Raises:
        ArtifactError: a program of it can't be had.
    """
    if has_archive(add_on):
        ensure(add_on, console)
    if add_on.programs:
        programs(add_on, console)


def ensure(add_on: AddOn, console: Console) -> Path:
    """The archive of an add-on's images, made where it isn't in the cache.

    Raises:
        ArtifactError: a program of it can't be had.
    """
    place = entry(add_on)
    if not place.present:
        missing_parts.obtain_parts(PARTS[add_on.name], console)
        with store.only_builder(console), console.step(f"Build the {add_on.name} images") as step:
            if not place.present:  # another labtool may have made it while this one waited
                place.create(lambda folder: _write(add_on, folder))
            step.update(f"{place.size() / 1e6:.0f} MB")
    return place.path / ARCHIVE


def definitions(add_on: AddOn) -> list[Path]:
    """Files of the kinds that its modules define, which a lab gets as they are; after `ensure`."""
    return sorted(entry(add_on).path.glob("*.yaml"))


def programs(add_on: AddOn, console: Console) -> list[Path]:
    """The programs that people get on nodes, built or fetched where they aren't in the cache.

    Raises:
        ArtifactError: one can't be had.
    """
    parts = PARTS[add_on.name]
    missing_parts.obtain_parts(parts, console)
    found = {binary.name: builder.entry(part).path for part in parts for binary in part.binaries}
    return [found[name] / name for name in add_on.programs]


def _write(add_on: AddOn, folder: Path) -> dict[str, object]:
    programs = {part.name: builder.entry(part).path for part in PARTS[add_on.name]}
    for path in (p for program in programs.values() for p in program.glob("*.yaml")):
        # Upstream's own policies for them would be applied anew each time: the API changes them.
        texts = path.read_text("utf-8").split("\n---\n")
        kinds = [text.strip() for text in texts if _DEFINITION in f"\n{text}"]
        (folder / path.name).write_text("\n---\n".join(kinds) + "\n", encoding="utf-8")
    with (
        closing(Rootfs(rootfs_entry().path / debian.ROOTFS)) as rootfs,
        tempfile.TemporaryDirectory(prefix=".images-", dir=paths.cache_dir()) as scratch,
        (folder / ARCHIVE).open("wb") as file,
    ):
        layout = Layout(Path(scratch), rootfs, lambda part, binary: programs[part] / binary)
        for image in IMAGES[add_on.name]:
            layout.add(image)
        for one in imported_images.for_add_on(add_on):
            layout.take(one.names, one.runtime, one.layer)
        layout.write(file)
    return {"images": sorted(layout.names)}
