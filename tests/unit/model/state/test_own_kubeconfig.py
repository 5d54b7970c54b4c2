"""Tests that commands reach the right lab even if other entries were added to its kubeconfig."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from labtool import cli
from labtool.clients.kube import json_client
from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.model import pki
from labtool.model.kubeconfig import user_config
from labtool.model.plan import api_urls
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.operations import lifecycle
from labtool.verify.cluster.api import CheckApi
from tests.helpers.plans import plan

KIND = """\
- cluster: {server: "https://127.0.0.1:1"}
  name: kind-kind
"""


@pytest.fixture
def blue() -> Topology:
    """A lab named `blue`, with keys and a kubeconfig."""
    return create_state("blue")


def create_state(name: str) -> Topology:
    """Write the state directory that `labtool create` would, and return the topology."""
    planned = plan("1-node", name=name)
    store = pki.Store(lab.save(planned) / "pki")
    pki.write_admin_kubeconfig(store, planned.name, api_urls.api_server(planned))
    return planned


def kubeconfig_path(topology: Topology) -> Path:
    """Return the kubeconfig's path without repairing the file, unlike `lab.kubeconfig`."""
    return lab.state(topology) / "pki" / "admin.conf"


def read(topology: Topology) -> dict[str, Any]:
    """Parse the lab's kubeconfig."""
    values: dict[str, Any] = yaml.safe_load(kubeconfig_path(topology).read_text(encoding="utf-8"))
    return values


def merge_other_lab(topology: Topology, other: Topology, *, deleted: bool) -> str:
    """Merge another lab into the kubeconfig as commit 1b655f1 did, and optionally delete it."""
    values, other_values = read(topology), read(other)
    for section in ("clusters", "users", "contexts"):
        values[section] += [] if deleted else other_values[section]
    values["current-context"] = "" if deleted else other.context
    kubeconfig_path(topology).write_text(yaml.safe_dump(values, sort_keys=False), encoding="utf-8")
    return kubeconfig_path(topology).read_text(encoding="utf-8")


@pytest.mark.parametrize("deleted", [False, True])
def test_other_labs_entries_are_removed_from_a_labs_kubeconfig(
    deleted: bool,  # noqa: FBT001 - test parameter
    blue: Topology,
) -> None:
    before = read(blue)
    merge_other_lab(blue, create_state("green"), deleted=deleted)
    assert lab.kubeconfig(blue) == kubeconfig_path(blue)
    assert read(blue) == before
    assert kubeconfig_path(blue).stat().st_mode & 0o777 == 0o600


def test_overwritten_kubeconfig_entry_is_regenerated_from_keys(blue: Topology) -> None:
    """A lab of the same name in another LABTOOL_HOME can overwrite the entry."""
    before = read(blue)
    text = kubeconfig_path(blue).read_text(encoding="utf-8")
    text = text.replace(api_urls.api_server(blue), "https://127.0.0.1:1").replace("LS0t", "QUJD")
    kubeconfig_path(blue).write_text(text, encoding="utf-8")
    lab.kubeconfig(blue)
    assert read(blue) == before


def test_foreign_kubeconfig_entries_are_kept_but_never_used(
    blue: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """KUBECONFIG pointed to the file when `kind create cluster` ran and selected its context."""
    text = kubeconfig_path(blue).read_text(encoding="utf-8")
    text = text.replace("clusters:\n", f"clusters:\n{KIND}")
    text = text.replace("contexts:\n", "contexts:\n- {name: kind, context: {cluster: kind-kind}}\n")
    text = text.replace(f"current-context: {blue.context}", "current-context: kind")
    kubeconfig_path(blue).write_text(text, encoding="utf-8")
    executed: list[list[str]] = []
    monkeypatch.setattr(
        os, "execvpe", lambda _, argv, env: executed.append([*argv, env["KUBECONFIG"]])
    )
    monkeypatch.setattr(sys, "argv", ["labtool", "kubectl", "blue", "--", "get", "nodes"])
    cli.run(sys.argv[1:])
    assert executed == [
        ["kubectl", "--context=labtool-blue", "get", "nodes", str(kubeconfig_path(blue))]
    ]
    assert json_client.connect(blue).server == api_urls.api_server(blue)
    assert CheckApi.for_lab(blue).server == api_urls.api_server(blue)
    pki.write_admin_kubeconfig(
        pki.Store(kubeconfig_path(blue).parent), blue.name, api_urls.api_server(blue)
    )
    assert kubeconfig_path(blue).read_text(encoding="utf-8") == text


def test_foreign_kubeconfig_entries_are_rescued_when_lab_is_deleted(
    blue: Topology, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The state directory is deleted, but it may hold another cluster's only credentials."""
    monkeypatch.setenv("HOME", str(tmp_path))
    assert user_config.back_up_foreign_entries(kubeconfig_path(blue), blue.context) is None
    merge_other_lab(blue, create_state("green"), deleted=False)
    assert user_config.back_up_foreign_entries(kubeconfig_path(blue), blue.context) is None
    text = (
        kubeconfig_path(blue)
        .read_text(encoding="utf-8")
        .replace("clusters:\n", f"clusters:\n{KIND}")
    )
    kubeconfig_path(blue).write_text(text, encoding="utf-8")
    lifecycle.delete("blue", [], Console(quiet=True))
    assert not kubeconfig_path(blue).exists()
    rescued = yaml.safe_load(
        (tmp_path / ".kube/config-from-labtool-blue").read_text(encoding="utf-8")
    )
    assert [c["name"] for c in rescued["clusters"]] == ["kind-kind"]
    assert rescued["current-context"] == ""


def test_kubectl_keeps_users_context_if_it_targets_the_lab(
    blue: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Tutorials often create a user and select it with `kubectl config use-context`."""
    text = kubeconfig_path(blue).read_text(encoding="utf-8")
    dev = f"contexts:\n- {{name: dev, context: {{cluster: {blue.context}, user: dev}}}}\n"
    text = text.replace("contexts:\n", dev)
    text = text.replace(f"current-context: {blue.context}", "current-context: dev")
    kubeconfig_path(blue).write_text(text, encoding="utf-8")
    executed: list[list[str]] = []
    monkeypatch.setattr(os, "execvpe", lambda *args: executed.append(args[1]))
    monkeypatch.setattr(sys, "argv", ["labtool", "kubectl", "--", "get", "nodes"])
    cli.run(sys.argv[1:])
    assert executed == [["kubectl", "get", "nodes"]]


def test_missing_lab_kubeconfig_raises_error(blue: Topology) -> None:
    """Otherwise, kubectl would contact whatever listens on localhost:8080."""
    kubeconfig_path(blue).unlink()
    with pytest.raises(LabtoolError, match="lab blue has no kubeconfig yet"):
        lab.kubeconfig(blue)
