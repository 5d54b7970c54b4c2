"""Tests downloading locally built binaries from a mirror on loopback, and exporting an image."""

from __future__ import annotations

import shutil
import socket
import subprocess
import tarfile
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import IO

import httpx2
import pytest

from labtool.console import Console
from labtool.model.spec.versions import DEFAULT, RELEASES
from labtool.provision.artifacts import missing_parts
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import ArtifactPart, parts
from labtool.provision.artifacts.container_images import engine_images as engines
from labtool.provision.artifacts.container_images.archives import architecture
from labtool.provision.artifacts.node.containerd_root import add_bytes
from labtool.provision.artifacts.releases import obtain, sources
from labtool.provision.host import engine
from tests.fakes.loopback import INDEX, MANIFEST, Upstream, record, serving

pytestmark = [pytest.mark.e2e, pytest.mark.images, pytest.mark.feature("downloads")]
VERSIONS = RELEASES[DEFAULT]
TAG = "labtool/bundle-test:1"
_CONFIG = """\
version: 0.1
storage: {{filesystem: {{rootdirectory: {directory}/data}}}}
http: {{addr: "127.0.0.1:{port}"}}
"""


def built_binary(part: str, name: str) -> bytes:
    """Return the contents of a locally built binary."""
    return missing_parts.binary_path(VERSIONS, part, name).read_bytes()


def download(
    part: ArtifactPart, source_index: int, home: Path, monkeypatch: pytest.MonkeyPatch
) -> Path:
    """Download a part into a private LABTOOL_HOME, and return the directory of its binaries."""
    monkeypatch.setenv("LABTOOL_MIRRORS_ONLY", "1")
    monkeypatch.setenv("LABTOOL_HOME", str(home))
    monkeypatch.delenv("LABTOOL_CACHE", raising=False)
    entry = builder.entry(part)
    assert not entry.present
    option = sources.download_options(part, architecture())[source_index]
    wanted = {part: tuple(replace(s, sha256=sources.digests()[s.address]) for s in option)}
    with Console().step("fetch") as step:
        assert obtain.download_parts(wanted, {part: entry}, step) == {}
    return entry.path


@pytest.mark.parametrize("name", ["etcd", "crictl", "runc", "cni-plugins", "pause"])
def test_downloaded_binary_matches_the_published_one(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The parts cover each release format: an archive, a plain file and an image."""
    part = next(part for part in parts(VERSIONS) if part.name == name)
    built = {binary.name: built_binary(name, binary.name) for binary in part.binaries}
    upstream = Upstream()
    record(upstream.publish(part, built_binary), tmp_path / "state" / "digests.tsv")
    with serving(upstream):
        monkeypatch.setenv("LABTOOL_MIRRORS", upstream.mirrors)
        directory = download(part, 0, tmp_path, monkeypatch)
    assert {binary: (directory / binary).read_bytes() for binary in built} == built
    if name in {"etcd", "runc"}:
        output = subprocess.run(
            [directory / name, "--version"], capture_output=True, check=True
        ).stdout
        assert part.version.removeprefix("v").encode() in output


@pytest.fixture
def registry(tmp_path: Path) -> Iterator[str]:
    """Debian's docker-registry on loopback. Its package is unpacked, not installed."""
    binary = shutil.which("docker-registry")
    if not binary:
        argv = ["apt-get", "-qq", "download", "docker-registry"]
        result = subprocess.run(argv, cwd=tmp_path, capture_output=True, check=False)
        if result.returncode:
            pytest.skip(
                f"Debian's docker-registry cannot be downloaded: {result.stderr.decode().strip()}"
            )
        package = next(tmp_path.glob("*.deb"))
        subprocess.run(["dpkg", "-x", package, tmp_path / "package"], check=True)
        binary = str(tmp_path / "package/usr/bin/docker-registry")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    config = tmp_path / "registry.yml"
    config.write_text(_CONFIG.format(directory=tmp_path, port=port), encoding="utf-8")
    with subprocess.Popen([binary, "serve", config], stderr=subprocess.DEVNULL) as child:
        try:
            _wait_for_url(f"http://127.0.0.1:{port}/v2/")
            yield f"http://127.0.0.1:{port}"
        finally:
            child.terminate()


def _wait_for_url(url: str) -> None:
    end = time.monotonic() + 60
    while time.monotonic() < end:
        try:
            httpx2.get(url, trust_env=False).raise_for_status()
        except httpx2.TransportError:
            time.sleep(0.1)
        else:
            return
    pytest.fail(f"{url} did not respond within 60 s")


def push(upstream: Upstream, repository: str, registry: str) -> None:
    """Push the images to a registry: blobs first, then the manifests that refer to them."""
    kinds = {MANIFEST: 1, INDEX: 2}
    blobs = sorted(upstream.blobs.items(), key=lambda item: kinds.get(item[1][1], 0))
    with httpx2.Client(base_url=f"{registry}/v2/{repository}", trust_env=False) as client:
        for digest, (content, kind) in blobs:
            if kind in kinds:
                headers = {"Content-Type": kind}
                response = client.put(f"/manifests/{digest}", content=content, headers=headers)
            else:
                upload_url = client.post("/blobs/uploads/").headers["Location"]
                response = client.put(
                    httpx2.URL(upload_url).copy_add_param("digest", digest), content=content
                )
            response.raise_for_status()


def test_binary_is_downloaded_from_an_image_in_a_real_registry(
    registry: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The repository is under a path prefix, as on a company's mirror."""
    part = next(part for part in parts(VERSIONS) if part.name == "etcd")
    upstream = Upstream()
    record(upstream.publish(part, built_binary, 1), tmp_path / "state" / "digests.tsv")
    push(upstream, "mirrored/coreos/etcd", registry)
    monkeypatch.setenv("LABTOOL_MIRRORS", f"quay.io={registry}/mirrored")
    built = built_binary("etcd", "etcdctl")
    assert (download(part, 1, tmp_path, monkeypatch) / "etcdctl").read_bytes() == built


def test_image_export_and_load_preserve_its_id_and_labels(tmp_path: Path) -> None:
    def write(target: IO[bytes]) -> None:
        with tarfile.open(fileobj=target, mode="w|") as tar:
            add_bytes(tar, "file", b"content")

    client = engines.client()
    engines.import_image(client, TAG, write, ["LABEL labtool.artifact=bundle-test"])
    try:
        before = client.images.get(TAG)
        engines.export_image(TAG, tmp_path / "image.tar")
        client.images.remove(TAG)
        assert not engine.has_image(TAG)
        engines.load_image(tmp_path / "image.tar")
        after = client.images.get(TAG)
        assert (after.id, after.labels) == (before.id, before.labels)
    finally:
        client.images.remove(TAG, force=True)
