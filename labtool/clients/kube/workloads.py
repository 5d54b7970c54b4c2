"""Selects the system pods and workloads that must be ready for a lab to count as ready.

It also measures the progress of their rollouts. Completed, evicted and terminating pods are
excluded. So are the user's own pods, which may have been failing for a long time.
"""

from __future__ import annotations

import datetime as dt

from lightkube import Client
from lightkube.models.core_v1 import ContainerStatus, NodeStatus, PodStatus
from lightkube.resources.apps_v1 import DaemonSet, Deployment
from lightkube.resources.core_v1 import Node, Pod

from labtool.clients.kube.api_client import ignore_not_found
from labtool.model.plan.components import RunsAs
from labtool.model.plan.planning import with_addons
from labtool.model.plan.topology import Topology

TERMINAL_PHASES = frozenset({"Succeeded", "Failed"})
_BLOCKING_EFFECTS = frozenset({"NoSchedule", "NoExecute"})
# The domains of taints that do not exclude a node: the control-plane taint, which system pods
# tolerate, and temporary ones such as not-ready.
_IGNORED_TAINT_DOMAINS = ("node-role.kubernetes.io", "node.kubernetes.io")


def is_completed(pod: Pod) -> bool:
    """Return whether a pod has Succeeded or Failed. An evicted pod has Failed."""
    return bool(pod.status and pod.status.phase in TERMINAL_PHASES)


def should_run(pod: Pod) -> bool:
    """Return whether a pod is neither completed nor terminating."""
    return not is_completed(pod) and not (pod.metadata and pod.metadata.deletionTimestamp)


def is_ready(status: PodStatus | NodeStatus | None) -> bool:
    """Return whether the Ready condition of a pod or a node is True."""
    conditions = (status.conditions or []) if status else []
    return any(c.type == "Ready" and c.status == "True" for c in conditions)


def container_statuses(pod: Pod) -> list[ContainerStatus]:
    """Return the statuses of a pod's containers, which a new pod does not have yet."""
    if not pod.status:
        return []
    return pod.status.containerStatuses or []


def start_times(pod: Pod) -> list[dt.datetime | None]:
    """Return when each of a pod's containers started, or None for one that is not running."""
    times = []
    for container in container_statuses(pod):
        running = container.state.running if container.state else None
        times.append(running.startedAt if running else None)
    return times


def names(topology: Topology, kind: RunsAs) -> list[tuple[str, str]]:
    """Return the namespace and name of each of the lab's own DaemonSets or Deployments."""
    # A workload's `where` is `namespace/kind/name`.
    locations = [
        c.where.split("/") for c in topology.components(topology.masters[0]) if c.runs_as is kind
    ]
    return list(dict.fromkeys((location[0], location[-1]) for location in locations))


def own_pods(topology: Topology, api: Client) -> list[Pod]:
    """Return the pods of the lab's own components that should be running, including static pods."""
    daemons = names(topology, RunsAs.DAEMON_SET)
    deployments = names(topology, RunsAs.DEPLOYMENT)
    static_pod_names = {
        f"{c.name}-{n.name}"
        for n in topology.masters
        for c in topology.components(n)
        if c.runs_as is RunsAs.STATIC_POD
    }

    def is_own(pod: Pod, namespace: str) -> bool:
        if not pod.metadata or not pod.metadata.ownerReferences:
            return False
        owner = next((owner for owner in pod.metadata.ownerReferences if owner.controller), None)
        if owner is None:
            return False
        if owner.kind == "ReplicaSet":
            # A ReplicaSet is named <deployment>-<hash>.
            return (namespace, owner.name.rpartition("-")[0]) in deployments
        if owner.kind == "DaemonSet":
            return (namespace, owner.name) in daemons
        return pod.metadata.name in static_pod_names

    namespaces = dict.fromkeys(
        ["kube-system", *(pod_namespace for pod_namespace, _ in (*daemons, *deployments))]
    )
    return [
        pod
        for namespace in namespaces
        for pod in api.list(Pod, namespace=namespace)
        if should_run(pod) and is_own(pod, namespace)
    ]


def unfinished(topology: Topology, api: Client, *, without_network: bool = False) -> list[str]:
    """Return the lab's own workloads whose rollout is incomplete, as `name ready/desired`.

    A workload that the user deleted is skipped; `labtool create` restores it.

    Args:
        topology: the lab.
        api: a client for its API.
        without_network: skip the workloads that need a pod network, such as add-ons.
    """
    effective_topology = with_addons(topology, ()) if without_network else topology
    kinds: list[tuple[type[DaemonSet | Deployment], RunsAs]] = [(DaemonSet, RunsAs.DAEMON_SET)]
    if not without_network:
        kinds.append((Deployment, RunsAs.DEPLOYMENT))
    missing = []
    for kind, runs_as in kinds:
        for namespace, name in names(effective_topology, runs_as):
            with ignore_not_found():
                ready, desired = progress(api.get(kind, name, namespace=namespace))
                if kind is DaemonSet:
                    # Ignore nodes that the user joined with kubeadm, which may no longer exist.
                    desired = min(desired, len(topology.cluster_nodes))
                elif ready < desired:
                    desired = min(desired, _possible_replicas(topology, api))
                if ready < desired:
                    missing.append(f"{name} {ready}/{desired}")
    return missing


def _possible_replicas(topology: Topology, api: Client) -> int:
    """Return how many replicas can run if each needs its own node, as CoreDNS's do."""
    schedulable = sum(not _is_unschedulable(topology, node) for node in api.list(Node))
    return max(1, schedulable)


def _is_unschedulable(topology: Topology, node: Node) -> bool:
    """Return whether a node is cordoned, or has a taint outside the ignored domains."""
    if node.spec is None:
        return False
    if node.spec.unschedulable:
        return True
    # The CNI plugin sets its taints only during startup.
    ignored_domains = (*_IGNORED_TAINT_DOMAINS, *topology.cni.domains)
    for taint in node.spec.taints or []:
        domain = taint.key.partition("/")[0]
        if taint.effect in _BLOCKING_EFFECTS and not domain.endswith(ignored_domains):
            return True
    return False


def progress(workload: DaemonSet | Deployment) -> tuple[int, int]:
    """Return the number of ready, up-to-date pods and the desired number.

    This follows `kubectl rollout status` (kubectl, polymorphichelpers/rollout_status.go). Until the
    controller has observed the latest change, no pod counts as ready and at least one is desired.
    """
    status, metadata = workload.status, workload.metadata
    generation = (metadata.generation or 0) if metadata else 0
    observed = bool(status and (status.observedGeneration or 0) >= generation)
    if isinstance(workload, DaemonSet):
        daemon = workload.status
        if not (observed and daemon):
            return 0, 1
        ready = min(daemon.numberReady or 0, daemon.updatedNumberScheduled or 0)
        return ready, daemon.desiredNumberScheduled
    replicas = workload.spec.replicas
    desired = 1 if replicas is None else replicas  # the API defaults to 1 (apps/v1, defaults.go)
    deployment = workload.status
    if not (observed and deployment):
        return 0, max(desired, 1)
    # Pods from an older template must also be gone.
    ready = min(deployment.availableReplicas or 0, deployment.updatedReplicas or 0)
    return ready, max(desired, deployment.replicas or 0)
