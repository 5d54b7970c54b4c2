"""Packs the content of the node image into an archive for SSH hosts, upgrades and CRI-O nodes.

Each role and runtime has one cached archive, with binaries, a few files and the container images.
Everything else comes from the host's own distribution (roles/machine).

A part is a group of binaries that are built from one pinned source.
"""

from __future__ import annotations

import tarfile
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import IO, cast

from isal import igzip

from labtool.console import Console, Step
from labtool.model.plan.components import CLUSTER, Role
from labtool.model.plan.node import Node
from labtool.model.plan.runtimes import CONTAINERD, CRI_O, Runtime
from labtool.model.plan.topology import Topology
from labtool.model.spec.versions import Versions
from labtool.provision.artifacts.binaries.parts import (
    NodeFile,
    cri_o_files,
    cri_o_part,
    node_files,
    parts,
)
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.cache.store import Entry
from labtool.provision.artifacts.container_images import imported_images, tar_streams
from labtool.provision.artifacts.container_images.images import Image, images
from labtool.provision.artifacts.digests import TEMPLATE, digest, node_digest, rootfs_entry
from labtool.provision.artifacts.missing_parts import binary_path, build_parts, image_archive
from labtool.provision.artifacts.node import empty_snapshot
from labtool.provision.artifacts.node.containerd_root import add_bytes
from labtool.provision.artifacts.node.node_layer import templates

ARCHIVE = "bundle.tar.gz"
IMAGES = "var/lib/labtool/images.tar"
# Increment when this module produces different output from the same inputs.
_RECIPE = 3
# Images that only control-plane nodes run.
_CONTROL_PLANE = ("kube-apiserver:", "kube-controller-manager:", "kube-scheduler:", "etcd:")
_CONTAINERD_FILES = ("etc/systemd/system/containerd.service", "etc/crictl.yaml")
_ETCD = ("etcd", "etcdctl", "etcdutl")
_WITH_ETCD = (Role.MASTER, Role.ETCD)


@dataclass(frozen=True, slots=True)
class Bundle:
    """An archive and the digest of its inputs."""

    path: Path
    digest: str


def ensure(  # noqa: PLR0913 - the inputs of an archive
    versions: Versions,
    role: Role,
    console: Console,
    cni: str,
    runtime: Runtime = CONTAINERD,
    *,
    omitted: Collection[str] = (),
) -> Bundle | None:
    """Return the archive for nodes with this role and runtime, building it if it is not cached.

    Images whose names are all `omitted` are left out, because the nodes have them. The archive
    keeps the digest of the complete one, since it has the same effect.

    Returns:
        None for a load balancer, which needs nothing but packages.

    Raises:
        ArtifactError: a part can't be built.
    """
    if role is Role.LOAD_BALANCER:
        return None
    values = {"recipe": _RECIPE, "role": role.value, "node": node_digest(versions, cni)}
    if role not in CLUSTER:
        runtime = CONTAINERD  # an etcd node runs no pods, so one archive suits every runtime
    if runtime is CRI_O:
        values["cri-o"] = cri_o_part(versions).version
    partial = {"omitted": " ".join(sorted(omitted))} if omitted else {}
    entry = Entry(f"bundle-{role.value}", versions.kubernetes, digest(values | partial))

    def write(directory: Path, step: Step) -> dict[str, object]:
        # Level 1 is fast. Without a name or timestamp in the header, the output is reproducible
        # except for the etcd seed snapshot.
        with (
            (directory / ARCHIVE).open("wb") as file,
            igzip.IGzipFile("", "wb", compresslevel=1, fileobj=file, mtime=0) as compressed,  # type: ignore[no-untyped-call]
            tar_streams.writer(cast("IO[bytes]", compressed)) as tar,
        ):
            for node_file in binaries_for(versions, role, runtime):
                step.update(node_file.path)
                source = binary_path(versions, node_file.part, node_file.binary)
                _add_file(tar, node_file.path, source, 0o755)
            if role in _WITH_ETCD:
                seed = empty_snapshot.make(binary_path(versions, "etcd", "etcd"))
                add_bytes(tar, empty_snapshot.PATH, seed)
            if role in CLUSTER:
                _add_config_and_cni_tools(tar, versions, role, runtime, cni)
                role_images = images_for(images(versions), role)
                needed = [image for image in role_images if not set(image.names).issubset(omitted)]
                _add_images(tar, versions, needed, step, cni)
        return {"role": role.value, "template": TEMPLATE}

    if not entry.present:
        build_parts(versions, console, runtime)
        with (
            store.build_lock(console),
            console.step(f"Build the archive for {role.value} nodes") as step,
        ):
            if not entry.present:  # another process may have built it while we waited
                entry.create(lambda directory: write(directory, step))
            step.update(f"{entry.size() / 1e6:.0f} MB")
    return Bundle(entry.path / ARCHIVE, digest(values))


def binaries_for(versions: Versions, role: Role, runtime: Runtime = CONTAINERD) -> list[NodeFile]:
    """Return the binaries that a node with this role and runtime needs."""
    files = node_files(versions)
    if runtime is CRI_O:
        files = (*(f for f in files if f.part != CONTAINERD.name), *cri_o_files(versions))
    return [f for f in files if role in CLUSTER or f.binary in _ETCD]


def config_files(role: Role, runtime: Runtime) -> tuple[str, ...]:
    """Return the node image's templates that a node needs. CRI-O's role writes its own."""
    return _CONTAINERD_FILES if role in CLUSTER and runtime is CONTAINERD else ()


def for_node(
    topology: Topology, node: Node, console: Console, omitted: Collection[str] = ()
) -> Bundle | None:
    """Like `ensure`, for a node of a lab."""
    runtime = topology.runtime(node.name)
    return ensure(
        topology.versions, node.role, console, topology.cni.name, runtime, omitted=omitted
    )


def images_for(all_images: Iterable[Image], role: Role) -> list[Image]:
    """Return the images that a node with this role runs."""
    if role is Role.MASTER:
        return list(all_images)
    return [i for i in all_images if not any(f"/{name}" in i.names[0] for name in _CONTROL_PLANE)]


def _add_config_and_cni_tools(
    tar: tarfile.TarFile, versions: Versions, role: Role, runtime: Runtime, cni: str
) -> None:
    rendered = templates(versions)
    files = {path: rendered[path] for path in config_files(role, runtime)}
    files |= imported_images.cni_tools(cni)
    for path, (data, mode) in files.items():
        add_bytes(tar, path, data, mode)


def _add_images(
    tar: tarfile.TarFile, versions: Versions, role_images: list[Image], step: Step, cni: str
) -> None:
    with store.scratch("archive") as directory:
        archive = directory / "images.tar"
        with image_archive(archive, rootfs_entry(), parts(versions)) as layout:
            for image in role_images:
                step.update(image.names[0])
                layout.add(image)
            for imported in imported_images.for_lab(cni):
                step.update(imported.names[0])
                layout.add_imported(imported.names, imported.runtime, imported.layer)
        step.update(f"{archive.stat().st_size >> 20} MiB of images")
        _add_file(tar, IMAGES, archive, 0o600)


def _add_file(tar: tarfile.TarFile, path: str, source: Path, mode: int) -> None:
    info = tarfile.TarInfo(path)
    info.mode, info.size = mode, source.stat().st_size
    with source.open("rb") as content:
        tar.addfile(info, content)
