"""Every kind of input that `labtool image load` accepts yields the same image."""

import bz2
import gzip
import io
import json
import lzma
import os
import tarfile

import pytest

from labtool.errors import UsageError
from labtool.operations import image_load
from labtool.provision.artifacts.container_images import archives
from labtool.provision.artifacts.container_images.archives import zstd


@pytest.fixture
def layout(tmp_path):
    directory = tmp_path / "oci"
    (directory / "blobs/sha256").mkdir(parents=True)
    (directory / "oci-layout").write_text("{}")
    (directory / "blobs/sha256/aa").write_text('{"config": {"digest": "sha256:bb"}}')
    entry = {"digest": "sha256:aa", "annotations": {"io.containerd.image.name": "my/app:1"}}
    (directory / "index.json").write_text(json.dumps({"manifests": [entry]}))
    return directory


@pytest.fixture
def data(layout):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for path in layout.iterdir():
            tar.add(path, path.name)
    return buffer.getvalue()


def names(source):
    with image_load.archive(str(source)) as file:
        return [name for image in archives.list_images(file) for name in image.names]


def pzstd(data):
    skippable = bytes.fromhex("502a4d18 04000000 00000000")
    return b"".join(skippable + zstd.compress(part) for part in (data[:99], data[99:]))


@pytest.mark.parametrize("pack", [gzip.compress, bz2.compress, lzma.compress, zstd.compress, pzstd])
def test_image_load_reads_compressed_archives_and_rejects_truncated_ones(pack, data, tmp_path):
    file = tmp_path / "image"
    file.write_bytes(pack(data))
    assert names(file) == ["my/app:1"]
    file.write_bytes(pack(data)[:-20])
    with pytest.raises(UsageError, match="failed to decompress"):
        names(file)


def test_image_load_reads_oci_layout_directory(layout):
    assert names(layout) == ["my/app:1"]


def test_image_load_reads_stdin(data, monkeypatch):
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(zstd.compress(data))))
    assert names("-") == ["my/app:1"]


def test_image_load_reads_process_substitution(data):
    reader, writer = os.pipe()
    os.write(writer, gzip.compress(data))
    os.close(writer)
    assert names(f"/dev/fd/{reader}") == ["my/app:1"]
    os.close(reader)


def test_other_files_in_an_oci_layout_do_not_leave_the_computer(layout, tmp_path):
    (tmp_path / "own").mkdir()
    for file in (layout / ".env", layout / "blobs/sha256/notes", tmp_path / "own/key"):
        file.write_text("private")
    (layout / "docs").symlink_to(tmp_path / "own")
    image_load._save(str(layout), packed := io.BytesIO())
    with tarfile.open(fileobj=io.BytesIO(packed.getvalue())) as tar:
        assert sorted(tar.getnames()) == ["blobs/sha256/aa", "index.json", "oci-layout"]
