"""Checks kube-scheduler: health, leader election and scheduling decisions."""

from __future__ import annotations

from functools import partial
from typing import Any

from labtool.clients.nodes.probe_job import RETRY_UNTIL_OK, web
from labtool.model import Json
from labtool.verify.check_registry import check
from labtool.verify.cluster.api import CheckApi
from labtool.verify.cluster.fixtures import Cluster
from labtool.verify.configuration import leader_lease
from labtool.verify.model import CheckFailed, expect, masters, once, with_pods
from labtool.verify.node.http_assertions import expect_ok, expect_status
from labtool.verify.node.node_view import Lab, NodeView
from labtool.verify.resources.objects import CORE
from labtool.verify.waits import CheckTimeout, age_seconds, poll, wait

# Upstream's lease lasts 15 s and is renewed every 2 s.
LEASE_SECONDS = 15.0
# A brief period without a leader is not a failure.
TAKEOVER_SECONDS = 6.0

scheduler_check = partial(check, component="kube-scheduler")


def expect_leader(lab: Lab, api: CheckApi, section: str, component: str) -> None:
    """Fail unless a control-plane node holds and renews a component's Lease."""
    planned = leader_lease(lab.topology, section, component)
    try:
        expect_holder(lab, api, component, planned)
    except CheckFailed:
        # The nodes are read only now, so that a hung node does not delay a check that passes.
        renamed = {leader_lease(node.running, section, component) for node in lab.masters}
        renamed.discard(planned)
        if not renamed:
            raise
        for lease in sorted(renamed):
            expect_holder(lab, api, component, lease)


def expect_holder(lab: Lab, api: CheckApi, component: str, lease_name: tuple[str, str]) -> None:
    """Fail unless a control-plane node holds and renews the Lease with this namespace and name."""
    namespace, name = lease_name
    path = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{name}"
    masters = {m.effective_hostname for m in lab.topology.masters}
    min_duration = LEASE_SECONDS * lab.topology.patience

    def is_held(lease: Json) -> bool:
        duration = max(min_duration, lease.get("leaseDurationSeconds", 0))
        fresh = bool(lease.get("renewTime")) and age_seconds(lease["renewTime"]) < duration
        return fresh and _holder_hostname(lease) in masters

    lease = poll(lambda: (api.find(path) or {}).get("spec", {}), is_held, seconds=TAKEOVER_SECONDS)
    hostname = _holder_hostname(lease) or "none"
    expect(
        is_held(lease),
        f"{component} has no leader (Lease holder: {hostname}, last renewed: "
        f"{lease.get('renewTime', 'never')})",
        tried=f"GET leases/{name} in {namespace}",
        got=lease,
        node=hostname if hostname in masters else "",
    )


def _holder_hostname(lease: Json) -> str:
    """Return the hostname of a Lease's holder. The identity adds `_` or `-` and a suffix."""
    held_by = str(lease.get("holderIdentity") or "")
    return held_by.partition("_")[0] if "_" in held_by else held_by.rpartition("-")[0]


@scheduler_check(
    "SCHEDULER-HEALTHZ",
    "the scheduler's /healthz returns 200",
    on=masters,
    health=True,
    probe_jobs=lambda node: {
        "scheduler_healthz": web(f"{node.url(10259)}/healthz", **RETRY_UNTIL_OK)
    },
)
def test_healthz(node: NodeView) -> None:
    server = f"kube-scheduler on {node.name}"
    expect_ok(node["scheduler_healthz"], f"{node.url(10259)}/healthz", server)


@scheduler_check(
    "SCHEDULER-METRICS",
    "/metrics is denied to anonymous clients",
    on=masters,
    probe_jobs=lambda node: {"scheduler_metrics": web(f"{node.url(10259)}/metrics")},
)
def test_metrics(node: NodeView) -> None:
    server = f"kube-scheduler on {node.name}"
    url = f"{node.url(10259)}/metrics"
    expect_status(node["scheduler_metrics"], {401, 403}, url, server)


@scheduler_check("SCHEDULER-LEADER", "one scheduler holds and renews the leader Lease")
def test_leader(lab: Lab, api: CheckApi) -> None:
    expect_leader(lab, api, "scheduler", "kube-scheduler")


def _wait_for_node(cluster: Cluster, pod: str, what: str) -> str:
    """Wait until a pod is scheduled, and return its node."""
    describe = partial(cluster.describe_pod, pod)
    return wait(what, lambda: cluster.node_name(pod), seconds=12, last=describe)


def _unschedulable_reason(pod: dict[str, Any] | None) -> str:
    """Return the scheduler's message for an unschedulable pod, or an empty string."""
    conditions = pod["status"].get("conditions", []) if pod else []
    messages = [c.get("message", "") for c in conditions if c.get("reason") == "Unschedulable"]
    return str(messages[0]) if messages else ""


@scheduler_check(
    "SCHEDULER-POD",
    "a new pod is scheduled",
    # Without a pod network no node is Ready, so a pod without tolerations cannot be scheduled.
    on=with_pods(once),
    uses=["scheduled"],
)
def test_pod(cluster: Cluster) -> None:
    try:
        name = _wait_for_node(cluster, "plain", "the scheduler assigns a node to a new pod")
    except CheckTimeout as error:
        if reason := _unschedulable_reason(cluster.pods().get("plain")):
            raise CheckFailed(
                f"a pod without constraints is unschedulable: {reason.partition(' preemption')[0]}",
                fix=f"labtool kubectl {cluster.topology.name} -- describe nodes",
                tried=error.tried,
                got=error.got,
            ) from error
        raise
    pod = cluster.api.get(f"{CORE}/pods/plain")
    scheduler = pod["spec"]["schedulerName"]
    expect(
        scheduler == "default-scheduler",
        f"the pod was assigned to {name} by {scheduler}, not default-scheduler",
        got=scheduler,
    )


@scheduler_check(
    "SCHEDULER-AFFINITY",
    "a pod with required node affinity is scheduled on the matching node",
    uses=["scheduled"],
)
def test_affinity(cluster: Cluster) -> None:
    expected = cluster.topology.cluster_nodes[-1].name
    actual = _wait_for_node(cluster, "affine", f"the pod with affinity for {expected} is scheduled")
    expect(
        actual == expected,
        f"a pod with affinity for {expected} was scheduled on {actual}",
        got=actual,
    )


@scheduler_check(
    "SCHEDULER-NOWHERE",
    "an unschedulable pod stays Pending and reports the reason",
    uses=["scheduled"],
)
def test_nowhere(cluster: Cluster) -> None:
    reason = wait(
        "the scheduler marks a pod as unschedulable",
        lambda: _unschedulable_reason(cluster.pods().get("nowhere")),
        seconds=12,
        last=lambda: cluster.describe_pod("nowhere"),
    )
    expect(
        "affinity" in reason,
        "the scheduler reports the wrong reason for an unschedulable pod",
        tried="create a pod whose node affinity matches no node",
        got=reason,
    )
