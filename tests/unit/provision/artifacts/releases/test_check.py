"""Tests the recorded digests, and the commands that compare them with upstream and add more."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest
from click.testing import CliRunner

from labtool import paths
from labtool.cli.commands.artifacts import command
from labtool.console import Console
from labtool.model.spec.versions import DEFAULT, RELEASES
from labtool.provision.artifacts.addons.addon_parts import all_parts
from labtool.provision.artifacts.binaries.parts import parts
from labtool.provision.artifacts.container_images.archives import architecture
from labtool.provision.artifacts.releases import sources
from labtool.provision.artifacts.releases.check import addresses
from tests.fakes.loopback import Upstream, digest, record, serving

# These are verified with upstream's checksum files. An update records the digests of a later patch.
UNRECORDED = {("kubernetes", version) for version in ("v1.35.12", "v1.36.8", "v1.38.0")}


def fake_binary(part: str, name: str) -> bytes:
    """Return the content of a fake binary."""
    return f"{part} {name}".encode()


@pytest.fixture
def upstream(monkeypatch: pytest.MonkeyPatch) -> Iterator[Upstream]:
    """Serve every download option of the default release, and record the digests."""
    server, rows = Upstream(), []
    for part in parts(RELEASES[DEFAULT]):
        for way in reversed(range(len(sources.download_options(part, architecture())))):
            rows += server.publish(part, fake_binary, way)
    record(rows, sources.local_table())
    with serving(server):
        monkeypatch.setenv("LABTOOL_MIRRORS", server.mirrors)
        monkeypatch.setenv("LABTOOL_MIRRORS_ONLY", "1")
        yield server


def run(*args: str) -> tuple[int, str]:
    """Run `labtool artifacts`, and return the exit code and stdout."""
    result = CliRunner().invoke(command, args, obj=Console(), standalone_mode=False)
    if result.exception:
        raise result.exception
    return result.return_value or 0, result.stdout


def test_pinned_versions_have_download_digests_for_both_architectures() -> None:
    """This catches a version bump that forgets the digests."""
    known = sources.digests()
    lacking = {
        (part.name, part.version)
        for release in RELEASES.values()
        for part in (*parts(release), *all_parts())
        for arch in sources.ARCHITECTURES
        if not any(
            all(s.address in known for s in way) for way in sources.download_options(part, arch)
        )
    }
    # The cloud-controller-manager is labtool's own, and gVisor's Go module is not a release.
    always_built = {"cloud-controller-manager", "gvisor"}
    assert {entry for entry in lacking if entry[0] not in always_built} <= UNRECORDED


def test_shipped_checksums_are_unique_complete_and_for_pinned_versions() -> None:
    lines = (line for table in sources.tables() for line in table.read_text().splitlines()[1:])
    rows = [line.split("\t") for line in lines]
    needed = {source.address for source in addresses(RELEASES.values())}
    assert {address for address, _, _ in rows} <= needed
    assert len({address for address, _, _ in rows}) == len(rows)
    assert all(len(sha256) == 64 and source for _, sha256, source in rows)


@pytest.mark.parametrize("flags", [[], ["--download"]])
def test_check_releases_detects_replaced_file(upstream: Upstream, flags: list[str]) -> None:
    """It reads upstream's checksum files in all their formats, or hashes every file."""
    rows = json.loads(run("check-releases", "--json", *flags)[1])
    states = {row["address"]: row["state"] for row in rows if row["upstream"]}
    assert set(states.values()) == {"same"}
    assert len(states) == len(upstream.files) // 2 + len(upstream.tags)
    runc = next(address for address in upstream.files if address.endswith(f"runc.{architecture()}"))
    upstream.files[runc] = b"replaced"
    upstream.files[f"{runc.rpartition('/')[0]}/runc.sha256sum"] = (
        f"-----BEGIN PGP SIGNED MESSAGE-----\n\n{'0' * 64} *runc.other\n"
        f"{digest(b'replaced')} *runc.{architecture()}\n"
    ).encode()
    code, output = run("check-releases", *flags)
    assert code == 1
    assert f"DIFFERENT     {runc}" in output


def test_digests_add_command_records_missing_checksums_locally(upstream: Upstream) -> None:
    recorded = sources.digests()
    sources.local_table().unlink()
    shipped = sources.digests()
    code, output = run("digests", DEFAULT, "--add")
    assert code == 0
    rows = {line.split("\t")[0]: line.split("\t")[1] for line in output.splitlines()}
    assert rows
    assert rows == {address: recorded[address] for address in rows}
    assert rows.keys().isdisjoint(shipped)
    assert sources.digests() == {**shipped, **rows}


def test_download_digest_table_ships_inside_the_labtool_package() -> None:
    assert sources.TABLE.is_relative_to(paths.collections_path().parent)
