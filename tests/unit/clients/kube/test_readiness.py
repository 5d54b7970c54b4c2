"""Tests that readiness checks ignore API status from before a restart."""

from __future__ import annotations

import datetime as dt
from dataclasses import replace
from typing import Any, cast

import pytest

from labtool.clients.kube import readiness, stale_state
from labtool.model import Json
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology
from tests.fakes.kube_api import StoredApi

SINCE = dt.datetime(2026, 11, 30, 12, tzinfo=dt.UTC)
BEFORE, AFTER = SINCE - dt.timedelta(seconds=1), SINCE + dt.timedelta(seconds=1)
RESTARTED = Restarted(frozenset({"m1"}), SINCE)


def lease(
    name: str, renewed: dt.datetime, holder: str = "", namespace: str = "kube-system"
) -> Json:
    spec = {"renewTime": renewed.strftime("%Y-%m-%dT%H:%M:%S.%fZ"), "holderIdentity": holder}
    return {"metadata": {"name": name, "namespace": namespace}, "spec": spec}


def pod(name: str, started: dt.datetime | None, *, ready: bool = True, **more: Any) -> Json:
    """Return a single-container pod on m1, owned by the CoreDNS Deployment by default."""
    kind, owner = more.get("owner", ("ReplicaSet", "coredns-59f"))
    controller = {"apiVersion": "v1", "uid": "u", "controller": True}
    state = {"running": {"startedAt": started.strftime("%Y-%m-%dT%H:%M:%SZ")}} if started else {}
    node, address = more.get("node", "m1"), more.get("address", "10.244.0.9")
    return {
        "metadata": {
            "name": name,
            "namespace": "kube-system",
            "labels": {"k8s-app": more.get("app", name)},
            "ownerReferences": [{**controller, "kind": kind, "name": owner}] if kind else [],
            **more.get("metadata", {}),
        },
        "spec": {"nodeName": node} if node else {},
        "status": {
            "phase": more.get("phase", "Running"),
            "conditions": [{"type": "Ready", "status": str(ready)}],
            "containerStatuses": [{"state": state}],
            **({"podIP": address} if address else {}),
        },
    }


def server(leases=(), pods=(), addresses=()) -> StoredApi:
    """Return an API server with these objects, and these endpoints of CoreDNS."""
    metadata = {"namespace": "kube-system", "labels": {"kubernetes.io/service-name": "kube-dns"}}
    endpoints = [{"addresses": addresses}] if addresses else None
    dns = {"metadata": metadata, "endpoints": endpoints}
    return StoredApi(leases=list(leases), pods=list(pods), endpointslices=[dns])


TERMINATING = {"deletionTimestamp": AFTER.isoformat()}
HEARTBEAT = lease("m1", AFTER, namespace="kube-node-lease")
LEADER_LEASES = [lease(n, AFTER, "m2_x") for n in ("kube-controller-manager", "kube-scheduler")]
DNS = pod("coredns", AFTER, app="kube-dns")


@pytest.mark.parametrize(
    ("api", "missing"),
    [
        (server([lease("m1", BEFORE, namespace="kube-node-lease")]), "the heartbeat of m1"),
        (server([HEARTBEAT]), "a kube-controller-manager leader"),
        (server([HEARTBEAT, LEADER_LEASES[0]]), "a kube-scheduler leader"),
        (
            server([HEARTBEAT, *LEADER_LEASES], [pod("old", BEFORE)]),
            "1 pod to restart, including old",
        ),
        (
            server([HEARTBEAT, *LEADER_LEASES], [pod("off", None)]),
            "1 pod to restart, including off",
        ),
        (
            server([HEARTBEAT, *LEADER_LEASES], [pod("new", AFTER, ready=False)]),
            "1 pod to restart, including new",
        ),
        (server([HEARTBEAT, *LEADER_LEASES], [DNS], ["10.244.0.7"]), "the CoreDNS Service"),
        (server([HEARTBEAT, *LEADER_LEASES], [DNS], ["10.244.0.9"]), ""),
        (server([HEARTBEAT, *LEADER_LEASES], [pod("elsewhere", BEFORE, node="m2")]), ""),
    ],
)
def test_readiness_treats_status_from_before_restart_as_stale(
    three_masters: Topology, api: StoredApi, missing: str
) -> None:
    """The checks follow boot order: heartbeat, leaders, pods, then CoreDNS endpoints."""
    stale = stale_state.stale(three_masters, api.client(), RESTARTED)
    assert "; ".join(stale).startswith(missing)
    assert bool(stale) is bool(missing)


def test_heartbeat_is_not_awaited_from_a_kubelet_that_kept_running(three_masters):
    resumed = Restarted(RESTARTED.nodes, RESTARTED.since, pods=False, kubelets=False)
    assert stale_state.stale(three_masters, server([]).client(), resumed) == [
        "a kube-controller-manager leader"
    ]
    assert stale_state.stale(three_masters, server(LEADER_LEASES).client(), resumed) == []


@pytest.mark.parametrize(
    "ignored",
    [
        pytest.param(
            pod("done", BEFORE, phase="Succeeded", owner=("Job", "j")), id="completed-job"
        ),
        pytest.param(pod("evicted", None, phase="Failed", app="kube-dns"), id="evicted"),
        pytest.param(pod("old", None, metadata=TERMINATING), id="terminating"),
        pytest.param(
            pod("mine", None, ready=False, owner=("ReplicaSet", "m-1")), id="user-workload"
        ),
        pytest.param(
            pod("pending", None, ready=False, node=None, address=None, app="kube-dns"),
            id="unscheduled-coredns",
        ),
        pytest.param(pod("bare", None, ready=False, owner=("", "")), id="no-controller"),
        pytest.param(pod("mine-m1", None, owner=("Node", "m1")), id="user-static-pod"),
    ],
)
def test_finished_unscheduled_and_user_pods_are_not_awaited_after_restart(
    three_masters: Topology, ignored: Json
) -> None:
    """Such a pod may never start, and the command would time out after three minutes."""
    api = server([HEARTBEAT, *LEADER_LEASES], [ignored, DNS], ["10.244.0.9"])
    assert stale_state.stale(three_masters, api.client(), RESTARTED) == []


@pytest.mark.parametrize(
    "owner", [("Node", "m1"), ("DaemonSet", "kube-proxy"), ("ReplicaSet", "coredns-7db")]
)
def test_static_daemonset_and_deployment_system_pods_are_awaited_after_restart(
    three_masters: Topology, owner: tuple[str, str]
) -> None:
    stale_pod = pod("kube-apiserver-m1", BEFORE, owner=owner)
    stale = stale_state.stale(
        three_masters, server([HEARTBEAT, *LEADER_LEASES], [stale_pod]).client(), RESTARTED
    )
    assert stale == ["1 pod to restart, including kube-apiserver-m1"]


@pytest.mark.parametrize(
    ("reason", "expected"), [("CrashLoopBackOff", ["m1"]), ("ContainerCreating", [])]
)
def test_kubelet_is_restarted_only_for_pods_in_crash_loop_backoff(
    three_masters: Topology, reason: str, expected: list[str]
) -> None:
    """Restarting the kubelet skips its 10 s back-off."""
    waiting = pod("late", None)
    waiting["status"]["containerStatuses"][0]["state"] = {"waiting": {"reason": reason}}
    restarts: list[str] = []
    restarted = replace(RESTARTED, wake=restarts.append)
    api = server([HEARTBEAT, *LEADER_LEASES], [waiting]).client()
    assert stale_state.stale(three_masters, api, restarted)
    assert restarts == expected


def test_dns_endpoints_are_stale_if_empty_or_pointing_to_terminating_pod() -> None:
    old, new = pod("old", AFTER, app="kube-dns", address="10.244.0.7", metadata=TERMINATING), DNS
    stale = [
        stale_state.dns_endpoints_stale(server([], [old, new], addresses).client())
        for addresses in (["10.244.0.7", "10.244.0.9"], ["10.244.0.9"], [])
    ]
    assert stale == [True, False, True]


def test_dns_endpoints_are_not_stale_without_coredns_pods() -> None:
    evicted = pod("evicted", None, phase="Failed", app="kube-dns")
    assert not stale_state.dns_endpoints_stale(server([], [evicted], []).client())


def test_stale_dns_endpoint_check_makes_no_api_call_without_a_restart(
    three_masters: Topology,
) -> None:
    assert stale_state.stale(three_masters, cast("Any", None), Restarted()) == []


def test_lease_is_released_only_if_its_holder_restarted_and_has_not_renewed() -> None:
    names = ("kube-controller-manager", "kube-scheduler")
    restarted = server([lease(names[0], BEFORE, "m1_a-b"), lease(names[1], AFTER, "m1_c")])
    stale_state.release_leases(restarted.client(), RESTARTED)
    assert [(name, body["spec"]["holderIdentity"]) for _, name, body in restarted.writes] == [
        (names[0], "")
    ]
    alive = server([lease(names[0], BEFORE, "m2_a"), lease(names[1], BEFORE, "")])
    stale_state.release_leases(alive.client(), RESTARTED)
    assert alive.writes == []
    stale_state.release_leases(server([]).client(), RESTARTED)


def test_readiness_reports_unhealthy_etcd_member_despite_quorum(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(readiness, "_is_healthy", lambda _topology, node: node.name != "m3")
    assert readiness._missing_members(three_masters) == ["the etcd member on m3"]


@pytest.mark.parametrize(("raised", "missing"), [((), ["the heartbeat of m1"]), (("NOSPACE",), [])])
def test_node_heartbeat_is_not_awaited_during_etcd_alarm(
    monkeypatch: pytest.MonkeyPatch,
    three_masters: Topology,
    raised: tuple[str, ...],
    missing: list[str],
) -> None:
    """etcd rejects writes during an alarm, so neither heartbeats nor pod status can be updated."""
    monkeypatch.setattr(readiness.alarms, "active_alarms", lambda _: raised)
    monkeypatch.setattr(readiness, "_unready_servers", lambda *_: ())
    monkeypatch.setattr(stale_state, "release_leases", lambda *_: None)
    monkeypatch.setattr(readiness, "_missing_members", lambda _: [])
    api = server([lease("m1", BEFORE, namespace="kube-node-lease")]).client()
    direct, has_alarms = cast("Any", None), readiness._AlarmCheck(three_masters)
    assert readiness._missing(three_masters, direct, api, RESTARTED, has_alarms) == missing
