"""Defines where upstream publishes each part, and reads the recorded digests.

A part is a group of binaries that are built from one pinned source, such as etcd and etcdctl.

The addresses come from upstream's release scripts at the pinned versions. `digests.tsv` lists each
digest with its origin, and `labtool artifacts check-releases` verifies them all.
"""

from __future__ import annotations

import csv
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from labtool import paths
from labtool.provision.artifacts.addons import addon_parts
from labtool.provision.artifacts.binaries.parts import ArtifactPart
from labtool.provision.artifacts.container_images.archives import architecture

TABLE = Path(__file__).with_name("digests.tsv")
ARCHITECTURES = ("amd64", "arm64")
# Without a recorded digest, upstream's checksum files verify these parts.
WITH_CHECKSUM_FILES = ("kubernetes", "cri-o", "etcd")
_IN_IMAGES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy")


@dataclass(frozen=True, slots=True)
class Source:
    """A released file or image, and the binaries in it.

    Args:
        address: a file's URL without `https://`, or an image's fully qualified name.
        programs: each binary's path inside it, by name. The path is empty if the file is the
            binary.
        sums: the address of upstream's checksum file, or of the file itself if there is none. Empty
            for images.
        sha256: the digest that the download must have, once it is known.
    """

    address: str
    programs: Mapping[str, str] = field(default_factory=dict, hash=False)
    sums: str = ""
    sha256: str = ""

    @property
    def is_image(self) -> bool:
        """Whether this is a container image rather than a file."""
        return not self.sums

    @property
    def host(self) -> str:
        """The host that serves it."""
        return self.address.partition("/")[0]


def _file(address: str, binaries: Mapping[str, str], sums: str = ".sha256") -> Source:
    """Return a file source. `sums` is as in `_ReleaseFile`."""
    if not sums:
        return Source(address, binaries, sums=address)
    if sums.startswith("."):
        return Source(address, binaries, sums=address + sums)
    directory, _, _ = address.rpartition("/")
    return Source(address, binaries, sums=f"{directory}/{sums}")


def _kubernetes(version: str, arch: str) -> list[tuple[Source, ...]]:
    """Return the download options. Control-plane images are a quarter of the binaries' size."""
    files = {
        name: _file(f"dl.k8s.io/release/{version}/bin/linux/{arch}/{name}", {name: ""})
        for name in (*_IN_IMAGES, "kubelet", "kubectl", "kubeadm")
    }
    images = {
        name: Source(f"registry.k8s.io/{name}:{version}", {name: f"usr/local/bin/{name}"})
        for name in _IN_IMAGES
    }
    images_where_possible = files | images
    return [tuple(images_where_possible.values()), tuple(files.values())]


@dataclass(frozen=True, slots=True)
class _ReleaseFile:
    """Where a project publishes a file. `_file_source` fills in the placeholders.

    Attributes:
        project: a GitHub project such as `etcd-io/etcd`, or a directory on another host.
        directory: the binaries' directory in the archive. The default is its root.
        sums: the checksum file, as a suffix of `name` or as a file beside it. Empty if none exists.
        is_archive: false if the file is the binary itself.
    """

    project: str
    name: str
    directory: str = ""
    sums: str = ".sha256"
    is_archive: bool = True


_PLUGINS = _ReleaseFile("containernetworking/plugins", "cni-plugins-linux-{arch}-{version}.tgz")
_FILES = {
    "etcd": _ReleaseFile(
        "etcd-io/etcd",
        "etcd-{version}-linux-{arch}.tar.gz",
        directory="etcd-{version}-linux-{arch}/",
        sums="SHA256SUMS",
    ),
    # The archive that is not static needs a newer libc than nodes may have.
    "containerd": _ReleaseFile(
        "containerd/containerd",
        "containerd-static-{number}-linux-{arch}.tar.gz",
        directory="bin/",
        sums=".sha256sum",
    ),
    "cri-o": _ReleaseFile(
        "storage.googleapis.com/cri-o/artifacts",
        "cri-o.{arch}.{version}.tar.gz",
        directory="cri-o/bin/",
        sums=".sha256sum",
    ),
    "runc": _ReleaseFile(
        "opencontainers/runc", "runc.{arch}", sums="runc.sha256sum", is_archive=False
    ),
    "crictl": _ReleaseFile("kubernetes-sigs/cri-tools", "crictl-{version}-linux-{arch}.tar.gz"),
    "cni-plugins": _PLUGINS,
    "flannel-cni-plugin": _PLUGINS,
    "coredns": _ReleaseFile("coredns/coredns", "coredns_{number}_linux_{arch}.tgz"),
    **{
        part: _ReleaseFile(project, name, directory or "", sums, is_archive=directory is not None)
        for part, (project, name, directory, sums) in addon_parts.RELEASED_FILES.items()
    },
}
# Each entry has the image and the binaries' directory in it. Most of these parts are published only
# as images.
_IMAGES = {
    "etcd": ("quay.io/coreos/etcd", "usr/local/bin/"),
    "pause": ("registry.k8s.io/pause", ""),
    "agnhost": ("registry.k8s.io/e2e-test-images/agnhost", ""),
    "flannel": ("ghcr.io/flannel-io/flannel", "opt/bin/"),
    "kube-network-policies": ("registry.k8s.io/networking/kube-network-policies", "bin/"),
    **addon_parts.RELEASED_IMAGES,
}


def download_options(part: ArtifactPart, arch: str) -> list[tuple[Source, ...]]:
    """Return the alternative sets of sources that provide a part's binaries, fastest first."""
    if part.name == "kubernetes":
        return _kubernetes(part.version, arch)
    options: list[tuple[Source, ...]] = []
    if part.name in _FILES:
        options.append((_file_source(part, arch),))
    if part.name in _IMAGES:
        options.append((_image_source(part),))
    return options


def _file_source(part: ArtifactPart, arch: str) -> Source:
    file = _FILES[part.name]
    placeholders = {
        "version": part.version,
        "number": part.version.removeprefix("v"),
        "arch": arch,
        "machine": arch.replace("amd64", "x86_64"),
    }
    if "." in file.project:  # it starts with a host name
        location = file.project
    else:
        location = f"github.com/{file.project}/releases/download/{part.version}"
    if file.is_archive:
        binaries = _paths_in(file.directory.format(**placeholders), part)
    else:
        binaries = {binary.name: "" for binary in part.binaries}
    address = f"{location}/{file.name.format(**placeholders)}"
    return _file(address, binaries, file.sums.format(**placeholders))


def _image_source(part: ArtifactPart) -> Source:
    image, directory = _IMAGES[part.name]
    # Docker's official images have no "v" in their tags.
    tag = part.version.removeprefix("v") if "/library/" in image else part.version
    return Source(f"{image}:{tag}", _paths_in(directory, part))


def _paths_in(directory: str, part: ArtifactPart) -> dict[str, str]:
    return {binary.name: f"{directory}{binary.name}" for binary in part.binaries}


def digests() -> dict[str, str]:
    """Return the recorded SHA-256 digest of each address. Local records take precedence."""
    return _shipped() | _read(local_table())


def tables() -> list[Path]:
    """Return the digest tables that labtool ships: its own, and those of the add-ons."""
    return [TABLE, *sorted(paths.ADD_ONS.glob(f"*/{TABLE.name}"))]


def _shipped() -> dict[str, str]:
    return {address: digest for table in tables() for address, digest in _read(table).items()}


def _read(table: Path) -> dict[str, str]:
    if not table.exists():
        return {}
    with table.open(encoding="utf-8", newline="") as file:
        return {row["address"]: row["sha256"] for row in csv.DictReader(file, delimiter="\t")}


def local_table() -> Path:
    """Return the file of digests that `labtool artifacts digests --add` recorded on this host."""
    return paths.state_dir() / "digests.tsv"


def add(rows: Iterable[str]) -> None:
    """Add rows to the local digest table. The table that labtool ships is not modified."""
    new = {row.partition("\t")[0]: row for row in rows}
    table = local_table()
    existing = table.read_text(encoding="utf-8").splitlines()[1:] if table.exists() else []
    kept = [row for row in existing if row.partition("\t")[0] not in new]
    lines = ["address\tsha256\tsource", *kept, *new.values()]
    paths.private_dir(table.parent)
    paths.write_private(table, ("\n".join(lines) + "\n").encode())


def released(part: ArtifactPart) -> tuple[Source, ...]:
    """Return the sources to download for a part, or nothing if their digests are not recorded."""
    return _first_known(part, part.checksums) or _first_known(part, digests())


def is_shipped(part: ArtifactPart) -> bool:
    """Return whether labtool ships the digests of a part."""
    return bool(_first_known(part, _shipped()))


def _first_known(part: ArtifactPart, known: Mapping[str, str]) -> tuple[Source, ...]:
    """Return the first download option whose digests are all known, with those digests."""
    for option in download_options(part, architecture()):
        if all(source.address in known for source in option):
            return tuple(replace(source, sha256=known[source.address]) for source in option)
    return ()


def missing(part: ArtifactPart) -> list[str]:
    """Return the addresses in a part's last download option that have no recorded digest."""
    options = download_options(part, architecture())
    if not options:
        return []
    known = digests()
    return [source.address for source in options[-1] if source.address not in known]
