"""Returns a running lab to a save's checkpoint, and restarts only what has changed.

The objects are reverted first, so that no kubelet starts an added pod again. Then the nodes are
reverted, and the whole lab is compared with the checkpoint. Every step is safe to repeat.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass

from labtool.clients.etcd.etcd_errors import DeniedError, GatewayError
from labtool.clients.kube import readiness, workloads
from labtool.clients.kube.json_client import runtime_uid
from labtool.console import counted
from labtool.diagnosis.workloads.link import is_true
from labtool.errors import LabtoolError
from labtool.model import Json
from labtool.model.plan import node_storage
from labtool.model.plan.components import ELECTED
from labtool.model.spec.storage_names import SHARED_DIRECTORY
from labtool.node_scripts import node_revert
from labtool.operations.saves import checkpoint as checkpoints
from labtool.operations.saves import stored_objects
from labtool.operations.saves.checkpoint import Checkpoint, Connection, NeedsFullLoadError
from labtool.operations.saves.stored_objects import Changes, Objects, resource
from labtool.wait import poll

# How long restarted components may take, and how long the rest of the lab may then lag behind.
_START_SECONDS = 90
_LAG_SECONDS, _LAG_AFTER_RESTART_SECONDS = 4, 15
# A difference is final only after this many comparisons in a row.
_LAG_ROUNDS = 3
# After an API server was down, its clients back off for this long before they watch it again.
_RECONNECT_SECONDS = 45
# A leader that has not renewed its Lease for this long has lost it.
_LEASE_SECONDS = 15
_PROXY_POD = "kube-system/kube-proxy-"


def reset(connection: Connection, checkpoint: Checkpoint, report: Callable[[str], None]) -> None:
    """Revert the lab, and wait until it equals the checkpoint.

    Raises:
        LabtoolError: something cannot be reverted or checked, so the lab needs a full load.
    """
    report("objects")
    before_revert, changes = _revert_objects(connection, checkpoint)

    report("nodes")
    requests = _requests(checkpoint, changes)
    restarts = _revert_nodes(connection, requests, [checkpoint.objects, before_revert])
    current = stored_objects.read(connection.etcd, before_revert)
    stale_leases = list(_stale_leases(checkpoint, current, restarts))
    stored_objects.write(connection.etcd, values={}, deleted=stale_leases)

    comparison = _Comparison(
        connection, checkpoint, reverted_at=current.revision, objects=current, restarts=restarts
    )
    comparison.wait(report)
    _restore_kubelet_log_levels(connection, restarts)


def _revert_objects(connection: Connection, checkpoint: Checkpoint) -> tuple[Objects, Changes]:
    """Write the saved objects to etcd. Return what it held before, and how that differed."""
    saved = checkpoint.objects
    try:
        current = stored_objects.read(connection.etcd, saved)
    except (DeniedError, GatewayError) as error:
        raise NeedsFullLoadError("etcd's authentication or its JSON gateway has changed") from error
    settings = stored_objects.settings(connection.etcd)
    if settings != checkpoint.etcd_settings or current.revision < saved.revision:
        raise NeedsFullLoadError("etcd's members, alarms, users, leases or history have changed")
    changes = stored_objects.compare(saved, current)
    if {*saved.leased} & {*changes.deleted, *changes.written}:
        raise NeedsFullLoadError("a key with an etcd lease has changed")
    _stop_components(connection, checkpoint, current, changes)
    # This also reverts each status, which a user can change too. The cluster then corrects it.
    statuses = [key for key in changes.written if resource(key) != "leases"]
    values = {key: saved.values[key] for key in (*changes.deleted, *changes.edited, *statuses)}
    stored_objects.write(connection.etcd, values, deleted=changes.added)
    return current, changes


def _revert_nodes(
    connection: Connection, requests: Mapping[str, Json], objects: Iterable[Objects]
) -> dict[str, Json]:
    """Revert all nodes together, unless a PersistentVolume or a pod uses the shared volume.

    One node restores that volume. Pods on the others must not write to it meanwhile, or restart
    before it is restored.
    """
    topology = connection.topology
    owner = {
        n.name: requests[n.name]
        for n in topology.nodes
        if node_storage.owns_shared_volume(topology, n)
    }
    values = (
        stored.values[key]
        for stored in objects
        for key in stored.values
        if resource(key) in {"persistentvolumes", "pods"}
    )
    if not (owner and any(SHARED_DIRECTORY in value for value in values)):
        return connection.on_nodes(node_revert.revert, requests)
    others = {name: request for name, request in requests.items() if name not in owner}
    pauses = {name: {"volume": SHARED_DIRECTORY} for name in others}
    connection.on_nodes(node_revert.pause_volume_users, pauses)
    restarts = connection.on_nodes(node_revert.revert, owner)
    return restarts | connection.on_nodes(node_revert.revert, others)


def _restore_kubelet_log_levels(connection: Connection, restarts: Mapping[str, Json]) -> None:
    for name, restart in restarts.items():
        # A worker has no credentials for its kubelet's debugging endpoint.
        if level := restart["kubelet_log_level"]:
            connection.api.send("PUT", f"/api/v1/nodes/{name}/proxy/debug/flags/v", content=level)


def _stop_components(
    connection: Connection, checkpoint: Checkpoint, current: Objects, changes: Changes
) -> None:
    """Send SIGSTOP to the components that would misread the reverted objects.

    Each node then restarts them, like any changed process. A kubelet that has begun to end a pod
    would report it as completed, even if its object returns.
    """
    topology = connection.topology
    pods = _names([*changes.deleted, *changes.edited], "pods")
    nodes = {pod.node for pod in checkpoint.pods.values() if pod.name in pods}
    targets = [(node, "kubelet") for node in topology.nodes if node.name in nodes]
    if stored_objects.confuses_controllers(checkpoint.objects, current, changes):
        targets += [(node, "kube-controller") for node in topology.masters]
    for node, process in targets:
        connection.provider.execute(topology, node, ["pkill", "-STOP", "-x", process])


def _requests(checkpoint: Checkpoint, changes: Changes) -> dict[str, Json]:
    """Tell each node which pods were changed or deleted, or may have read changed settings."""
    deleted = _names(changes.deleted, "pods")
    settings = _names([*changes.deleted, *changes.written], "configmaps", "secrets")
    changed = {*deleted, *_names(changes.edited, "pods"), *_pods_mentioning(checkpoint, settings)}
    requests: dict[str, Json] = {}
    for node, digest in checkpoint.digests.items():
        # A static pod, whose UID has no hyphens, does not depend on its mirror pod.
        names = {u: p.name for u, p in checkpoint.pods.items() if p.node == node and "-" in u}
        requests[node] = {
            "digest": digest,
            "restart": [uid for uid, name in names.items() if name in changed],
            "deleted": [uid for uid, name in names.items() if name in deleted],
        }
    return requests


def _pods_mentioning(checkpoint: Checkpoint, objects: Iterable[str]) -> Iterator[str]:
    """Yield the pods whose stored form names one of these objects in the same namespace."""
    pods = _stored_pods(checkpoint)
    for reference in objects:
        namespace, _, name = reference.partition("/")
        for pod, stored in pods.items():
            if pod.startswith(f"{namespace}/") and name in stored:
                yield pod


def _stale_leases(
    checkpoint: Checkpoint, current: Objects, restarts: Mapping[str, Json]
) -> Iterator[str]:
    """Yield the leader Leases of restarted components, which would delay successors by 15 s."""
    for node, restart in restarts.items():
        pods = {checkpoint.pods[uid].name for uid in restart["pods"]}
        restarted = [name for name in ELECTED if f"kube-system/{name}-{node}" in pods]
        # A Lease names its holder as NODE_UUID.
        for name in restarted:
            for key, value in current.values.items():
                if key.endswith(f"/leases/kube-system/{name}") and f"{node}_" in value:
                    yield key


def _held_leader_leases(saved: Objects, patience: int) -> list[str]:
    """Return the keys of the leader Leases that had a holder when the objects were read."""
    renewals = {
        key: stored_objects.renew_time(value)
        for key, value in saved.values.items()
        if resource(key) == "leases"
    }
    expiry = max(renewals.values(), default=0) - _LEASE_SECONDS * patience
    endings = tuple(f"/leases/kube-system/{name}" for name in ELECTED)
    return [key for key, renewed in renewals.items() if key.endswith(endings) and renewed > expiry]


@dataclass(slots=True)
class _Comparison:
    """Compares a reverted lab with its checkpoint until they are equal.

    Attributes:
        reverted_at: etcd's revision once the nodes had been reverted.
        objects: the latest content of etcd.
        restarts: the pods and units that each node has restarted.
    """

    connection: Connection
    checkpoint: Checkpoint
    reverted_at: int
    objects: Objects
    restarts: Mapping[str, Json]

    def wait(self, report: Callable[[str], None]) -> None:
        """Wait for restarted components, and then briefly for the rest, such as kube-proxy.

        Raises:
            NeedsFullLoadError: a component does not become ready, or a difference remains.
        """
        patience = self.connection.topology.patience
        lag = self._lag_seconds()
        ready_at, rounds = time.monotonic(), 0
        for _ in poll(_START_SECONDS * patience, every=0.2):
            changes = self._refresh_changes()
            self._revert_late_writes(changes)
            pending = self._pending_leases(changes) or self._starting_pods()
            differences: list[str] = []
            if not pending:
                pending, differences = self._compare()
            if pending:
                reason = f"{pending[0]} is not ready"
                ready_at = time.monotonic()
                rounds = 0
            elif differences:
                reason = differences[0]
                if len(differences) > 1:
                    reason += f", and {counted(len(differences) - 1, 'other difference')}"
                rounds += 1
                if rounds == _LAG_ROUNDS and lag == _RECONNECT_SECONDS:
                    self._restart_proxies()
            else:
                return
            report(reason)
            if rounds >= _LAG_ROUNDS and time.monotonic() > ready_at + lag * patience:
                break
        raise NeedsFullLoadError(reason)

    def _restart_proxies(self) -> None:
        """Restart each kube-proxy once, because it may be backing off from a restarted API."""
        requests: dict[str, Json] = {}
        for uid, pod in self.checkpoint.pods.items():
            if pod.name.startswith(_PROXY_POD) and uid not in self.restarts[pod.node]["pods"]:
                requests[pod.node] = {"pods": [uid]}
                self.restarts[pod.node]["pods"].append(uid)
        if requests:
            self.connection.on_nodes(node_revert.restart_pods, requests)

    def _restarted_uids(self) -> list[str]:
        return [uid for restart in self.restarts.values() for uid in restart["pods"]]

    def _has_restarted_api_server(self) -> bool:
        names = (self.checkpoint.pods[uid].name for uid in self._restarted_uids())
        return any("/kube-apiserver-" in name for name in names)

    def _lag_seconds(self) -> int:
        """Return how long a difference may remain after everything is ready."""
        if self._has_restarted_api_server():
            return _RECONNECT_SECONDS
        return _LAG_AFTER_RESTART_SECONDS if self._restarted_uids() else _LAG_SECONDS

    def _refresh_changes(self) -> Changes:
        """Read etcd into `objects`, and return how it differs from the checkpoint."""
        self.objects = stored_objects.read(self.connection.etcd, self.objects)
        return stored_objects.compare(self.checkpoint.objects, self.objects)

    def _revert_late_writes(self, changes: Changes) -> None:
        """Revert what controllers wrote about the former state. Holders recreate their Leases."""
        leases = [key for key in changes.deleted if resource(key) == "leases"]
        late = {*changes.deleted, *changes.edited} - {*leases}
        values = {key: self.checkpoint.objects.values[key] for key in late}
        stored_objects.write(self.connection.etcd, values, changes.added)

    def _pending_leases(self, changes: Changes) -> list[str]:
        """Describe the Leases that are deleted, or that have not been renewed since a restart."""
        leases = [key for key in changes.deleted if resource(key) == "leases"]
        if self._has_restarted_api_server():
            # A leader exits if its API server is slow to return, although its pod is not reverted.
            held = _held_leader_leases(self.checkpoint.objects, self.connection.topology.patience)
            leases += [
                key for key in held if self.objects.revisions.get(key, 0) <= self.reverted_at
            ]
        kubelets = [name for name, r in self.restarts.items() if "kubelet.service" in r["units"]]
        for key, revision in self.objects.revisions.items():
            _, _, node = key.partition("/kube-node-lease/")
            if node not in kubelets or revision > self.reverted_at:
                continue
            # A kubelet renews its Lease as it starts, and then only after 10 seconds.
            renewed_at = stored_objects.renew_time(self.objects.values[key])
            if renewed_at < self.restarts[node]["restored_at"]:
                leases.append(key)
        return [f"the holder of the Lease {key.rpartition('/')[2]}" for key in leases]

    def _compare(self) -> tuple[list[str], list[str]]:
        """Return what is not ready, and what differs. If neither, store the new checkpoint."""
        restarted = self._restarted_uids()
        results = self.connection.compare_nodes(node_revert.confirm, self.checkpoint, restarted)
        changes = self._refresh_changes()
        differences = checkpoints.describe(changes, results)
        running = {id_ for result in results.values() for id_ in result["containers"]}
        healthy = {uid for result in results.values() for uid in result["healthy"]}
        pending = self._starting_pods(running, healthy)
        if pending or differences:
            return pending, differences
        if restarted and (differences := self._outdated_endpoints(results)):
            return pending, differences
        pending = readiness.pending(self.connection.topology)
        if not pending:
            stored_objects.write(self.connection.etcd, {}, changes.added)  # only Events are left
            updated = self.checkpoint.updated(self.objects, results)
            updated.store(self.connection.topology, self.connection.save)
        return pending, differences

    def _outdated_endpoints(self, results: Mapping[str, Json]) -> list[str]:
        """Describe the rules that still have the former address of a restarted pod.

        The comparison of nodes ignores the addresses of pods, because a restart changes them.
        """
        try:
            pods = self.connection.api.objects("v1", "pods")
        except LabtoolError as error:
            return [error.what]
        current = {address["ip"] for pod in pods for address in pod["status"].get("podIPs", ())}
        return [
            f"outdated Service endpoint {address} on {node}"
            for node, result in results.items()
            for address in result["endpoints"]
            if address not in current
        ]

    def _starting_pods(
        self, running: set[str] | None = None, healthy: set[str] | None = None
    ) -> list[str]:
        """Return the pods that were Ready, and are not known to be Ready again.

        A restored status describes the past. It is outdated if the pod has been restarted since, or
        if it lists a container that is not among the `running` ones. A control-plane pod
        that only waits for its first probe counts as Ready, unless it is not among the `healthy`.
        """
        try:
            pods = {runtime_uid(p): p for p in self.connection.api.objects("v1", "pods")}
        except LabtoolError:
            return ["the API server"]
        stored, starting = _stored_pods(self.checkpoint), []
        for uid, saved in self.checkpoint.pods.items():
            status = pods[uid]["status"] if uid in pods else {}
            if not saved.is_ready or status.get("phase") in workloads.TERMINAL_PHASES:
                continue
            containers = status.get("containerStatuses", ())
            ids = {container.get("containerID", "").rpartition("/")[2] for container in containers}
            is_restarted = uid in self.restarts[saved.node]["pods"]
            is_outdated = is_restarted and any(id_ in stored.get(saved.name, "") for id_ in ids)
            is_ready = is_true(pods.get(uid, {}), "Ready")
            if not is_ready and uid in pods and _awaits_first_probe(pods[uid]):
                is_ready = healthy is None or uid in healthy
            lacks_container = running and not ids.issubset(running)
            if is_outdated or lacks_container or not is_ready:
                starting.append(f"pod {saved.name}")
        return starting


def _awaits_first_probe(pod: Json) -> bool:
    """Return whether a control-plane pod runs, but kubeadm delays its probe by 10 to 20 seconds."""
    component = pod["metadata"].get("labels", {}).get("component")
    container, statuses = pod["spec"]["containers"][0], pod["status"].get("containerStatuses", ())
    is_delayed = container.get("startupProbe", {}).get("initialDelaySeconds")
    is_starting = any("running" in s["state"] and not s.get("started") for s in statuses)
    return bool(component in {"kube-apiserver", *ELECTED} and is_delayed and is_starting)


def _names(keys: Iterable[str], *resources: str) -> dict[str, str]:
    """Return the keys of these resources by `namespace/name`."""
    return {key.split("/", 3)[-1]: key for key in keys if resource(key) in resources}


def _stored_pods(checkpoint: Checkpoint) -> dict[str, str]:
    """Return each pod as etcd stored it, by `namespace/name`."""
    values = checkpoint.objects.values
    return {name: values[key] for name, key in _names(values, "pods").items()}
