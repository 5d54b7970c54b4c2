"""Builds the node image: containerd unpacks the pod images, and Docker imports the result."""

from __future__ import annotations

import contextlib
import tempfile
import uuid
from pathlib import Path
from typing import TYPE_CHECKING

from labtool import parallel, paths
from labtool.console import Console, Step
from labtool.errors import ArtifactError
from labtool.model.spec.versions import Versions
from labtool.provision.artifacts.container_images import engine_images as engines
from labtool.provision.artifacts.container_images import imported_images
from labtool.provision.artifacts.container_images.engine_images import LABEL
from labtool.provision.artifacts.container_images.images import ROOT_PATH, images
from labtool.provision.artifacts.container_images.oci import OciLayout
from labtool.provision.artifacts.digests import node_image_tag
from labtool.provision.artifacts.node import containerd_root, empty_snapshot, node_layer
from labtool.provision.artifacts.node.debian import Rootfs
from labtool.provision.artifacts.node.node_layer import NodeLayer

if TYPE_CHECKING:
    from collections.abc import Callable

    import docker

_DOCKERFILE_INSTRUCTIONS = [
    'ENTRYPOINT ["/usr/local/sbin/labtool-entrypoint"]',
    "ENV container=docker",
    f"ENV {ROOT_PATH}",
    # Older daemons reject STOPSIGNAL in an import, so the provider sets it on each container.
    f"LABEL {LABEL}=node",
]


def build(
    versions: Versions,
    rootfs_archive: Path,
    binary_path: Callable[[str, str], Path],
    console: Console,
    cni: str,
) -> str:
    """Build the node image from cached parts, and return its tag.

    Raises:
        ArtifactError: Docker or containerd failed.
    """
    cache = paths.private_dir(paths.cache_dir())
    with (
        engines.wrap_errors("building the node image"),
        contextlib.closing(Rootfs(rootfs_archive)) as rootfs,
        tempfile.TemporaryDirectory(prefix=".images-", dir=cache) as scratch,
    ):
        engine = engines.client()
        containerd_root.sweep(engine)
        with console.step("Assemble container images") as step:
            layout = OciLayout(Path(scratch), rootfs, binary_path)
            for image in images(versions):
                step.update(image.names[0])
                layout.add(image)
            for imported in imported_images.for_lab(cni):
                step.update(imported.names[0])
                layout.add_imported(imported.names, imported.runtime, imported.layer)
            step.update(f"{len(layout.names)} images")
        with console.step("Build the node image") as step:
            return _assemble(engine, versions, layout, step, cni)


def _assemble(
    engine: docker.DockerClient, versions: Versions, layout: OciLayout, step: Step, cni: str
) -> str:
    """Import the node image under a temporary tag, test it, and return its final tag."""
    tools = {name: layout.binary_path("containerd", name) for name in ("containerd", "ctr")}
    tools["busybox"] = layout.scratch("busybox", layout.rootfs.read("usr/bin/busybox"))
    tag = node_image_tag(versions, cni)
    untested_tag = f"{engines.untested_tag_prefix()}{uuid.uuid4().hex[:8]}"
    seed = parallel.start(empty_snapshot.make, layout.binary_path("etcd", "etcd"))
    step.update("unpacking container images")
    with containerd_root.unpacked(engine, layout, tools) as members:
        step.update("importing into Docker")
        generated_files = (
            node_layer.templates(versions)
            | {empty_snapshot.PATH: (seed.result(), 0o644)}
            | imported_images.cni_tools(cni)
        )
        node = NodeLayer(versions, layout, members, generated_files)
        engines.import_image(engine, untested_tag, node.write, _DOCKERFILE_INSTRUCTIONS)
    step.update(_test_and_tag(engine, untested_tag, tag))
    return tag


def _test_and_tag(engine: docker.DockerClient, untested_tag: str, tag: str) -> str:
    """Test the image, tag it and return a summary."""
    image = engine.images.get(untested_tag)
    try:
        mode = trial(engine, untested_tag)
        repository, _, version = tag.rpartition(":")
        if not engines.image_exists(tag):  # another user may have built it first
            image.tag(repository, version)
    finally:
        engine.images.remove(untested_tag, force=False)
    summary = f"{tag}, {image.attrs['Size'] / 1e6:.0f} MB"
    if mode == "linked":
        return f"{summary}, images shared by all nodes"
    return (
        f"{summary}, images copied into each node because Docker's data directory is on overlayfs"
    )


def trial(engine: docker.DockerClient, tag: str) -> str:
    """Run the image once. Return `linked` if nodes can share its images, or else `copied`."""
    name = f"labtool-trial-{uuid.uuid4().hex[:8]}"
    labels = engines.labels("trial")
    volume = engine.volumes.create(name, labels=labels)
    try:
        result = engines.run_container(
            engine.api,
            tag,
            ["/usr/local/sbin/labtool-images"],
            labels,
            cap_add=["SYS_ADMIN"],
            security_opt=engines.MAY_MOUNT,
            binds=[f"{name}:/var/lib/containerd"],
        )
    finally:
        volume.remove(force=True)
    mode = result.output.strip()
    if result.code or mode not in ("linked", "copied"):
        raise ArtifactError(
            "the new node image failed to set up its container images",
            cause=f"labtool-images exited with code {result.code}\n{result.output}{result.error}",
            next_step="labtool doctor, then run the command again (completed builds are cached)",
        )
    return mode
