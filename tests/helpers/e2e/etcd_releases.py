"""Provides etcd binaries for each supported minor version, from Debian or labtool's own build."""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path

import pytest

from labtool import paths
from labtool.console import Console
from labtool.model.spec import versions
from labtool.provision.artifacts.binaries import builder
from labtool.provision.artifacts.binaries.parts import etcd_part
from tests.helpers.e2e.harness import execute
from tests.helpers.e2e.variants import with_variants

VERSIONS = ("3.4", "3.5", "3.6", "3.7")
# Parameters for a test that the routine tier runs only on the newest version.
NEWEST_IS_ROUTINE = with_variants(VERSIONS, VERSIONS[:-1])
_DEBIAN = {"3.4": "bookworm", "3.5": "trixie"}
_KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")


def binary(version):
    """Return the path of etcd, fetching it on first use."""
    return _from_debian(_DEBIAN[version]) if version in _DEBIAN else latest(version)


def latest(version):
    """Return the pinned patch of a minor version, which for 3.5 is later than Debian's."""
    part = etcd_part(versions.PINS["etcd"][f"v{version}"])
    if not builder.entry(part).present:
        builder.build(part, Console(quiet=True), f"etcd {version}", 60)
    return builder.entry(part).path / "etcd"


def _from_debian(suite):
    """Unpack the packages with a private apt configuration; nothing is installed or started."""
    root = paths.cache_dir() / "tests" / f"etcd-{suite}"
    if not root.exists():
        if not (shutil.which("apt-get") and _KEYRING.exists()):
            pytest.skip("requires apt-get and debian-archive-keyring")
        root.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=root.parent) as name:
            work = Path(name)
            (work / "partial").mkdir()
            (work / "etc").mkdir()
            source = f"deb [signed-by={_KEYRING} target=Packages] http://deb.debian.org/debian"
            (work / "etc/sources.list").write_text(f"{source} {suite} main\n")
            apt = ["apt-get", f"-oDir::Etc::sourcelist={work}/etc/sources.list"]
            apt += [
                "-oDir::Etc::sourceparts=-",
                f"-oDir::State::lists={work}",
                f"-oDir::Cache={work}",
            ]
            execute(*apt, "update")
            execute(*apt, "download", "etcd-server", "etcd-client", cwd=work)
            for package in work.glob("*.deb"):
                execute("dpkg-deb", "-x", str(package), str(work / "root"))
            (work / "root").rename(root)
    return root / "usr/bin/etcd"
