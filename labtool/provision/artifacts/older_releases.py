"""Finds node images and binaries for labs whose Kubernetes release is no longer offered.

A release is offered if it is pinned, or if the lab recorded the checksums to download it. Any other
lab uses the cached artifacts of its own release while they exist, and then those of the pinned
patch. The two can run together, because https://kubernetes.io/releases/version-skew-policy/
restricts only minor versions.

The successor of a lab's versions is what labtool would install for that lab now: the same
versions if they are offered, else the pinned patch, or None if the minor version is unsupported.

A part is a group of binaries that are built from one pinned source.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

from labtool import paths
from labtool.console import Console
from labtool.errors import ArtifactError
from labtool.model.plan.cni import NETWORKS
from labtool.model.spec.versions import RELEASES, Versions, is_untested, successor
from labtool.provision.artifacts import missing_parts
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import part_named
from labtool.provision.artifacts.container_images import engine_images as engines
from labtool.provision.artifacts.container_images.images import images

# The file on a node that lists extra tags for its images. labtool-earlier-images in
# templates/node_image reads it.
IMAGE_NAMES_FILE = "var/lib/labtool/image-names"


def is_offered(versions: Versions) -> bool:
    """Return whether exactly these versions can be downloaded or built, so need no replacement."""
    return versions == successor(versions)


def replacement_release(versions: Versions) -> Versions:
    """Return the offered release that replaces these versions.

    Raises:
        ArtifactError: the minor version is no longer supported.
    """
    replacement = successor(versions)
    if replacement is None:
        raise ArtifactError(
            f"Kubernetes {versions.kubernetes} and its minor version are no longer supported "
            f"(available: {', '.join(RELEASES)})",
            next_step="with the labtool version that created this lab, run: labtool upgrade LAB",
        )
    return replacement


def node_image(versions: Versions, cni: str, lab_images: Iterable[str], console: Console) -> str:
    """Return the image for a new node of an existing lab.

    Args:
        versions: the lab's versions.
        cni: the lab's CNI plugin.
        lab_images: the images of the lab's other nodes, which are preferred.
        console: reports progress.

    Raises:
        ArtifactError: no suitable image exists or can be built.
    """
    if is_offered(versions):
        return missing_parts.ensure_node_image(versions, console, cni)
    preferred = [tag for tag in lab_images if _is_for_release(tag, versions)]
    available = [tag for tag in engines.node_tags() if _is_for_release(tag, versions)]
    if available:
        return next((tag for tag in preferred if tag in available), available[0])
    replacement = replacement_release(versions)
    console.info(
        f"The node image for Kubernetes {versions.kubernetes} is no longer available. New nodes "
        f"use the compatible version {replacement.kubernetes}."
    )
    return missing_parts.ensure_node_image(replacement, console, cni)


def _is_for_release(tag: str, versions: Versions) -> bool:
    return tag.startswith(f"{engines.NODE_REPOSITORY}:{versions.kubernetes}-")


def image_aliases(versions: Versions, cni: str, image: str) -> tuple[str, ...]:
    """Return the image names that the lab's pods use but this node image may lack."""
    if _is_for_release(image, versions):
        return ()
    names = (name for pod_image in images(versions) for name in pod_image.names)
    return (*names, *NETWORKS[cni].released_images(versions).values())


def tool_path(versions: Versions, part: str, binary: str) -> Path:
    """Return the path of a binary from the lab's release, or else from its successor.

    If neither is cached, return the path that the successor's binary would have.

    Raises:
        ArtifactError: there is no such part.
    """
    lab_part = part_named(versions, part)
    # A cache directory is named after a digest of its build inputs. Those of an earlier labtool
    # are unknown, so its builds are found by name and version.
    earlier_builds = paths.cached_binaries(lab_part.name, lab_part.version, binary)
    current_build = builder.entry(lab_part).path / binary
    successor_part = part_named(successor(versions) or versions, part)
    successor_build = builder.entry(successor_part).path / binary
    for path in (current_build, *earlier_builds):
        if path.exists():
            return path
    return successor_build


def artifacts_in_use(labs: Iterable[Versions]) -> Iterator[str]:
    """Yield the node images and cache directory names that labs of unpinned releases need."""
    for versions in labs:
        is_pinned = versions == RELEASES.get(versions.kubernetes)
        if is_pinned:
            continue
        yield from (tag for tag in engines.node_tags() if _is_for_release(tag, versions))
        yield _cache_directory(versions, part="kubernetes", binary="kubectl")
        yield _cache_directory(versions, part="etcd", binary="etcd")
        # A minor version that is later than every pinned one has its own versions of these.
        if is_untested(versions.kubernetes):
            yield _cache_directory(versions, part="coredns", binary="coredns")
            yield _cache_directory(versions, part="pause", binary="pause")


def _cache_directory(versions: Versions, part: str, binary: str) -> str:
    """Return the name of a part's directory, which is found through one of its binaries."""
    return tool_path(versions, part, binary).parent.name
