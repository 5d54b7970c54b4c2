"""Tests a minor version that labtool does not know, by hiding the default one from a copy of it."""

from __future__ import annotations

import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from labtool.model.spec import versions
from labtool.provision.artifacts import binary_path, rootfs_entry
from labtool.provision.artifacts.binaries.parts import parts
from labtool.provision.artifacts.missing_parts import missing_parts
from labtool.provision.artifacts.releases import sources
from tests.fakes.loopback import Upstream, digest, record, serving
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import RELEASE, CommandLine, Labs, docker_cli
from tests.helpers.pinned import DEFAULT_MINOR, PREVIOUS, PREVIOUS_MINOR

pytestmark = [pytest.mark.e2e, pytest.mark.upgrade, pytest.mark.feature("unknown-minor")]
EARLIER_PINS = {(part.name, part.version) for part in parts(versions.RELEASES[PREVIOUS])}


def copy_without_default_release(directory: Path) -> None:
    """Copy labtool with the pins that it had before the default release."""
    shutil.copytree(ROOT / "labtool", directory / "labtool", symlinks=True)
    for name in ("roles", "playbooks", "templates", "inventory", "scenarios"):
        (directory / name).symlink_to(ROOT / name)
    hidden = [
        f"v1.{n}" for n in map(versions.minor, versions.RELEASES) if n > versions.minor(PREVIOUS)
    ]
    ignore = shutil.ignore_patterns(*hidden)
    shutil.copytree(ROOT / "pins", directory / "pins", ignore=ignore)
    data = directory / versions.DATA.relative_to(ROOT)
    text = data.read_text("utf-8").replace(
        f'default = "v{DEFAULT_MINOR}"', f'default = "v{PREVIOUS_MINOR}"'
    )
    for minor in hidden:
        text = re.sub(rf'\[minors\."{minor}"\]\n(.+\n)+|"{minor}" = .+\n', "", text)
    data.write_text(text, encoding="utf-8")


@pytest.fixture
def mirror(cli: CommandLine, tmp_path: Path) -> Iterator[Upstream]:
    """Serve the default release to that copy, which has digests only for its own pins."""
    if missing_parts(RELEASE):
        cli.run("artifacts", "build", timeout=5400)
    copy_without_default_release(tmp_path / "source")
    upstream, shipped = Upstream(), []
    agnhost = versions.RELEASES[PREVIOUS].agnhost  # the default release's binary stands in for it
    for part in parts(versions.Versions(**RELEASE.as_dict() | {"agnhost": agnhost})):
        rows = upstream.publish(
            part,
            lambda p, name: binary_path(RELEASE, p, name).read_bytes(),
            way=-1 if part.name == "kubernetes" else 0,
        )
        shipped += rows if (part.name, part.version) in EARLIER_PINS else []
    record(shipped, tmp_path / "source" / sources.TABLE.relative_to(ROOT))
    with serving(upstream):
        yield upstream


@pytest.fixture
def own_labs(mirror: Upstream, tmp_path: Path, testrun_uid: str) -> Iterator[Labs]:
    """A lab factory for that copy, whose cache has only the root file system."""
    cache = tmp_path / "cache"
    shutil.copytree(rootfs_entry().path, cache / "parts" / rootfs_entry().path.name)
    cli = CommandLine(tmp_path / "home", cache, (sys.executable, "-P", "-m", "labtool"))
    cli.env |= {
        "PYTHONPATH": str(tmp_path / "source"),
        "LABTOOL_SOURCE": "release",
        "LABTOOL_MIRRORS": mirror.mirrors,
        "LABTOOL_MIRRORS_ONLY": "1",
    }
    labs = Labs(cli, f"e2e-{testrun_uid[:4]}")
    yield labs
    labs.delete_all()
    listed = cli.run("artifacts", "list", "--kubernetes", RELEASE.kubernetes, "--json").data
    docker_cli("rmi", listed[-1]["path"], code=None)
    shutil.rmtree(cache)


def test_lab_of_an_unknown_minor_version_passes_verify_and_works_offline(
    mirror: Upstream, own_labs: Labs
) -> None:
    cli = own_labs.cli
    listing = cli.run("artifacts", "list", "--kubernetes", RELEASE.kubernetes)
    assert f"Kubernetes {RELEASE.kubernetes} is untested" in listing.err
    lab = own_labs.create("1-node", "next", "--kubernetes", RELEASE.kubernetes, timeout=900)
    recorded = lab.topology["versions"]
    checksums = recorded.pop("checksums")
    assert recorded == RELEASE.as_dict() | {"agnhost": versions.RELEASES[PREVIOUS].agnhost}
    for address in (a for a in checksums if a in mirror.files):
        assert checksums[address] == digest(mirror.files[address])
    (kubelet,) = (sha256 for a, sha256 in checksums.items() if a.endswith("/kubelet"))
    assert kubelet in lab.on("m1", "sha256sum", "/usr/local/bin/kubelet").out

    for content in (mirror.files, mirror.tags, mirror.blobs, mirror.requests):
        content.clear()
    assert "0 changed" in lab.create().err
    cli.run("node", "add", lab.name, "worker", timeout=600)
    assert lab.ready_nodes() == {"m1", "w1"}
    lab.verified()
    assert mirror.requests == []
