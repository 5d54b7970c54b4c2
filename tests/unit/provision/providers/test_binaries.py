"""Tests installing and removing command-line tools on a node that may have its own."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Sequence
from importlib import import_module
from pathlib import Path
from typing import cast
from unittest import mock

import pytest

from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.paths import collections_path
from labtool.process import ExecResult
from labtool.provision.providers import Provider, binaries

# Make the collection importable, as Ansible does for its modules.
sys.path.append(str(collections_path()))
reset = import_module("ansible_collections.labtool.node.plugins.modules.reset")


class LocalProvider:
    """A fake provider that runs commands locally, with /usr/local redirected."""

    def __init__(self, root: Path) -> None:
        self._root = root

    def argv(self, _: Topology, __: Node, argv: Sequence[str]) -> list[str]:
        """Return the command with /usr/local replaced by the test's directory."""
        return [argument.replace("/usr/local", str(self._root)) for argument in argv]

    def execute(self, topology: Topology, node: Node, argv: Sequence[str]) -> ExecResult:
        """Run a command on the local host."""
        result = subprocess.run(
            self.argv(topology, node, argv), capture_output=True, text=True, check=False
        )
        return ExecResult(result.returncode, result.stdout, result.stderr)


@pytest.fixture
def usr_local(tmp_path: Path) -> Path:
    """The directory that stands in for the node's /usr/local."""
    (tmp_path / "local" / "bin").mkdir(parents=True)
    return tmp_path / "local"


def test_addon_binary_is_installed_updated_and_removed_without_leftovers(
    usr_local: Path, tmp_path: Path, three_masters: Topology
) -> None:
    provider, node = cast("Provider", LocalProvider(usr_local)), three_masters.masters[0]
    binary = tmp_path / "greet"
    binary.write_text("#!/bin/sh\necho hello\n")
    assert not binaries.are_installed(provider, three_masters, node, [binary])
    assert binaries.install(provider, three_masters, node, binary).code == 0
    assert binaries.are_installed(provider, three_masters, node, [binary])
    assert subprocess.check_output([usr_local / "bin/greet"], text=True) == "hello\n"
    binary.write_text("#!/bin/sh\necho better\n")
    assert not binaries.are_installed(provider, three_masters, node, [binary])
    binaries.install(provider, three_masters, node, binary)
    assert subprocess.check_output([usr_local / "bin/greet"], text=True) == "better\n"
    assert binaries.remove(provider, three_masters, node, ["greet"]).code == 0
    assert [path for path in usr_local.rglob("*") if not path.is_dir()] == []


def test_addon_install_leaves_existing_binary_of_same_name_untouched(
    usr_local: Path, tmp_path: Path, three_masters: Topology
) -> None:
    """For example, an SSH host may already have helm."""
    provider, node = cast("Provider", LocalProvider(usr_local)), three_masters.masters[0]
    existing, binary = usr_local / "bin/greet", tmp_path / "greet"
    existing.write_text("theirs")
    binary.write_text("ours")
    binaries.install(provider, three_masters, node, binary)
    assert existing.read_text() == "theirs"
    binaries.remove(provider, three_masters, node, ["greet"])
    assert existing.read_text() == "theirs"


def test_host_reset_removes_only_binaries_installed_by_labtool(
    usr_local: Path, tmp_path: Path, three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    provider, node = cast("Provider", LocalProvider(usr_local)), three_masters.masters[0]
    (usr_local / "bin/yq").write_text("theirs")
    for name in ("greet", "yq"):
        (tmp_path / name).write_text("ours")
        binaries.install(provider, three_masters, node, tmp_path / name)
    assert (usr_local / "bin/greet").read_text() == "ours"
    for name in ("TOOLS", "BIN", "COMPLETIONS"):
        redirected = str(getattr(reset, name)).replace("/usr/local", str(usr_local))
        monkeypatch.setattr(reset, name, Path(redirected))
    reset.Reset(mock.Mock(params={"role": "worker", "leaves": {}})).remove_addon_binaries()
    assert [path for path in usr_local.rglob("*") if not path.is_dir()] == [usr_local / "bin/yq"]
