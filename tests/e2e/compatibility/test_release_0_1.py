"""A lab, a save and a bundle written by labtool 0.1 (commit 007a6692) keep working."""

from __future__ import annotations

import pytest

from tests.helpers.e2e import earlier_releases
from tests.helpers.e2e.harness import CommandLine, Lab

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.compatibility,
    pytest.mark.feature("labtool-0.2"),
    pytest.mark.heavy,
    pytest.mark.release("variant"),
]

COMMIT = "007a6692"


@pytest.fixture(scope="module")
def old_cli(cli, tmp_path_factory):
    command = earlier_releases.install(COMMIT, tmp_path_factory.mktemp("old"))
    return CommandLine(cli.home, cli.cache, command)


@pytest.fixture(scope="module")
def old_lab(labs, old_cli):
    lab = labs.create("1-node", "old", cli=old_cli, timeout=1800)
    lab.kubectl("create", "configmap", "mine")
    lab.script("m1", "echo notes >/root/mine")
    assert "unreachable" not in lab.script("m1", "ip rule")
    lab.run("save", "first")
    return lab


@pytest.fixture(scope="module")
def offline(old_lab, cli, tmp_path_factory):
    return earlier_releases.offline_with_bundle(old_lab, cli, tmp_path_factory.mktemp("offline"))


def assert_isolated_and_intact(lab):
    assert "unreachable" in lab.script("m1", "ip rule")
    assert lab.script("m1", "grep ^Seccomp: /proc/self/status").split() == ["Seccomp:", "2"]
    assert lab.script("m1", "cat /root/mine").strip() == "notes"
    lab.kubectl("get", "configmap", "mine")
    lab.verified("RUNTIME", "DNS")


def test_start_adds_host_isolation_to_a_lab_from_an_old_release_only_once(old_lab, cli):
    lab = Lab(cli, old_lab.name, old_lab.create_args, old_lab.created)
    assert "host isolation" in lab.run("start").err
    assert_isolated_and_intact(lab)
    assert "host isolation" not in lab.create().err


def test_save_from_an_old_release_loads_offline(old_lab, offline):
    lab = Lab(offline, old_lab.name, (), offline.run("load", old_lab.name, "first", "--yes"))
    assert_isolated_and_intact(lab)
    lab.delete()


def test_bundle_from_an_old_release_creates_a_new_lab_offline(labs, offline):
    lab = labs.create("1-node", "offline", cli=offline, timeout=1800)
    assert lab.script("m1", "command -v ssh", code=None) == ""  # the bundle's root file system
    lab.verified("RUNTIME", "DNS")
    lab.delete()
