"""Tests draining a node: which pods are evicted, what blocks a drain, and the errors."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import dataclass, field
from typing import Any, cast
from unittest.mock import patch

import pytest
from lightkube.core.exceptions import ApiError
from lightkube.resources.core_v1 import Namespace, Node, Pod

from labtool.clients.kube import api_client, drain
from labtool.errors import UsageError, WaitTimeoutError
from labtool.model.plan.topology import Topology

OPTIONS = drain.DrainOptions("labtool node remove lab w1")


def pod(name: str, owner: str = "ReplicaSet", phase: str = "Running", **metadata: Any) -> Pod:
    """Return a pod on w1 with this kind of owner."""
    owners = [{"kind": owner, "name": "o", "uid": "u", "apiVersion": "v1", "controller": True}]
    defaults = {"name": name, "namespace": "default", "ownerReferences": owners if owner else []}
    return Pod.from_dict({"metadata": defaults | metadata, "status": {"phase": phase}})


class _Response:
    def __init__(self, code: int, message: str, cause: str = "") -> None:
        causes = [{"reason": "DisruptionBudget", "message": cause}] if cause else []
        self._body = {"code": code, "message": message, "details": {"causes": causes}}

    def json(self) -> dict[str, Any]:
        return self._body


def api_error(code: int, message: str, cause: str = "") -> ApiError:
    """Return an API error with this status."""
    return ApiError(response=_Response(code, message, cause))  # type: ignore[arg-type]


BUDGET = api_error(429, "Cannot evict pod", "The disruption budget web needs 2 healthy pods")


@dataclass
class Api:
    """A fake lightkube Client for a cluster with the single node w1."""

    pods: list[Pod]
    rejections: dict[str, list[ApiError]] = field(default_factory=dict)
    unschedulable: bool | None = None
    actions: list[str] = field(default_factory=list)
    terminating: tuple[str, ...] = ()

    def list(self, kind: type[Any], *, namespace: str, fields: dict[str, str]) -> list[Pod]:
        """Return the pods on the node."""
        assert (kind, namespace, fields) == (Pod, "*", {"spec.nodeName": "w1"})
        return list(self.pods)

    def get(self, kind: type[Any], name: str) -> Node | Namespace:
        """Return the node w1 or a namespace."""
        if kind is Namespace:
            when = "2026-12-01T10:00:00Z" if name in self.terminating else None
            return Namespace.from_dict({"metadata": {"name": name, "deletionTimestamp": when}})
        assert kind is Node
        if name != "w1":
            raise api_error(404, "not found")
        return Node.from_dict({"spec": {"unschedulable": self.unschedulable}})

    def patch(self, kind: type[Any], name: str, change: dict[str, Any]) -> None:
        """Cordon or uncordon the node."""
        assert (kind, name) == (Node, "w1")
        self.unschedulable = change["spec"]["unschedulable"]
        self.actions.append("cordon" if self.unschedulable else "uncordon")

    def create(self, obj: Any, name: str, *, namespace: str) -> None:
        """Evict a pod immediately, unless a rejection is queued for it."""
        assert (obj.metadata.name, namespace) == (name, "default")
        self.actions.append(name)
        if waiting := self.rejections.get(name):
            raise waiting.pop(0)
        self.pods = [p for p in self.pods if p.metadata and p.metadata.name != name]


@pytest.fixture(autouse=True)
def _no_waiting(monkeypatch: pytest.MonkeyPatch) -> None:
    """Time out after a number of attempts, which does not depend on the host's speed."""
    monkeypatch.setattr(drain, "poll", lambda *_, **__: range(5))


def run_drain(api: Api, options: drain.DrainOptions = OPTIONS, name: str = "w1") -> list[str]:
    """Drain the node and return the evicted pods."""
    with patch.object(api_client, "client", return_value=nullcontext(api)):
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
    api = Api([pod("web"), pod("other")], {"web": [BUDGET], "other": [api_error(404, "gone")]})
    assert run_drain(api, drain.DrainOptions("c", seconds=60)) == ["default/web", "default/other"]
    assert api.actions.count("web") == 2


def test_drain_timeout_names_blocking_budget_and_uncordons_node() -> None:
    api = Api([pod("web")], {"web": [BUDGET] * 1000})
    with pytest.raises(WaitTimeoutError) as error:
        run_drain(api)
    assert "default/web: The disruption budget web needs 2 healthy pods" in error.value.cause
    assert "labtool node remove lab w1 --timeout" in error.value.next_step
    assert api.actions[-1] == "uncordon"


def test_drain_ignores_replacement_pod_that_tolerates_cordon(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Its Deployment would recreate it on the same node forever."""
    api, evict = Api([pod("web-1", uid="1")]), Api.create

    def create(self: Api, obj: Any, name: str, *, namespace: str) -> None:
        evict(self, obj, name, namespace=namespace)
        self.pods.append(pod(f"web-{len(self.actions)}", uid=str(len(self.actions))))

    monkeypatch.setattr(Api, "create", create)
    assert run_drain(api) == ["default/web-1"]
    assert api.actions == ["cordon", "web-1"]


def test_failed_drain_keeps_previously_cordoned_node_cordoned() -> None:
    api = Api([pod("web")], {"web": [BUDGET] * 1000}, unschedulable=True)
    with pytest.raises(WaitTimeoutError):
        run_drain(api)
    assert api.unschedulable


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
    assert run_drain(Api([pod("probe", "")], terminating=("default",))) == ["default/probe"]


def test_draining_missing_node_evicts_nothing() -> None:
    assert run_drain(Api([pod("web")]), name="w2") == []


def test_eviction_rejection_reason_falls_back_to_status_message() -> None:
    """The error has no causes if two budgets match one pod."""
    assert drain.rejection_reason(api_error(500, "more than one budget")) == "more than one budget"
