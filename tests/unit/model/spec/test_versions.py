"""Tests for resolving Kubernetes releases and their component versions."""

from __future__ import annotations

import re
import runpy
import shutil
from pathlib import Path

import pytest

from labtool.model.spec import versions
from tests.helpers.pinned import DEFAULT_MINOR

DEFAULT = versions.RELEASES[versions.DEFAULT]


@pytest.mark.parametrize(
    "requested", [f"v{DEFAULT_MINOR}", DEFAULT_MINOR, versions.DEFAULT, versions.DEFAULT[1:]]
)
def test_version_lookup_accepts_an_optional_prefix_and_patch(requested: str) -> None:
    assert versions.resolve(requested) == versions.DEFAULT


@pytest.mark.parametrize(
    "requested",
    [
        "",
        "v",
        "v1",
        "1.3",
        "1.33",
        "2.0",
        "1.099",
        "1.1000",
        "1.99.0-rc.0",
        "1.37.03",
        "1.37.1000",
        "latest",
        "1.37.3.1",
    ],
)
def test_version_lookup_returns_none_for_unsupported_versions(requested: str) -> None:
    assert versions.resolve(requested) is None


@pytest.mark.parametrize("version", [f"v{DEFAULT_MINOR}.0", f"v{DEFAULT_MINOR}.99"])
def test_any_kubernetes_patch_uses_the_component_versions_of_its_minor(version: str) -> None:
    assert versions.resolve(version.removeprefix("v")) == version
    assert versions.release(version).as_dict() == {**DEFAULT.as_dict(), "kubernetes": version}


def test_pinned_minors_are_consecutive_and_resolve_to_their_patch() -> None:
    minors = [versions.minor(name) for name in versions.RELEASES]
    assert minors == list(range(minors[0], minors[-1] + 1))
    assert list(versions.PINS["minors"]) == [f"v1.{minor}" for minor in minors]
    assert [versions.resolve(f"1.{minor}") for minor in minors] == list(versions.RELEASES)


def test_adding_a_minor_version_keeps_the_default(tmp_path: Path) -> None:
    added = f"v1.{versions.minor(versions.NEWEST) + 1}"
    own = versions.PINS["minors"][f"v{DEFAULT_MINOR}"] | {"kubernetes": f"{added}.0"}
    table = "".join(f'{name} = "{version}"\n' for name, version in own.items())
    data = f'{versions.DATA.read_text("utf-8")}\n[minors."{added}"]\n{table}'
    (tmp_path / versions.DATA.name).write_text(data, encoding="utf-8")
    module = runpy.run_path(shutil.copy(versions.__file__, tmp_path))
    assert (module["NEWEST"], module["DEFAULT"]) == (f"{added}.0", versions.DEFAULT)


def test_every_release_has_a_valid_version_for_each_component() -> None:
    assert versions.DEFAULT in versions.RELEASES
    for name, release in versions.RELEASES.items():
        assert release.kubernetes == name
        for part, version in release.as_dict().items():
            # Before 2.63, agnhost versions had only two parts.
            assert re.fullmatch(r"v?\d+\.\d+(\.\d+)?(-\d+)?", version), part


def test_release_images_use_upstream_names() -> None:
    """Manifests in tutorials refer to these names."""
    images = versions.images(DEFAULT)
    assert images["kube-apiserver"] == f"registry.k8s.io/kube-apiserver:{versions.DEFAULT}"
    assert images["coredns"] == f"registry.k8s.io/coredns/coredns:{DEFAULT.coredns}"
    assert images["etcd"] == f"registry.k8s.io/etcd:{DEFAULT.etcd.removeprefix('v')}-0"
    assert all(image.count(":") == 1 and ":latest" not in image for image in images.values())
    assert len(set(images.values())) == len(images)


def test_etcd_minor_version_matches_kubeadm() -> None:
    for release in versions.RELEASES.values():
        minor = release.etcd.removeprefix("v").rpartition(".")[0]
        assert release.etcd_kubeadm_tag.startswith(f"{minor}.")


@pytest.mark.parametrize(
    ("requested", "release", "accepted"),
    [
        ("v1.37", "v1.37.2", True),
        ("1.37.2", "v1.37.2", True),
        ("v1.37.2", "v1.37.3", True),
        ("v1.37.3", "v1.37.2", False),
        ("v1.36", "v1.37.2", False),
        ("v1.37", "v1.37.9", True),
        ("v1.37.9", "v1.37.3", False),
    ],
)
def test_existing_kubernetes_release_satisfies_only_matching_version_requests(
    requested: str, release: str, *, accepted: bool
) -> None:
    """A later patch or another minor version needs an upgrade."""
    assert versions.satisfies(requested, release) is accepted
