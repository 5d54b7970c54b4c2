"""Recreating an outdated node container keeps its files, even if it is interrupted."""

from __future__ import annotations

import uuid
from unittest import mock

import bare_lab
import pytest

from labtool import artifacts
from labtool.console import Console
from labtool.lifecycle.migrate_nodes import migrate
from labtool.machines import docker_isolation
from labtool.machines.docker import DockerProvider
from labtool.machines.docker_disks import PausedMachines
from labtool.spec.versions import DEFAULT, RELEASES

pytestmark = [pytest.mark.e2e, pytest.mark.upgrade]


def test_an_interrupted_migration_loses_nothing(monkeypatch, tmp_path):
    provider, name, console = DockerProvider(), f"t-{uuid.uuid4().hex[:6]}", Console(quiet=True)
    image = artifacts.ensure_node_image(RELEASES[DEFAULT], console)
    monkeypatch.setenv("LABTOOL_HOME", str(tmp_path))

    def run(script):
        return provider.execute(lab, lab.nodes[0], ["sh", "-c", script]).output

    try:
        lab = bare_lab.create(name, image)
        run(f"{bare_lab.BOOTED}; echo a >/root/a; echo b >/var/lib/etcd/b; rm /usr/bin/jq")
        machine_id = run("cat /etc/machine-id")
        assert not provider.outdated(lab)
        monkeypatch.setattr(docker_isolation, "REVISION", docker_isolation.REVISION + 1)
        for step in (
            (PausedMachines, "stage"),
            (DockerProvider, "make"),
            (PausedMachines, "write"),
        ):
            with (
                mock.patch.object(*step, side_effect=KeyboardInterrupt),
                pytest.raises(KeyboardInterrupt),
            ):
                migrate(lab, provider, console)
        migrate(lab, provider, console)
        provider.start(lab, lab.nodes)
        migrate(lab, provider, console)  # nothing is left to do, so the node keeps running
        kept = run("cat /root/a /var/lib/etcd/b /etc/machine-id; command -v jq")
        assert kept == f"a\nb\n{machine_id}"
    finally:
        provider.delete(name)
