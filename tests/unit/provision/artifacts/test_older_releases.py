"""Tests the choice of node images and binaries for labs whose release is no longer offered."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from labtool.console import Console
from labtool.errors import ArtifactError
from labtool.model.spec.versions import DEFAULT, RELEASES, Versions, images
from labtool.provision.artifacts import missing_parts, older_releases
from labtool.provision.artifacts.cache import cleanup, store
from tests.helpers.pinned import DEFAULT_MINOR

CURRENT = RELEASES[DEFAULT]
OLDER = replace(CURRENT, kubernetes=f"v{DEFAULT_MINOR}.0", etcd="v3.7.3")
OWN, OTHER = (
    f"labtool/node:v{DEFAULT_MINOR}.0-aaaaaaaaaaaa",
    f"labtool/node:v{DEFAULT_MINOR}.0-000000000000",
)


@pytest.fixture
def choose(monkeypatch: pytest.MonkeyPatch) -> Callable[..., str]:
    """Return a function that chooses a node image, given the tags that Docker has."""

    def choosing(versions: Versions, *tags: str, own: tuple[str, ...] = ()) -> str:
        monkeypatch.setattr(older_releases.engines, "node_tags", lambda: [*tags])
        build = lambda v, *_: f"made of {v.kubernetes}"  # noqa: E731
        monkeypatch.setattr(missing_parts, "ensure_node_image", build)
        return older_releases.node_image(versions, "flannel", own, Console())

    return choosing


def test_new_node_prefers_existing_image_of_lab_release(
    choose: Callable[..., str],
) -> None:
    """The image of the lab's other nodes comes first. An offered release is always built."""
    assert choose(CURRENT, OWN) == f"made of {DEFAULT}"
    assert choose(OLDER, OTHER, OWN, own=(OWN,)) == OWN
    assert choose(OLDER, "labtool/node:v1.36.3-bbbbbbbbbbbb", OTHER, own=(OWN,)) == OTHER


def test_new_node_falls_back_to_latest_patch_with_image_aliases(
    choose: Callable[..., str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert choose(OLDER, "labtool/node:v1.36.3-bbbbbbbbbbbb") == f"made of {DEFAULT}"
    assert f"New nodes use the compatible version {DEFAULT}" in " ".join(
        capsys.readouterr().err.split()
    )
    names = older_releases.image_aliases(OLDER, "flannel", f"labtool/node:{DEFAULT}-cccccccccccc")
    assert set(images(OLDER).values()) <= set(names)
    assert older_releases.image_aliases(OLDER, "flannel", OWN) == ()


def test_unsupported_minor_version_is_rejected_with_upgrade_hint(
    choose: Callable[..., str],
) -> None:
    with pytest.raises(ArtifactError, match=r"v1\.29\.4 .* no longer supported") as caught:
        choose(replace(CURRENT, kubernetes="v1.29.4"), OWN)
    assert "labtool upgrade" in caught.value.next_step


def test_tool_path_uses_binaries_cached_by_older_labtool() -> None:
    """Just after a labtool upgrade, no other binaries are cached."""
    cached = store.parts_dir() / f"kubernetes-v{DEFAULT_MINOR}.0-0123456789ab"
    cached.mkdir(parents=True)
    (cached / "kubectl").touch()
    assert older_releases.tool_path(OLDER, "kubernetes", "kubectl") == cached / "kubectl"
    assert older_releases.tool_path(OLDER, "etcd", "etcdctl") == missing_parts.binary_path(
        CURRENT, "etcd", "etcdctl"
    )


def test_cache_clean_keeps_images_and_tools_of_labs_on_older_releases(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """They cannot be rebuilt, so even `--all` keeps them."""
    kept = store.parts_dir() / f"kubernetes-v{DEFAULT_MINOR}.0-0123456789ab"
    unused = store.parts_dir() / "kubernetes-v1.36.3-0123456789ab"
    for directory in (kept, unused):
        directory.mkdir(parents=True)
        (directory / "kubectl").touch()
    tags = [OWN, "labtool/node:v1.36.3-bbbbbbbbbbbb"]
    monkeypatch.setattr(older_releases.engines, "node_tags", lambda: list(tags))
    needed = {*older_releases.artifacts_in_use([OLDER, CURRENT])}
    assert cleanup.removable(kept=needed) == ([unused], tags[1:])
    assert cleanup.removable(kept=needed, everything=True) == ([unused], tags[1:])
