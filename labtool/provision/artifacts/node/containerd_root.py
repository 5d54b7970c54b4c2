"""Unpacks the container images once, into a containerd root that all nodes share.

containerd does the unpacking in a short-lived container. It works on a volume, because overlayfs
cannot be stacked on another overlayfs.
"""

from __future__ import annotations

import collections
import io
import tarfile
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

from labtool.errors import ArtifactError
from labtool.provision.artifacts.container_images import engine_images as engines
from labtool.provision.artifacts.container_images import tar_streams
from labtool.provision.artifacts.container_images.oci import OciLayout
from labtool.provision.host import endpoint

if TYPE_CHECKING:
    import docker

METADATA = "io.containerd.metadata.v1.bolt/meta.db"
SNAPSHOTTER = "io.containerd.snapshotter.v1.overlayfs"
CONTENT = "io.containerd.content.v1.content/blobs"

_CONFIG = """\
version = 3
root = "/work/root"
state = "/work/state"
disabled_plugins = [
  "io.containerd.cri.v1.images", "io.containerd.cri.v1.runtime", "io.containerd.grpc.v1.cri",
  "io.containerd.nri.v1.nri", "io.containerd.internal.v1.opt",
]
[grpc]
  address = "/work/containerd.sock"
# Nothing refers to the layers until the images are imported.
[plugins."io.containerd.gc.v1.scheduler"]
  mutation_threshold = 1000000
  startup_delay = "24h"
"""
# Starts containerd, imports the images, prints their names, and stops containerd.
# Layers are moved into the content store, so that `ingest` only registers them. An import would
# copy, hash and sync each one.
# Layers are deleted after unpacking, as with the CRI's `discard_unpacked_layers`. Nodes never read
# them again, and they would double the image's size.
_SCRIPT = """\
set -eu
containerd --config /config.toml >/work/log 2>&1 &
daemon=$!
ctr="ctr --address /work/containerd.sock --namespace k8s.io"
tries=0
until $ctr version >/dev/null 2>&1; do
  tries=$((tries + 1))
  [ $tries -lt 100 ] || { tail -n 20 /work/log; exit 1; }
  sleep 0.1
done
store=/work/root/io.containerd.content.v1.content/blobs/sha256
mkdir -p $store
while IFS=: read -r _ name; do
  mv /work/blobs/sha256/$name $store
  $ctr content ingest --expected-digest sha256:$name --expected-size $(stat -c %s $store/$name) \\
    $name <$store/$name
done </layers
tar -c -C /work oci-layout index.json blobs |
  $ctr images import --local --snapshotter overlayfs - >/work/import 2>&1 ||
  { tail -n 20 /work/import /work/log; exit 1; }
xargs $ctr content rm </layers >/dev/null
$ctr images ls -q | grep -v '^sha256:'
kill $daemon
wait $daemon || true
cd /work/root/*.content/blobs
tr : / </layers | xargs rm -f
"""
# The BusyBox commands that the script uses.
_APPLETS = ("sh", "sleep", "tail", "grep", "tar", "tr", "xargs", "rm", "mkdir", "mv", "stat")
# The capabilities that mounting needs in addition to Docker's defaults.
_CAPABILITIES = ["SYS_ADMIN", "DAC_READ_SEARCH"]


@contextmanager
def unpacked(
    engine: docker.DockerClient, layout: OciLayout, binaries: dict[str, Path]
) -> Iterator[Iterator[tuple[tarfile.TarInfo, IO[bytes] | None]]]:
    """Unpack a layout's images, and yield the tar members of the containerd root.

    Args:
        engine: the Docker client that runs the temporary container.
        layout: the images.
        binaries: the paths of containerd, ctr and busybox.

    Raises:
        ArtifactError: containerd failed, or an image is missing.
    """
    name = f"labtool-unpack-{uuid.uuid4().hex[:8]}"
    tag = f"labtool/unpack:{name[-8:]}"
    labels = engines.labels("unpack")
    changes = [f"LABEL {name}={value}" for name, value in labels.items()]
    engines.import_image(engine, tag, _helper_image_writer(layout, binaries), changes)
    volume = engine.volumes.create(name, labels=labels)
    try:
        container = engine.containers.create(
            tag,
            ["/bin/sh", "/script"],
            name=name,
            labels=labels,
            cap_add=_CAPABILITIES,
            security_opt=engines.MAY_MOUNT,
            network_mode="none",
            log_config=engines.readable_log(),
            volumes={name: {"bind": "/work", "mode": "rw"}},
        )
        try:
            with engines.piped(layout.write) as stream:
                container.put_archive("/work", stream)
            _run(container, layout.names)
            # The SDK would decode the response in chunks of 32 KiB.
            address = f"/containers/{container.id}/archive?path=/work/root"
            with engines.piped(partial(endpoint.download, address)) as chunks:
                try:
                    yield members(chunks)
                finally:
                    # Discard the rest: Docker locks the container until it has sent everything.
                    collections.deque(chunks, maxlen=0)
        finally:
            container.remove(force=True)
    finally:
        volume.remove(force=True)
        engine.images.remove(tag, force=True)


def sweep(engine: docker.DockerClient) -> None:
    """Remove the Docker resources of this cache's interrupted builds.

    The caller must hold the build lock.
    """
    for value in ("unpack", "trial"):
        labels = [f"{name}={label_value}" for name, label_value in engines.labels(value).items()]
        filters: dict[str, str | list[str] | bool] = {"label": labels}
        for container in engine.containers.list(all=True, filters=filters):
            container.remove(force=True)
        for volume in engine.volumes.list(filters=filters):
            volume.remove(force=True)
        for image in engine.images.list(filters={"label": labels}):
            engine.images.remove(str(image.id), force=True)


def _run(container: Any, names: set[str]) -> None:
    """Run the unpacking container, and check that it imported all the named images."""
    container.start()
    code = container.wait()["StatusCode"]
    output = container.logs().decode(errors="replace")
    missing = names - set(output.split())
    if code != 0 or missing:
        raise ArtifactError(
            "failed to unpack the container images",
            cause=output if code else f"missing after the import: {', '.join(sorted(missing))}",
            next_step="labtool artifacts build (completed builds are cached)",
        )


def _helper_image_writer(
    layout: OciLayout, binaries: dict[str, Path]
) -> Callable[[IO[bytes]], None]:
    """Return a function that writes the root file system of the unpacking container."""
    text_files = {
        "script": _SCRIPT,
        "config.toml": _CONFIG,
        "layers": "\n".join(layout.layers) + "\n",
    }

    def write(target: IO[bytes]) -> None:
        with tar_streams.writer(target) as tar:
            for name, path in binaries.items():
                info = tarfile.TarInfo(f"bin/{name}")
                info.size, info.mode = path.stat().st_size, 0o755
                with path.open("rb") as file:
                    tar.addfile(info, file)
            for applet in _APPLETS:
                info = tarfile.TarInfo(f"bin/{applet}")
                info.type, info.linkname = tarfile.SYMTYPE, "busybox"
                tar.addfile(info)
            for name, text in text_files.items():
                add_bytes(tar, name, text.encode())
            for directory in ("tmp", "work"):
                info = tarfile.TarInfo(directory)
                info.type, info.mode = tarfile.DIRTYPE, 0o1777
                tar.addfile(info)

    return write


def add_bytes(tar: tarfile.TarFile, name: str, data: bytes, mode: int = 0o644) -> None:
    """Add a file with this content to an archive."""
    info = tarfile.TarInfo(name)
    info.size, info.mode = len(data), mode
    tar.addfile(info, io.BytesIO(data))


def members(chunks: Iterator[bytes]) -> Iterator[tuple[tarfile.TarInfo, IO[bytes] | None]]:
    """Yield the shareable members of a containerd root: databases, snapshots and manifests.

    Args:
        chunks: the archive as Docker streams it.
    """
    kept = (METADATA, f"{SNAPSHOTTER}/", f"{CONTENT}/")
    with tar_streams.reader(chunks) as tar:
        for member in tar:
            path = member.name.partition("/")[2]
            if not path.startswith(kept):
                continue
            member.name = path
            # PAX headers repeat a long path, and would override the new name when it is written.
            stale = ("path", "linkpath", "size")
            member.pax_headers = {k: v for k, v in member.pax_headers.items() if k not in stale}
            if member.islnk():
                member.linkname = member.linkname.partition("/")[2]
            yield member, tar.extractfile(member) if member.isreg() else None
