"""Tests draining a node: which pods are evicted, what blocks a drain, and the errors."""

from __future__ import annotations

from typing import Any, cast
from unittest.mock import patch

import httpx2
import pytest

from labtool.clients.kube import drain, json_client
from labtool.errors import UsageError, WaitTimeoutError
from labtool.model import Json
from labtool.model.plan.topology import Topology
from tests.fakes.kube_api import StoredApi, rejection

OPTIONS = drain.DrainOptions("labtool node remove lab w1")


def pod(name: str, owner: str = "ReplicaSet", phase: str = "Running", **metadata: Any) -> Json:
    """Return a pod on w1 with this kind of owner."""
    owners = [{"kind": owner, "name": "o", "uid": "u", "apiVersion": "v1", "controller": True}]
    defaults = {
        "name": name,
        "namespace": "default",
        "uid": name,
        "ownerReferences": owners if owner else [],
    }
    return {"metadata": defaults | metadata, "spec": {"nodeName": "w1"}, "status": {"phase": phase}}


BUDGET = rejection(
    429, details={"causes": [{"message": "The disruption budget web needs 2 healthy pods"}]}
)


class Api(StoredApi):
    """A cluster with the single node w1. An eviction gets the next response queued for its pod."""

    def __init__(self, pods, rejections=None, *, unschedulable=False, terminating=False):
        node = {"metadata": {"name": "w1"}, "spec": {"unschedulable": unschedulable}}
        deletion = {"deletionTimestamp": "2026-12-01T10:00:00Z"} if terminating else {}
        namespace = {"metadata": {"name": "default", **deletion}}
        super().__init__(self._reject, pods=pods, nodes=[node], namespaces=[namespace])
        self._rejections = rejections or {}

    def _reject(self, request):
        queued = self._rejections.get(request.url.path.split("/")[-2])
        return queued.pop(0) if queued else None

    @property
    def actions(self) -> list[str]:
        """The evicted pods, and the changes of the node."""
        return [
            name if method == "POST" else "cordon" if body["spec"]["unschedulable"] else "uncordon"
            for method, name, body in self.writes
        ]


@pytest.fixture(autouse=True)
def _no_waiting(monkeypatch: pytest.MonkeyPatch) -> None:
    """Time out after a number of attempts, which does not depend on the host's speed."""
    monkeypatch.setattr(drain, "poll", lambda *_, **__: range(5))


def run_drain(api: Api, options: drain.DrainOptions = OPTIONS, name: str = "w1") -> list[str]:
    """Drain the node and return the evicted pods."""
    with patch.object(json_client, "connect", return_value=api.client()):
        return drain.drain(cast("Topology", None), name, options, lambda _: None)


def test_drain_evicts_all_but_daemonset_and_static_pods() -> None:
    mirror = pod("etcd-m1", "Node", annotations={"kubernetes.io/config.mirror": "x"})
    api = Api([pod("web"), pod("proxy", "DaemonSet"), mirror, pod("done", "", "Succeeded")])
    assert run_drain(api) == ["default/web", "default/done"]
    assert api.actions == ["cordon", "web", "done"]


def test_completed_pod_does_not_block_drain() -> None:
    """A finalizer or a PodDisruptionBudget may keep the pod, but it is no longer running."""
    kept = pod("kept", "Job", "Succeeded", deletionTimestamp="2026-12-01T10:00:00Z")
    api = Api([kept, pod("held", "Job", "Failed"), pod("web")], {"held": [BUDGET] * 1000})
    assert run_drain(api) == ["default/kept", "default/held", "default/web"]


def test_drain_retries_eviction_until_budget_allows_it() -> None:
    """A pod that disappears in the meantime counts as evicted."""
    api = Api([pod("web"), pod("other")], {"web": [BUDGET], "other": [rejection(404)]})
    assert run_drain(api, drain.DrainOptions("c", seconds=60)) == ["default/web", "default/other"]
    assert api.actions.count("web") == 2


def test_drain_timeout_names_blocking_budget_and_uncordons_node() -> None:
    api = Api([pod("web")], {"web": [BUDGET] * 1000})
    with pytest.raises(WaitTimeoutError) as error:
        run_drain(api)
    assert "default/web: The disruption budget web needs 2 healthy pods" in error.value.cause
    assert "labtool node remove lab w1 --timeout" in error.value.next_step
    assert api.actions[-1] == "uncordon"


def test_drain_ignores_replacement_pod_that_tolerates_cordon() -> None:
    """Its Deployment would recreate it on the same node forever."""
    api = Api([pod("web-1")])

    def recreate(request: httpx2.Request) -> None:
        if request.method == "POST":
            api.objects["pods"].append(pod(f"web-{len(api.actions)}"))

    api.intercept = recreate
    assert run_drain(api) == ["default/web-1"]
    assert api.actions == ["cordon", "web-1"]


def test_failed_drain_keeps_previously_cordoned_node_cordoned() -> None:
    api = Api([pod("web")], {"web": [BUDGET] * 1000}, unschedulable=True)
    with pytest.raises(WaitTimeoutError):
        run_drain(api)
    assert "uncordon" not in api.actions


def test_drain_waits_for_terminating_pod_without_evicting_it() -> None:
    api = Api([pod("slow", deletionTimestamp="2026-12-01T10:00:00Z")])
    with pytest.raises(WaitTimeoutError, match="still has pods") as error:
        run_drain(api)
    assert "default/slow: terminating" in error.value.cause
    assert "slow" not in api.actions


def test_drain_requires_force_for_pods_without_controller() -> None:
    api = Api([pod("alone", ""), pod("web")])
    with pytest.raises(UsageError, match="default/alone") as error:
        run_drain(api)
    assert error.value.next_step.endswith("labtool node remove lab w1 --force")
    assert api.actions == []
    assert run_drain(api, drain.DrainOptions("c", force=True)) == ["default/alone", "default/web"]


def test_drain_needs_no_force_for_terminating_pods_or_namespaces() -> None:
    """The pods of `labtool verify` are in this state just after it finishes."""
    terminating = pod("going", "", deletionTimestamp="2026-12-01T10:00:00Z")
    with pytest.raises(WaitTimeoutError, match="still has pods"):
        run_drain(Api([terminating]))
    assert run_drain(Api([pod("probe", "")], terminating=True)) == ["default/probe"]


def test_draining_missing_node_evicts_nothing() -> None:
    assert run_drain(Api([pod("web")]), name="w2") == []


@pytest.mark.parametrize(
    ("response", "reason"),
    [
        (rejection(500, "more than one budget"), "more than one budget"),
        (httpx2.Response(502, text="<html>"), "502 Bad Gateway"),
    ],
)
def test_eviction_rejected_without_causes_reports_the_message_or_status(
    response: httpx2.Response, reason: str
) -> None:
    with pytest.raises(WaitTimeoutError) as error:
        run_drain(Api([pod("web")], {"web": [response] * 1000}))
    assert error.value.cause == f"default/web: {reason}"
