"""Tests for recreating the storage add-on's volume directories on a replaced node."""

from __future__ import annotations

from typing import Any, cast
from unittest import mock

import pytest

from labtool.model import Json
from labtool.model.plan.planning import with_addons
from labtool.model.plan.topology import Topology
from labtool.operations.nodes import volumes
from labtool.process import ExecResult
from labtool.provision.providers import Provider
from tests.fakes.kube_api import StoredApi


def volume(name: str, node: str, provisioner: str = "rancher.io/local-path") -> Json:
    """Build a volume like those that the provisioner creates."""
    affinity = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    spec: dict[str, Any] = {
        "hostPath": {"path": f"/var/lib/kubelet/local-path/{name}", "type": "DirectoryOrCreate"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [affinity]}]}},
    }
    metadata = {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": provisioner}}
    return {"metadata": metadata, "spec": spec}


def test_only_the_nodes_own_addon_volumes_are_recreated_world_writable(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    existing = [
        volume("a", "m2"),
        volume("b", "m1"),
        volume("c", "m2", provisioner="others"),
        volume("d", "m2"),
    ]
    StoredApi(persistentvolumes=existing).install(monkeypatch)
    provider = mock.Mock(execute=mock.Mock(return_value=ExecResult(0, "")))
    node = three_masters.node("m2")
    volumes.create_directories(cast("Provider", provider), three_masters, [node])
    assert provider.execute.mock_calls == []
    with_storage = with_addons(three_masters, ["storage"])
    volumes.create_directories(cast("Provider", provider), with_storage, [node])
    directories = [f"/var/lib/kubelet/local-path/{name}" for name in ("a", "d")]
    argv = ["install", "-d", "-m", "0777", *directories]
    provider.execute.assert_called_once_with(with_storage, node, argv)
