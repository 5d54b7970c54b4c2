"""Tests that cache keys and the node image tag change exactly when their inputs do."""

from __future__ import annotations

import dataclasses
import re
import shutil
import time
import timeit
from pathlib import Path

import pytest

from labtool import paths
from labtool.model.spec.versions import Versions
from labtool.provision.artifacts import digests, node_image_tag
from labtool.provision.artifacts.binaries.parts import parts
from tests.helpers.pinned import DEFAULT_MINOR, PREVIOUS_MINOR


@pytest.fixture
def copied_assets(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Use a writable copy of the pinned modules and templates."""
    for name in ("pins", "templates"):
        shutil.copytree(paths.asset(name), tmp_path / "assets" / name)
    monkeypatch.setattr(digests.paths, "asset", lambda name: tmp_path / "assets" / name)
    return tmp_path / "assets"


def test_node_image_tag_has_release_and_digest(versions: Versions) -> None:
    assert re.fullmatch(
        rf"labtool/node:{versions.kubernetes}-[0-9a-f]{{12}}", node_image_tag(versions)
    )


def test_node_image_tag_ignores_file_modes(versions: Versions, copied_assets: Path) -> None:
    """A wheel loses file modes, but must produce the same tag as a clone."""
    before = node_image_tag(versions)
    for path in copied_assets.rglob("*"):
        if path.is_file():
            path.chmod(0o600)
    assert node_image_tag(versions) == before


@pytest.mark.parametrize(
    "name",
    [
        f"pins/kubernetes/v{DEFAULT_MINOR}/go.sum",
        "pins/flannel/stub/vpc/v20170312/vpc.go",
        "pins/runc/tools.go",
        "templates/node_image/etc/crictl.yaml",
        "templates/node_image/usr/local/sbin/labtool-entrypoint",
    ],
)
def test_editing_a_build_input_changes_node_image_tag(
    versions: Versions, copied_assets: Path, name: str
) -> None:
    before = node_image_tag(versions)
    with (copied_assets / name).open("a") as file:
        file.write("\n")
    assert node_image_tag(versions) != before


def test_node_image_tag_ignores_modules_of_other_releases(
    versions: Versions, copied_assets: Path
) -> None:
    before = node_image_tag(versions)
    with (copied_assets / "pins" / "kubernetes" / f"v{PREVIOUS_MINOR}" / "go.sum").open(
        "a"
    ) as file:
        file.write("\n")
    assert node_image_tag(versions) == before


def test_new_template_file_changes_node_image_tag(versions: Versions, copied_assets: Path) -> None:
    before = node_image_tag(versions)
    (copied_assets / "templates" / "node_image" / "etc" / "motd").write_text("hello")
    assert node_image_tag(versions) != before


def test_package_list_and_versions_change_node_image_tag(
    versions: Versions, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = node_image_tag(versions)
    assert node_image_tag(dataclasses.replace(versions, pause="3.99")) != before
    monkeypatch.setattr(digests, "PACKAGES", (*digests.PACKAGES, "htop"))
    assert node_image_tag(versions) != before


def test_changing_one_component_keeps_cache_keys_of_the_others(
    versions: Versions, copied_assets: Path
) -> None:
    before = {part.name: digests.part_digest(part) for part in parts(versions)}
    with (copied_assets / "pins" / "coredns" / versions.coredns / "go.sum").open("a") as file:
        file.write("\n")
    changed = {p.name for p in parts(versions) if digests.part_digest(p) != before[p.name]}
    assert changed == {"coredns"}


def test_binary_cache_key_ignores_build_time_estimate(versions: Versions) -> None:
    part = parts(versions)[0]
    other = dataclasses.replace(part, seconds=part.seconds + 60)
    assert digests.part_digest(other) == digests.part_digest(part)


def test_node_image_tag_is_computed_quickly(versions: Versions) -> None:
    """Every `create` computes the tag."""
    # timeit turns off garbage collection, which can take 0.3 s in a pytest process.
    assert timeit.timeit(lambda: node_image_tag(versions), timer=time.process_time, number=1) < 0.1
