"""What a lab's API still says from before its machines were started, and what hurries it on."""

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

from labtool.kube import workloads
from labtool.plan.components import ELECTED
from labtool.plan.restarted import Restarted
from labtool.plan.topology import Topology


def stale(topology: Topology, api: Client, restarted: Restarted) -> list[str]:
    """What the API still says from before the machines were started, in boot order."""
    if not restarted.nodes:
        return []
    leases = {(m.namespace, m.name): lease for lease in api.list(Lease, namespace="*")
              if (m := lease.metadata)}  # fmt: skip
    beats = {n: leases.get(("kube-node-lease", n)) for n in sorted(restarted.nodes)}
    silent = [name for name, lease in beats.items() if not _renewed(lease, restarted.since)]
    if silent:
        return [f"the heartbeat of {', '.join(silent)}"]
    leaderless = [
        n for n in ELECTED if not _renewed(leases.get(("kube-system", n)), restarted.since)
    ]
    if leaderless:
        return [f"a {leaderless[0]} leader"]
    if not restarted.pods:
        return []
    pods = workloads.own_pods(topology, api)
    old = {
        pod.metadata.name or "": pod
        for pod in pods
        if pod.spec and pod.metadata and pod.spec.nodeName in restarted.nodes
        and not _runs_since(pod, restarted.since)
    }  # fmt: skip
    if old:
        _wake(old.values(), restarted)
        return [f"{len(old)} pods to restart, including {next(iter(old))}"]
    return [] if _dns_addresses(api) >= _pod_addresses(pods) else ["the CoreDNS Service"]


def _renewed(lease: Lease | None, since: dt.datetime) -> bool:
    return bool(lease and lease.spec and not _before(lease.spec.renewTime, since))


def release_leases(api: Client, restarted: Restarted) -> None:
    """Give back the leases of leaders that went down with their machines.

    Their successors would wait for 15 s otherwise. Emptying the holder is what a leader does
    that ends in order (client-go, leaderelection.go, ReleaseOnCancel).
    """
    # Not yet there, or refused since somebody renewed it: the object carries its version.
    with contextlib.suppress(ApiError, httpx2.HTTPError):
        for name in ELECTED:
            lease = api.get(Lease, name, namespace="kube-system")
            holder = (lease.spec.holderIdentity if lease.spec else None) or ""
            gone = holder.rpartition("_")[0] in restarted.nodes
            if lease.spec and gone and not _renewed(lease, restarted.since):
                lease.spec.holderIdentity = ""
                api.replace(lease)


def _wake(pods: Iterable[Pod], restarted: Restarted) -> None:
    """Restart kubelets that would wait for 10 s before they start a pod again.

    A pod of the system that comes up before its API server knows who may do what is refused, and
    ends; one that comes before the kubelet has heard of Services isn't even begun. Both are crashes
    to the kubelet (kubelet_pods.go, makeEnvironmentVariables; kuberuntime_manager.go, doBackOff).
    """
    waiting = {
        pod.spec.nodeName or ""
        for pod in pods
        for container in (pod.status.containerStatuses or [] if pod.status else [])
        if pod.spec and container.state and container.state.waiting
        and container.state.waiting.reason == "CrashLoopBackOff"
    }  # fmt: skip
    if restarted.wake:
        for name in sorted(waiting):
            restarted.wake(name)


def _runs_since(pod: Pod, since: dt.datetime) -> bool:
    """Whether all containers of a pod were started since then, and the pod is Ready."""
    statuses = (pod.status.containerStatuses or []) if pod.status else []
    running = [s.state.running for s in statuses if s.state and s.state.running]
    fresh = [r for r in running if not _before(r.startedAt, since)]
    return workloads.is_ready(pod.status) and len(fresh) == len(statuses)


def dns_is_behind(api: Client) -> bool:
    """Whether CoreDNS's Service still leads to pods that end, or to none where there are some."""
    pods = _pod_addresses(api.list(Pod, namespace="kube-system", labels={"k8s-app": "kube-dns"}))
    found = _dns_addresses(api)
    return bool(pods and not found) or not found <= pods


def _pod_addresses(pods: Iterable[Pod]) -> set[str]:
    """The addresses of CoreDNS's pods that have a node and neither end nor have ended."""
    return {
        pod.status.podIP or ""
        for pod in pods
        if pod.status
        and pod.metadata
        and pod.spec
        and pod.spec.nodeName
        and workloads.should_run(pod)
        and (pod.metadata.labels or {}).get("k8s-app") == "kube-dns"
    }


def _dns_addresses(api: Client) -> set[str]:
    """The addresses behind CoreDNS's Service to which it leads now."""
    slices = api.list(
        EndpointSlice, namespace="kube-system", labels={"kubernetes.io/service-name": "kube-dns"}
    )
    endpoints = [e for s in slices for e in s.endpoints or []]
    # Without a word a pod is ready (EndpointConditions).
    return {a for e in endpoints if not e.conditions or e.conditions.ready is not False
            for a in e.addresses}  # fmt: skip


def _before(moment: dt.datetime | None, since: dt.datetime) -> bool:
    return moment is None or moment < since
