"""Tests waiting for static pods to settle after a kubelet restart."""

from __future__ import annotations

import json
from types import SimpleNamespace
from typing import Any

import pytest

from labtool.errors import WaitTimeoutError
from labtool.model.plan.topology import Topology
from labtool.operations.restart import after_kubelet

NAMES = ("kube-apiserver", "etcd", "kube-controller-manager", "kube-scheduler")


def probe_results(running: dict[str, list[str]] | None = None, **overrides: Any) -> dict[str, Any]:
    """Return probe results in which the kubelet expects the UID `new` for each static pod.

    `running` overrides the UIDs of the running containers, by pod.
    """
    source = {"kubernetes.io/config.source": "file", "kubernetes.io/config.hash": "new"}
    pods = [{"metadata": {"name": f"{n}-m1", "annotations": source}} for n in NAMES]
    pods.append({"metadata": {"name": "coredns-1"}})
    containers = [
        {"labels": {"io.kubernetes.pod.name": f"{name}-m1", "io.kubernetes.pod.uid": uid}}
        for name in NAMES
        for uid in (running or {}).get(name, ["new"])
    ]
    return {
        "pods": {"status": 200, "body": json.dumps({"items": pods})},
        "containers": {"code": 0, "out": json.dumps({"containers": containers})},
        **{key: {"status": 200} for key in NAMES},
        **overrides,
    }


@pytest.mark.parametrize(
    ("results", "expected"),
    [
        (probe_results(), []),
        (probe_results({"etcd": ["old"]}), ["the kubelet has not restarted etcd yet"]),
        (probe_results({"etcd": ["old", "new"]}), ["not restarted etcd"]),
        (probe_results({"etcd": []}), ["not restarted etcd"]),
        (probe_results(pods={"error": "refused"}), ["not responding"]),
        (probe_results(containers={"code": 1}), ["not responding"]),
        (
            probe_results(pods={"status": 200, "body": '{"items": []}'}),
            [f"not restarted {n}" for n in ("kube-apiserver", "etcd", *NAMES[2:])],
        ),
    ],
)
def test_outdated_static_pods_are_reported(
    three_masters: Topology, results: dict[str, Any], expected: list[str]
) -> None:
    """A pod is also unready while its old container runs next to the new one."""
    problems = after_kubelet.outdated_pods(three_masters, three_masters.masters[0], results)
    assert len(problems) == len(expected)
    assert all(fragment in problem for problem, fragment in zip(problems, expected, strict=True))


@pytest.fixture
def node(monkeypatch):
    """A node that returns its `results` to the probe, and records the `jobs` that it ran."""
    state = SimpleNamespace(results=probe_results(), jobs=[])

    def run_jobs(_provider, _topology, _node, jobs):
        state.jobs += jobs
        return {name: state.results[name] for name in jobs}

    monkeypatch.setattr(after_kubelet, "run_probe_jobs", run_jobs)
    monkeypatch.setattr(after_kubelet, "_POLL_SECONDS", 0)
    return state


def test_kubelet_is_not_queried_before_its_api_server_is_ready(three_masters, node):
    """The kubelet would cache a denial for 30 seconds."""
    node.results["kube-apiserver"] = {"status": 500}

    def become_ready():
        assert "pods" not in node.jobs
        node.results = probe_results()

    after_kubelet.wait(None, three_masters, three_masters.masters[0], become_ready)
    assert node.jobs.count("kube-apiserver") == 2
    assert node.jobs.count("pods") == 1


@pytest.mark.parametrize(
    ("results", "cause"),
    [
        (probe_results({"etcd": ["old"]}), "the kubelet has not restarted etcd yet"),
        (probe_results(etcd={"status": 503}), "etcd: 503"),
        (probe_results(etcd={"error": "refused"}), "etcd: refused"),
    ],
)
def test_timeout_names_the_unready_static_pods(three_masters, node, monkeypatch, results, cause):
    node.results = results
    monkeypatch.setattr(after_kubelet, "TIMEOUT_SECONDS", -1)
    with pytest.raises(WaitTimeoutError, match="static pods on m1") as caught:
        after_kubelet.wait(None, three_masters, three_masters.masters[0])
    assert caught.value.cause == cause
