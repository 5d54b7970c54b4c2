"""Tests for the arguments and output of `labtool node`."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from labtool import cli
from labtool.cli.commands import node as commands
from labtool.clients.etcd import etcd_members
from labtool.clients.kube.drain import DrainOptions
from labtool.model.plan.components import Role
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.provision.providers import selection
from tests.helpers.plans import OneLab, plan


@pytest.fixture
def planned() -> Topology:
    """A lab with three control-plane nodes and one worker."""
    return plan("3-master-1-worker", name="lab")


@pytest.fixture
def recorded_calls(planned: Topology, monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """The arguments that the command passes to the stubbed node operations."""
    OneLab.topology = planned
    monkeypatch.setattr(selection, "DockerProvider", OneLab)
    monkeypatch.setattr(lab, "known", list)
    monkeypatch.setattr("labtool.clients.kube.manual_upgrade.require_recorded", lambda *_: None)
    calls: list[Any] = []

    def adding(
        topology: Topology, work: Any, role: Role, count: int, names: tuple[str, ...]
    ) -> tuple[Node, ...]:
        calls.append((topology.name, work.seconds, role, count, *names))
        return (topology.node("w1"),)

    def removing(topology: Topology, work: Any, *rest: Any) -> tuple[Node, ...]:
        calls.append((topology.name, work.seconds, *rest))
        return (topology.node("w1"),)

    monkeypatch.setattr("labtool.cli.commands.node.add", adding)
    monkeypatch.setattr("labtool.cli.commands.node.remove", removing)
    monkeypatch.setattr("labtool.cli.commands.node.replace", lambda *args: removing(*args)[0])
    return calls


@pytest.fixture
def run() -> Callable[..., int]:
    """A function that runs `labtool node`."""
    return lambda *args: cli.run(["node", *args])


def test_node_commands_pass_options_and_accept_an_omitted_lab(
    run: Callable[..., int], recorded_calls: list[Any], capsys: pytest.CaptureFixture[str]
) -> None:
    assert run("add", "worker") == 0
    assert run("add", "lab", "master", "--count", "2", "--timeout", "9") == 0
    assert run("remove", "lab-w1", "--yes", "--timeout", "7", "--force") == 0
    assert run("replace", "lab", "w1", "--yes") == 0
    assert recorded_calls == [
        ("lab", 180.0, Role.WORKER, 1),
        ("lab", 9.0, Role.MASTER, 2),
        ("lab", 180.0, "w1", DrainOptions("labtool node remove lab w1", 7.0, force=True)),
        ("lab", 180.0, "w1", DrainOptions("labtool node replace lab w1", 180.0)),
    ]
    stderr = capsys.readouterr().err
    for message in ("w1 added", "w1 removed", "w1 replaced", "next: labtool verify lab"):
        assert message in stderr


@pytest.mark.parametrize("role", ["control-plane", "control_plane", "master", "masters"])
def test_node_add_accepts_every_spelling_of_the_control_plane_role(
    role: str, run: Callable[..., int], recorded_calls: list[Any]
) -> None:
    assert run("add", role) == 0
    assert recorded_calls == [("lab", 180.0, Role.MASTER, 1)]


def test_etcd_replace_accepts_a_timeout(
    recorded_calls: list[Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The error for a member that does not catch up in time suggests this option."""

    def replacing(topology: Topology, work: Any, name: str) -> Node:
        recorded_calls.append((topology.name, work.seconds, name))
        return topology.node(name)

    monkeypatch.setattr("labtool.cli.commands.etcd.replace.replace", replacing)
    assert cli.run(["etcd", "replace", "lab", "m2", "--yes"]) == 0
    assert cli.run(["etcd", "replace", "lab", "m2", "--yes", "--timeout", "900"]) == 0
    assert recorded_calls == [("lab", 180.0, "m2"), ("lab", 900.0, "m2")]


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (("add",), "expected one role"),
        (("add", "load_balancer"), "unknown role 'load_balancer'"),
        (("add", "lab", "boss"), "available roles: control-plane, worker, etcd"),
        (("add", "worker", "--count", "0"), "0 is not in the range"),
        (("remove",), "expected one node"),
        (("remove", "w1", "--force"), "next: labtool node remove w1 --force --yes"),
        (("replace", "w1"), "delete all its data? Cannot prompt without a terminal"),
    ],
)
def test_invalid_node_arguments_are_rejected_up_front(
    run: Callable[..., int],
    recorded_calls: list[Any],
    capsys: pytest.CaptureFixture[str],
    args: tuple[str, ...],
    message: str,
) -> None:
    assert run(*args) == 2
    assert message in capsys.readouterr().err
    assert recorded_calls == []


def test_node_command_default_timeout_matches_the_etcd_sync_timeout() -> None:
    """The constant is duplicated so that `--help` does not import the implementation."""
    assert commands.SYNC_SECONDS == etcd_members.SYNC_SECONDS


def test_add_passes_one_node_for_each_name(recorded_calls: list[Any]) -> None:
    assert cli.run(["node", "add", "worker", "--name", "gpu", "--name", "ssd"]) == 0
    assert recorded_calls == [("lab", commands.SYNC_SECONDS, Role.WORKER, 2, "gpu", "ssd")]


@pytest.mark.parametrize("options", [["--name", ""], ["--name", "gpu", "--count", "2"]])
def test_add_requires_a_name_for_each_node(recorded_calls: list[Any], options: list[str]) -> None:
    assert cli.run(["node", "add", "worker", *options]) == 2
    assert not recorded_calls


@pytest.mark.parametrize("name", ["lab-worker", "lab-lab-worker", "w1"])
def test_remove_accepts_every_form_of_a_custom_name(recorded_calls: list[Any], name: str) -> None:
    OneLab.topology = plan("3-master-1-worker", name="lab", node_names="w1=lab-worker")
    assert cli.run(["node", "remove", name, "--yes"]) == 0
    assert recorded_calls[0][2] == "lab-worker"
