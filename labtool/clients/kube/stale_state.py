"""Keeps labtool from trusting an outdated Ready status after nodes were restarted.

Right after `labtool start`, the API still shows nodes, leaders and pods as they were before the
stop. This module reports what has not been updated since, and shortens the wait by releasing old
leader leases and skipping crash back-offs. `Restarted` says which nodes restarted, and when.
"""

from __future__ import annotations

import contextlib
import datetime as dt
from collections.abc import Iterable

from labtool.clients.kube import workloads
from labtool.clients.kube.json_client import Api, resource_path
from labtool.clients.kube.retries import RequestError
from labtool.console import counted
from labtool.model import Json
from labtool.model.plan.components import ELECTED
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology

_LEASE_API = "coordination.k8s.io/v1"


def stale(topology: Topology, api: Api, restarted: Restarted) -> list[str]:
    """Return the first thing, in boot order, that has not been updated since the restart."""
    if not restarted.nodes:
        return []
    leases = {
        (lease["metadata"]["namespace"], lease["metadata"]["name"]): lease
        for lease in api.stream(_LEASE_API, "leases")
    }
    heartbeats = {n: leases.get(("kube-node-lease", n)) for n in sorted(restarted.nodes)}
    silent = [name for name, lease in heartbeats.items() if not _renewed(lease, restarted.since)]
    if silent and restarted.kubelets:
        return [f"the heartbeat of {', '.join(silent)}"]
    leaderless = [
        n for n in ELECTED if not _renewed(leases.get(("kube-system", n)), restarted.since)
    ]
    if leaderless:
        return [f"a {leaderless[0]} leader"]
    if not restarted.pods:
        return []
    return _stale_pods(topology, api, restarted)


def _stale_pods(topology: Topology, api: Api, restarted: Restarted) -> list[str]:
    """Describe the pods that have not restarted, or else the DNS endpoints that they outdated."""
    pods = workloads.own_pods(topology, api)
    on_restarted_nodes = [pod for pod in pods if _node_name(pod) in restarted.nodes]
    stale_pods = {
        pod["metadata"]["name"]: pod
        for pod in on_restarted_nodes
        if not _is_ready_since(pod, restarted.since)
    }
    if stale_pods:
        _skip_backoff(stale_pods.values(), restarted)
        return [f"{counted(len(stale_pods), 'pod')} to restart, including {next(iter(stale_pods))}"]
    return [] if _dns_addresses(api) >= _pod_addresses(pods) else ["the CoreDNS Service"]


def _renewed(lease: Json | None, since: dt.datetime) -> bool:
    """Return whether a lease exists and was renewed at or after `since`."""
    if lease is None:
        return False
    return not _before(workloads.parse_time(lease["spec"].get("renewTime")), since)


def release_leases(api: Api, restarted: Restarted, names: Iterable[str] = ELECTED) -> None:
    """Release the leases of leaders on these nodes that have exited since their last renewal.

    Otherwise, their successors would wait 15 s. A leader that shuts down gracefully clears the
    holder in the same way (client-go, leaderelection.go, ReleaseOnCancel).
    """
    # The lease may not exist yet, or the update may conflict with a concurrent renewal.
    with contextlib.suppress(RequestError):
        for name in names:
            path = resource_path(_LEASE_API, "leases", "kube-system", name)
            lease = api.get(path)
            holder_node = lease["spec"].get("holderIdentity", "").rpartition("_")[0]
            if holder_node in restarted.nodes and not _renewed(lease, restarted.since):
                lease["spec"]["holderIdentity"] = ""
                api.call("PUT", path, lease)


def _skip_backoff(pods: Iterable[Json], restarted: Restarted) -> None:
    """Restart kubelets to skip the 10 s crash back-off of their system pods.

    A system pod exits if it starts before the API server has loaded its authorization rules, and
    cannot start before the kubelet has listed Services. The kubelet treats both as crashes
    (kubelet_pods.go, makeEnvironmentVariables; kuberuntime_manager.go, doBackOff).
    """
    if not restarted.wake:
        return
    nodes = {_node_name(pod) for pod in pods if _is_backing_off(pod)}
    # `wake` restarts a node's kubelet, at most once per node.
    for name in sorted(nodes):
        restarted.wake(name)


def _is_backing_off(pod: Json) -> bool:
    states = workloads.container_states(pod)
    return any(state.get("waiting", {}).get("reason") == "CrashLoopBackOff" for state in states)


def _node_name(pod: Json) -> str:
    """Return the name of a pod's node, or an empty string if it is not scheduled."""
    return str(pod["spec"].get("nodeName", ""))


def _is_ready_since(pod: Json, since: dt.datetime) -> bool:
    """Return whether a pod is Ready and all of its containers started after `since`."""
    is_stale = any(_before(started, since) for started in workloads.start_times(pod))
    return workloads.is_ready(pod) and not is_stale


def dns_endpoints_stale(api: Api) -> bool:
    """Return whether the CoreDNS Service has outdated endpoints, or none although pods exist."""
    pods = _pod_addresses(api.stream("v1", "pods", "kube-system", labelSelector="k8s-app=kube-dns"))
    endpoints = _dns_addresses(api)
    return bool(pods and not endpoints) or not endpoints <= pods


def _pod_addresses(pods: Iterable[Json]) -> set[str]:
    """Return the IPs of scheduled CoreDNS pods that are neither terminating nor completed."""
    return {
        pod["status"].get("podIP", "")
        for pod in pods
        if pod["metadata"].get("labels", {}).get("k8s-app") == "kube-dns"
        and _node_name(pod)
        and workloads.should_run(pod)
    }


def _dns_addresses(api: Api) -> set[str]:
    """Return the ready endpoint addresses of the CoreDNS Service."""
    selector = "kubernetes.io/service-name=kube-dns"
    slices = api.stream(
        "discovery.k8s.io/v1", "endpointslices", "kube-system", labelSelector=selector
    )
    addresses = set()
    for endpoint_slice in slices:
        # An empty slice has `endpoints: null`.
        for endpoint in endpoint_slice.get("endpoints") or ():
            # An endpoint without a ready condition counts as ready (EndpointConditions).
            if endpoint.get("conditions", {}).get("ready") is not False:
                addresses.update(endpoint["addresses"])
    return addresses


def _before(moment: dt.datetime | None, since: dt.datetime) -> bool:
    """Return whether a timestamp is missing or earlier than `since`."""
    return moment is None or moment < since
