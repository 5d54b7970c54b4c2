"""Tests that OCI archives are reproducible and have the structure that containerd expects."""

from __future__ import annotations

import hashlib
import io
import json
import tarfile
from pathlib import Path
from typing import Any

import pytest

from labtool.provision.artifacts.container_images.images import BUSYBOX, STATIC, Image, Layer
from labtool.provision.artifacts.container_images.oci import OciLayout
from labtool.provision.artifacts.node.debian import Rootfs

NET = Layer("net", packages=("iptables",))
IMAGES = (
    Image(("example/proxy:v1",), {"usr/local/bin/proxy": ("p", "proxy")}, layers=(STATIC, NET)),
    Image(
        ("example/etcd:3-0", "example/etcd:3-1"),
        {"bin/etcd": ("p", "etcd")},
        entrypoint=("/bin/etcd",),
        user="65535:65535",
    ),
    Image(("example/empty:1",), {"pause": ("p", "pause")}, layers=()),
    Image(("example/tools:1",), {"tool": ("p", "tool")}, layers=(STATIC, BUSYBOX)),
)


def make(directory: Path, rootfs: Rootfs) -> tuple[OciLayout, bytes]:
    """Write IMAGES to one archive, and return its layout and bytes."""
    directory.mkdir()

    def program(part: str, binary: str) -> Path:
        path = directory.parent / f"{part}-{binary}"
        path.write_text(f"program {binary}")
        return path

    layout = OciLayout(directory, rootfs, program)
    for image in IMAGES:
        layout.add(image)
    target = io.BytesIO()
    layout.write(target)
    return layout, target.getvalue()


@pytest.fixture
def archive(tmp_path: Path, rootfs: Rootfs) -> tarfile.TarFile:
    """The opened archive of IMAGES."""
    return tarfile.open(fileobj=io.BytesIO(make(tmp_path / "a", rootfs)[1]))


def blob(archive: tarfile.TarFile, digest: str) -> bytes:
    """Return the blob with this digest."""
    file = archive.extractfile(f"blobs/{digest.replace(':', '/')}")
    assert file
    return file.read()


def index(archive: tarfile.TarFile) -> dict[str, Any]:
    """Return each image's manifest by name."""
    file = archive.extractfile("index.json")
    assert file
    return {
        entry["annotations"]["io.containerd.image.name"]: json.loads(blob(archive, entry["digest"]))
        for entry in json.load(file)["manifests"]
    }


def layer_names(archive: tarfile.TarFile, manifest: dict[str, Any]) -> list[list[str]]:
    """Return the paths in each layer of an image."""
    paths = []
    for layer in manifest["layers"]:
        with tarfile.open(fileobj=io.BytesIO(blob(archive, layer["digest"]))) as tar:
            paths.append(tar.getnames())
    return paths


def test_oci_archive_is_reproducible(tmp_path: Path, rootfs: Rootfs) -> None:
    assert make(tmp_path / "a", rootfs)[1] == make(tmp_path / "b", rootfs)[1]


def test_oci_blob_names_match_their_digests(archive: tarfile.TarFile) -> None:
    names = [name for name in archive.getnames() if name.startswith("blobs/")]
    assert names
    for name in names:
        file = archive.extractfile(name)
        assert file
        assert hashlib.sha256(file.read()).hexdigest() == name.rpartition("/")[2]


def test_oci_image_alias_has_same_manifest(archive: tarfile.TarFile) -> None:
    manifests = index(archive)
    assert manifests["example/etcd:3-0"] == manifests["example/etcd:3-1"]
    assert len(manifests) == 5


def test_oci_image_config_has_entrypoint_user_path_and_layer_digests(
    archive: tarfile.TarFile,
) -> None:
    manifest = index(archive)["example/etcd:3-0"]
    config = json.loads(blob(archive, manifest["config"]["digest"]))
    assert config["config"]["Entrypoint"] == ["/bin/etcd"]
    assert config["config"]["User"] == "65535:65535"
    assert any(variable.startswith("PATH=") for variable in config["config"]["Env"])
    assert config["rootfs"]["diff_ids"] == [layer["digest"] for layer in manifest["layers"]]


def test_oci_images_with_same_base_share_one_layer_blob(archive: tarfile.TarFile) -> None:
    manifests = index(archive)
    bases = {
        manifests[name]["layers"][0]["digest"] for name in ("example/proxy:v1", "example/tools:1")
    }
    assert len(bases) == 1
    assert len(manifests["example/empty:1"]["layers"]) == 1


def test_oci_layer_has_only_new_files_with_parent_directories_first(
    archive: tarfile.TarFile,
) -> None:
    static, net, own = layer_names(archive, index(archive)["example/proxy:v1"])
    assert "etc/ssl/certs/ca-certificates.crt" in static
    assert "usr/sbin/iptables" in net
    assert "etc/passwd" not in net
    assert own == ["usr", "usr/local", "usr/local/bin", "usr/local/bin/proxy"]
    for names in (static, net, own):
        for position, name in enumerate(names):
            parent = name.rpartition("/")[0]
            assert not parent or parent in names[:position]


def test_oci_layers_have_no_timestamps_owners_or_whiteouts(archive: tarfile.TarFile) -> None:
    for manifest in index(archive).values():
        for layer in manifest["layers"]:
            with tarfile.open(fileobj=io.BytesIO(blob(archive, layer["digest"]))) as tar:
                for member in tar:
                    assert (member.mtime, member.uid, member.gid) == (0, 0, 0)
                    assert (member.uname, member.gname) == ("", "")
                    assert not member.name.rpartition("/")[2].startswith(".wh.")
