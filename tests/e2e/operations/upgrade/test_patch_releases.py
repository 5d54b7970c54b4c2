"""Tests a lab on unpinned Kubernetes patches, with conda-forge's binaries on a loopback mirror."""

from __future__ import annotations

import shutil
import struct
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from labtool.model.spec.versions import release, resolve
from labtool.provision.artifacts import binary_path, rootfs_entry
from labtool.provision.artifacts.binaries.parts import kubernetes_part, parts
from labtool.provision.artifacts.missing_parts import missing_parts
from tests.fakes.loopback import Upstream, digest, record, serving
from tests.helpers.e2e.harness import CommandLine, Labs, docker_cli, execute

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.upgrade,
    pytest.mark.feature("unpinned-patch"),
    pytest.mark.heavy,
    pytest.mark.release("temporary build"),
]
OLD, NEW = "v1.34.0", "v1.34.3"
PT_LOAD, PT_DYNAMIC, PT_INTERP, DT_RELA, DT_RELASZ, ET_EXEC = 1, 2, 3, 7, 8, 2


def read_installed(prefix: Path, _part: str, name: str) -> bytes:
    """Return a binary from a conda environment, in the form that upstream publishes."""
    content = (prefix / "bin" / name).read_bytes()
    return make_static(content) if name.startswith("kube-") else content


def make_static(content: bytes) -> bytes:
    """Relocate a position-independent Go binary in advance, so that it needs no dynamic loader.

    The control-plane images have none, because upstream's binaries are static.
    """
    elf = bytearray(content)
    (table,), (count,) = struct.unpack_from("<Q", elf, 32), struct.unpack_from("<H", elf, 56)
    segments, dynamic = [], {}
    for header in range(table, table + 56 * count, 56):
        kind, _, offset, address, _, size = struct.unpack_from("<IIQQQQ", elf, header)
        if kind == PT_LOAD:
            segments.append((address, size, offset))
        elif kind == PT_DYNAMIC:
            dynamic = dict(struct.iter_unpack("<QQ", content[offset : offset + size]))
        elif kind == PT_INTERP:
            struct.pack_into("<I", elf, header, 0)

    def position(address: int) -> int:
        return next(at + address - start for start, n, at in segments if 0 <= address - start < n)

    first = position(dynamic[DT_RELA])
    for address, _, value in struct.iter_unpack("<QQQ", content[first:][: dynamic[DT_RELASZ]]):
        struct.pack_into("<Q", elf, position(address), value)
    struct.pack_into("<H", elf, 16, ET_EXEC)
    return bytes(elf)


@pytest.fixture
def mirror(cli: CommandLine, tmp_path: Path) -> Iterator[Upstream]:
    """Serve both patches. The cached binaries of 1.36 stand in for their other parts."""
    if not shutil.which("micromamba"):
        pytest.skip("micromamba is not installed")
    upstream, donor = Upstream(), release(str(resolve("1.36")))
    if missing_parts(donor):
        cli.run("artifacts", "build", "--kubernetes", donor.kubernetes, timeout=5400)
    for version in (OLD, NEW):
        prefix, number = tmp_path / version, version.removeprefix("v")
        packages = (f"kubernetes-server={number}", f"kubernetes-client={number}")
        execute("micromamba", "create", "-qy", "-p", str(prefix), "-c", "conda-forge", *packages,
                timeout=900)  # fmt: skip
        upstream.publish(kubernetes_part(release(version)), partial(read_installed, prefix), way=-1)
    rows = [
        row
        for part in parts(release(NEW))[1:]
        for row in upstream.publish(part, lambda p, name: binary_path(donor, p, name).read_bytes())
    ]
    record(rows, tmp_path / "home" / "state" / "digests.tsv")
    with serving(upstream):
        yield upstream


def remove_node_images() -> None:
    """Remove the node images of both patches, which contain stand-in binaries."""
    for version in (OLD, NEW):
        listed = docker_cli(
            "images", "--format={{.Repository}}:{{.Tag}}", f"labtool/node:{version}-*"
        )
        for tag in listed.out.split():
            docker_cli("rmi", tag, code=None)


@pytest.fixture
def own_labs(mirror: Upstream, tmp_path: Path, testrun_uid: str) -> Iterator[Labs]:
    """A lab factory whose cache has only the root file system, and that can only download."""
    cache = tmp_path / "cache"
    shutil.copytree(rootfs_entry().path, cache / "parts" / rootfs_entry().path.name)
    cli = CommandLine(tmp_path / "home", cache)
    cli.env |= {"LABTOOL_SOURCE": "release", "LABTOOL_MIRRORS": mirror.mirrors}
    labs = Labs(cli, f"e2e-{testrun_uid[:4]}")
    yield labs
    labs.delete_all()
    remove_node_images()
    shutil.rmtree(cache)


def test_lab_keeps_a_downloaded_patch_through_upgrade_load_and_node_add(
    mirror: Upstream, own_labs: Labs
) -> None:
    cli = own_labs.cli
    lab = own_labs.create("1-node", "patch", "--kubernetes", OLD, timeout=900)

    def assert_runs(version: str) -> None:
        nodes = lab.kubectl("get", "nodes", "-o", "json").data["items"]
        assert {node["status"]["nodeInfo"]["kubeletVersion"] for node in nodes} == {version}
        assert lab.kubectl("get", "--raw", "/version").data["gitVersion"] == version
        checksums = lab.topology["versions"]["checksums"]
        assert checksums == {address: digest(mirror.files[address]) for address in checksums}
        (kubelet,) = (sha256 for a, sha256 in checksums.items() if a.endswith("/kubelet"))
        assert kubelet in lab.on("m1", "sha256sum", "/usr/local/bin/kubelet").out

    assert_runs(OLD)
    assert "0 changed" in lab.create().err
    lab.run("upgrade", "--to", NEW, timeout=900)
    assert_runs(NEW)
    lab.run("save", "patched")

    # Load as on another host, and let only the lab's own checksums verify the download.
    lab.run("delete", "--yes", "--keep-saves")
    remove_node_images()
    for directory in (cli.cache / "parts").glob("kubernetes-*"):
        shutil.rmtree(directory)
    for address in [a for a in mirror.files if a.startswith("dl.k8s.io") and a.endswith(".sha256")]:
        del mirror.files[address]
    cli.run("load", lab.name, "patched", "--yes", timeout=900)
    cli.run("node", "add", lab.name, "worker", timeout=600)
    assert lab.ready_nodes() == {"m1", "w1"}
    assert_runs(NEW)
    rows = {
        row["name"]: row for row in cli.run("artifacts", "list", "--kubernetes", NEW, "--json").data
    }
    assert (rows["kubernetes"]["version"], rows["kubernetes"]["present"]) == (NEW, True)
    assert rows["node-image"]["present"]
    lab.verified()
