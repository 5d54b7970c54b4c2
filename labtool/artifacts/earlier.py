"""Labs of releases that can't be built any more: what their machines and tools are made of today.

Of each minor of Kubernetes only the newest patch can be built. So a lab keeps what there
still is of its own release, and after that with the newest patch of the same minor, which may run
beside it (https://kubernetes.io/releases/version-skew-policy/ counts minors).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

from labtool.artifacts import builder, missing_parts, store
from labtool.artifacts import engine_images as engines
from labtool.artifacts.images import images
from labtool.artifacts.parts import Part, parts
from labtool.console import Console
from labtool.errors import ArtifactError
from labtool.plan.cni import NETWORKS
from labtool.spec.versions import RELEASES, Versions, successor

# A machine's images take second names from it (templates/node_image, labtool-earlier-images).
NAMES = "var/lib/labtool/image-names"


def is_offered(versions: Versions) -> bool:
    """Whether these very versions can be built."""
    return versions == RELEASES.get(versions.kubernetes)


def in_place_of(versions: Versions) -> Versions:
    """What is built today for a lab with these versions.

    Raises:
        ArtifactError: its minor is no longer offered; says the way.
    """
    now = successor(versions)
    if now is None:
        raise ArtifactError(
            f"Kubernetes {versions.kubernetes} and its minor version are no longer supported "
            f"(available: {', '.join(RELEASES)})",
            next_step="with the labtool version that created this lab, run: labtool upgrade LAB",
        )
    return now


def node_image(versions: Versions, cni: str, own: Iterable[str], console: Console) -> str:
    """The image for a new machine of a lab.

    Args:
        versions: the lab's.
        cni: its pod network.
        own: the images of its other machines.
        console: where progress goes.

    Raises:
        ArtifactError: there is none, and none can be made.
    """
    if is_offered(versions):
        return missing_parts.ensure_node_image(versions, console, cni)
    mine = [tag for tag in own if _is_of(tag, versions)]
    there = [tag for tag in engines.node_tags() if _is_of(tag, versions)]
    for tag in (*(t for t in mine if t in there), *there):
        return tag
    now = in_place_of(versions)
    console.say(
        f"The node image for Kubernetes {versions.kubernetes} is no longer available. New nodes "
        f"use the compatible version {now.kubernetes}."
    )
    return missing_parts.ensure_node_image(now, console, cni)


def _is_of(tag: str, versions: Versions) -> bool:
    return tag.startswith(f"{engines.NODE_REPOSITORY}:{versions.kubernetes}-")


def needed_names(versions: Versions, cni: str, image: str) -> tuple[str, ...]:
    """The images that a lab's pods name and a machine of this node image may lack."""
    if _is_of(image, versions):
        return ()
    own = (name for one in images(versions) for name in one.names)
    return (*own, *NETWORKS[cni].released_images(versions).values())


def tool_path(versions: Versions, part: str, binary: str) -> Path:
    """Where this host has a program for a lab: of its release, else of the patch in its place.

    It may not be there at all.

    Raises:
        ArtifactError: there is no such part.
    """
    own = _part(versions, part)
    # Built by an earlier labtool from other inputs: none of its digests can be known.
    kept = store.parts_dir().glob(f"{own.name}-{own.version}-*/{binary}")
    now = successor(versions) or versions
    known = [builder.entry(own).path / binary, *sorted(kept)]
    newest = builder.entry(_part(now, part)).path / binary
    return next((path for path in (*known, newest) if path.exists()), newest)


def needed(labs: Iterable[Versions]) -> Iterator[str]:
    """The node images, and the folders of the cache, without which labs could do less."""
    for versions in labs:
        if not is_offered(versions):
            yield from (tag for tag in engines.node_tags() if _is_of(tag, versions))
            for part, binary in (("kubernetes", "kubectl"), ("etcd", "etcd")):
                yield tool_path(versions, part, binary).parent.name


def _part(versions: Versions, name: str) -> Part:
    for one in parts(versions):
        if one.name == name:
            return one
    raise ArtifactError(f"unknown artifact {name}")
