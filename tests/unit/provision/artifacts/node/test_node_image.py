"""Tests the node image's file system, assembled from small fake inputs."""

from __future__ import annotations

import io
import subprocess
import sys
import tarfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import IO

import pytest

from labtool.model.spec.versions import Versions
from labtool.provision.artifacts.container_images.engine_images import piped
from labtool.provision.artifacts.container_images.oci import OciLayout
from labtool.provision.artifacts.container_images.tar_streams import Readable
from labtool.provision.artifacts.node import containerd_root, empty_snapshot, node_layer
from labtool.provision.artifacts.node.debian import Rootfs

BIG = "xt" * 4000


def root_archive(files: dict[str, str]) -> Iterator[bytes]:
    """Return a containerd root archive as Docker streams it, in unaligned chunks."""
    target = io.BytesIO()
    with tarfile.open(fileobj=target, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for name, text in files.items():
            info = tarfile.TarInfo(f"root/{name}")
            info.size, info.mode = len(text), 0o644
            tar.addfile(info, io.BytesIO(text.encode()))
    data = target.getvalue()
    return iter([data[at : at + 777] for at in range(0, len(data), 777)])


SHARED = {
    containerd_root.METADATA: "metadata",
    f"{containerd_root.SNAPSHOTTER}/metadata.db": "snapshots",
    f"{containerd_root.SNAPSHOTTER}/snapshots/1/fs/usr/lib/libxt.so": BIG,
    f"{containerd_root.SNAPSHOTTER}/snapshots/1/fs/{'long/' * 30}name": "deep",
    f"{containerd_root.CONTENT}/sha256/aaa": "a manifest",
    "io.containerd.grpc.v1.introspection/uuid": "1",
}


@pytest.fixture
def image(tmp_path: Path, rootfs: Rootfs, versions: Versions) -> tarfile.TarFile:
    """The node image's file system."""

    def program(part: str, binary: str) -> Path:
        path = tmp_path / f"{part}-{binary}"
        path.write_text(f"program {binary}")
        return path

    layout = OciLayout(tmp_path, rootfs, program)
    members = containerd_root.members(root_archive(SHARED))
    target = io.BytesIO()
    texts = node_layer.templates(versions) | {empty_snapshot.PATH: (b"seed", 0o644)}
    node_layer.NodeLayer(versions, layout, members, texts).write(target)
    target.seek(0)
    return tarfile.open(fileobj=target)


def names(image: tarfile.TarFile) -> set[str]:
    """Return every path in the image."""
    return {name.removeprefix("./") for name in image.getnames()}


def test_node_image_has_executable_binaries_at_standard_paths(image: tarfile.TarFile) -> None:
    for path in ("usr/bin/kubelet", "usr/local/bin/runc", "opt/cni/bin/bridge"):
        assert image.getmember(path).mode == 0o755


def test_node_image_registers_kubernetes_binaries_as_dpkg_packages(image, versions):
    status = image.extractfile("var/lib/dpkg/status").read().decode().split("\n\n")
    (kubeadm,) = (entry for entry in status if entry.startswith("Package: kubeadm\n"))
    assert f"Version: {versions.kubernetes[1:]}-1.1\n" in kubeadm
    assert len(status) > len(node_layer.PACKAGED)
    assert image.getmember("usr/local/bin/kubeadm").linkname == "/usr/bin/kubeadm"


def test_node_image_marks_only_scripts_executable(image: tarfile.TarFile) -> None:
    """The shebang decides the mode, because a wheel loses file modes."""
    assert image.getmember("usr/local/sbin/labtool-entrypoint").mode == 0o755
    assert image.getmember("etc/crictl.yaml").mode == 0o644


def test_node_image_templates_are_rendered_without_j2_suffix(image: tarfile.TarFile) -> None:
    file = image.extractfile("usr/local/sbin/labtool-images")
    assert file
    text = file.read().decode()
    assert "from=/opt/labtool/containerd" in text
    assert "{{" not in text


def test_node_image_omits_build_hostname_and_debian_units(image: tarfile.TarFile) -> None:
    assert not {"etc/hostname", "etc/systemd/system/timers.target.wants/apt-daily.timer"} & names(
        image
    )
    assert image.getmember("etc/systemd/system/getty.target").linkname == "/dev/null"


def test_node_image_includes_only_shareable_containerd_files(image: tarfile.TarFile) -> None:
    shared = {name for name in names(image) if name.startswith("opt/labtool/")}
    assert f"opt/labtool/containerd/{containerd_root.CONTENT}/sha256/aaa" in shared
    assert not any(name.endswith("uuid") for name in shared)


def test_node_image_relocates_long_paths(image: tarfile.TarFile) -> None:
    """A PAX header repeats a long path, and must not override the relocated one."""
    deep = [name for name in names(image) if name.endswith("long/name")]
    assert deep == [
        f"opt/labtool/containerd/{containerd_root.SNAPSHOTTER}/snapshots/1/fs/{'long/' * 30}name"
    ]


def test_node_image_hard_links_identical_files(image: tarfile.TarFile) -> None:
    path = f"opt/labtool/containerd/{containerd_root.SNAPSHOTTER}/snapshots/1/fs/usr/lib/libxt.so"
    member = image.getmember(path)
    assert member.islnk()
    assert member.linkname.endswith("usr/lib/libxt.so")


def test_image_stream_raises_writer_error_in_reader() -> None:
    """A truncated archive must not become an image."""

    def write(target: IO[bytes]) -> None:
        target.write(b"half")
        raise ValueError("the other half is missing")

    with pytest.raises(ValueError, match="other half"), piped(write) as chunks:
        list(chunks)


def test_image_stream_stops_writer_thread_if_reader_stops_early() -> None:
    def write(target: IO[bytes]) -> None:
        writers.append(threading.current_thread())
        try:
            for _ in range(100):
                target.write(bytes(1 << 20))
        finally:
            time.sleep(0.2)  # long enough to outlive a reader that does not wait

    writers = []
    with piped(write) as chunks:
        next(chunks)
    assert not writers[0].is_alive()


def test_chunked_stream_reader_returns_requested_size_across_chunks() -> None:
    """tarfile relies on full reads."""
    file = Readable(iter([b"ab", b"cde", b"f"]))
    assert (file.read(1), file.read(4), file.read()) == (b"a", b"bcde", b"f")


@pytest.mark.skipif(sys.platform != "linux", reason="needs renameat2")
def test_copy_images_script_turns_only_symlinked_snapshots_into_copies(
    tmp_path: Path, versions: Versions
) -> None:
    shared, snapshots = tmp_path / "shared", tmp_path / containerd_root.SNAPSHOTTER / "snapshots"
    for directory in (shared / "1", shared / "2", snapshots / "3", snapshots.parent / "copies/1"):
        directory.mkdir(parents=True)
    (shared / "1/file").write_text("layer")
    (shared / "2/file").hardlink_to(shared / "1/file")
    for name in "12":
        (snapshots / name).symlink_to(shared / name)
    script = node_layer.templates(versions)["usr/local/sbin/labtool-copy-images"][0].decode()
    for _ in range(2):
        argv = [sys.executable, "-c", script.replace("/var/lib/containerd", str(tmp_path))]
        subprocess.run(argv, check=True)
    assert {path.name: path.is_symlink() for path in snapshots.iterdir()} == dict.fromkeys(
        "123", False
    )
    assert (snapshots / "1/file").samefile(snapshots / "2/file")
    assert (snapshots / "1/file").read_text() == (shared / "1/file").read_text() == "layer"
    assert list(snapshots.parent.iterdir()) == [snapshots]
