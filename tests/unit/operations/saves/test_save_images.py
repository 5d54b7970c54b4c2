"""Tests rebuilding a save's node image on a host that does not have it."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from labtool.console import Console
from labtool.model.spec.versions import Versions
from labtool.operations.saves import outdated_image
from labtool.operations.saves.catalog import Save
from labtool.preflight import image_access
from labtool.provision.artifacts.cni import cni_images
from labtool.provision.host import engine


def test_cni_images_are_built_before_the_saves_node_image(
    make_save: Callable[..., Save], monkeypatch: pytest.MonkeyPatch
) -> None:
    """With Cilium, for example, the node image's tag depends on the CNI images being present."""
    built: list[str] = []

    def name(_: Versions, cni: str) -> str:
        return f"labtool/node:{cni}-{len(built)}"

    monkeypatch.setattr(engine, "has_image", lambda _: False)
    monkeypatch.setattr(image_access, "should_build", lambda _: True)
    monkeypatch.setattr(cni_images, "ensure", lambda _, cni, __: built.append(cni))
    monkeypatch.setattr(outdated_image, "node_image_tag", name)
    monkeypatch.setattr(
        outdated_image, "ensure_node_image", lambda versions, _, cni: name(versions, cni)
    )
    save = make_save(images={"m1": "labtool/node:flannel-1"})
    assert outdated_image.node_images(save, Console(quiet=True)) == save.images
    assert built == ["flannel"]
