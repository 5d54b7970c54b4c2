"""Tests that labtool.node.bootstrap records the packages that `labtool delete` must purge."""

from __future__ import annotations

import sys
from importlib import import_module
from pathlib import Path
from unittest import mock

import pytest

from labtool.paths import collections_path

# Modules import the collection's module_utils from this path.
sys.path.append(str(collections_path()))
bootstrap = import_module("ansible_collections.labtool.node.plugins.modules.bootstrap")

INSTALLED = "ii  conntrack\nrc  socat\nii  procps\n"
# apt-get runs dpkg in a pseudo-terminal, so its lines end with CRLF.
APT_OUTPUT = """Selecting previously unselected package libipset13:amd64.
(Reading database ... 9000 files and directories currently installed.)
Preparing to unpack .../libipset13_7.17-1_amd64.deb ...
Unpacking libipset13:amd64 (7.17-1) ...
Selecting previously deselected package socat.
Preparing to unpack .../socat_1.7.4.4-2_amd64.deb ...
Setting up socat (1.7.4.4-2) ...
""".replace("\n", "\r\n")


def test_ansible_bootstrap_records_only_packages_that_it_installed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """cloud-init may install the owner's packages while apt-get waits for its lock."""
    monkeypatch.setattr(bootstrap, "RECORD", tmp_path / "packages")
    (tmp_path / "packages").write_text("haproxy\n")
    # The first attempt fails on outdated package lists, after installing one package.
    results = [
        (0, INSTALLED, ""),
        (100, APT_OUTPUT.partition("Selecting previously des")[0], "404"),
    ]
    results += [(0, "", ""), (0, APT_OUTPUT[APT_OUTPUT.index("Selecting previously des") :], "")]
    # A second dpkg-query would also list the package from cloud-init.
    results += [(0, f"{INSTALLED}ii  postgresql\nii  socat\nii  libipset13:amd64\n", "")]
    module = mock.Mock(check_mode=False)
    module.run_command.side_effect = results
    assert bootstrap.install(module, ["conntrack", "socat"]) == ["libipset13", "socat"]
    assert (tmp_path / "packages").read_text().split() == ["haproxy", "libipset13", "socat"]
