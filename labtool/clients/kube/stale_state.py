"""Keeps labtool from trusting an outdated Ready status after nodes were restarted.

Right after `labtool start`, the API still shows nodes, leaders and pods as they were before the
stop. This module reports what has not been updated since, and shortens the wait by releasing old
leader leases and skipping crash back-offs. `Restarted` says which nodes restarted, and when.
"""

from __future__ import annotations

import contextlib
import datetime as dt
from collections.abc import Iterable

import httpx2
from lightkube import Client
from lightkube.core.exceptions import ApiError
from lightkube.resources.coordination_v1 import Lease
from lightkube.resources.core_v1 import Pod
from lightkube.resources.discovery_v1 import EndpointSlice

from labtool.clients.kube import workloads
from labtool.console import counted
from labtool.model.plan.components import ELECTED
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology


def stale(topology: Topology, api: Client, restarted: Restarted) -> list[str]:
    """Return the first thing, in boot order, that has not been updated since the restart."""
    if not restarted.nodes:
        return []
    leases = {
        (lease.metadata.namespace, lease.metadata.name): lease
        for lease in api.list(Lease, namespace="*")
        if lease.metadata
    }
    heartbeats = {n: leases.get(("kube-node-lease", n)) for n in sorted(restarted.nodes)}
    silent = [name for name, lease in heartbeats.items() if not _renewed(lease, restarted.since)]
    if silent:
        return [f"the heartbeat of {', '.join(silent)}"]
    leaderless = [
        n for n in ELECTED if not _renewed(leases.get(("kube-system", n)), restarted.since)
    ]
    if leaderless:
        return [f"a {leaderless[0]} leader"]
    if not restarted.pods:
        return []
    return _stale_pods(topology, api, restarted)


def _stale_pods(topology: Topology, api: Client, restarted: Restarted) -> list[str]:
    """Describe the pods that have not restarted, or else the DNS endpoints that they outdated."""
    pods = workloads.own_pods(topology, api)
    on_restarted_nodes = [pod for pod in pods if _node_name(pod) in restarted.nodes]
    stale_pods = {
        pod.metadata.name or "": pod
        for pod in on_restarted_nodes
        if pod.metadata and not _is_ready_since(pod, restarted.since)
    }
    if stale_pods:
        _skip_backoff(stale_pods.values(), restarted)
        return [f"{counted(len(stale_pods), 'pod')} to restart, including {next(iter(stale_pods))}"]
    return [] if _dns_addresses(api) >= _pod_addresses(pods) else ["the CoreDNS Service"]


def _renewed(lease: Lease | None, since: dt.datetime) -> bool:
    """Return whether a lease exists and was renewed at or after `since`."""
    return bool(lease and lease.spec and not _before(lease.spec.renewTime, since))


def release_leases(api: Client, restarted: Restarted) -> None:
    """Release the leases of leaders that went down with their nodes.

    Otherwise, their successors would wait 15 s. A leader that shuts down gracefully clears the
    holder in the same way (client-go, leaderelection.go, ReleaseOnCancel).
    """
    # The lease may not exist yet, or the update may conflict with a concurrent renewal.
    with contextlib.suppress(ApiError, httpx2.HTTPError):
        for name in ELECTED:
            lease = api.get(Lease, name, namespace="kube-system")
            holder = (lease.spec.holderIdentity if lease.spec else None) or ""
            holder_restarted = holder.rpartition("_")[0] in restarted.nodes
            if lease.spec and holder_restarted and not _renewed(lease, restarted.since):
                lease.spec.holderIdentity = ""
                api.replace(lease)


def _skip_backoff(pods: Iterable[Pod], restarted: Restarted) -> None:
    """Restart kubelets to skip the 10 s crash back-off of their system pods.

    A system pod exits if it starts before the API server has loaded its authorization rules, and
    cannot start before the kubelet has listed Services. The kubelet treats both as crashes
    (kubelet_pods.go, makeEnvironmentVariables; kuberuntime_manager.go, doBackOff).
    """
    if not restarted.wake:
        return
    nodes = {_node_name(pod) for pod in pods if pod.spec and _is_backing_off(pod)}
    # `wake` restarts a node's kubelet, at most once per node.
    for name in sorted(nodes):
        restarted.wake(name)


def _is_backing_off(pod: Pod) -> bool:
    for container in workloads.container_statuses(pod):
        waiting = container.state.waiting if container.state else None
        if waiting and waiting.reason == "CrashLoopBackOff":
            return True
    return False


def _node_name(pod: Pod) -> str:
    """Return the name of a pod's node, or an empty string if it is not scheduled."""
    if not pod.spec:
        return ""
    return pod.spec.nodeName or ""


def _is_ready_since(pod: Pod, since: dt.datetime) -> bool:
    """Return whether a pod is Ready and all of its containers started after `since`."""
    is_stale = any(_before(started, since) for started in workloads.start_times(pod))
    return workloads.is_ready(pod.status) and not is_stale


def dns_endpoints_stale(api: Client) -> bool:
    """Return whether the CoreDNS Service has outdated endpoints, or none although pods exist."""
    pods = _pod_addresses(api.list(Pod, namespace="kube-system", labels={"k8s-app": "kube-dns"}))
    endpoints = _dns_addresses(api)
    return bool(pods and not endpoints) or not endpoints <= pods


def _pod_addresses(pods: Iterable[Pod]) -> set[str]:
    """Return the IPs of scheduled CoreDNS pods that are neither terminating nor completed."""
    addresses = set()
    for pod in pods:
        if not pod.metadata or not pod.status or not _node_name(pod):
            continue
        labels = pod.metadata.labels or {}
        if labels.get("k8s-app") == "kube-dns" and workloads.should_run(pod):
            addresses.add(pod.status.podIP or "")
    return addresses


def _dns_addresses(api: Client) -> set[str]:
    """Return the ready endpoint addresses of the CoreDNS Service."""
    slices = api.list(
        EndpointSlice, namespace="kube-system", labels={"kubernetes.io/service-name": "kube-dns"}
    )
    addresses = set()
    for endpoint_slice in slices:
        for endpoint in endpoint_slice.endpoints or []:
            # An endpoint without a ready condition counts as ready (EndpointConditions).
            if not endpoint.conditions or endpoint.conditions.ready is not False:
                addresses.update(endpoint.addresses)
    return addresses


def _before(moment: dt.datetime | None, since: dt.datetime) -> bool:
    """Return whether a timestamp is missing or earlier than `since`."""
    return moment is None or moment < since
