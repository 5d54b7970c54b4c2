"""Implements `labtool etcd restore`, which restores a snapshot on all of a lab's etcd members.

1. Test-restore the snapshot on loopback, and keep a copy in the state directory.
2. Stop the API servers, controller managers and schedulers, then every etcd member.
3. On each member, build a new data directory from the snapshot and move the old one aside.
   The cluster and its members get new IDs. The revision is bumped far above any that a client
   has seen and all earlier revisions are marked as compacted, which makes watchers list again.
4. Start the members and verify them: the hash matches the test restore, all are voters, the IDs
   are new, each process has the new database open, and a key written after the snapshot is gone.
5. Start the control plane, then restart the kubelets and the lab's pods, which cache API responses.
   The old data stays on the nodes (old_data.py), unless the caller is a drill or a class.

No member runs until step 3 has finished on all of them, so two clusters never run at once.
Source: https://etcd.io/docs/v3.6/op-guide/recovery/
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from labtool import parallel
from labtool.clients.etcd import quorum, target
from labtool.clients.etcd.cluster_status import ClusterStatus, inspect_cluster
from labtool.clients.etcd.target import Target
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
from labtool.model.plan.node import ETCD_DATA, Node
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.model.state.operations import OperationKind
from labtool.operations import power
from labtool.operations.etcd import executables
from labtool.operations.etcd.backup import (
    database_copy,
    restore_proof,
    snapshot_check,
    snapshot_keys,
)
from labtool.operations.etcd.backup import restore_state as plans
from labtool.operations.etcd.backup.restore_state import RestoreState
from labtool.operations.etcd.backup.restore_steps import RestoreSteps
from labtool.operations.etcd.quantities import format_timing
from labtool.operations.manual_changes.keys import probe_control_plane, read_encryption_configs
from labtool.provision.ansible import inventory
from labtool.provision.ansible.playbook import Playbook
from labtool.provision.artifacts.cache.store import file_sha256
from labtool.provision.providers import Provider, start_hint
lazy from labtool.clients.kube import readiness, restart_workloads
lazy from labtool.operations.nodes import node_objects

# The prefix of a key that is written just before the restore, and must be gone after it.
_MARKER = "labtool/restore/"
# Unfinished operations that do not block a restore, because neither an upgrade nor a node change
# can continue without a quorum. Members that were being added or removed are not part of the new
# cluster: they start empty or are removed.
COMPATIBLE_OPERATIONS = frozenset(
    {OperationKind.RESTORE, OperationKind.NODES, OperationKind.MEMBER, OperationKind.UPGRADE}
)


@dataclass(frozen=True, slots=True)
class RestoreResult:
    """The result of a restore.

    Attributes:
        old_data: the directory on each member that holds the old data; empty if it was removed.
        downtime: seconds from stopping the first API server until all are ready again.
    """

    plan: RestoreState
    old_data: str
    downtime: float


def restore(  # noqa: PLR0913 - two are options
    topology: Topology,
    provider: Provider,
    console: Console,
    file: Path | None,
    *,
    keep: bool,
    confirm: Callable[[str], None] = lambda _: None,
) -> RestoreResult:
    """Restore a snapshot on all members, or resume a restore that was interrupted.

    Without `file`, it only resumes. With `keep`, the old data stays on the nodes afterwards.
    `confirm` receives a description of the snapshot before a new restore changes anything.

    Raises:
        UsageError: another restore is in progress, there is none to resume, or a node is not
            running.
        LabtoolError: the snapshot is unusable, or a step failed. Rerunning the command resumes.
    """
    with operations.lock(topology.name, COMPATIBLE_OPERATIONS):
        if plans.read(topology):  # `labtool start` is rejected during a restore
            start_nodes(topology, provider, console)
        return restore_locked(topology, provider, console, file, keep=keep, confirm=confirm)


def restore_locked(  # noqa: PLR0913 - as in `restore`
    topology: Topology,
    provider: Provider,
    console: Console,
    file: Path | None,
    *,
    keep: bool,
    confirm: Callable[[str], None] = lambda _: None,
) -> RestoreResult:
    """Restore a snapshot or resume a restore. The caller must hold the lab's lock."""
    etcd = target.of_lab(topology, provider)
    in_progress = plans.read(topology)
    require_running_nodes(topology, provider)
    if in_progress:
        plan = _require_same_snapshot(topology, in_progress, file)
        plan = replace(plan, keep=plan.keep or keep)
        console.info(f"Resuming the restore of {plan.source}, started at {plan.id}")
    elif file:
        cluster = inspect_cluster(etcd)
        with discarding_copy_on_failure(topology):
            plan = prepare(
                topology, file, str(file), console, cluster, provider=provider, keep=keep
            )
            confirm(describe_source(plan.source, plan.snapshot_revision, revisions(cluster)))
        plan = _write_marker(etcd, plan, cluster)
    else:
        raise UsageError(
            f"no restore is in progress in lab {topology.name}",
            next_step=f"labtool etcd restore {topology.name} FILE",
        )
    return execute(etcd, RestoreSteps(topology, provider), plan, console)


def revisions(cluster: ClusterStatus) -> dict[str, int]:
    """Return the revision of each member that responds."""
    return {member.name: member.status.revision for member in cluster.endpoints if member.status}


def describe_source(source: str, revision: int, members: Mapping[str, int]) -> str:
    """Describe the data to restore, and the newest data that it replaces, with their revisions."""
    description = f"{source} (revision {revision})"
    newest = max(members, key=members.__getitem__, default=None)
    if newest is None or members[newest] <= revision:
        return description
    return f"{description}, although {newest} has newer data (revision {members[newest]})"


@contextlib.contextmanager
def discarding_copy_on_failure(topology: Topology) -> Iterator[None]:
    """Remove the snapshot and keys in the state directory if a restore does not begin."""
    try:
        yield
    except BaseException:
        _remove_copy(topology)
        raise


def _remove_copy(topology: Topology) -> None:
    plans.snapshot_path(topology).unlink(missing_ok=True)
    snapshot_keys.key_file(plans.snapshot_path(topology)).unlink(missing_ok=True)


def start_nodes(
    topology: Topology,
    provider: Provider,
    console: Console,
    cannot_start: Callable[[Node], bool] = lambda _: False,
) -> bool:
    """Start the nodes that are stopped, and return whether there were any.

    `cannot_start` ends the wait for a node's etcd member.

    Raises:
        UsageError: an etcd or control-plane node does not exist.
    """
    states = provider.states(topology)
    stopped = [n for n in topology.nodes if states[n.name] not in {"running", "missing"}]
    power.power_on(topology, stopped, provider, console, cannot_start)
    require_running_nodes(topology, provider)
    return bool(stopped)


def require_running_nodes(topology: Topology, provider: Provider) -> None:
    """Require every etcd and control-plane node to be running, since all must be restored.

    Raises:
        UsageError: a node is not running.
    """
    states = provider.states(topology)
    affected = dict.fromkeys([*topology.etcd_members, *topology.masters])
    if down := [n.name for n in affected if states[n.name] != "running"]:
        # Only `start` recreates a removed node, and it is rejected during a restore.
        cannot_recreate = plans.read(topology) and any(states[name] == "missing" for name in down)
        raise UsageError(
            f"{', '.join(down)} of lab {topology.name}: not running. All members must be "
            "restored together, or the old data could form a second cluster",
            next_step=f"load a save (labtool saves list {topology.name}), or run labtool delete"
            if cannot_recreate
            else start_hint(topology, down),
        )


def prepare(  # noqa: PLR0913 - the inputs of a RestoreState
    topology: Topology,
    file: Path,
    source: str,
    console: Console,
    cluster: ClusterStatus,
    *,
    provider: Provider,
    keep: bool,
) -> RestoreState:
    """Test-restore a snapshot and copy it to the state directory, without changing the nodes.

    Raises:
        LabtoolError: the snapshot cannot be read or restored.
    """
    if not file.is_file():
        raise UsageError(
            f"file not found: {file}", next_step="create one with labtool etcd snapshot"
        )
    saved_copy = plans.snapshot_path(topology)
    binaries = executables.find(topology)
    if file != saved_copy:
        database_copy.to_snapshot(file, saved_copy)
    encryption_configs = read_encryption_configs(probe_control_plane(topology, provider, console))
    with console.step("Test the snapshot locally") as step:
        status = snapshot_check.file_status(binaries, saved_copy)
        newest_revision = max((s.revision for s in cluster.statuses), default=0)
        bump = plans.revision_bump(topology, status.revision, newest_revision)
        with snapshot_check.serve_snapshot(binaries, saved_copy, bump) as client:
            revision = client.status().revision
            expected = client.hash_kv(revision)
            snapshot_keys.require(topology, client, file, saved_copy, encryption_configs)
            has_other_ca = snapshot_keys.has_other_ca(topology, client)
        step.update(f"{status.keys} keys, revision {status.revision}")
    return RestoreState(
        id=time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()),
        source=source,
        sha256=file_sha256(saved_copy),
        revision=revision,
        hash=expected.value,
        compacted=expected.compacted,
        keys=status.keys,
        keep=keep,
        bump=bump,
        has_other_ca=has_other_ca,
    )


def _require_same_snapshot(
    topology: Topology, in_progress: RestoreState, file: Path | None
) -> RestoreState:
    """Return the restore in progress, after checking that `file`, if given, is its snapshot.

    Raises:
        UsageError: `file` is a different snapshot.
    """
    if file is not None and database_copy.snapshot_sha256(file) != in_progress.sha256:
        raise UsageError(
            f"the restore of {in_progress.source}, started at {in_progress.id}, "
            "must be finished first",
            next_step=f"labtool etcd restore {topology.name}",
        )
    return in_progress


def _write_marker(etcd: Target, plan: RestoreState, cluster: ClusterStatus) -> RestoreState:
    """Write a marker key, and record it with the current cluster and member IDs.

    After a correct restore, neither the marker nor any of these IDs exists.
    """
    marker = ""
    # The marker can only be written if there is a quorum.
    if quorum.quorum(cluster).established:
        # A restore must also work if etcd rejects writes, such as when it is out of space.
        with contextlib.suppress(LabtoolError), etcd.client(cluster.with_quorum[0].url) as client:
            client.put(_MARKER + plan.id, plan.source)
            marker = _MARKER + plan.id
    return replace(with_old_ids(plan, cluster), marker=marker)


def with_old_ids(plan: RestoreState, cluster: ClusterStatus) -> RestoreState:
    """Return the plan with the current cluster and member IDs, which the restore must replace."""
    statuses = cluster.statuses
    member_ids = dict.fromkeys([*(s.member for s in statuses), *(m.id for m in cluster.members)])
    cluster_ids = dict.fromkeys(s.cluster for s in statuses)
    return replace(plan, old_clusters=tuple(cluster_ids), old_members=tuple(member_ids))


def execute(
    etcd: Target, steps: RestoreSteps, plan: RestoreState, console: Console
) -> RestoreResult:
    """Run a prepared restore, or resume it. Every step is safe to repeat."""
    plan.write(steps.topology)
    topology, start_time = steps.topology, time.monotonic()
    # `proven` means that an earlier attempt already restored and verified the data.
    if not plan.proven:
        _replace_data(steps, plan, console)
        with console.step("Start etcd") as step:
            steps.start_etcd()
            cluster = restore_proof.wait_for_quorum(etcd, step.update)
        with console.step("Verify the restored data") as step:
            step.update(restore_proof.verify(etcd, plan, cluster, steps))
        plan = replace(plan, proven=True)
        plan.write(topology)
    writable = restore_proof.clear_restored_alarms(etcd, console)
    with console.step("Start the control plane") as step:
        since = Restarted.now([n.name for n in topology.cluster_nodes])
        is_foreign = _start_control_plane(steps, plan, since, step.update)
        downtime = time.monotonic() - start_time
        step.update(f"unavailable for {format_timing(downtime)}")
    if is_foreign:
        with console.step("Reapply this lab's objects and restart system pods") as step:
            _reapply_objects(topology, since, step.update)
    elif writable:
        # These pods cache API objects. They would list again on their own, but their backoff grows
        # to 30 s or more while the API is down (client-go, reflector.go).
        with console.step("Restart kube-proxy, the pod network and CoreDNS") as step:
            restart_workloads.restart(topology, step.update)
    steps.clean_up(plan)
    plans.clear(topology)
    _remove_copy(topology)
    return RestoreResult(plan, f"{ETCD_DATA}/{plan.old_dir}" if plan.keep else "", downtime)


def _replace_data(steps: RestoreSteps, plan: RestoreState, console: Console) -> None:
    with console.step("Stop API servers, controllers and schedulers"):
        steps.stop_control_plane()
    with console.step("Stop etcd on every member"):
        steps.stop_etcd(graceful=False)
    with console.step("Restore the data on every member") as step:
        steps.send(plan, plans.snapshot_path(steps.topology))
        steps.install(plan)
        steps.set_cluster_token(plan)
        step.update(f"old data moved to {ETCD_DATA}/{plan.old_dir}")


def _start_control_plane(
    steps: RestoreSteps, plan: RestoreState, since: Restarted, progress: Callable[[str], None]
) -> bool:
    """Start the control plane, and wait until the API is available.

    Returns:
        Whether the snapshot has other keys or CAs than the lab. The lab then cannot become ready
        until its objects are reapplied, so only the API servers are waited for.
    """
    topology = steps.topology
    has_new_keys = snapshot_keys.adopt(topology, plans.snapshot_path(topology))
    is_foreign = has_new_keys or plan.has_other_ca
    if is_foreign:
        inventory.write(topology, lab.state(topology))
    if has_new_keys:
        progress("installing the snapshot's keys")
        masters = [n.machine for n in topology.masters]
        playbook = Playbook("rotation", lab.state(topology), limit=masters)
        playbook.start(overwrite=True).follow(lambda _: None)
    steps.start_control_plane()
    readiness.wait_for_api_servers(topology, progress)
    if not is_foreign:
        # The kubelets' watches have backed off for up to a minute (client-go, reflector.go). A
        # kubelet whose Node is not in the snapshot must register before it can be restarted.
        registered = node_objects.ready(topology) & since.nodes
        parallel.each(power.kubelet_restarter(topology, steps.provider), registered)
        readiness.wait_ready(topology, progress, replace(since, pods=False))
    return is_foreign


def _reapply_objects(topology: Topology, since: Restarted, progress: Callable[[str], None]) -> None:
    """Replace the snapshot's managed objects, Nodes and CAs with those of this lab."""
    Playbook("trust", lab.state(topology)).start(overwrite=True).follow(lambda _: None)
    node_objects.delete_unknown_nodes(topology)
    store = lab.pki_store(topology)
    restart_workloads.wait_for_root_ca(topology, store, progress)
    restart_workloads.remove_old_cas(topology, store)
    # A pod that has already started with the snapshot's CA would never become ready.
    restart_workloads.restart(topology, progress)
    readiness.wait_ready(topology, progress, replace(since, pods=False))
