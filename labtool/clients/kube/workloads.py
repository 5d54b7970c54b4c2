"""Reads the state of pods, and selects the workloads that must be ready for a lab to be ready.

It also measures the progress of their rollouts. Completed, evicted and terminating pods are
excluded. So are the user's own pods, which may have been failing for a long time.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Mapping

from labtool.clients.kube.json_client import Api, resource_path
from labtool.model import Json
from labtool.model.plan.components import RunsAs
from labtool.model.plan.planning import with_addons
from labtool.model.plan.topology import Topology

TERMINAL_PHASES = frozenset({"Succeeded", "Failed"})
PLURALS = {RunsAs.DAEMON_SET: "daemonsets", RunsAs.DEPLOYMENT: "deployments"}
_BLOCKING_EFFECTS = frozenset({"NoSchedule", "NoExecute"})
# The domains of taints that do not exclude a node: the control-plane taint, which system pods
# tolerate, and temporary ones such as not-ready.
_IGNORED_TAINT_DOMAINS = ("node-role.kubernetes.io", "node.kubernetes.io")


def is_completed(pod: Json) -> bool:
    """Return whether a pod has Succeeded or Failed. An evicted pod has Failed."""
    return pod.get("status", {}).get("phase") in TERMINAL_PHASES


def is_terminating(obj: Json) -> bool:
    """Return whether an object is being deleted."""
    return "deletionTimestamp" in obj["metadata"]


def should_run(pod: Json) -> bool:
    """Return whether a pod is neither completed nor terminating."""
    return not is_completed(pod) and not is_terminating(pod)


def is_ready(obj: Json) -> bool:
    """Return whether a pod or a Node is Ready. An empty dict is a missing object."""
    conditions = obj.get("status", {}).get("conditions", ())
    return any(c["type"] == "Ready" and c["status"] == "True" for c in conditions)


def of_app(pods: Mapping[str, Json], app: str) -> list[Json]:
    """Return the pods with this `app` label that are not being deleted."""
    return [
        pod
        for pod in pods.values()
        if pod["metadata"].get("labels", {}).get("app") == app and not is_terminating(pod)
    ]


def controller_of(pod: Json) -> Json:
    """Return the reference to a pod's controller, or an empty dict if it has none."""
    owners = pod["metadata"].get("ownerReferences", ())
    return next((owner for owner in owners if owner.get("controller")), {})


def container_states(pod: Json) -> list[Json]:
    """Return the states of a pod's containers, which a new pod does not have yet."""
    return [c.get("state", {}) for c in pod.get("status", {}).get("containerStatuses", ())]


def parse_time(timestamp: str | None) -> dt.datetime | None:
    """Parse an optional timestamp of an object."""
    return dt.datetime.fromisoformat(timestamp) if timestamp else None


def start_times(pod: Json) -> list[dt.datetime | None]:
    """Return when each of a pod's containers started, or None for one that is not running."""
    return [parse_time(s.get("running", {}).get("startedAt")) for s in container_states(pod)]


def names(topology: Topology, kind: RunsAs) -> list[tuple[str, str]]:
    """Return the namespace and name of each of the lab's own DaemonSets or Deployments."""
    # A workload's `where` is `namespace/kind/name`.
    locations = [
        c.where.split("/") for c in topology.components(topology.masters[0]) if c.runs_as is kind
    ]
    return list(dict.fromkeys((location[0], location[-1]) for location in locations))


def own_pods(topology: Topology, api: Api) -> list[Json]:
    """Return the pods of the lab's own components that should be running, including static pods."""
    daemons = names(topology, RunsAs.DAEMON_SET)
    deployments = names(topology, RunsAs.DEPLOYMENT)
    static_pod_names = {
        f"{c.name}-{n.name}"
        for n in topology.masters
        for c in topology.components(n)
        if c.runs_as is RunsAs.STATIC_POD
    }

    def is_own(pod: Json, namespace: str) -> bool:
        owner = controller_of(pod)
        if not owner:
            return False
        if owner["kind"] == "ReplicaSet":
            # A ReplicaSet is named <deployment>-<hash>.
            return (namespace, owner["name"].rpartition("-")[0]) in deployments
        if owner["kind"] == "DaemonSet":
            return (namespace, owner["name"]) in daemons
        return pod["metadata"]["name"] in static_pod_names

    namespaces = dict.fromkeys(
        ["kube-system", *(pod_namespace for pod_namespace, _ in (*daemons, *deployments))]
    )
    return [
        pod
        for namespace in namespaces
        for pod in api.stream("v1", "pods", namespace)
        if should_run(pod) and is_own(pod, namespace)
    ]


def unfinished(topology: Topology, api: Api, *, without_network: bool = False) -> list[str]:
    """Return the lab's own workloads whose rollout is incomplete, as `name ready/desired`.

    A workload that the user deleted is skipped; `labtool create` restores it.

    Args:
        topology: the lab.
        api: a client for its API.
        without_network: skip the workloads that need a pod network, such as add-ons.
    """
    effective_topology = with_addons(topology, ()) if without_network else topology
    kinds = [RunsAs.DAEMON_SET] if without_network else list(PLURALS)
    missing = []
    for kind in kinds:
        for namespace, name in names(effective_topology, kind):
            workload = api.find(resource_path("apps/v1", PLURALS[kind], namespace, name))
            if workload is None:
                continue
            ready, desired = progress(workload)
            if kind is RunsAs.DAEMON_SET:
                # Ignore nodes that the user joined with kubeadm, which may no longer exist.
                desired = min(desired, len(topology.cluster_nodes))
            elif ready < desired:
                desired = min(desired, _possible_replicas(topology, api))
            if ready < desired:
                missing.append(f"{name} {ready}/{desired}")
    return missing


def _possible_replicas(topology: Topology, api: Api) -> int:
    """Return how many replicas can run if each needs its own node, as CoreDNS's do."""
    schedulable = sum(not _is_unschedulable(topology, node) for node in api.stream("v1", "nodes"))
    return max(1, schedulable)


def _is_unschedulable(topology: Topology, node: Json) -> bool:
    """Return whether a node is cordoned, or has a taint outside the ignored domains."""
    if node["spec"].get("unschedulable"):
        return True
    # The CNI plugin sets its taints only during startup.
    ignored_domains = (*_IGNORED_TAINT_DOMAINS, *topology.cni.domains)
    for taint in node["spec"].get("taints", ()):
        domain = taint["key"].partition("/")[0]
        if taint["effect"] in _BLOCKING_EFFECTS and not domain.endswith(ignored_domains):
            return True
    return False


def is_observed(workload: Json) -> bool:
    """Return whether a workload's controller has seen its latest change."""
    observed: int = workload.get("status", {}).get("observedGeneration", 0)
    return bool(observed >= workload["metadata"]["generation"])


def progress(workload: Json) -> tuple[int, int]:
    """Return the number of ready, up-to-date pods and the desired number.

    This follows `kubectl rollout status` (kubectl, polymorphichelpers/rollout_status.go). Until the
    controller has observed the latest change, no pod counts as ready and at least one is desired.
    """
    status = workload.get("status", {})
    if workload["kind"] == "DaemonSet":
        if not is_observed(workload):
            return 0, 1
        ready = min(status["numberReady"], status.get("updatedNumberScheduled", 0))
        return ready, status["desiredNumberScheduled"]
    desired = workload["spec"].get("replicas", 1)
    if not is_observed(workload):
        return 0, max(desired, 1)
    # Pods from an older template must also be gone.
    ready = min(status.get("availableReplicas", 0), status.get("updatedReplicas", 0))
    return ready, max(desired, status.get("replicas", 0))
