"""Tests the reading of container image archives."""

from __future__ import annotations

import bz2
import gzip
import lzma
from collections.abc import Callable
from pathlib import Path

import pytest

from labtool.errors import UsageError
from labtool.model.spec.image_names import full_name
from labtool.provision.artifacts.container_images import archives
from labtool.provision.artifacts.container_images.archives import ArchivedImage
from tests.helpers.archives import tar_of

ID = "a" * 64


@pytest.mark.parametrize("config", [f"{ID}.json", f"blobs/sha256/{ID}"])
def test_docker_save_archive_lists_its_images(config: str, tmp_path: Path) -> None:
    """Older Docker versions name the configuration DIGEST.json; newer ones store it as a blob."""
    manifest = [{"Config": config, "RepoTags": ["my/app:1"], "Layers": ["x/layer.tar"]}]
    file = tar_of(tmp_path / "a.tar", {"manifest.json": manifest})
    expected = ArchivedImage(("my/app:1",), f"sha256:{ID}", config, ("x/layer.tar",))
    assert archives.list_images(file) == [expected]


def test_oci_archive_lists_only_images_for_host_platform(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(archives, "architecture", lambda: "amd64")
    named = {"annotations": {"io.containerd.image.name": "x.y/app:1"}}
    other = {"os": "linux", "architecture": "s390x"}
    host = {"os": "linux", "architecture": "amd64"}
    file = tar_of(
        tmp_path / "a.tar",
        {
            "index.json": {"manifests": [{"digest": "sha256:i", **named}, {"digest": "sha256:o"}]},
            "blobs/sha256/i": {
                "manifests": [
                    {"digest": "sha256:o", "platform": other},
                    {"digest": "sha256:m", "platform": host},
                ]
            },
            "blobs/sha256/m": {
                "config": {"digest": f"sha256:{ID}"},
                "layers": [{"digest": "sha256:l"}],
            },
            "blobs/sha256/o": {"manifests": [{"digest": "sha256:x", "platform": other}]},
        },
    )
    config = f"blobs/sha256/{ID}"
    expected = ArchivedImage(("x.y/app:1",), f"sha256:{ID}", config, ("blobs/sha256/l",))
    assert archives.list_images(file) == [expected]


def test_file_that_is_not_an_image_archive_is_rejected(tmp_path: Path) -> None:
    text = tmp_path / "a.txt"
    text.write_text("hello")
    for file in (text, tar_of(tmp_path / "b.tar", {"c": 1})):
        with pytest.raises(UsageError, match="not a container image archive"):
            archives.list_images(file)


@pytest.mark.parametrize(
    ("name", "full"),
    [
        ("app:1", "docker.io/library/app:1"),
        ("my/app:1", "docker.io/my/app:1"),
        ("localhost/app:1", "localhost/app:1"),
        ("r.example/app:1", "r.example/app:1"),
        ("host:5000/app:1", "host:5000/app:1"),
    ],
)
def test_full_name_qualifies_image_names_like_containerd(name: str, full: str) -> None:
    assert full_name(name) == full


def test_image_archive_index_may_list_platforms_that_are_absent(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Docker 29 saves only the pulled platform, under an index that lists all of them."""
    monkeypatch.setattr(archives, "architecture", lambda: "amd64")
    rows = [
        {"digest": "sha256:gone", "platform": {"os": "linux", "architecture": "386"}},
        {"digest": "sha256:m", "platform": {"os": "linux", "architecture": "amd64"}},
    ]
    name = {"io.containerd.image.name": "x.y/app:1"}
    files = {
        "index.json": {
            "manifests": [{"digest": "sha256:i", "annotations": name}, {"digest": "sha256:gone"}]
        },
        "blobs/sha256/i": {"manifests": rows},
        "blobs/sha256/m": {"config": {"digest": f"sha256:{ID}"}},
    }
    assert archives.named_images(tar_of(tmp_path / "a.tar", files), "a.tar")[0].names == (
        "x.y/app:1",
    )
    del files["blobs/sha256/m"]
    with pytest.raises(UsageError, match=r"b\.tar has no image for amd64"):
        archives.named_images(tar_of(tmp_path / "b.tar", files), "b.tar")


def test_image_archive_with_unnamed_image_is_rejected(tmp_path: Path) -> None:
    """`docker save ID` writes such archives, and no pod could refer to the image."""
    manifest = [{"Config": f"{ID}.json", "RepoTags": None, "Layers": []}]
    file = tar_of(tmp_path / "a.tar", {"manifest.json": manifest})
    with pytest.raises(UsageError, match=f"has no name: sha256:{ID}") as caught:
        archives.named_images(file, "a.tar")
    assert "docker save -o FILE NAME:TAG" in caught.value.next_step


@pytest.mark.parametrize("pack", [bytes, gzip.compress, bz2.compress, lzma.compress])
def test_compressed_image_archive_is_detected_by_content(
    pack: Callable[[bytes], bytes], tmp_path: Path
) -> None:
    data = tar_of(tmp_path / "a.tar", {"manifest.json": []}).read_bytes()
    (tmp_path / "b.tar").write_bytes(pack(data))
    with archives.decompressed(tmp_path / "b.tar") as plain:
        assert plain.read_bytes() == data
    assert (pack is bytes) == plain.exists()


def test_truncated_or_corrupt_compressed_image_archive_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "a").write_bytes(gzip.compress(b"a" * 99)[:-9])
    with (
        pytest.raises(UsageError, match="failed to decompress"),
        archives.decompressed(tmp_path / "a"),
    ):
        pass
    damaged = bytearray(gzip.compress(bytes(range(256)) * 99))
    damaged[20:60] = bytes(40)
    (tmp_path / "c").write_bytes(damaged)
    with (
        pytest.raises(UsageError, match="failed to decompress"),
        archives.decompressed(tmp_path / "c"),
    ):
        pass
    (tmp_path / "b").write_bytes(b"\x28\xb5\x2f\xfd and more")
    with (
        pytest.raises(UsageError, match="failed to decompress"),
        archives.decompressed(tmp_path / "b"),
    ):
        pass
