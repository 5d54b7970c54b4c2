"""Tests that an existing lab on SSH hosts rejects different hosts, and copes with silent ones."""

from __future__ import annotations

import shutil
from types import SimpleNamespace

import pytest

from labtool import paths
from labtool.console import Console
from labtool.errors import PreflightError, ProviderError, UsageError
from labtool.model.plan.topology import Topology
from labtool.model.spec import lab_yaml
from labtool.provision.providers import ssh
from labtool.provision.providers.ssh import require_same_hosts


def test_inventory_with_different_hosts_is_rejected_for_existing_lab(
    three_masters: Topology,
) -> None:
    """Otherwise, the lab's hosts would be unreachable and `delete` would lose their keys."""
    names = {node.machine: () for node in three_masters.nodes}
    addresses = {node.machine: ["10.9.9.9", node.address] for node in three_masters.nodes}
    for matching in (names, addresses):
        require_same_hosts(three_masters, matching)
    require_same_hosts(None, {"any": ()})
    for other in ({**names, "m9": ()}, dict([*names.items()][1:]), {"a": (), "b": ()}):
        with pytest.raises(UsageError, match="already exists on different hosts") as raised:
            require_same_hosts(three_masters, other)
        assert "--name ANOTHER" in raised.value.next_step


def test_ssh_host_whose_address_changed_is_rejected(
    three_masters: Topology,
) -> None:
    """Recreated hosts keep their names, but the certificates and etcd use the old addresses."""
    first = three_masters.nodes[0]
    addresses = {node.machine: [node.address] for node in three_masters.nodes}
    with pytest.raises(UsageError) as raised:
        require_same_hosts(three_masters, {**addresses, first.machine: ["10.9.9.9"]})
    assert f"{first.machine} has changed" in raised.value.cause


@pytest.mark.skipif(not shutil.which("ssh"), reason="needs ssh")
def test_unreachable_host_leaves_the_labs_ssh_config_unchanged(tmp_path) -> None:
    inventory = tmp_path / "hosts.ini"
    inventory.write_text("[masters]\nm1 ansible_host=127.0.0.1 ansible_port=1\n")
    settings = {"name": "own", "provider": "ssh", "ssh": {"inventory": str(inventory)}}
    config = paths.private_dir(paths.lab_dir("own")) / "ssh_config"
    config.write_text("Host m1\n")
    with pytest.raises(PreflightError, match="m1: host is unreachable") as raised:
        ssh.SshProvider().inspect(lab_yaml.build(settings, "test"), Console(), None)
    assert [file.read_text() for file in config.parent.glob("ssh_config*")] == ["Host m1\n"]
    assert raised.value.next_step == f"test the connection: ansible -i {inventory} m1 -m ping"


@pytest.mark.parametrize(("seconds", "expected"), [(15, [0, 25]), (1, [0, 1, 12])])
def test_ssh_host_that_timed_out_is_not_tried_again_immediately(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch, seconds: int, expected: list[int]
) -> None:
    clock, attempts = [0], []

    def fail(*_: object) -> None:
        attempts.append(clock[0])
        clock[0] += seconds
        raise ProviderError("unreachable")

    monkeypatch.setattr(ssh, "time", SimpleNamespace(monotonic=lambda: clock[0]))
    monkeypatch.setattr(ssh.SshConnection, "run", fail)
    provider = ssh.SshProvider()
    for pause in (0, 0, 10):
        clock[0] += pause
        with pytest.raises(ProviderError, match="unreachable"):
            provider.execute(three_masters, three_masters.masters[0], ["true"])
    assert attempts == expected
