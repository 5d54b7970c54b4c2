"""Tests the on-demand build of a CNI plugin's images."""

from __future__ import annotations

import io
import tarfile
import threading
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from labtool.console import Console
from labtool.errors import ArtifactError
from labtool.model.plan.cni import NETWORKS
from labtool.model.spec.versions import DEFAULT, RELEASES, Versions
from labtool.provision.artifacts import digests, missing_parts
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import ArtifactPart, Binary
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.cni import cni_images
from labtool.provision.artifacts.cni.cni_parts import Recipe, recipe_for
from labtool.provision.artifacts.container_images import imported_images
from labtool.provision.artifacts.container_images.images import STATIC, Image, Layer
from labtool.provision.artifacts.node.debian import Rootfs

QUIET = Console(quiet=True)
NAME = "quay.io/cilium/cilium:v0"
SMALL = Recipe(
    parts=(
        ArtifactPart(
            "agent", "v0", "cilium", "example/agent", (Binary("agent", "example/agent"),), 1
        ),
        ArtifactPart("sources", "v0", "cilium", "example/agent", (Binary("bpf.tar", "bpf"),), 1),
    ),
    images=(
        Image((NAME,), {"bin/agent": ("agent", "agent")}, (STATIC, Layer("net", ("iptables",)))),
    ),
    packages=("clang",),
    sources={"bpf.tar": "var/lib/bpf"},
)


def _obtain(parts: Collection[ArtifactPart], console: Console) -> None:
    """Cache fake build output for the parts."""
    del console

    def write(directory: Path) -> dict[str, object]:
        (directory / "agent").write_text("an agent")
        with tarfile.open(directory / "bpf.tar", "w") as tar:
            info = tarfile.TarInfo("lib/x.h")
            info.size = 4
            tar.addfile(info, io.BytesIO(b"#x\n\n"))
        return {}

    for part in parts:
        builder.entry(part).create(write)


@pytest.fixture
def mmdebstrap(
    tmp_path: Path, rootfs: Rootfs, cached_mirror: None, monkeypatch: pytest.MonkeyPatch
) -> Callable[[str], None]:
    """Fake a small recipe, its binaries and mmdebstrap, so that no network is needed."""
    del rootfs
    monkeypatch.setattr(cni_images, "recipe_for", lambda *_: SMALL)
    monkeypatch.setattr(missing_parts, "obtain_parts", _obtain)
    directory = tmp_path / "bin"
    directory.mkdir()
    monkeypatch.setenv("PATH", f"{directory}:/usr/bin:/bin")

    def write(script: str) -> None:
        (directory / "mmdebstrap").write_text(f"#!/bin/sh\n{script}\n")
        (directory / "mmdebstrap").chmod(0o755)

    write(f'for a; do case $a in */rootfs.tar) cp {tmp_path}/rootfs.tar "$a";; esac; done')
    return write


@pytest.mark.usefixtures("mmdebstrap")
def test_cni_images_are_built_once_and_only_for_labs_with_that_cni(versions: Versions) -> None:
    """The image has the binary, packages and sources, and no intermediate files remain."""
    cni_images.ensure(versions, "cilium", QUIET)
    (image,) = imported_images.for_lab("cilium")
    assert (image.names, image.read("agent"), image.read("x.h")) == (
        (NAME,),
        b"an agent",
        b"#x\n\n",
    )
    assert image.read("iptables-nft") == b"#!program"
    assert imported_images.for_lab("flannel") == ()
    # An older labtool would add an entry named image-* to every lab.
    assert not list(store.parts_dir().glob("image-*"))
    assert not list(store.parts_dir().glob("packages-*"))
    before = image.path.stat().st_mtime_ns
    cni_images.ensure(versions, "cilium", QUIET)
    assert image.path.stat().st_mtime_ns == before


@pytest.mark.usefixtures("mmdebstrap")
def test_concurrent_processes_build_cni_images_once(
    versions: Versions, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    both = threading.Barrier(2)

    def obtain(parts: Collection[ArtifactPart], console: Console) -> None:
        if both.wait() == 0:
            _obtain(parts, console)
        both.wait()

    monkeypatch.setattr(missing_parts, "obtain_parts", obtain)
    with ThreadPoolExecutor() as pool:
        for done in [pool.submit(cni_images.ensure, versions, "cilium", Console()) for _ in "12"]:
            done.result()
    assert cni_images.cached_names(versions, "cilium") == {NAME}
    assert capsys.readouterr().err.count("Build the cilium images") == 1


@pytest.mark.usefixtures("mmdebstrap")
def test_cni_images_are_rebuilt_if_inputs_change(
    versions: Versions, monkeypatch: pytest.MonkeyPatch
) -> None:
    cni_images.ensure(versions, "cilium", QUIET)
    more = replace(SMALL, packages=("clang", "more"))
    monkeypatch.setattr(cni_images, "recipe_for", lambda *_: more)
    assert cni_images.cached_names(versions, "cilium") == set()
    cni_images.ensure(versions, "cilium", QUIET)
    assert cni_images.cached_names(versions, "cilium") == {NAME}


def test_cni_package_failure_names_packages_and_apt_error(
    versions: Versions, mmdebstrap: Callable[[str], None]
) -> None:
    mmdebstrap("echo E: Unable to locate package clang; exit 1")
    with pytest.raises(ArtifactError, match="that cilium requires: clang,") as caught:
        cni_images.ensure(versions, "cilium", QUIET)
    assert "Unable to locate package clang" in caught.value.cause
    assert imported_images.list_all() == ()


def test_cilium_version_does_not_affect_node_image_of_other_labs(versions: Versions) -> None:
    other = replace(versions, cilium="v99")
    assert digests.node_digest(other, "flannel") == digests.node_digest(versions, "flannel")
    assert digests.node_digest(other, "cilium") != digests.node_digest(versions, "cilium")


def test_built_cni_images_have_upstream_names() -> None:
    """With the same names, nodes can pull the images instead."""
    for name in NETWORKS:
        for release in RELEASES.values():
            if recipe := recipe_for(release, name):
                wanted = NETWORKS[name].released_images(release)
                assert {n for image in recipe.images for n in image.names} == set(wanted.values())
    assert recipe_for(RELEASES[DEFAULT], "cilium")
