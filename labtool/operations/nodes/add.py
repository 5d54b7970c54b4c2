"""Implements `labtool node add`: adds control-plane, worker or etcd nodes to a running lab.

The steps are: create the container, join etcd, start the control plane, update the load balancers,
and save the new topology. The addition is recorded in a journal file until it completes, so that
repeating an interrupted command resumes it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from enum import Enum, auto
from typing import Any

from labtool.clients.etcd import advice, alarms
from labtool.clients.etcd.etcd_members import Etcd
from labtool.clients.etcd.responses import Member
from labtool.errors import LabtoolError
from labtool.model.plan.components import Role
from labtool.model.plan.node import Node, peer_url
from labtool.model.plan.topology import Topology
from labtool.model.spec import node_names
from labtool.model.state import lab
from labtool.operations.nodes import journal, node_objects, retire, topology_change, voter_change
from labtool.operations.nodes.change import (
    ChangeContext,
    converge,
    lock_lab,
    run_playbook,
    save_keys,
)
from labtool.operations.nodes.journal import NodeChange, Verb
from labtool.preflight import inspection, resource_checks
from labtool.provision.host import engine
from labtool.wait import poll

# A member that has caught up through a snapshot serves clients only after a 7 s timeout.
_SERVING_SECONDS = 30


class JoinState(Enum):
    """The progress of a joining member, derived from etcd's member list and the node's data.

    The inconsistent state means that the list and the data contradict each other, such as a
    started member without data. Such a node is recreated.
    """

    NEW = auto()
    ADDED = auto()
    LEARNER = auto()
    VOTER = auto()
    INCONSISTENT = auto()


def join_state(member: Member | None, *, data: bool) -> JoinState:
    """Determine how far a member has progressed in joining the cluster.

    Args:
        member: its entry in etcd's member list, if any.
        data: whether the node has an etcd data directory.
    """
    if member is None:
        return JoinState.INCONSISTENT if data else JoinState.NEW
    if not member.name:
        # A member that has never started can only have data left by another member.
        return JoinState.ADDED if member.learner and not data else JoinState.INCONSISTENT
    if not data:
        return JoinState.INCONSISTENT
    return JoinState.LEARNER if member.learner else JoinState.VOTER


def add(
    topology: Topology, context: ChangeContext, role: Role, count: int, names: Sequence[str] = ()
) -> tuple[Node, ...]:
    """Add nodes of one role, or resume an interrupted addition.

    `names` is empty, or has a name for each new node.

    Returns:
        The new nodes.

    Raises:
        UsageError: the nodes cannot be added, or a different change is unfinished.
        LabtoolError: a step failed. The lab stays available, and the same command resumes.
    """
    with lock_lab(topology, context.console) as current:
        alarms.require_writes(current, "adding a node")
        save_keys(context, current, role)
        change = journal.read(current)
        if change is None:
            change = _start_change(
                context, current, topology_change.next_nodes(current, role, count, names)
            )
        elif not _is_same_addition(change, role, count, names):
            requested = ", ".join(names) or f"{count} {role.value}"
            raise journal.conflict_error(current, change, f"add {requested}")
        else:
            context.console.info(f"Resuming the addition of {change.names} to lab {current.name}.")
        join_nodes(context, current, change.nodes)
        if role is Role.WORKER and set(current.workers) <= set(change.nodes):
            # These are the first workers, so the control-plane nodes no longer need to run
            # workloads.
            node_objects.set_control_plane_taint(
                current, [m.name for m in current.masters], on=True
            )
        journal.clear(current)
    return change.nodes


def _is_same_addition(change: NodeChange, role: Role, count: int, names: Sequence[str]) -> bool:
    """Return whether an interrupted change is the addition that is now requested."""
    if change != NodeChange(Verb.ADD, change.nodes):
        return False
    if change.nodes[0].role != role or len(change.nodes) != count:
        return False
    return set(names) <= {node.name for node in change.nodes}


def join_nodes(
    context: ChangeContext,
    topology: Topology,
    nodes: Sequence[Node],
    user_settings: Mapping[str, Any] | None = None,
) -> None:
    """Join nodes to a lab, skipping completed steps, and save them once they are ready.

    Args:
        context: the provider, console and timeout.
        topology: the lab without the new nodes.
        nodes: the nodes to join.
        user_settings: the user's settings from the node being replaced, if any.
    """
    known = {n.name for n in topology.nodes}
    # Pair each new node with the topology that includes it and the nodes before it, because etcd
    # members join one at a time.
    target, joining = topology, []
    for node in (n for n in nodes if n.name not in known):
        target = topology_change.with_node(target, node)
        joining.append((target, target.node(node.name)))
    if not joining:
        return
    # Additional nodes need higher kernel limits on the host.
    inspection.restore_settings(target, context.console)
    context.provider.prepare(target, context.console)
    for partial, node in joining:
        # `joins` is the `--initial-cluster` value of a node that adds an etcd member.
        if node.joins:
            _join_etcd(context, partial, node)
            if partial is not target:
                _wait_until_serving(context, partial, node)
    new_nodes = [node for _, node in joining]
    _ensure_containers(context, target, new_nodes)
    converge(context, target, new_nodes, user_settings)
    lab.save(target)


def _start_change(context: ChangeContext, topology: Topology, nodes: Sequence[Node]) -> NodeChange:
    """Check that the addition can proceed, then record it in the journal."""
    if any(not node_names.prefix_of(node.name) for node in nodes):
        # Undoing the addition would delete an unrelated container that has the same name.
        new = replace(topology, nodes=tuple(nodes))
        inspection.require([resource_checks.check_names(new, engine.facts())])
    if topology_change.runs_etcd(topology, nodes[0]):
        before = len(topology.etcd_members)
        if warning := voter_change.even_count_warning(before, before + len(nodes)):
            context.console.warn(warning)
        prepare_etcd_for_join(context, topology, nodes[0])
    else:
        node_objects.ready(topology)  # raises if the API server is unreachable
    return journal.write(topology, NodeChange(Verb.ADD, tuple(nodes)))


def _ensure_containers(context: ChangeContext, topology: Topology, nodes: Sequence[Node]) -> None:
    with context.console.step(f"Create {', '.join(n.name for n in nodes)}") as step:
        created = context.provider.ensure(topology, step, nodes)
        verb = context.provider.ensure_verb
        step.update(f"{len(created)} {verb}" if created else "already running")


def _join_etcd(context: ChangeContext, topology: Topology, node: Node) -> None:
    """Add a node's etcd member and wait until it is a voting member."""
    etcd = Etcd(context.provider, topology, exclude=node.name)
    member = etcd.find_member(node)
    if member is None or member.learner:
        # Skip this for a voting member: nothing can block it, and the next node of the same batch
        # may already have joined.
        prepare_etcd_for_join(context, topology, node)
    _ensure_containers(context, topology, [node])
    has_data = retire.has_data(context.provider, topology, node)
    member = etcd.find_member(node)
    progress = join_state(member, data=has_data)
    if progress is JoinState.INCONSISTENT:
        data = "has data" if has_data else "has no data"
        listed = member.description if member else "no member"
        context.console.info(f"Recreating {node.name}: the node {data}, and etcd lists {listed}.")
        if member:
            etcd.remove(member)
        context.provider.remove(topology, node)
        _ensure_containers(context, topology, [node])
        progress = JoinState.NEW
    if progress is JoinState.NEW:
        etcd.add_learner(node)
    if progress is not JoinState.VOTER:
        run_playbook(context, "add", topology, [node])
    promote(context, etcd, topology, node)


def _wait_until_serving(context: ChangeContext, topology: Topology, node: Node) -> None:
    """Wait for a promoted member, as the next one needs it. That one's check reports a timeout."""
    etcd = Etcd(context.provider, topology, exclude=node.name)
    for _ in poll(_SERVING_SECONDS * topology.patience, every=0.5):
        if node.name in etcd.alive(etcd.members()):
            return


def promote(context: ChangeContext, etcd: Etcd, topology: Topology, node: Node) -> None:
    """Wait until a learner has caught up, then promote it to a voting member.

    Raises:
        LabtoolError: the node stopped or the wait timed out. Includes the end of etcd's log.
    """
    with context.console.step(f"Sync and promote etcd member {node.name}") as step:

        def report_progress(lag: str) -> None:
            step.update(lag)
            state = retire.state(context.provider, topology, node)
            if state != "running":
                raise LabtoolError(
                    f"{node.machine} is {state}, so its etcd member cannot finish joining; the "
                    "other nodes are not affected",
                    next_step="run the same command again to resume",
                )

        try:
            etcd.promote(node, context.seconds, report_progress)
        except LabtoolError as error:
            log_tail = retire.etcd_log_tail(context.provider, topology, node)
            error.cause = "\n".join(part for part in (error.cause, log_tail) if part)
            raise
        step.update("")


def prepare_etcd_for_join(context: ChangeContext, topology: Topology, node: Node) -> None:
    """Prepare etcd for a new member.

    Remove unknown members that never started and unknown learners that are down, promote pending
    learners, and check that all voting members respond.

    Args:
        context: the provider, console and timeout.
        topology: the lab, with or without `node`.
        node: the node that will join. The state of its own member is ignored.

    Raises:
        LabtoolError: a member blocks the change and cannot be removed automatically.
    """
    etcd = Etcd(context.provider, topology, exclude=node.name)
    members = etcd.members()
    alive = etcd.alive(members)
    expected = {peer_url(m): m for m in topology.etcd_members if m != node}
    other_members = [m for m in members if m.peer != peer_url(node)]
    for unknown in (m for m in other_members if m.peer not in expected):
        never_started = not unknown.name
        is_stopped_learner = unknown.learner and unknown.name not in alive
        if not (never_started or is_stopped_learner):
            raise LabtoolError(
                f"etcd has a {unknown.description} that does not belong to lab {topology.name}",
                next_step=f"labtool shell {topology.name} {topology.masters[0].name} -- "
                f"etcdctl member remove {unknown.id}",
            )
        context.console.info(f"Removing unknown {unknown.description} from etcd.")
        etcd.remove(unknown)
    actual_peers = {member.peer for member in other_members}
    missing = [member for peer, member in expected.items() if peer not in actual_peers]
    if missing:
        raise LabtoolError(
            f"{missing[0].name} belongs to lab {topology.name} but is not an etcd member",
            next_step=advice.replace_command(topology, missing[0].name),
        )
    for learner in (m for m in other_members if m.learner and m.peer in expected):
        context.console.info(f"etcd member {learner.name} is still a learner; promoting it first.")
        etcd.promote(expected[learner.peer], context.seconds, lambda _: None)
    down = [member.name for member in expected.values() if member.name not in alive]
    if down:
        raise LabtoolError(
            f"cannot add an etcd member while {', '.join(down)} is not responding",
            next_step=f"labtool start {topology.name}   or, if the node is lost: labtool node "
            f"remove {topology.name} {down[0]}, then retry",
        )
