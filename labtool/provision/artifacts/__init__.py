"""Downloads or builds the binaries and images that labs need, and caches them.

A part is a group of binaries that are built from one pinned source.

missing_parts.py   the entry point: downloads or builds whatever is not cached
digests.py         computes cache keys, and hashes the source of the node image's modules
patch_releases.py  selects the Kubernetes patch release for a request
older_releases.py  finds the artifacts of labs whose release is no longer offered
binaries/          defines the parts and builds them from source
releases/          downloads parts from upstream releases
container_images/  defines, imports and assembles container images
node/              builds the node image (templates/node_image/) and the archive for SSH hosts
addons/            the binaries and images of add-ons
cni/               the binaries, images and CRDs of CNI plugins
cache/             stores, lists and removes cache entries
"""

from __future__ import annotations

from labtool.provision.artifacts.cache.cleanup import clean, removable
from labtool.provision.artifacts.cache.listing import CacheRow, list_parts
from labtool.provision.artifacts.digests import node_image_tag, rootfs_entry
from labtool.provision.artifacts.missing_parts import (
    binary_path,
    build_parts,
    ensure_node_image,
    parts_to_build,
    update_rootfs,
)
from labtool.provision.artifacts.older_releases import tool_path

__all__ = [
    "CacheRow",
    "binary_path",
    "build_parts",
    "clean",
    "ensure_node_image",
    "list_parts",
    "node_image_tag",
    "parts_to_build",
    "removable",
    "rootfs_entry",
    "tool_path",
    "update_rootfs",
]
