"""Tests that the definitions of parts and images are consistent and match the pinned modules."""

from __future__ import annotations

import re

import pytest

from labtool import paths
from labtool.model.spec.versions import DEFAULT, PINS, RELEASES, Versions
from labtool.provision.artifacts.addons import addon_parts
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import (
    KUBE,
    ArtifactPart,
    etcd_part,
    node_files,
    parts,
)
from labtool.provision.artifacts.cni import cni_parts
from labtool.provision.artifacts.container_images.images import images
from labtool.provision.artifacts.node.debian import PACKAGES
from tests.helpers.pinned import patch_of

PARTS = parts(RELEASES[DEFAULT])
# The parts that are built on demand.
ON_DEMAND = (*addon_parts.all_parts(), *cni_parts.all_parts(), etcd_part(PINS["etcd"]["v3.5"]))
# The parts of every release, and those built on demand.
ALL_PARTS = [
    pytest.param(part, release.kubernetes, id=f"{part.name}-{part.version}")
    for release in RELEASES.values()
    for part in parts(release)
] + [pytest.param(part, "", id=part.name) for part in ON_DEMAND]


@pytest.mark.parametrize(("part", "kubernetes"), ALL_PARTS)
def test_go_mod_pins_the_declared_component_version(part: ArtifactPart, kubernetes: str) -> None:
    text = (part.path / "go.mod").read_text(encoding="utf-8")
    pinned = re.search(rf"^(?:require |\t){re.escape(part.module)} (\S+)$", text, re.MULTILINE)
    assert pinned, part.module
    assert pinned.group(1) == (kubernetes if part.module == KUBE else part.version)


@pytest.mark.parametrize(("part", "kubernetes"), ALL_PARTS)
def test_tools_go_file_imports_every_built_package(part: ArtifactPart, kubernetes: str) -> None:
    """`go mod tidy` keeps a package's checksums only if tools.go names the package."""
    del kubernetes
    directory = part.path
    assert (directory / "go.sum").stat().st_size > 0
    if part.compiler == "go" and not (directory / "main.go").exists():
        imports = (directory / "tools.go").read_text(encoding="utf-8")
        for binary in part.binaries:
            assert f'"{binary.package}"' in imports


def test_kubernetes_releases_share_cached_builds_of_identical_components() -> None:
    old, new = (
        {p.name: builder.entry(p).path.name for p in parts(RELEASES[r])}
        for r in (patch_of("1.36"), patch_of("1.37"))
    )
    same = {name for name in old if old[name] == new[name]}
    assert same == {
        *("flannel", "flannel-cni-plugin", "kube-network-policies"),
        *("containerd", "runc", "crictl", "cni-plugins"),
    }
    before = {p.name: builder.entry(p).path.name for p in parts(RELEASES[patch_of("1.35")])}
    assert before["etcd"] == old["etcd"]


def test_every_go_module_directory_is_used_by_a_component_build() -> None:
    """This catches leftovers of a dropped release."""
    roots = (paths.asset("pins"), paths.ADD_ONS)
    present = {module.parent for root in roots for module in root.rglob("go.mod")}
    used = {part.path for release in RELEASES.values() for part in parts(release)}
    used |= {part.path for part in ON_DEMAND}
    assert {directory for directory in present if "stub" not in directory.parts} == used


def test_component_binary_and_image_names_are_unique() -> None:
    binaries = [binary.name for part in PARTS for binary in part.binaries]
    names = [name for image in images(RELEASES[DEFAULT]) for name in image.names]
    node_paths = [file.path for file in node_files(RELEASES[DEFAULT])]
    for values in ([part.name for part in PARTS], binaries, names, node_paths):
        assert len(values) == len(set(values))


def test_built_binaries_match_those_used_on_nodes_and_in_images(versions: Versions) -> None:
    built = {(part.name, binary.name) for part in parts(versions) for binary in part.binaries}
    on_nodes = {(file.part, file.binary) for file in node_files(versions)}
    in_images = {file for image in images(versions) for file in image.files.values()}
    assert on_nodes | in_images == built


def pins(part: ArtifactPart) -> dict[str, str]:
    """Return the version of each Go module that a part is built from."""
    text = (part.path / "go.mod").read_text(encoding="utf-8")
    required = re.findall(r"^(?:require)?\s+(\S+) (v\S+)", text, re.MULTILINE)
    return {**dict(required), **dict(re.findall(r"=> (\S+) (v\S+)", text))}


@pytest.mark.parametrize(
    "name",
    [
        "coredns",
        "kube-network-policies",
        "local-path-provisioner",
        "helm",
        "cloud-controller-manager",
    ],
)
def test_go_components_pin_same_dependency_versions_as_kubernetes(name: str) -> None:
    """Go reuses a compiled package only if all of its imports have the same versions."""
    by_name = {part.name: part for part in (*PARTS, *ON_DEMAND)}
    ours, kubernetes = pins(by_name[name]), pins(by_name["kubernetes"])
    below_client_go = [
        module
        for module in ours.keys() & kubernetes.keys()
        if module.startswith(("k8s.io/", "sigs.k8s.io/", "golang.org/x/", "google.golang.org/"))
    ]
    assert "k8s.io/client-go" in below_client_go
    assert {m: ours[m] for m in below_client_go} == {m: kubernetes[m] for m in below_client_go}


def test_built_images_have_upstream_names(versions: Versions) -> None:
    """Manifests from any tutorial must work unchanged."""
    names = {name for image in images(versions) for name in image.names}
    kubernetes = versions.kubernetes
    assert {
        f"registry.k8s.io/kube-apiserver:{kubernetes}",
        f"registry.k8s.io/kube-controller-manager:{kubernetes}",
        f"registry.k8s.io/kube-scheduler:{kubernetes}",
        f"registry.k8s.io/kube-proxy:{kubernetes}",
        f"registry.k8s.io/etcd:{versions.etcd_kubeadm_tag}",
        f"registry.k8s.io/coredns/coredns:{versions.coredns}",
        f"registry.k8s.io/pause:{versions.pause}",
    } <= names


def test_kubeadm_etcd_image_tag_is_an_alias_of_the_newer_patch(versions: Versions) -> None:
    tag = f"registry.k8s.io/etcd:{versions.etcd_kubeadm_tag}"
    (image,) = [image for image in images(versions) if tag in image.names]
    assert image.names[0] == f"registry.k8s.io/etcd:{versions.etcd.removeprefix('v')}-0"


def test_image_layers_use_only_node_or_essential_packages(versions: Versions) -> None:
    """Any other package would be in the root file system only by chance."""
    essential = {"bash", "coreutils", "dash", "libc-bin", "grep", "sed", "mawk", "tar"}
    essential |= {"gzip", "findutils", "util-linux"}
    for image in images(versions):
        for layer in image.layers:
            assert set(layer.packages) <= set(PACKAGES) | essential


@pytest.mark.parametrize(
    ("package", "name"),
    [
        ("k8s.io/kubernetes/cmd/kubelet", "kubelet"),
        ("go.etcd.io/etcd/server/v3", "server"),
        ("github.com/vmware/vcenter", "vcenter"),
    ],
)
def test_go_binary_name_ignores_module_major_version_suffix(package: str, name: str) -> None:
    part = ArtifactPart("x", "v1", "x", "x", (), 1)
    binary = type(PARTS[0].binaries[0])("asked", package)
    assert part.binaries == ()
    assert binary.built_as == name
