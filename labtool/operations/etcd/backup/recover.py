"""Implements `labtool etcd recover`, which brings a lab's etcd back after quorum loss.

Stopped nodes are started first, because their data makes a recovery without loss possible. If there
is still no quorum, or only a quorum of members that started empty, every member is rebuilt from the
newest data, running or not, with the steps in labtool.operations.etcd.backup.restore. The members
get new IDs, and all old members stop before the first new one starts, so two clusters never run at
once. The old data always stays on the nodes.

A survivor keeps only the entries that it knew to be committed. It may hold a write that was
acknowledged just before the failure without knowing that it was committed, because the leader
reports that in its next message, up to one heartbeat (100 ms) later. etcd drops such an entry, and
so does --force-new-cluster (etcd, server/etcdserver/bootstrap.go, bootstrapRaftFromWAL).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from labtool.clients.etcd import quorum, standalone, target
from labtool.clients.etcd.client import Client
from labtool.clients.etcd.cluster_status import ClusterStatus, MemberStatus, inspect_cluster
from labtool.clients.etcd.responses import Status
from labtool.clients.etcd.target import Target
from labtool.console import Console
from labtool.errors import CommandError, LabtoolError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import operations
from labtool.operations.etcd import executables
from labtool.operations.etcd.backup import recovery_rules, scratch, snapshot_check
from labtool.operations.etcd.backup import restore_state as plans
from labtool.operations.etcd.backup.damaged_members import DamagedMembers
from labtool.operations.etcd.backup.restore import (
    COMPATIBLE_OPERATIONS,
    RestoreResult,
    describe_source,
    discarding_copy_on_failure,
    execute,
    prepare,
    restore_locked,
    revisions,
    start_nodes,
    with_old_ids,
)
from labtool.operations.etcd.backup.restore_steps import RestoreSteps
from labtool.provision.providers import Provider
from labtool.wait import poll

# Members that were just started form a quorum within a few elections.
REJOIN_SECONDS = 45
# Long enough that an election or a busy host is not mistaken for quorum loss.
GRACE_SECONDS = 10
_POLL_SECONDS = 0.5


@dataclass(frozen=True, slots=True)
class RecoveryOptions:
    """Options for a recovery.

    Attributes:
        file: the snapshot to recover from, or None to use a surviving member's data.
        confirm: called with a description of the data source before anything is replaced.
    """

    file: Path | None
    confirm: Callable[[str], None]


def recover(
    topology: Topology, provider: Provider, console: Console, options: RecoveryOptions
) -> RestoreResult | None:
    """Restore quorum. Return None if no data had to be replaced.

    Raises:
        UsageError: a node cannot be started, or a restore from another file is in progress.
        LabtoolError: no node has any data, or a step failed. Rerunning the command resumes.
    """
    with operations.lock(topology.name, COMPATIBLE_OPERATIONS):
        etcd = target.of_lab(topology, provider)
        damaged = DamagedMembers(topology, provider)
        started = start_nodes(topology, provider, console, damaged.includes)
        if plans.read(topology):  # an earlier restore or recovery was interrupted
            return restore_locked(topology, provider, console, options.file, keep=True)
        seconds = REJOIN_SECONDS if started else GRACE_SECONDS
        cluster = _wait_for_quorum(etcd, topology, damaged, console, seconds)
        if _has_usable_quorum(cluster):
            for line in _missing_member_advice(cluster):
                console.info(line)
            return None
        if quorum.quorum(cluster).unknown:
            quorum.require(cluster)  # etcd may be serving other clients
        console.info("\n".join(quorum.describe(cluster, advise=False)))

        steps = RestoreSteps(topology, provider)
        with discarding_copy_on_failure(topology):
            plan = _prepare(steps, cluster, console, options)
        return execute(etcd, steps, with_old_ids(plan, cluster), console)


def _prepare(
    steps: RestoreSteps, cluster: ClusterStatus, console: Console, options: RecoveryOptions
) -> plans.RestoreState:
    """Select the data, have the user confirm it, and test it."""

    def test(file: Path, source: str) -> plans.RestoreState:
        return prepare(
            steps.topology, file, source, console, cluster, provider=steps.provider, keep=True
        )

    def confirm(source: str, revision: int) -> None:
        options.confirm(describe_source(source, revision, known) + _separate_cluster_note(cluster))

    known = revisions(cluster)
    down = [node for node in steps.topology.etcd_members if node.name not in known]
    if options.file:
        plan = test(options.file, str(options.file))
        known |= {node.name: status.revision for node, _, status in _replay(steps, down, console)}
        confirm(plan.source, plan.snapshot_revision)
        return plan
    file, survivor = plans.snapshot_path(steps.topology), _best_survivor(cluster)
    if not (survivor and survivor.status):
        source = "the newest data directory on the nodes"
        options.confirm(source)
        _stop_and_snapshot_newest(steps, file, console)
        return test(file, source)
    # The only running member may lag behind one that is down.
    newest = survivor.name
    for node, client, status in _replay(steps, down, console):
        known[node.name] = status.revision
        if status.cluster == survivor.status.cluster and status.revision > known[newest]:
            newest = node.name
            _save(client, file)
    confirm(f"the data of {newest}", known[newest])
    if newest == survivor.name:
        with console.step(f"Take a snapshot of {newest}"):
            snapshot_check.save(cluster.target, survivor, file)
    return test(file, f"the data of {newest}")


def _wait_for_quorum(
    etcd: Target, topology: Topology, damaged: DamagedMembers, console: Console, seconds: float
) -> ClusterStatus:
    """Poll the cluster until it has a usable quorum or cannot get one. Return its last status."""
    with console.step("Wait for quorum") as step:
        for _ in poll(seconds * topology.patience, every=_POLL_SECONDS):
            cluster = inspect_cluster(etcd)
            quorum_state = quorum.quorum(cluster)
            step.update(
                f"{len(quorum_state.available)} of {len(quorum_state.voters)} members available"
            )
            if _has_usable_quorum(cluster):
                break
            down = [n for n in topology.etcd_members if n.name in quorum_state.missing]
            remaining = len(quorum_state.voters) - sum(map(damaged.includes, down))
            if quorum_state.lost and remaining < quorum_state.needed:
                step.update("too many members cannot read their data")
                break
    return cluster


def _has_usable_quorum(cluster: ClusterStatus) -> bool:
    """Return whether the cluster has a quorum that still holds the data written to it.

    Raises:
        LabtoolError: there is a quorum, but other members have different data. The user must decide
            which data is correct.
    """
    quorum_state = quorum.quorum(cluster)
    # Some members lack writes, but too few to form a quorum by themselves. `require` raises.
    if quorum_state.diverged and not quorum_state.lost_data:
        quorum.require(cluster)
    if rivals := _rival_members(cluster):
        own_names = ", ".join(member.name for member in cluster.in_cluster)
        rival_names = ", ".join(member.name for member in rivals)
        raise LabtoolError(
            f"{cluster.target.name}: etcd has split into two clusters: {own_names} (higher "
            f"revision) and {rival_names}",
            cause="\n".join(f"{s.name}: {cluster.explain(s.name)}" for s in cluster.foreign),
            next_step=_split_brain_advice(cluster.target, own_names, rival_names),
        )
    return quorum_state.established and not quorum_state.lost_data


def _rival_members(cluster: ClusterStatus) -> list[MemberStatus]:
    """Return the members of a second working cluster that has at least half the lab's size.

    Such a cluster is just as likely to be the real one.
    """
    lab_size = len(cluster.target.topology.etcd_members) if cluster.target.topology else 0
    # `linear` is the result of a test read that needs a quorum (a linearizable read). `in_cluster`
    # holds the members of the cluster with the highest revision, and `foreign` holds those of any
    # other.
    if not any(s.linear.succeeded for s in cluster.in_cluster):
        return []
    rivals = []
    for endpoint in cluster.foreign:
        voters = sum(not member.learner for member in endpoint.members)
        if endpoint.linear.succeeded and recovery_rules.is_rival(voters, lab_size):
            rivals.append(endpoint)
    return rivals


def _split_brain_advice(etcd: Target, own_names: str, rival_names: str) -> str:
    """Return a next step with the commands that keep the data of either cluster."""
    topology = etcd.topology
    is_single_member = "," not in own_names
    if topology and topology.supports("node changes") and is_single_member:
        replace_command = etcd.command(f"replace {own_names}")
        restore_command = etcd.command("restore FILE")
        return (
            f"take a snapshot of each cluster. Then, to keep the data of {rival_names}: "
            f"{replace_command}; "
            f"to keep the data of {own_names}: {restore_command}"
        )
    return (
        f"{etcd.single_endpoint('URL').command('snapshot FILE')} on a member with the correct "
        f"data, then {etcd.command('restore FILE')}"
    )


def _missing_member_advice(cluster: ClusterStatus) -> list[str]:
    """Return lines that list the members outside the quorum and how to fix each."""
    lines = []
    separate = [member.name for member in cluster.foreign]
    for name in dict.fromkeys([*quorum.quorum(cluster).missing, *separate]):
        lines.append(f"{name}: {cluster.explain(name)}")
        if name in separate:
            lines.append(f"  next: {quorum.repair(cluster, separate)}")
        else:
            lines.append(f"  to find the cause: {cluster.target.command('status')}")
    return lines


def _separate_cluster_note(cluster: ClusterStatus) -> str:
    """Return a suffix if the recovery would also replace a second working cluster's data."""
    names = [s.name for s in cluster.foreign if s.linear.succeeded]
    return f" (also replaces the separate cluster on {', '.join(names)})" if names else ""


def _best_survivor(cluster: ClusterStatus) -> MemberStatus | None:
    """Return the member with the newest data. Learners are ignored because they may be empty."""
    return replace(
        cluster, endpoints=tuple(s for s in cluster.endpoints if not s.learner)
    ).most_recent


def _replay(
    steps: RestoreSteps, nodes: Sequence[Node], console: Console
) -> Iterator[tuple[Node, Client, Status]]:
    """Start a copy of each node's data as a standalone member, if the node has any."""
    for node in nodes:
        with (
            console.step(f"Replay a copy of the data of {node.name}") as step,
            scratch.directory() as directory,
            ExitStack() as running,
        ):
            if not steps.fetch_data(node, directory):
                step.update("it has none")
                continue
            etcd = executables.find(steps.topology).etcd
            member = standalone.serving(etcd, directory, directory, "--force-new-cluster")
            try:
                client = running.enter_context(member)
            except CommandError:
                console.warn(f"skipping {node.name}: etcd does not start with a copy of its data")
                continue
            status = client.status()
            step.update(f"revision {status.revision}")
            yield node, client, status


def _save(client: Client, file: Path) -> None:
    file.unlink(missing_ok=True)
    file.touch(mode=0o600)
    with file.open("wb") as stream:
        client.snapshot(stream)


def _stop_and_snapshot_newest(steps: RestoreSteps, file: Path, console: Console) -> None:
    """Stop all members, and save a snapshot of the most recent data directory.

    Raises:
        LabtoolError: no node has any data.
    """
    with console.step("Stop the control plane and etcd"):
        steps.stop_control_plane()
        steps.stop_etcd(graceful=True)
    positions = {}
    newest = ""
    for node, client, status in _replay(steps, steps.topology.etcd_members, console):
        positions[node.name] = recovery_rules.Position(
            status.term, status.applied, status.revision, committed=status.revision
        )
        if recovery_rules.newest(positions) == node.name:
            newest = node.name
            _save(client, file)
    if not newest:
        raise LabtoolError(
            f"no node of lab {steps.topology.name} has etcd data that can be read",
            next_step=f"labtool etcd recover {steps.topology.name} --from SNAPSHOT",
        )
    console.info(f"{newest} has the newest data.")
