"""Verifies that a restored etcd cluster matches its snapshot, before any client writes to it.

`labtool etcd restore` and `recover` use this between starting etcd and starting the API servers.
The `plan` argument is the record of the restore, with the hash and IDs to expect.
"""

from __future__ import annotations

from collections.abc import Callable

from labtool.clients.etcd.cluster_status import ClusterStatus, inspect_cluster
from labtool.clients.etcd.target import Target
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError, WaitTimeoutError
from labtool.model.plan.node import ETCD_DATA
from labtool.operations.etcd import maintenance
from labtool.operations.etcd.backup.restore_state import RestoreState
from labtool.operations.etcd.backup.restore_steps import RestoreSteps

READY_SECONDS = 180


def wait_for_quorum(etcd: Target, progress: Callable[[str], None]) -> ClusterStatus:
    """Wait until every member serves a linearizable read, or raise WaitTimeoutError."""
    try:
        return maintenance.wait_for_members(etcd, READY_SECONDS * etcd.patience, progress=progress)
    except WaitTimeoutError as error:
        error.next_step = f"check {etcd.command('status')}, then rerun the command to resume"
        raise


def verify(etcd: Target, plan: RestoreState, cluster: ClusterStatus, steps: RestoreSteps) -> str:
    """Verify that the running members hold the snapshot's data, and return a summary.

    Raises:
        LabtoolError: they do not. The error names the directory with the old data.
    """
    problems = [*membership_problems(plan, cluster, [n.name for n in steps.topology.etcd_members])]
    for member in cluster.responding:
        with etcd.client(member.url) as client:
            actual = client.hash_kv(plan.revision)
            if actual != plan.expected_hash:
                problems.append(
                    f"{member.name} has different data: {actual}, expected {plan.expected_hash}"
                )
            if plan.marker and client.get(plan.marker) is not None:
                problems.append(f"{member.name} has a key that was written after the snapshot")
    if problems:
        raise LabtoolError(
            "the restored cluster does not match the snapshot",
            cause="\n".join(problems),
            next_step=f"the old data is in {ETCD_DATA}/{plan.old_dir} on each member",
        )
    steps.verify_open_database()
    return f"{len(cluster.responding)} voting members, {plan.keys} keys, hash {plan.hash:08x}"


def clear_restored_alarms(etcd: Target, console: Console) -> bool:
    """Clear the alarms that were restored with the data. Return whether etcd accepts writes.

    etcdutl removes the members from a snapshot but keeps their alarms (etcd,
    etcdutl/snapshot/v3_snapshot.go, saveDB). NOSPACE remains if live objects, rather than old
    revisions, fill the quota. The API server still starts, so the user can then delete objects.
    """
    cluster = inspect_cluster(etcd)
    active = cluster.alarms
    if not active:
        return True
    console.info(f"The snapshot contains active alarms: {', '.join(active)}")
    if "CORRUPT" in active:
        # All members were just verified to hold the same data. This alarm must be cleared first
        # because it blocks compaction (etcd, server/etcdserver/apply/corrupt.go).
        with etcd.client(cluster.responding[0].url) as client:
            for alarm in client.alarms():
                if alarm.kind == "CORRUPT":
                    client.disarm(alarm)
    if "NOSPACE" in active:
        maintenance.defrag(etcd, console, compact=True)
        try:
            maintenance.disarm(etcd, console)
        except UsageError as error:
            console.warn(str(error))
            return False
    return True


def membership_problems(plan: RestoreState, cluster: ClusterStatus, names: list[str]) -> list[str]:
    """Return a message for each wrong member list and each ID that the restore did not replace."""
    problems = []
    for member in cluster.responding:
        voters = sorted(m.name for m in member.members if not m.learner)
        if voters != sorted(names):
            problems.append(f"{member.name} reports the voting members {', '.join(voters)}")
        if member.status and member.status.cluster in plan.old_clusters:
            problems.append(f"{member.name} still has the old cluster ID {member.status.cluster}")
        if member.status and member.status.member in plan.old_members:
            problems.append(f"{member.name} still has its old member ID {member.status.member}")
    return problems
