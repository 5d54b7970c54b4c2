"""Brings a lab's etcd to what a snapshot holds: all members, or none.

1. The snapshot is tried out on loopback, and kept in the state folder.
2. API servers, controller managers and schedulers stop, then every member of etcd.
3. On each member new data are made of the snapshot and take the old ones' place, which wait
   beside them. Cluster and members have new ids, the revision is far above any that a client
   has seen, and all before it counts as compacted: a watch from there is told to start again.
4. The members start, and are asked: the hash of the trial, all of them voting, new ids, a process
   that has the new database open, and no trace of a key that was written after the snapshot.
5. The control plane starts, then the lab's pods that cache what the API says. When all of it
   serves, the old data are removed.

Until 3 is over on all members none runs, so there are never two clusters. Source:
https://etcd.io/docs/v3.6/op-guide/recovery/
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from labtool.ansible import inventory
from labtool.ansible.playbook import Playbook
from labtool.console import Console
from labtool.drift.keys import control_plane, encryption_on
from labtool.errors import LabtoolError, UsageError
from labtool.etcd import programs, target
from labtool.etcd.backup import database_copy, restore_proof, snapshot_check, snapshot_keys
from labtool.etcd.backup import restore_state as plans
from labtool.etcd.backup.restore_state import RestoreState
from labtool.etcd.backup.restore_steps import Hands
from labtool.etcd.health import quorum
from labtool.etcd.health.machine_facts import DATA
from labtool.etcd.health.observe import ClusterStatus, look
from labtool.etcd.quantities import seconds_text
from labtool.etcd.target import Target
from labtool.kube import power
from labtool.machines import Provider, switch_on
from labtool.plan.restarted import Restarted
from labtool.plan.topology import Topology
from labtool.state import lab, operations
from labtool.state.operations import Kind

_MARKER = "labtool/restore/"
# Without a quorum neither an upgrade nor a change of nodes can continue. Members that were being
# added or removed are no part of the new cluster: they start with nothing, or go.
BESIDE = frozenset({Kind.RESTORE, Kind.NODES, Kind.MEMBER, Kind.UPGRADE})


@dataclass(frozen=True, slots=True)
class Restored:
    """The result of a restore.

    Attributes:
        old_data: where the old data are still, on each member; empty if they were removed.
        away: seconds from the first API server's end until all serve again.
    """

    plan: RestoreState
    old_data: str
    away: float


def restore(
    topology: Topology, provider: Provider, console: Console, file: Path | None, *, keep: bool
) -> Restored:
    """Restore a snapshot on all members, or resume a restore that was interrupted.

    Args:
        topology: the lab.
        provider: its machines.
        console: where progress goes.
        file: the snapshot; None to resume.
        keep: leave the old data on the machines at the end.

    Raises:
        UsageError: another restore is under way, there is none, or a machine doesn't run.
        LabtoolError: the snapshot can't be used, or a step failed; the same command resumes.
    """
    with operations.lock(topology.name, BESIDE):
        if plans.read(topology):  # `start` is refused meanwhile
            start_machines(topology, provider, console)
        return within(topology, provider, console, file, keep=keep)


def within(
    topology: Topology, provider: Provider, console: Console, file: Path | None, *, keep: bool
) -> Restored:
    """The same, for who keeps other labtools off the lab already."""
    etcd = target.of_lab(topology, provider)
    under_way = plans.read(topology)
    require_machines(topology, provider)
    plan = _same(topology, under_way, file) if under_way else None
    if plan is None:
        if file is None:
            raise UsageError(
                f"no restore is in progress in lab {topology.name}",
                next_step=f"labtool etcd restore {topology.name} FILE",
            )
        sight = look(etcd)
        plan = prepare(topology, file, str(file), console, sight, provider=provider, keep=keep)
        plan = _mark(etcd, plan, sight)
        plan.write(topology)
    else:
        console.say(f"Resuming the restore of {plan.source}, started at {plan.id}")
    return carry_out(etcd, plan, console)


def start_machines(topology: Topology, provider: Provider, console: Console) -> bool:
    """Start what is switched off; whether anything was.

    Raises:
        UsageError: a machine isn't there at all.
    """
    states = provider.states(topology)
    off = [n for n in topology.nodes if states[n.name] not in {"running", "missing"}]
    power.power_on(topology, off, provider, console)
    require_machines(topology, provider)
    return bool(off)


def require_machines(topology: Topology, provider: Provider) -> None:
    """Stop where one that has a part in it doesn't run: all are stopped, or none is.

    Raises:
        UsageError: says which.
    """
    states = provider.states(topology)
    concerned = dict.fromkeys([*topology.etcd_members, *topology.masters])
    if down := [n.name for n in concerned if states[n.name] != "running"]:
        # One that was removed would be made again by `start`, which an unfinished restore refuses.
        lost = plans.read(topology) and any(states[name] == "missing" for name in down)
        raise UsageError(
            f"{', '.join(down)} of lab {topology.name}: not running. All members must be "
            "restored together, or the old data could form a second cluster",
            next_step=f"load a save (labtool saves list {topology.name}), or run labtool delete"
            if lost
            else switch_on(topology, down),
        )


def prepare(  # noqa: PLR0913 - all that a plan is made of
    topology: Topology,
    file: Path,
    source: str,
    console: Console,
    sight: ClusterStatus,
    *,
    provider: Provider,
    keep: bool,
) -> RestoreState:
    """Try a snapshot out and keep it; nothing is written to the lab yet.

    Raises:
        LabtoolError: it can't be read or restored.
    """
    if not file.is_file():
        raise UsageError(
            f"file not found: {file}", next_step="create one with labtool etcd snapshot"
        )
    kept = plans.snapshot(topology)
    found = programs.find(topology)
    if file != kept:
        database_copy.to_snapshot(file, kept)
    nodes = encryption_on(control_plane(topology, provider, console))
    with console.step("Test the snapshot locally") as step:
        status = snapshot_check.status_of(found, kept)
        newest = max((s.status.revision for s in sight.answering if s.status), default=0)
        bump = plans.bump_over(topology, status.revision, newest)
        with snapshot_check.restored(found, kept, bump) as client:
            revision = client.status().revision
            expected = client.hash_kv(revision)
            snapshot_keys.require(topology, client, file, kept, nodes)
        step.update(f"{status.keys} keys, revision {status.revision}")
    return RestoreState(
        id=plans.new_id(),
        source=source,
        sha256=plans.sha256(kept),
        revision=revision,
        hash=expected.value,
        compacted=expected.compacted,
        keys=status.keys,
        keep=keep,
        bump=bump,
    )


def _same(topology: Topology, under_way: RestoreState, file: Path | None) -> RestoreState:
    """The one that is under way, if this file is the one that it restores.

    Raises:
        UsageError: it is another.
    """
    if file is not None and database_copy.snapshot_sha256(file) != under_way.sha256:
        raise UsageError(
            f"the restore of {under_way.source}, started at {under_way.id}, must be finished first",
            next_step=f"labtool etcd restore {topology.name}",
        )
    return under_way


def _mark(etcd: Target, plan: RestoreState, sight: ClusterStatus) -> RestoreState:
    """Note what must be gone afterwards: ids, and a key that is written now."""
    marker = ""
    if quorum.quorum(sight).agreed:
        # An etcd that refuses writes, for want of space say, is restored all the same.
        with contextlib.suppress(LabtoolError):
            seen = next(s for s in sight.inside if s.linear.done)
            with etcd.client(seen.url) as client:
                client.put(_MARKER + plan.id, plan.source)
                marker = _MARKER + plan.id
    return replace(beside(plan, sight), marker=marker)


def beside(plan: RestoreState, sight: ClusterStatus) -> RestoreState:
    """A plan that knows which ids must be gone afterwards: all that there are now."""
    said = [s.status for s in sight.answering if s.status]
    members = dict.fromkeys([*(s.member for s in said), *(m.id for m in sight.members)])
    clusters = dict.fromkeys(s.cluster for s in said)
    return replace(plan, old_clusters=tuple(clusters), old_members=tuple(members))


def carry_out(etcd: Target, plan: RestoreState, console: Console) -> Restored:
    """Do it, from wherever it was interrupted; every step may be repeated."""
    topology, provider = etcd.topology, etcd.provider
    if topology is None or provider is None:
        raise TypeError("only a lab's etcd can be restored")
    hands, began = Hands(topology, provider), time.monotonic()
    if not plan.proven:
        _replace_data(hands, plan, console)
        with console.step("Start etcd") as step:
            hands.start_etcd()
            sight = restore_proof.wait_for_quorum(etcd, step.update)
        with console.step("Verify the restored data") as step:
            step.update(restore_proof.prove(etcd, plan, sight, hands))
        plan = replace(plan, proven=True)
        plan.write(topology)
    writable = restore_proof.take_back_alarms(etcd, console)
    with console.step("Start the control plane") as step:
        _start_control_plane(topology, hands, step.update)
        away = time.monotonic() - began
        step.update(f"unavailable for {seconds_text(away)}")
    if writable:  # else they list again by themselves, later
        with console.step("Restart kube-proxy, the pod network and CoreDNS") as step:
            _restart_caches(topology, step.update)
    hands.tidy(plan)
    plans.forget(topology)
    snapshot_keys.beside(plans.snapshot(topology)).unlink(missing_ok=True)
    return Restored(plan, f"{DATA}/{plan.old}" if plan.keep else "", away)


def _replace_data(hands: Hands, plan: RestoreState, console: Console) -> None:
    with console.step("Stop API servers, controllers and schedulers"):
        hands.stop_control_plane()
    with console.step("Stop etcd on every member"):
        hands.stop_etcd()
    with console.step("Restore the data on every member") as step:
        hands.send(plan, plans.snapshot(hands.topology))
        hands.install(plan)
        hands.note_token(plan)
        step.update(f"old data moved to {DATA}/{plan.old}")


def _restart_caches(topology: Topology, say: Callable[[str], None]) -> None:
    """Restart the lab's own pods that answer from what they have read.

    They would list again by themselves, after waits that have doubled up to half a minute and
    more while the API was away (client-go, reflector.go); until then CoreDNS knows no new name.
    """
    from labtool.kube import restart_workloads  # noqa: PLC0415 - the Kubernetes client, only here

    restart_workloads.restart(topology, say)


def _start_control_plane(topology: Topology, hands: Hands, say: Callable[[str], None]) -> None:
    """Start it, and wait until what the API says is no longer of before the snapshot."""
    from labtool.kube import readiness  # noqa: PLC0415 - the Kubernetes client, only here
    from labtool.nodes import node_objects  # noqa: PLC0415 - as above

    since = Restarted.now([n.name for n in topology.cluster_nodes])
    adopted = snapshot_keys.adopt(topology, plans.snapshot(topology))
    if adopted:
        say("installing the snapshot's keys")
        inventory.write(topology, lab.state(topology))
        masters = [n.machine for n in topology.masters]
        playbook = Playbook("rotation", lab.state(topology), limit=masters)
        playbook.start(overwrite=True).follow(lambda _: None)
    hands.start_control_plane()
    if adopted:
        say("reapplying this lab's objects")
        Playbook("trust", lab.state(topology)).start(overwrite=True).follow(lambda _: None)
        node_objects.forget_strangers(topology)
    readiness.wait_ready(topology, say, replace(since, pods=False))
