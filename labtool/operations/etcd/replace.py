"""Implements `labtool etcd replace`, which replaces an etcd member with a new one on its node.

This repairs a member whose data is corrupt or has diverged. The member is removed, and its data is
moved aside. It is then added again as a learner, and promoted once it has caught up. If the node is
lost too, labtool.operations.nodes.remove replaces the whole node instead.
"""

from __future__ import annotations

import dataclasses

from labtool.clients.etcd import quorum
from labtool.clients.etcd.etcd_members import Etcd
from labtool.errors import UsageError
from labtool.model.plan.node import ETCD_DATA, Node, initial_cluster
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.model.state.operations import OperationKind
from labtool.operations import power
from labtool.operations.etcd import old_data
from labtool.operations.etcd.backup.restore_steps import RestoreSteps
from labtool.operations.nodes import retire, voter_change
from labtool.operations.nodes.add import JoinState, join_state, prepare_etcd_for_join, promote
from labtool.operations.nodes.change import ChangeContext, lock_lab, run_playbook, save_keys

_REQUIRE_EXIT = "! pidof etcd || { echo 'etcd did not exit'; exit 1; }"
_MOVE_DATA_ASIDE = (
    f"[ ! -e {ETCD_DATA}/member ] || "
    f"mv -T {ETCD_DATA}/member {old_data.PREFIX}$(date -u +%Y%m%dT%H%M%SZ)"
)


def replace(topology: Topology, work: ChangeContext, name: str) -> Node:
    """Replace a member, or resume an interrupted replacement.

    Returns:
        The member's node.

    Raises:
        UsageError: there is no such member, its node is not running, the cluster cannot tolerate
            its removal, or another operation must be finished first.
        LabtoolError: a step failed. Rerunning the command resumes.
    """
    with lock_lab(topology, work.console, allowed=(OperationKind.MEMBER,)) as current:
        quorum.reject_if_lost(current)
        node = _replaceable_node(current, work, name)
        save_keys(work, current, node.role)
        prepare_etcd_for_join(work, current, node)
        operations.record(current.name, OperationKind.MEMBER, {"member": name})
        etcd = Etcd(work.provider, current, exclude=name)
        has_data = retire.has_data(work.provider, current, node)
        # A learner with data is already the new member, which an interrupted run has added.
        if join_state(etcd.find_member(node), data=has_data) is not JoinState.LEARNER:
            with work.console.step(f"Remove etcd member {name}"):
                remove_member(work, current, node, etcd)
            etcd.add_learner(node)
        updated = with_current_initial_cluster(current, node)
        lab.save(updated)
        run_playbook(work, "join", updated, [node])
        promote(work, etcd, updated, node)
        operations.finish(current.name, OperationKind.MEMBER)
        power.wait_ready(updated, work.console)
    return node


def _replaceable_node(topology: Topology, work: ChangeContext, name: str) -> Node:
    """Return the member's node, after checking that the member can be replaced."""
    in_progress = operations.find(topology.name, OperationKind.MEMBER)
    if in_progress and in_progress.data["member"] != name:
        raise UsageError(
            f"the replacement of etcd member {in_progress.data['member']} must be finished first",
            next_step=in_progress.resume_command,
        )
    names = [n.name for n in topology.etcd_members]
    if name not in names:
        raise UsageError(f"{name} is not an etcd member (members: {', '.join(names)})")
    # Assume here that all members respond. Their health is checked later.
    if reason := voter_change.removal_error(names, names, name):
        raise UsageError(reason, next_step=f"labtool etcd snapshot {topology.name}")
    node = topology.node(name)
    state = retire.state(work.provider, topology, node)
    if state != "running":
        raise UsageError(
            f"node {node.machine} is {state}",
            next_step=f"labtool start {topology.name}, or if the node is lost: "
            f"labtool node replace {topology.name} {name}",
        )
    return node


def remove_member(work: ChangeContext, topology: Topology, node: Node, etcd: Etcd) -> None:
    """Stop a member, remove it from the member list if it is listed, and move its data aside.

    The API server on the same node uses only this member. It stops first, so that the load
    balancers take it out of rotation.
    """
    names = [n.name for n in topology.etcd_members]
    # In a two-member cluster, the removal needs both members to be running.
    stop_first = voter_change.can_stop_first(names, names, node.name)  # as if all respond
    retire.stop_components(work.provider, topology, node, member=stop_first)
    if member := etcd.find_member(node):
        etcd.remove(member)
    if not stop_first:
        retire.stop_member(work.provider, topology, node)
    RestoreSteps(topology, work.provider).run(node, f"{_REQUIRE_EXIT}; {_MOVE_DATA_ASIDE}")


def with_current_initial_cluster(topology: Topology, node: Node) -> Topology:
    """Return the topology with this member's --initial-cluster set to all current members.

    etcd compares the flag with the member list when the member joins.
    """
    members = initial_cluster(topology.etcd_members)
    # `joins` is the node's own --initial-cluster; without it, the lab's applies.
    if members == (node.joins or topology.etcd_initial_cluster):
        return topology
    joining = dataclasses.replace(node, joins=members)
    return dataclasses.replace(
        topology, nodes=tuple(joining if n == node else n for n in topology.nodes)
    )
