"""Tests importing, listing and removing the user's images, and which labs receive them."""

from __future__ import annotations

import hashlib
import io
import json
import tarfile
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from labtool import paths
from labtool.cli.commands.artifacts import command
from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.spec.versions import Versions
from labtool.provision import artifacts
from labtool.provision.artifacts import digests, missing_parts
from labtool.provision.artifacts.container_images import archives, engine_images, imported_images
from labtool.provision.artifacts.container_images.archives import architecture
from labtool.provision.artifacts.container_images.oci import OciLayout
from labtool.provision.artifacts.node.debian import Rootfs

CALICO = "quay.io/calico"


def archive(path: Path, images: dict[str, dict[str, str]], arch: str = architecture()) -> Path:
    """Write a `docker save` archive of single-layer images, given their files by image names."""
    rows: list[dict[str, Any]] = []
    with tarfile.open(path, "w") as tar:

        def put(name: str, data: bytes) -> None:
            info = tarfile.TarInfo(name)
            info.size = len(data)
            tar.addfile(info, io.BytesIO(data))

        for number, (name, files) in enumerate(images.items()):
            layer = io.BytesIO()
            with tarfile.open(fileobj=layer, mode="w") as inner:
                for file_name, text in files.items():
                    info = tarfile.TarInfo(file_name)
                    info.size = len(text)
                    inner.addfile(info, io.BytesIO(text.encode()))
            config = {"architecture": arch, "config": {"User": "7", "Env": None}, "id": name}
            raw = json.dumps(config).encode()
            digest = hashlib.sha256(raw).hexdigest()
            put(f"{digest}.json", raw)
            put(f"{number}/layer.tar", layer.getvalue())
            names = name.split() or None
            rows.append(
                {"Config": f"{digest}.json", "RepoTags": names, "Layers": [f"{number}/layer.tar"]}
            )
        put("manifest.json", json.dumps(rows).encode())
    return path


@pytest.fixture
def added(tmp_path: Path) -> list[imported_images.ImportedImage]:
    """Import calicoctl's image and a user's own image."""
    files = {f"{CALICO}/ctl:v1": {"usr/bin/calicoctl": "ctl"}, "my/app:2": {"app": "mine"}}
    return imported_images.add(archive(tmp_path / "a.tar", files), Console(quiet=True))


def test_imported_image_is_usable_after_archive_is_deleted(
    added: list[imported_images.ImportedImage], rootfs: Rootfs, tmp_path: Path
) -> None:
    (tmp_path / "a.tar").unlink()
    assert [image.names for image in added] == [("docker.io/my/app:2",), (f"{CALICO}/ctl:v1",)]
    assert added == list(imported_images.list_all())
    assert added[0].runtime == {"User": "7"}
    assert added[0].read("app") == b"mine"
    assert added[0].read("other") is None
    scratch = tmp_path / "layout"
    scratch.mkdir()
    layout = OciLayout(scratch, rootfs, lambda *_: tmp_path)
    layout.add_imported(added[0].names, added[0].runtime, added[0].layer)
    assert layout.names == {"docker.io/my/app:2"}
    assert added[0].layer.exists()


@pytest.mark.usefixtures("added")
def test_lab_excludes_imported_images_of_other_cni_plugins() -> None:
    own = ("docker.io/my/app:2",)
    assert [image.names for image in imported_images.for_lab("flannel")] == [own]
    assert len(imported_images.for_lab("calico")) == 2
    assert imported_images.cni_tools("calico") == {"usr/local/bin/calicoctl": (b"ctl", 0o755)}
    assert imported_images.cni_tools("flannel") == {}


def test_imported_image_changes_node_image_tag_only_for_labs_that_use_it(
    versions: Versions, tmp_path: Path
) -> None:
    before = {cni: artifacts.node_image_tag(versions, cni) for cni in ("flannel", "calico")}
    assert len(set(before.values())) == 1
    file = archive(tmp_path / "a.tar", {f"{CALICO}/node:v1": {"bird": "bird"}})
    imported_images.add(file, Console(quiet=True))
    assert artifacts.node_image_tag(versions) == before["flannel"]
    assert artifacts.node_image_tag(versions, "calico") != before["calico"]


def test_image_import_replaces_image_of_same_name(
    added: list[imported_images.ImportedImage], tmp_path: Path
) -> None:
    file = archive(tmp_path / "b.tar", {"my/app:2": {"app": "newer"}}, architecture())
    again = imported_images.add(file, Console(quiet=True))
    assert len(imported_images.list_all()) == len(added)
    assert again[0].read("app") == b"newer"


@pytest.mark.parametrize(
    ("images", "arch", "message"),
    [
        ({"": {}}, architecture(), "has no name"),
        ({"my/app:1": {}}, "mips", "is built for mips"),
        ({}, architecture(), "has no image for"),
    ],
)
def test_image_import_rejects_unnamed_wrong_platform_or_missing_images(
    images: dict[str, dict[str, str]], arch: str, message: str, tmp_path: Path
) -> None:
    with pytest.raises(UsageError, match=message) as caught:
        imported_images.add(archive(tmp_path / "a.tar", images, arch), Console(quiet=True))
    assert "docker save" in caught.value.next_step
    assert not imported_images.list_all()


@pytest.mark.parametrize(
    "names",
    [
        f"{CALICO}/cni:v1 {CALICO}/node:v1",
        "my/app:1 quay.io/cilium/cilium:v1 quay.io/cilium/operator-generic:v1",
    ],
)
def test_image_import_rejects_one_image_with_the_names_of_several(names, tmp_path):
    """podman save writes such an archive without --multi-image-archive."""
    file = archive(tmp_path / "a.tar", {"my/other:1": {}, names: {}})
    with pytest.raises(UsageError, match="names of different images") as caught:
        imported_images.add(file, Console(quiet=True))
    assert caught.value.next_step == f"podman save --multi-image-archive -o FILE {names}"
    assert not imported_images.list_all()


def test_image_import_keeps_the_aliases_of_an_image(tmp_path):
    names = (f"{CALICO}/node:v1", f"{CALICO}/node:latest", "mirror.test:5000/calico/node:v1")
    file = archive(tmp_path / "a.tar", {" ".join(names): {}})
    assert [image.names for image in imported_images.add(file, Console(quiet=True))] == [names]


def test_image_import_reports_truncated_archive_as_corrupt(tmp_path: Path) -> None:
    """After a full disk, the manifest may be intact while a layer is truncated or missing."""
    complete = archive(tmp_path / "a.tar", {"my/app:1": {"app": "mine" * 9000}})
    with tarfile.open(complete) as tar:
        members = {m.name: file.read() for m in tar if (file := tar.extractfile(m))}
    layer = members.pop("0/layer.tar")
    for layers in ({}, {"0/layer.tar": layer[:9000]}):
        with tarfile.open(tmp_path / "b.tar", "w") as tar:
            for name, data in {**members, **layers}.items():
                info = tarfile.TarInfo(name)
                info.size = len(data)
                tar.addfile(info, io.BytesIO(data))
        with pytest.raises(UsageError, match=r"b\.tar is corrupt") as caught:
            imported_images.add(tmp_path / "b.tar", Console(quiet=True))
        assert "docker save" in caught.value.next_step
        assert not imported_images.list_all()


def run(*args: str) -> str:
    """Run `labtool artifacts` and return its stdout."""
    result = CliRunner().invoke(command, args, obj=Console(), catch_exceptions=True)
    if result.exception and not isinstance(result.exception, SystemExit):
        raise result.exception
    return result.stdout


def test_imported_images_are_listed_survive_clean_and_are_removed_by_name_or_digest(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(missing_parts.engines, "image_size", lambda _: None)
    monkeypatch.setattr(missing_parts.engines, "node_tags", list)
    images = {"my/app:1": {"a": "a"}, "my/other:1": {"b": "b"}}
    output = run("add", str(archive(tmp_path / "a.tar", images)))
    digests = {line.split()[0]: line.split()[1] for line in output.splitlines()}
    assert set(digests) == {"docker.io/my/app:1", "docker.io/my/other:1"}
    rows = {row["name"]: row for row in json.loads(run("list", "--json"))}
    assert f"sha256:{rows['docker.io/my/app']['digest']}" == digests["docker.io/my/app:1"]
    run("clean", "--all", "--yes")
    assert len(imported_images.list_all()) == 2
    with pytest.raises(UsageError, match="no imported image is named nobody") as caught:
        run("remove", "my/app:1", "nobody")
    assert "docker.io/my/app:1" in caught.value.next_step
    assert len(imported_images.list_all()) == 2
    run("remove", "my/app:1", digests["docker.io/my/other:1"][:15])
    assert not imported_images.list_all()


def test_built_cni_images_are_removed_only_by_clean_all(
    versions: Versions, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A rebuilt image may differ, so the node image that a save needs is kept."""
    file = archive(tmp_path / "a.tar", {"quay.io/cilium/cilium:v1": {"cilium": "built"}})
    imported_images.store_images(
        file, file, archives.list_images(file), Console(quiet=True), "inputs"
    )
    (built,) = imported_images.list_all()
    downloads = paths.cache_dir() / "downloads"
    downloads.mkdir()
    tags = [artifacts.node_image_tag(versions, cni) for cni in ("cilium", "flannel")]
    monkeypatch.setattr(engine_images, "node_tags", lambda: tags)
    assert artifacts.removable(kept=tags) == ([], [])
    assert artifacts.removable(kept=tags, everything=True) == ([downloads, built.path], tags[1:])
    artifacts.clean(Console(quiet=True), kept=tags)
    assert imported_images.list_all() == (built,)


@pytest.mark.parametrize("suite", ["bookworm", "trixie"])
def test_clean_all_keeps_rootfs_of_another_debian_release(
    suite: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Such a root file system comes from a bundle, and this labtool cannot rebuild it."""
    monkeypatch.setattr(engine_images, "node_tags", list)
    cached = digests.current_rootfs()
    cached.create(lambda _: {})
    monkeypatch.setattr(digests, "SUITE", suite)
    removable, _ = artifacts.removable(everything=True)
    assert (cached.path in removable) == (suite == "bookworm")
