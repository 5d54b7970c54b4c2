"""Programs and images that labs are made of: built from pinned sources, kept in a cache.

node_image_tag(versions)               the node image's name; pure
ensure_node_image(versions, console)   that image, built from whatever is missing
build_parts(versions, console)         every program, without the image
compiled(versions)                     those that must be built here, since no release can be had
list_parts(versions)                   what there is
clean(versions, console)               remove what this version of labtool doesn't use

parts.py           the table of programs: from which modules each is built
images.py          the table of images: which programs are in each
node_image.py      puts them together; its other files are templates/node_image/
node_layer.py      all files of it, as one layer
addon_parts.py     both tables for add-ons, which are no part of the node image
missing_parts.py   has what is asked for fetched or built
part_states.py     what there is
cleanup.py         what nobody needs, removed
releases/          the same programs from upstream's releases
"""

from __future__ import annotations

from labtool.artifacts.cleanup import clean, removable
from labtool.artifacts.digests import node_image_tag, rootfs_entry
from labtool.artifacts.earlier import tool_path
from labtool.artifacts.missing_parts import (
    build_parts,
    compiled,
    ensure_node_image,
    program_path,
    update_rootfs,
)
from labtool.artifacts.part_states import State, list_parts

__all__ = [
    "State",
    "build_parts",
    "clean",
    "compiled",
    "ensure_node_image",
    "list_parts",
    "node_image_tag",
    "program_path",
    "removable",
    "rootfs_entry",
    "tool_path",
    "update_rootfs",
]
