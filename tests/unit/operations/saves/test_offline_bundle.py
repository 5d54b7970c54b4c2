"""Tests creating offline bundles and loading them on another host."""

from __future__ import annotations

import gzip
import io
import json
import os
import subprocess
import tarfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from labtool import paths
from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.spec.versions import DEFAULT, RELEASES
from labtool.operations.saves import catalog, offline_bundle
from labtool.operations.saves.catalog import Save
from labtool.provision import artifacts
from labtool.provision.artifacts import digests, missing_parts
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import ArtifactPart, cri_o_part, parts
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.container_images import engine_images as engines
from labtool.provision.artifacts.digests import rootfs_entry
from labtool.provision.artifacts.node import base_image
from labtool.provision.artifacts.releases import xterm
from labtool.provision.host import engine

VERSIONS = RELEASES[DEFAULT]
TAG = "labtool/node:bundle-test"


def write_fake_binaries(part: ArtifactPart, directory: Path) -> dict[str, object]:
    """Write a fake for each of a part's binaries, containing just its name."""
    for binary in part.binaries:
        (directory / binary.name).write_text(binary.name, encoding="utf-8")
        (directory / binary.name).chmod(0o755)
    return {}


@pytest.fixture
def bundle(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A bundle of fake binaries and images. LABTOOL_HOME then points to an empty directory."""
    images = tmp_path / "engine"
    images.mkdir()
    (images / "there").write_bytes(b"an image")
    monkeypatch.setattr(offline_bundle.artifacts, "ensure_node_image", lambda *_: TAG)
    monkeypatch.setattr(engine, "ping", lambda *_, **__: (engine.PingResult.READY, ""))
    monkeypatch.setattr(engine, "has_image", lambda _: (images / "there").exists())
    monkeypatch.setattr(
        engines,
        "export_image",
        lambda _, target: target.write_bytes((images / "there").read_bytes()),
    )
    monkeypatch.setattr(engines, "load_image", lambda source: source.rename(images / "there"))
    rootfs_entry().create(lambda directory: {"size": (directory / "rootfs.tar").write_text("")})
    xterm.ENTRY.create(lambda _: {})
    for part in (*parts(VERSIONS), cri_o_part(VERSIONS)):
        builder.entry(part).create(partial(write_fake_binaries, part))
    file = tmp_path / "class.bundle"
    offline_bundle.create(file, VERSIONS, [], Console(quiet=True), replace=False)
    (images / "there").unlink()
    monkeypatch.setenv("LABTOOL_HOME", str(tmp_path / "another machine"))
    return file


def test_loading_bundle_provides_all_binaries_and_images(bundle: Path) -> None:
    """Nothing remains to download or build, and loading it again changes nothing."""
    assert len(missing_parts.missing_parts(VERSIONS)) == len(parts(VERSIONS))
    for _ in range(2):
        offline_bundle.load(bundle, Console(quiet=True))
        assert missing_parts.missing_parts(VERSIONS) == []
        assert rootfs_entry().present
        assert xterm.ENTRY.present
        assert builder.entry(cri_o_part(VERSIONS)).present
        assert engine.has_image(TAG)
    kubectl = missing_parts.binary_path(VERSIONS, "kubernetes", "kubectl")
    assert kubectl.read_text() == "kubectl"
    assert kubectl.stat().st_mode & 0o777 == 0o755
    assert bundle.stat().st_mode & 0o777 == 0o600


def test_the_rootfs_of_an_older_bundle_is_used_until_it_can_be_replaced(
    bundle, monkeypatch, capsys
):
    bundled = digests.current_rootfs()
    monkeypatch.setattr(digests, "PACKAGES", ("a-new-package",))
    offline_bundle.load(bundle, Console(quiet=True))
    monkeypatch.setenv("PATH", "/nowhere")
    monkeypatch.setattr(base_image, "available", str)
    artifacts.update_rootfs(Console())
    assert "earlier labtool release" in " ".join(capsys.readouterr().err.split())
    assert rootfs_entry() == bundled
    digests.current_rootfs().create(lambda _: {})
    assert rootfs_entry() == digests.current_rootfs() != bundled


def test_bundle_includes_saves_and_the_images_they_need(
    bundle: Path, make_save: Callable[..., Save], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A save's original image may no longer exist. Duplicate images are included once."""
    quiet, requested = Console(quiet=True), []
    offline_bundle.load(bundle, quiet)
    save = make_save()

    def images(queried: Save, _: Console) -> dict[str, str]:
        requested.append(queried.name)
        return {"m1": TAG}

    monkeypatch.setattr(offline_bundle.outdated_image, "node_images", images)
    contents = offline_bundle.create(bundle, VERSIONS, [save, save], quiet, replace=True)
    assert (contents.images, requested) == ((TAG,), ["whole", "whole"])
    catalog.remove(save.lab, save.name)
    offline_bundle.load(bundle, quiet)
    assert catalog.find(save.lab, save.name) == save
    other = make_save(content=b"other")
    with pytest.raises(UsageError, match="different save named 'whole'") as caught:
        offline_bundle.load(bundle, quiet)
    assert catalog.find(save.lab, save.name) == other
    assert caught.value.next_step.startswith("labtool saves delete small whole, then")


def test_bundle_load_removes_scratch_directory_of_killed_process(bundle: Path) -> None:
    """It can hold gigabytes and private keys. The directory of a running process is kept."""
    with subprocess.Popen(["true"]) as exited:
        pass
    cache = paths.private_dir(paths.cache_dir())
    abandoned, in_use = cache / f".bundle-{exited.pid}-x", cache / f".archive-{os.getpid()}-x"
    for directory in (abandoned, in_use):
        directory.mkdir()
    assert store.abandoned() == [abandoned]
    offline_bundle.load(bundle, Console(quiet=True))
    assert not abandoned.exists()
    assert in_use.exists()


def repack(bundle: Path, change: dict[str, bytes]) -> None:
    """Repack a bundle with the content of some entries replaced."""
    with tarfile.open(bundle) as tar:
        members = {m.name: file.read() for m in tar if (file := tar.extractfile(m))}
    with tarfile.open(bundle, "w:gz") as tar:
        for name, content in {**members, **change}.items():
            info = tarfile.TarInfo(name)
            info.size = len(content)
            tar.addfile(info, io.BytesIO(content))


def test_corrupt_or_truncated_bundle_is_rejected_without_changes(bundle: Path) -> None:
    original = bundle.read_bytes()
    name = f"parts/{builder.entry(parts(VERSIONS)[0]).path.name}/kubectl"
    repack(bundle, {name: b"kubectI"})
    with pytest.raises(UsageError, match=r"checksum mismatch for .*kubectl"):
        offline_bundle.load(bundle, Console(quiet=True))
    for content in (original[: len(original) // 2], b"no bundle", gzip.compress(b"nor this")):
        bundle.write_bytes(content)
        with pytest.raises(UsageError, match="is not a bundle, or is damaged"):
            offline_bundle.load(bundle, Console(quiet=True))
    assert not store.parts_dir().exists()
    assert not engine.has_image(TAG)


def test_bundle_entry_names_cannot_escape_target_directory(bundle: Path) -> None:
    with tarfile.open(bundle) as tar:
        manifest = json.loads((tar.extractfile("contents.json") or io.BytesIO()).read())
    for name in ("parts/../../.bashrc", "/etc/passwd", "parts/../x", "saves/../../x"):
        manifest["kept"][0]["file"] = name
        repack(bundle, {"contents.json": json.dumps(manifest).encode()})
        with pytest.raises(UsageError, match="invalid entry name"):
            offline_bundle.load(bundle, Console(quiet=True))


def test_bundle_for_another_architecture_is_rejected(
    bundle: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(offline_bundle.platform, "machine", lambda: "riscv64")
    with pytest.raises(UsageError, match="this host is riscv64"):
        offline_bundle.load(bundle, Console(quiet=True))


def test_a_bundle_written_with_zlib_still_loads(bundle):
    """Release 0.1 wrote bundles with tarfile and zlib."""
    repack(bundle, {})
    offline_bundle.load(bundle, Console(quiet=True))
    assert missing_parts.missing_parts(VERSIONS) == []


def test_bundled_image_is_imported_only_if_it_matches_the_daemons_architecture(bundle, monkeypatch):
    monkeypatch.setattr(engine, "architecture", lambda: "riscv64")
    with pytest.raises(UsageError, match="riscv64"):
        offline_bundle.load_image(bundle, TAG, Console(quiet=True))
    monkeypatch.setattr(engine, "architecture", offline_bundle.platform.machine)
    offline_bundle.load_image(bundle, TAG, Console(quiet=True))
    assert engine.has_image(TAG)
    assert not store.parts_dir().exists()
