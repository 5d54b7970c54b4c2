"""Tests that changes to Node objects preserve the user's labels, taints and annotations."""

from __future__ import annotations

from typing import Any, NoReturn

import pytest
from httpx2 import ReadTimeout, Request, Response

from labtool.errors import LabtoolError
from labtool.model.plan.planning import with_addons
from labtool.model.plan.topology import Topology
from labtool.operations.nodes import node_objects, volumes
from labtool.provision.providers.docker import DockerProvider
from tests.fakes.kube_api import StoredApi, rejection

CONTROL_PLANE_TAINT = {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}
USER_TAINT = {"key": "mine", "value": "yes", "effect": "NoExecute"}
NOT_READY_TAINT = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}


def node(taints: list[dict[str, str]], **more: Any) -> dict[str, Any]:
    """Build the API object of node w1."""
    metadata = {"name": "w1", "resourceVersion": "7", **more.pop("metadata", {})}
    ready = {"allocatable": {"cpu": "1"}}
    return {"metadata": metadata, "spec": {"taints": taints, **more}, "status": ready}


def use(monkeypatch: pytest.MonkeyPatch, item: dict[str, Any], conflicts: int = 0) -> StoredApi:
    """Serve one node. The first `conflicts` patches fail with 409."""

    def conflict(request: Request) -> Response | None:
        return (
            rejection(409) if request.method == "PATCH" and len(api.writes) <= conflicts else None
        )

    api = StoredApi(conflict, nodes=[item])
    return api.install(monkeypatch)


def time_out(_: Request) -> NoReturn:
    raise ReadTimeout("timed out")


def test_api_timeout_on_node_object_raises_a_retryable_error(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """API servers can be slow to respond just after they are reconfigured."""
    StoredApi(time_out).install(monkeypatch)
    topology = with_addons(three_masters, ["storage"])
    provider = DockerProvider.__new__(DockerProvider)
    for operation in (
        lambda: node_objects.ready(topology),
        lambda: node_objects.set_control_plane_taint(topology, ["m1"], on=True),
        lambda: node_objects.delete_node(topology, "m1"),
        lambda: volumes.create_directories(provider, topology, topology.masters),
    ):
        with pytest.raises(LabtoolError, match="is not responding") as caught:
            operation()
        assert caught.value.next_step.startswith("retry")


@pytest.mark.parametrize(
    ("taints", "on", "expected"),
    [
        ([USER_TAINT], True, [USER_TAINT, CONTROL_PLANE_TAINT]),
        ([CONTROL_PLANE_TAINT, USER_TAINT], False, [USER_TAINT]),
        ([CONTROL_PLANE_TAINT, USER_TAINT], True, None),
        ([USER_TAINT], False, None),
    ],
)
def test_node_taint_update_changes_only_control_plane_taint_and_retries_conflicts(
    three_masters: Topology,
    monkeypatch: pytest.MonkeyPatch,
    taints: list[dict[str, str]],
    *,
    on: bool,
    expected: list[dict[str, str]] | None,
) -> None:
    """Unchanged nodes are not returned, so a rollback does not touch them."""
    api = use(monkeypatch, node(taints), conflicts=1)
    assert node_objects.set_control_plane_taint(three_masters, ["w1"], on=on) == (
        [] if expected is None else ["w1"]
    )
    changes = [body for _, _, body in api.writes]
    assert [c["spec"]["taints"] for c in changes] == ([] if expected is None else [expected] * 2)
    assert all(c["metadata"]["resourceVersion"] == "7" for c in changes)


def test_replacement_node_gets_user_settings_but_not_system_annotations(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    annotations = {
        "mine": "note",
        "flannel.alpha.coreos.com/backend-data": "old",
        node_objects._MARKED_ANNOTATION: "s",
    }
    labels = {"zone": "a", "kubernetes.io/hostname": "w1"}
    metadata = {"labels": labels, "annotations": annotations}
    use(monkeypatch, node([NOT_READY_TAINT, USER_TAINT], unschedulable=True, metadata=metadata))
    settings = node_objects.read_user_settings(three_masters, "w1")
    fresh = {"kubernetes.io/hostname": "w1", "node.kubernetes.io/exclude-from-external-lb": ""}
    api = use(monkeypatch, node([NOT_READY_TAINT, CONTROL_PLANE_TAINT], metadata={"labels": fresh}))
    node_objects.restore_user_settings(three_masters, "w1", settings)
    ((_, _, change),) = api.writes
    assert change["spec"] == {"taints": [NOT_READY_TAINT, USER_TAINT], "unschedulable": True}
    assert change["metadata"]["labels"] == {
        **labels,
        "node.kubernetes.io/exclude-from-external-lb": None,
    }
    assert change["metadata"]["annotations"] == {
        "mine": "note",
        node_objects._MARKED_ANNOTATION: "s",
    }


def test_unregistered_node_has_no_user_settings(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    use(monkeypatch, node([]))
    assert node_objects.read_user_settings(three_masters, "w9") == {}
