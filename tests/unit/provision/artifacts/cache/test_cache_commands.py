"""Tests listing and cleaning the cache, and the `labtool artifacts` commands."""

from __future__ import annotations

import errno
import json
import os
from pathlib import Path
from typing import NoReturn

import pytest
from click.testing import CliRunner

from labtool import cli, paths
from labtool.cli.commands.artifacts import command
from labtool.console import Console
from labtool.errors import ArtifactError, LabtoolError, UsageError
from labtool.model.spec.addon_names import presets
from labtool.model.spec.versions import DEFAULT, DEFAULT_CNI, Versions
from labtool.provision import artifacts
from labtool.provision.artifacts import missing_parts
from labtool.provision.artifacts.addons import addon_images
from labtool.provision.artifacts.addons.addon_parts import all_parts
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import parts
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.cni import cni_images, cni_parts
from labtool.provision.artifacts.digests import rootfs_entry
from tests.helpers.pinned import DEFAULT_MINOR


@pytest.fixture
def engine(monkeypatch: pytest.MonkeyPatch, versions: Versions) -> list[str]:
    """Fake a daemon with three node images: the current one, an old one and one in use."""
    images = [artifacts.node_image_tag(versions), "labtool/node:old", "labtool/node:used"]

    def remove(tag: str) -> bool:
        if tag.endswith("used"):
            return False
        images.remove(tag)
        return True

    monkeypatch.setattr(missing_parts.engines, "image_exists", lambda tag: tag in images)
    monkeypatch.setattr(
        missing_parts.engines, "image_size", lambda tag: 7 if tag in images else None
    )
    monkeypatch.setattr(missing_parts.engines, "node_tags", lambda: list(images))
    monkeypatch.setattr(missing_parts.engines, "remove_image", remove)
    return images


@pytest.fixture
def cache(versions: Versions) -> dict[str, Path]:
    """Cache one current part and one obsolete part."""
    entry = builder.entry(parts(versions)[0])
    entry.create(lambda directory: {"size": (directory / "kubelet").write_text("program")})
    old = store.parts_dir() / "coredns-v1.0.0-0123456789ab"
    old.mkdir()
    return {"used": entry.path, "old": old}


@pytest.fixture
def cached_parts(versions: Versions) -> None:
    """Cache every part of the default release, so that nothing is built."""
    for entry in (*map(builder.entry, parts(versions)), rootfs_entry()):
        entry.create(lambda _: {})


def test_build_is_skipped_if_the_node_image_exists(engine: list[str], versions: Versions) -> None:
    tag = artifacts.ensure_node_image(versions, Console(quiet=True))
    assert tag == engine[0]
    assert not store.parts_dir().exists()


def test_cache_list_reports_all_binaries_rootfs_and_node_image(
    engine: list[str], cache: dict[str, Path], versions: Versions
) -> None:
    rows = {row.name: row for row in artifacts.list_parts(versions)}
    part_names = {part.name for part in (*parts(versions), *all_parts(), *cni_parts.all_parts())}
    assert part_names | {"cri-o", "rootfs", "node-image"} == set(rows)
    assert rows["kubernetes"].present
    assert rows["kubernetes"].path == str(cache["used"])
    assert not rows["etcd"].present
    assert rows["node-image"].size == 7
    assert rows["node-image"].path == engine[0]


def test_cache_clean_removes_obsolete_artifacts_and_keeps_used_ones(
    engine: list[str], cache: dict[str, Path], capsys: pytest.CaptureFixture[str]
) -> None:
    artifacts.clean(Console())
    assert cache["used"].exists()
    assert not cache["old"].exists()
    assert [tag.rpartition(":")[2] for tag in engine[1:]] == ["used"]
    output = capsys.readouterr().err
    assert "labtool/node:used was not removed" in output
    assert "Removed 1 artifacts and 1 node images" in output


def test_interrupted_cache_clean_leaves_no_partial_entry(
    cache: dict[str, Path], engine: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The next build or clean removes the renamed remains."""
    del engine

    def interrupted(path: Path, **_: object) -> NoReturn:
        (path / "kubelet").unlink()
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(store.shutil, "rmtree", interrupted)
        with pytest.raises(KeyboardInterrupt):
            store.discard(cache["used"])
    assert not cache["used"].exists()
    artifacts.clean(Console(quiet=True))
    assert not list(store.parts_dir().glob(".gone-*"))


def test_cache_clean_works_on_full_disk(
    cache: dict[str, Path], engine: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Errors about a full disk suggest `clean`, which then cannot create a directory."""
    del engine

    def full(path: str, *_: object) -> NoReturn:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), path)

    monkeypatch.setattr(os, "mkdir", full)
    artifacts.clean(Console(quiet=True))
    assert not cache["old"].exists()


def test_cache_clean_removes_ownerless_scratch_files_after_a_day(
    cache: dict[str, Path], engine: list[str]
) -> None:
    """Older labtool versions record no PID, so a recent file may still be in use."""
    del cache, engine
    home = paths.cache_dir()
    recent, file, directory = (home / f".{name}" for name in ("image-ab", "image-cd", "bundle-ef"))
    directory.mkdir()
    for path in (recent, file):
        path.write_text("", encoding="utf-8")
    for path in (file, directory):
        os.utime(path, (0, 0))
    assert store.abandoned() == [directory, file]
    artifacts.clean(Console(quiet=True))
    assert recent.exists()
    assert not file.exists()
    assert not directory.exists()


def test_cache_clean_all_removes_current_artifacts_except_images_in_use(
    engine: list[str], cache: dict[str, Path]
) -> None:
    artifacts.clean(Console(quiet=True), everything=True)
    assert not cache["used"].exists()
    assert engine == ["labtool/node:used"]


def test_cached_binary_path_resolves_known_component_and_rejects_unknown(
    versions: Versions,
) -> None:
    path = artifacts.binary_path(versions, "kubernetes", "kubectl")
    assert path.name == "kubectl"
    with pytest.raises(ArtifactError, match="unknown artifact kubctl"):
        artifacts.binary_path(versions, "kubctl", "kubectl")


def run(*args: str) -> str:
    """Run `labtool artifacts` and return its stdout."""
    result = CliRunner().invoke(command, args, obj=Console(), catch_exceptions=True)
    if result.exception and not isinstance(result.exception, SystemExit):
        raise result.exception
    return result.stdout


@pytest.mark.usefixtures("engine", "cache")
def test_cache_list_command_prints_table_or_json() -> None:
    assert "kubernetes" in run("list")
    rows = json.loads(run("list", "--json", "--kubernetes", DEFAULT_MINOR))
    assert {"name", "version", "source", "present", "size", "digest"} <= rows[0].keys()


@pytest.mark.usefixtures("engine", "cache")
def test_cache_clean_command_requires_yes_without_terminal() -> None:
    with pytest.raises(UsageError, match="Remove these") as caught:
        run("clean")
    assert "--yes" in caught.value.next_step
    run("clean", "--yes")


@pytest.mark.usefixtures("cached_parts")
def test_build_command_prepares_requested_cni_and_addons(
    engine: list[str], versions: Versions, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An unknown add-on is rejected before anything is built."""
    prepared: list[str] = []
    monkeypatch.setattr(cni_images, "ensure", lambda _, cni, __: prepared.append(cni))
    monkeypatch.setattr(addon_images, "ensure_all", lambda add_on, _: prepared.append(add_on.name))
    run("build")
    assert prepared == [DEFAULT_CNI]
    engine.append(artifacts.node_image_tag(versions, "cilium"))
    prepared.clear()
    output = run("build", "--cni", "cilium", "--addons", "cka,monitoring")
    assert prepared == ["cilium", *presets()["cka"], "monitoring"]
    assert engine[-1] in output
    prepared.clear()
    with pytest.raises(LabtoolError, match="1 validation error"):
        run("build", "--addon", "unknown")
    assert prepared == []


@pytest.mark.usefixtures("cached_parts")
def test_build_command_explains_how_to_import_images_it_cannot_build(
    engine: list[str],
    versions: Versions,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    """Without those images, `create` would fail offline."""
    engine += [artifacts.node_image_tag(versions, cni) for cni in ("calico", "cilium")]
    assert cli.run(["artifacts", "build", "--cni", "calico"]) == 0
    output = capsys.readouterr().err
    assert "labtool does not build quay.io/calico/" in output
    assert "docker save -o FILE quay.io/calico/" in output
    monkeypatch.setattr(builder.shutil, "which", lambda _: None)
    monkeypatch.setenv("GOPROXY", "off")
    monkeypatch.setenv("LABTOOL_SOURCE", "build")
    assert cli.run(["artifacts", "build", "--cni", "cilium"]) == 1
    output = capsys.readouterr().err
    assert "GOPROXY lists no HTTP proxy" in output
    assert "docker save -o FILE quay.io/cilium/" in output


def test_cache_list_command_rejects_unknown_release_and_lists_available_ones() -> None:
    with pytest.raises(UsageError) as caught:
        run("list", "--kubernetes", "v1.2")
    assert DEFAULT in caught.value.next_step
