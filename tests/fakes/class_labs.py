"""Fixtures for the classroom tests: labs that have state directories but no containers."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import pytest

from labtool import cli
from labtool.errors import ProviderError
from labtool.model.plan import planning
from labtool.model.state import lab
from labtool.operations import lifecycle
from labtool.training.classroom import batch, capacity, labs
from tests.helpers.plans import HOST


class NoContainers:
    """A provider whose labs are running if their creation completed."""

    def names(self):
        return lab.directory_names()

    def other_users_labs(self):
        return {}

    def delete(self, _):
        return []

    def execute(self, topology, *_):
        raise ProviderError(f"lab {topology.name} has no containers")

    def states(self, topology):
        return {n.name: "running" if lab.is_ready(topology) else "missing" for n in topology.nodes}


@pytest.fixture
def host(monkeypatch, tmp_path):
    """Replace Docker and Ansible. `created` lists the labs, and `fail_at` interrupts one."""
    state = SimpleNamespace(created=[], specs=[], fail_at="", checked=[], provider=NoContainers())

    def create(spec, _):
        used = [topology.subnet for topology in lab.known()]
        topology = planning.plan(spec, HOST, used_subnets=used, api_port=0)
        lab.save(topology := replace(topology, api_port=20000 + len(state.created)))
        if spec.name == state.fail_at:
            raise KeyboardInterrupt
        lab.mark_ready(topology)
        state.created.append(spec.name)
        state.specs.append(spec)
        return lifecycle.Created(topology, new=True, changed=1)

    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.setattr(lifecycle, "create", create)
    monkeypatch.setattr(labs, "DockerProvider", NoContainers)
    monkeypatch.setattr("labtool.cli.commands._class.DockerProvider", NoContainers)
    monkeypatch.setattr(capacity, "require", lambda _, count, *__: state.checked.append(count))
    monkeypatch.setattr(capacity, "engine", SimpleNamespace(facts=lambda: state))
    state.unenforced = ()
    # Child processes would not have these replacements.
    monkeypatch.setattr(batch, "default_workers", lambda: 1)
    monkeypatch.setattr(capacity, "creation_workers", lambda _: 1)
    return state


@pytest.fixture
def run(host, capsys):
    """A function that runs `labtool class`, checks the exit code and returns the output."""

    def command(*args, code=0):
        actual = cli.run(["class", *map(str, args)])
        output = capsys.readouterr()
        assert actual == code, output.err
        return output

    return command
