"""What people set on a node stays theirs, whatever labtool does to it."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import dataclass, field
from typing import Any, NoReturn

import pytest
from httpx2 import ReadTimeout
from lightkube.core.exceptions import ApiError
from lightkube.resources.core_v1 import Node

from labtool.errors import LabtoolError
from labtool.kube import api_client
from labtool.machines.docker import DockerProvider
from labtool.nodes import node_objects, volumes
from labtool.plan.planning import with_addons
from labtool.plan.topology import Topology

MASTER = {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}
MINE = {"key": "mine", "value": "yes", "effect": "NoExecute"}
LATE = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}


class _Conflict:
    def json(self) -> dict[str, object]:
        """As the API says it."""
        return {"code": 409, "message": "the object has been modified"}


@dataclass
class Api:
    """lightkube's Client, with one node; `conflicts` are refusals to come."""

    node: dict[str, Any]
    conflicts: int = 0
    changes: list[dict[str, Any]] = field(default_factory=list)

    def get(self, kind: type[Any], name: str) -> Node:
        """The node."""
        assert (kind, name) == (Node, "w1")
        return Node.from_dict(self.node)

    def list(self, kind: type[Any]) -> list[Node]:
        """The one there is."""
        return [self.get(kind, "w1")]

    def patch(self, kind: type[Any], name: str, change: dict[str, Any], **_: object) -> None:
        """Take a change, or say that somebody else was quicker."""
        assert (kind, name) == (Node, "w1")
        if self.conflicts:
            self.conflicts -= 1
            raise ApiError(response=_Conflict())  # type: ignore[arg-type]
        self.changes.append(change)


def node(taints: list[dict[str, str]], **more: Any) -> dict[str, Any]:
    """The node w1 as the API has it."""
    metadata = {"name": "w1", "resourceVersion": "7", **more.pop("metadata", {})}
    ready = {"allocatable": {"cpu": "1"}}
    return {"metadata": metadata, "spec": {"taints": taints, **more}, "status": ready}


def use(monkeypatch: pytest.MonkeyPatch, api: Api) -> Api:
    """Have labtool ask this API."""
    monkeypatch.setattr(api_client, "client", lambda *_, **__: nullcontext(api))
    return api


class _Late:
    def __getattr__(self, _: str) -> NoReturn:
        """Whatever is asked."""
        raise ReadTimeout("timed out")


def test_an_api_that_answers_late_is_no_bug(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its servers have just been changed; the same command resumes."""
    monkeypatch.setattr(api_client, "client", lambda *_, **__: nullcontext(_Late()))
    there = with_addons(three_masters, ["storage"])
    provider = DockerProvider.__new__(DockerProvider)
    for ask in (
        lambda: node_objects.ready(there),
        lambda: node_objects.taint(there, ["m1"], on=True),
        lambda: node_objects.forget(there, "m1"),
        lambda: volumes.make_folders(provider, there, there.masters),
    ):
        with pytest.raises(LabtoolError, match="is not responding") as late:
            ask()
        assert late.value.next_step.startswith("retry")


@pytest.mark.parametrize(
    ("taints", "on", "then"),
    [
        ([MINE], True, [MINE, MASTER]),
        ([MASTER, MINE], False, [MINE]),
        ([MASTER, MINE], True, None),
        ([MINE], False, None),
    ],
)
def test_only_the_masters_own_taint_comes_and_goes(
    three_masters: Topology,
    monkeypatch: pytest.MonkeyPatch,
    taints: list[dict[str, str]],
    *,
    on: bool,
    then: list[dict[str, str]] | None,
) -> None:
    """Whoever had it so before isn't named, so that it isn't taken back; a conflict is repeated."""
    api = use(monkeypatch, Api(node(taints), conflicts=1 if then else 0))
    assert node_objects.taint(three_masters, ["w1"], on=on) == ([] if then is None else ["w1"])
    assert [c["spec"]["taints"] for c in api.changes] == ([] if then is None else [then])
    assert all(c["metadata"]["resourceVersion"] == "7" for c in api.changes)


def test_a_new_machine_is_for_people_what_the_old_one_was(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Labels, also those taken away; taints, cordon, notes; but nothing of the old machine."""
    notes = {
        "mine": "note",
        "flannel.alpha.coreos.com/backend-data": "old",
        node_objects._MARK: "s",
    }
    labels = {"zone": "a", "kubernetes.io/hostname": "w1"}
    use(
        monkeypatch,
        Api(node([LATE, MINE], unschedulable=True,
                 metadata={"labels": labels, "annotations": notes})),
    )  # fmt: skip
    kept = node_objects.made_by_people(three_masters, "w1")
    fresh = {"kubernetes.io/hostname": "w1", "node.kubernetes.io/exclude-from-external-lb": ""}
    api = use(monkeypatch, Api(node([LATE, MASTER], metadata={"labels": fresh})))
    node_objects.give_back(three_masters, "w1", kept)
    (change,) = api.changes
    assert change["spec"] == {"taints": [LATE, MINE], "unschedulable": True}
    assert change["metadata"]["labels"] == {
        **labels,
        "node.kubernetes.io/exclude-from-external-lb": None,
    }
    assert change["metadata"]["annotations"] == {"mine": "note", node_objects._MARK: "s"}


def test_a_node_that_the_api_never_knew_leaves_nothing(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its machine may have died on the way in."""
    use(monkeypatch, Api(node([])))
    assert node_objects.made_by_people(three_masters, "w9") == {}
