"""Tests that checks pass if the cluster has an extra node joined manually with kubeadm."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from labtool.addons.storage import objects as volumes
from labtool.model.plan.topology import Topology
from labtool.verify import waits
from labtool.verify.node.node_view import NodeView
from labtool.verify.suite import test_calico, test_workloads


def pod_on(node: str, app: str) -> dict[str, Any]:
    """Return a ready pod on a node."""
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    return {
        "metadata": {"name": f"{app}-{node}", "labels": {"app": app}},
        "spec": {"nodeName": node},
        "status": status,
    }


def test_daemon_set_check_ignores_pod_on_joined_node(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The extra pod must not hide a missing pod on one of the lab's nodes."""
    monkeypatch.setattr(waits, "SHORT", 0.0)
    monkeypatch.setattr(test_workloads, "wait_for", waits.Budget(0).wait_for)

    def run_check(*nodes: str) -> None:
        pods = {n: pod_on(n, "daemon") for n in nodes}
        cluster: Any = SimpleNamespace(topology=three_masters, pods=lambda: pods)
        test_workloads.test_daemon_set(cluster)

    run_check("m1", "m2", "m3", "joined")
    with pytest.raises(waits.CheckTimeout, match="a ready pod on each node"):
        run_check("m1", "m2", "joined")


def test_bgp_check_ignores_session_with_joined_node(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The extra session must not hide a missing session with one of the lab's nodes."""
    monkeypatch.setattr(test_calico, "_pods_of", lambda *_: [pod_on("m1", "calico-node")])
    node = NodeView(three_masters, three_masters.node("m1"))

    m2, m3 = (three_masters.node(name).address for name in ("m2", "m3"))

    def run_check(sessions: dict[str, str]) -> None:
        lines = [
            f"Mesh_{address.replace('.', '_')} BGP master up 10:00 {state}"
            for address, state in sessions.items()
        ]
        api: Any = SimpleNamespace(execute=lambda *_: "\n".join(lines))
        test_calico.test_bgp(node, "ipv4", api)

    run_check({m2: "Established", m3: "Established", "172.30.0.99": "Established"})
    with pytest.raises(AssertionError, match="bird on m1 has no session with m2"):
        run_check({m2: "Connect", m3: "Established", "172.30.0.99": "Established"})


def test_verify_volume_pods_are_restricted_to_lab_nodes(three_masters: Topology) -> None:
    """Checks could not inspect the volume's directory on such a node."""
    for _, body in volumes.objects(three_masters):
        spec = body.get("spec", {})
        spec = spec.get("template", {}).get("spec", spec)
        if "containers" in spec:
            affinity = spec["affinity"]["nodeAffinity"]
            required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution", "")
            assert "'m1'" in str(required) or spec["nodeSelector"]
