"""Tests the deletion of leftover test objects, including while an aggregated API is down."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import httpx2
import pytest

from labtool.verify import waits
from labtool.verify.cluster import leftovers
from labtool.verify.cluster.api import CheckApi
from labtool.verify.resources import webhook
from labtool.verify.resources.objects import NAMESPACE

DISCOVERY = {"type": "NamespaceDeletionDiscoveryFailure", "status": "True"}
EMPTY = {"type": "NamespaceContentRemaining", "status": "False"}
FULL = {"type": "NamespaceContentRemaining", "status": "True"}
MockApi = Callable[[Callable[[httpx2.Request], httpx2.Response]], CheckApi]


class FakeCluster:
    """A fake API with terminating namespaces, which disappear only when they are finalized."""

    def __init__(self, *conditions: dict[str, str]) -> None:
        self.namespaces: dict[str, Any] = {
            path: {
                "metadata": {"name": path.rpartition("/")[2]},
                "spec": {"finalizers": ["kubernetes"]},
                "status": {"phase": "Terminating", "conditions": list(conditions)},
            }
            for path in leftovers.NAMESPACE_PATHS
        }
        self.volumes: list[dict[str, Any]] = []
        self.requests: list[tuple[str, str]] = []

    def handle(self, request: httpx2.Request) -> httpx2.Response:
        """Handle a request like the API server."""
        path = request.url.path.removesuffix("/finalize")
        self.requests.append((request.method, path))
        if path == leftovers.VOLUMES:
            return httpx2.Response(200, json={"items": self.volumes})
        if path.endswith("/pods"):
            return httpx2.Response(200, json={"items": [{"metadata": {"name": "probe"}}]})
        if request.method == "PATCH":
            return httpx2.Response(200, json={})
        if request.method == "PUT":
            assert json.loads(request.content)["spec"] == {"finalizers": []}
            return httpx2.Response(200, json=self.namespaces.pop(path))
        namespace = self.namespaces.get(path)
        return httpx2.Response(
            200 if namespace else 404, json=namespace or {"message": "not found"}
        )


def test_verify_cleanup_finalizes_empty_namespace_despite_discovery_failure(
    mock_api: MockApi,
) -> None:
    """The namespace controller keeps the namespace while it cannot discover all resource types."""
    cluster = FakeCluster(DISCOVERY, EMPTY)
    leftovers.clear(mock_api(cluster.handle))
    assert not cluster.namespaces


def test_verify_cleanup_does_not_finalize_a_namespace_with_content(
    mock_api: MockApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its objects would be orphaned, and reappear in the next namespace of the same name."""
    monkeypatch.setattr(leftovers, "_TIMEOUT_SECONDS", 0.1)
    monkeypatch.setattr(leftovers, "wait", waits.Budget(1).wait)
    cluster = FakeCluster(DISCOVERY, FULL)
    with pytest.raises(waits.CheckTimeout, match="from a previous run is deleted"):
        leftovers.clear(mock_api(cluster.handle))
    assert len(cluster.namespaces) == len(leftovers.NAMESPACE_PATHS)


def volume(name: str, namespace: str, policy: str, **annotations: str) -> dict[str, Any]:
    """Return a volume whose claim was in this namespace."""
    spec = {"claimRef": {"namespace": namespace}, "persistentVolumeReclaimPolicy": policy}
    return {"metadata": {"name": name, "annotations": annotations}, "spec": spec}


def test_verify_cleanup_sets_delete_policy_only_on_its_own_provisioned_volumes(
    mock_api: MockApi,
) -> None:
    """A leftover volume would block the removal of the storage add-on."""
    cluster = FakeCluster()
    provisioned = {leftovers.PROVISIONED_BY: "storage.example"}
    cluster.volumes = [
        volume("ours", NAMESPACE, "Retain", **provisioned),
        volume("going", NAMESPACE, "Delete", **provisioned),
        volume("other-namespace", "default", "Retain", **provisioned),
        volume("by-hand", NAMESPACE, "Retain"),
        {"metadata": {"name": "free"}, "spec": {"persistentVolumeReclaimPolicy": "Retain"}},
    ]
    leftovers.remove(mock_api(cluster.handle))
    changed = [path for method, path in cluster.requests if method == "PATCH"]
    assert changed == [f"{leftovers.VOLUMES}/ours"]


def test_verify_cleanup_deletes_old_webhooks_even_without_their_namespace(
    mock_api: MockApi,
) -> None:
    """Someone deleted the namespaces of a killed run, and the next run has a new certificate."""
    cluster = FakeCluster()
    cluster.namespaces.clear()
    leftovers.clear(mock_api(cluster.handle))
    for path in webhook.CONFIGURATIONS:
        assert ("DELETE", f"{path}/{NAMESPACE}") in cluster.requests


def test_verify_cleanup_deletes_pods_after_their_namespace_so_none_is_recreated(mock_api):
    cluster = FakeCluster()
    leftovers.remove(mock_api(cluster.handle))
    deleted = [path for method, path in cluster.requests if method == "DELETE"]
    assert deleted[-3:] == [
        *leftovers.NAMESPACE_PATHS,
        f"{leftovers.NAMESPACE_PATHS[0]}/pods/probe",
    ]
