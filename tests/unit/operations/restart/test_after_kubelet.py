"""Tests waiting for static pods to settle after a kubelet restart."""

from __future__ import annotations

import json
from typing import Any, cast

import pytest

from labtool.errors import WaitTimeoutError
from labtool.model.plan.topology import Topology
from labtool.operations.restart import after_kubelet
from labtool.provision.providers import Provider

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
        (probe_results(etcd={"status": 503}), ["etcd: 503"]),
        (probe_results(etcd={"error": "refused"}), ["etcd: refused"]),
        (probe_results(pods={"error": "refused"}), ["not responding"]),
        (probe_results(containers={"code": 1}), ["not responding"]),
        (
            probe_results(pods={"status": 200, "body": '{"items": []}'}),
            [f"not restarted {n}" for n in ("kube-apiserver", "etcd", *NAMES[2:])],
        ),
    ],
)
def test_outdated_or_unhealthy_static_pods_are_reported(
    three_masters: Topology, results: dict[str, Any], expected: list[str]
) -> None:
    """A pod is also unready while its old container runs next to the new one."""
    problems = after_kubelet.unready_pods(three_masters, three_masters.masters[0], results)
    assert len(problems) == len(expected)
    assert all(fragment in problem for problem, fragment in zip(problems, expected, strict=True))


def test_wait_polls_static_pods_and_names_unready_ones_on_timeout(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    responses = [probe_results({"etcd": ["old"]}), probe_results()]
    monkeypatch.setattr(after_kubelet, "run_probe_jobs", lambda *_: responses.pop(0))
    monkeypatch.setattr(after_kubelet, "_POLL_SECONDS", 0)
    provider = cast("Provider", None)
    after_kubelet.wait(provider, three_masters, three_masters.masters[0])
    monkeypatch.setattr(
        after_kubelet, "run_probe_jobs", lambda *_: probe_results({"etcd": ["old"]})
    )
    monkeypatch.setattr(after_kubelet, "TIMEOUT_SECONDS", -1)
    with pytest.raises(WaitTimeoutError, match="static pods on m1") as caught:
        after_kubelet.wait(provider, three_masters, three_masters.masters[0])
    assert "not restarted etcd" in caught.value.cause
