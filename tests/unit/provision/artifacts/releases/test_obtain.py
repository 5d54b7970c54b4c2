"""Tests the choice between downloading parts from upstream releases and building them."""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Iterator
from dataclasses import replace

import pytest

from labtool import parallel
from labtool.console import Console
from labtool.errors import ArtifactError, PreflightError, UsageError
from labtool.model.plan.runtimes import CRI_O
from labtool.model.spec import downloads
from labtool.model.spec.lab_spec import LabSpec
from labtool.model.spec.versions import DEFAULT, RELEASES, Versions
from labtool.preflight import host_setup, inspection, software_checks
from labtool.provision.artifacts import missing_parts
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import ArtifactPart, cri_o_part, part_named, parts
from labtool.provision.artifacts.cache import store
from labtool.provision.artifacts.cni import cni_parts
from labtool.provision.artifacts.digests import rootfs_entry
from labtool.provision.artifacts.releases import obtain, reachability, sources
from labtool.provision.host import packages, resources
from labtool.provision.host.engine import EngineFacts, PingResult
from tests.fakes.loopback import Upstream, busy, only_mirror, record, trickles, wrong_content
from tests.helpers.pinned import PREVIOUS

VERSIONS = RELEASES[DEFAULT]


def fake_binary(part: str, name: str) -> bytes:
    """Return the content of a fake binary, which differs for each name."""
    return f"#!/bin/sh\necho {part} {name}\n".encode()


@pytest.fixture
def upstream(monkeypatch: pytest.MonkeyPatch) -> Iterator[Upstream]:
    """Serve the default release as the only download source."""
    rootfs_entry().create(lambda directory: {"size": (directory / "rootfs.tar").write_text("")})
    server = Upstream()
    record([row for part in parts(VERSIONS) for row in server.publish(part, fake_binary)],
           sources.local_table())  # fmt: skip
    with only_mirror(server, monkeypatch):
        yield server


@pytest.fixture
def built(monkeypatch: pytest.MonkeyPatch, fake_go: Callable[[str], None]) -> list[str]:
    """Replace the builder with a stub, and return the names of the parts that it is given."""
    names: list[str] = []

    def build(part: ArtifactPart, *_: object) -> None:
        names.append(part.name)

    fake_go("exit 0")
    monkeypatch.setattr(builder, "build", build)
    return names


def test_all_binaries_are_downloaded_without_a_compiler(
    upstream: Upstream, versions: Versions, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each binary is stored where a build would put it, and the manifest records its origin."""
    monkeypatch.setenv("PATH", "/nowhere")
    missing_parts.build_parts(versions, Console(quiet=True))
    assert missing_parts.missing_parts(versions) == []
    for part in parts(versions):
        entry = builder.entry(part)
        files = {path.name: path for path in entry.path.iterdir() if path.name != store.MANIFEST}
        assert files.keys() == {binary.name for binary in part.binaries}
        for name, path in files.items():
            assert path.read_bytes() == fake_binary(part.name, name)
            assert path.stat().st_mode & 0o777 == 0o755
        assert entry.manifest()["released"]
    assert not obtain.downloads_dir().exists()


def test_cached_binaries_cause_no_download_requests(upstream: Upstream, versions: Versions) -> None:
    missing_parts.build_parts(versions, Console(quiet=True))
    upstream.requests.clear()
    missing_parts.build_parts(versions, Console(quiet=True))
    assert upstream.requests == []


def test_components_without_upstream_binaries_are_built_or_rejected(
    upstream: Upstream, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Cilium is such a case. With `--source release`, it is an error."""
    wanted = cni_parts.all_parts()
    assert wanted
    assert obtain.plan(wanted).built.keys() == {*wanted}
    assert upstream.requests == []
    monkeypatch.setenv("LABTOOL_SOURCE", "release")
    with pytest.raises(ArtifactError) as caught:
        obtain.plan(wanted)
    assert f"{wanted[0].name} {wanted[0].version}: upstream publishes no" in caught.value.cause
    assert "--source auto" in caught.value.next_step


@pytest.mark.parametrize("failure", ["refused", "silent"])
def test_unreachable_upstream_falls_back_to_building_within_seconds(
    versions: Versions,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    built: list[str],
    failure: str,
) -> None:
    rootfs_entry().create(lambda directory: {"size": (directory / "rootfs.tar").write_text("")})
    monkeypatch.setattr(reachability, "DEADLINE_SECONDS", 1.0)
    with socket.create_server(("127.0.0.1", 0)) as server:
        if failure == "refused":
            server.close()
        port = server.getsockname()[1] if failure == "silent" else 1
        hosts = ("registry.k8s.io", "ghcr.io", "quay.io")
        everywhere = [f"http://127.0.0.1:{port}", *(f"{h}=http://127.0.0.1:{port}" for h in hosts)]
        monkeypatch.setenv("LABTOOL_MIRRORS", " ".join(everywhere))
        monkeypatch.setenv("LABTOOL_MIRRORS_ONLY", "1")
        monkeypatch.setenv("LABTOOL_SOURCE", "auto")
        started = time.monotonic()
        missing_parts.build_parts(versions, Console())
    assert time.monotonic() - started < 15
    output = capsys.readouterr().err
    assert "cannot reach the upstream release servers" in output
    assert output.index("run the command again") < output.index("Building 12 artifacts from source")
    assert len(built) == 12


def test_only_the_download_with_a_checksum_mismatch_is_built_from_source(
    upstream: Upstream, versions: Versions, capsys: pytest.CaptureFixture[str], built: list[str]
) -> None:
    upstream.faults["runc.amd64"] = [wrong_content, wrong_content]
    missing_parts.build_parts(versions, Console())
    assert built == ["runc"]
    output = capsys.readouterr().err
    assert f"runc {versions.runc}: failed to download a release artifact" in output
    assert "expected sha256" in output


def test_download_only_mode_reports_a_missing_checksum_file(
    upstream: Upstream, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LABTOOL_SOURCE", "release")
    with pytest.raises(ArtifactError) as caught:
        missing_parts.build_parts(RELEASES[PREVIOUS], Console(quiet=True))
    assert f"release/{PREVIOUS}/bin/linux/" in caught.value.cause
    assert ".sha256 returned 404" in caught.value.cause


def test_download_only_mode_fails_on_missing_file_and_succeeds_on_retry(
    upstream: Upstream, versions: Versions, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LABTOOL_SOURCE", "release")
    missing = next(address for address in upstream.files if "coredns_" in address)
    content = upstream.files.pop(missing)
    with pytest.raises(ArtifactError, match="failed to download") as caught:
        missing_parts.build_parts(versions, Console(quiet=True))
    assert "--source build" in caught.value.next_step
    upstream.files[missing] = content
    missing_parts.build_parts(versions, Console(quiet=True))
    assert missing_parts.missing_parts(versions) == []


def test_failed_download_stops_the_other_downloads(
    upstream: Upstream, versions: Versions, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise, they would keep using connections that nothing closes."""
    monkeypatch.setenv("LABTOOL_SOURCE", "release")
    del upstream.files[next(address for address in upstream.files if "coredns_" in address)]
    upstream.faults["runc.amd64"] = [trickles]
    start, threads = parallel.start, []

    def start_and_keep(*arguments, **options):
        threads.append(start(*arguments, **options))
        return threads[-1]

    monkeypatch.setattr(parallel, "start", start_and_keep)
    with pytest.raises(ArtifactError, match="failed to download"):
        missing_parts.build_parts(versions, Console(quiet=True))
    assert {thread.done() for thread in threads} == {True}


def test_missing_compiler_error_explains_the_failed_download_and_ends_with_a_command(
    upstream: Upstream, versions: Versions, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", "/nowhere")
    monkeypatch.setenv("GOPROXY", f"http://127.0.0.1:{upstream.port}")
    upstream.faults["runc.amd64"] = [busy(404)] * 2
    with pytest.raises(ArtifactError, match="missing: gcc") as caught:
        missing_parts.build_parts(versions, Console(quiet=True))
    assert "run the command again to avoid a source build" in caught.value.cause
    assert caught.value.next_step.endswith("install -y gcc libc6-dev libseccomp-dev pkg-config")


def test_compilers_are_required_behind_a_proxy_that_rejects_every_download(
    upstream: Upstream, versions: Versions, monkeypatch: pytest.MonkeyPatch
) -> None:
    upstream.faults[""] = [busy(403)] * 100
    monkeypatch.setattr(resources, "missing_packages", lambda: ("gcc",))
    with pytest.raises(PreflightError, match=r"(?s)requires gcc.*returned 403 Forbidden"):
        host_setup.ensure_packages(Console(), LabSpec(), install=False, for_binaries=True)


@pytest.mark.parametrize("source", ["auto", "build"])
def test_preflight_lists_alternatives_to_a_build_only_if_a_download_failed(
    versions: Versions, monkeypatch: pytest.MonkeyPatch, source: str
) -> None:
    monkeypatch.setenv("LABTOOL_MIRRORS", "")
    monkeypatch.setenv("LABTOOL_MIRRORS_ONLY", "1")
    monkeypatch.setenv("LABTOOL_SOURCE", source)
    reasons = tuple(filter(None, missing_parts.parts_to_build(versions).values()))
    facts = replace(
        resources.gather(EngineFacts("", PingResult.READY), api_port=0, image_present=True),
        compiles=True, why=reasons, go_version="1.99", missing_packages=("gcc",),
    )  # fmt: skip
    with pytest.raises(PreflightError) as caught:
        inspection.require(software_checks.check_build(facts))
    assert caught.value.next_step == packages.install_command(["gcc"])
    for advice in ("https_proxy", "LABTOOL_MIRRORS", "bundle load", "LABTOOL_SOURCE=build"):
        assert (advice in caught.value.cause) == (source == "auto")


def test_invalid_labtool_source_is_rejected(
    versions: Versions, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LABTOOL_SOURCE", "relase")
    with pytest.raises(UsageError, match="LABTOOL_SOURCE=relase: Input should be 'auto'"):
        obtain.plan(parts(versions))


@pytest.mark.parametrize("source", ["auto", "release", "build"])
def test_cri_o_is_downloaded_and_verified_whatever_the_source(
    upstream, versions, monkeypatch, source
):
    missing_parts.build_parts(versions, Console(quiet=True))
    monkeypatch.setenv("LABTOOL_SOURCE", source)
    part = cri_o_part(versions)
    upstream.publish(part, fake_binary)
    (address,) = (
        name
        for name in upstream.files
        if name.endswith(f"{part.version}.tar.gz") and "cri-o" in name
    )
    bundle, upstream.files[address] = upstream.files[address], b"not the bundle"
    with pytest.raises(ArtifactError):
        missing_parts.build_parts(versions, Console(quiet=True), CRI_O)
    assert not builder.entry(part).present
    upstream.files[address] = bundle
    missing_parts.build_parts(versions, Console(quiet=True), CRI_O)
    assert (builder.entry(part).path / "crio").read_bytes() == fake_binary("cri-o", "crio")


ETCD = part_named(VERSIONS, "etcd")
(ETCD_ARCHIVE,), (ETCD_IMAGE,) = sources.download_options(ETCD, sources.architecture())


@pytest.fixture
def without_quay(upstream, monkeypatch):
    """Record only the digest of etcd's image, as labtool does, and block its registry."""
    record(upstream.publish(ETCD, fake_binary, way=1), sources.local_table())
    upstream.faults[f"etcd/manifests/{ETCD.version}"] = [busy(403)] * 9
    upstream.blobs.clear()
    monkeypatch.setattr(sources, "tables", list)
    return upstream


def obtain_etcd():
    missing_parts.obtain_parts([ETCD], Console(quiet=True), nodes=False)


@pytest.mark.parametrize("source", ["auto", "release"])
@pytest.mark.parametrize("blocked", ["registry", "content"])
def test_etcd_comes_from_github_if_quay_is_blocked(
    without_quay, built, monkeypatch, source, blocked
):
    monkeypatch.setenv("LABTOOL_SOURCE", source)
    if blocked == "content":
        without_quay.faults.clear()
    obtain_etcd()
    assert built == []
    assert list(builder.entry(ETCD).checksums()) == [ETCD_ARCHIVE.address]
    assert (builder.entry(ETCD).path / "etcd").read_bytes() == fake_binary("etcd", "etcd")


def test_etcd_comes_from_quay_if_its_recorded_archive_is_missing(upstream, built):
    sources.add(upstream.publish(ETCD, fake_binary, way=1))
    del upstream.files[ETCD_ARCHIVE.address]
    obtain_etcd()
    assert list(builder.entry(ETCD).checksums()) == [ETCD_IMAGE.address]


@pytest.mark.parametrize("damaged", [ETCD_ARCHIVE.address, ETCD_ARCHIVE.sums], ids=["file", "sums"])
def test_etcd_is_built_if_the_archive_cannot_be_verified(without_quay, built, damaged):
    without_quay.files[damaged] = b"something else"
    obtain_etcd()
    assert built == ["etcd"]


def test_mirror_of_a_lab_yaml_cannot_replace_a_recorded_digest(without_quay, built, monkeypatch):
    monkeypatch.delenv("LABTOOL_MIRRORS")
    monkeypatch.setattr(downloads, "_overrides", {"mirrors": without_quay.mirrors.split()})
    obtain_etcd()
    assert built == ["etcd"]
    assert not [path for path, _ in without_quay.requests if path.endswith("SHA256SUMS")]
