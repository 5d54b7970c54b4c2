"""Implements `labtool node remove` and `labtool node replace`.

A node is drained, dropped from the saved topology, and only then torn down. The change is recorded
in a journal file until it completes, so that repeating an interrupted command resumes it.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace as copy_with

from labtool.clients.etcd import alarms
from labtool.clients.etcd.etcd_members import Etcd
from labtool.clients.kube import drain
from labtool.clients.kube.drain import DrainOptions
from labtool.model.plan.components import CLUSTER
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.operations.nodes import journal, node_objects, retire, topology_change, voter_change
from labtool.operations.nodes.add import join_nodes, prepare_etcd_for_join
from labtool.operations.nodes.change import ChangeContext, converge, lock_lab, save_keys
from labtool.operations.nodes.journal import NodeChange, Verb


def remove(
    topology: Topology, context: ChangeContext, name: str, drain_options: DrainOptions
) -> tuple[Node, ...]:
    """Remove a node, resume an interrupted removal, or undo an interrupted addition.

    Returns:
        The removed nodes.

    Raises:
        UsageError: the lab needs the node, or a different change is unfinished.
        LabtoolError: a step failed. The same command resumes.
    """
    with lock_lab(topology, context.console, journal.allowed_operations(topology, name)) as current:
        alarms.require_writes(current, "removing a node")
        save_keys(context, current)
        change = journal.read(current)
        if change is None:
            node = current.node(name)
            _check_removable(context, current, node)
            _warn_about_quorum(context, current, node)
            with _untaint_for_last_worker(current, node):
                _drain(context, current, node, drain_options)
            change = journal.write(current, NodeChange(Verb.REMOVE, (node,)))
        elif change.verb is Verb.ADD and name in {n.name for n in change.nodes}:
            context.console.info(f"Undoing the interrupted addition of {change.names}.")
            change = journal.write(current, NodeChange(Verb.REMOVE, change.nodes))
        elif change.verb is not Verb.REMOVE or name not in {n.name for n in change.nodes}:
            raise journal.conflict_error(current, change, f"remove {name}")
        remaining = current
        for node in change.nodes:
            remaining = _remove_node(context, remaining, node)
        converge(context, remaining)
        journal.clear(current)
    return change.nodes


def replace(
    topology: Topology, context: ChangeContext, name: str, drain_options: DrainOptions
) -> Node:
    """Replace a node with a new one of the same name and addresses, or resume doing so.

    The old etcd member is removed first, even if its node is down. Adding a member while another is
    down would only increase the quorum size.

    Raises:
        UsageError: the lab cannot run without the node, or a different change is unfinished.
        LabtoolError: a step failed. The same command resumes.
    """
    with lock_lab(topology, context.console, journal.allowed_operations(topology, name)) as current:
        alarms.require_writes(current, "replacing a node")
        change = journal.read(current)
        if change is None:
            node = current.node(name)
            save_keys(context, current, node.role)
            _check_removable(context, current, node)
            if topology_change.runs_etcd(current, node):
                prepare_etcd_for_join(context, current, node)
            user_settings = (
                node_objects.read_user_settings(current, name) if node.role in CLUSTER else {}
            )
            _drain(context, current, node, drain_options)
            change = journal.write(current, NodeChange(Verb.REPLACE, (node,), kept=user_settings))
        elif change.verb is not Verb.REPLACE or change.nodes[0].name != name:
            raise journal.conflict_error(current, change, f"replace {name}")
        remaining = current
        # `gone`: the old node has been removed. `kept`: the user's settings from its Node.
        if not change.gone:
            remaining = _remove_node(context, current, change.nodes[0])
            change = journal.write(current, copy_with(change, gone=True))
        join_nodes(context, remaining, change.nodes, change.kept)
        journal.clear(current)
    return change.nodes[0]


def _check_removable(context: ChangeContext, topology: Topology, node: Node) -> None:
    """Raise UsageError if the lab cannot tolerate the node's removal."""
    alive: list[str] = []
    if topology_change.runs_etcd(topology, node):
        etcd = Etcd(context.provider, topology, exclude=node.name)
        # With a single member, there is no other member to query.
        alive = etcd.alive(etcd.members()) if len(topology.etcd_members) > 1 else []
    topology_change.check_removal(topology, node, alive)


def _warn_about_quorum(context: ChangeContext, topology: Topology, node: Node) -> None:
    if topology_change.runs_etcd(topology, node):
        before = len(topology.etcd_members)
        if warning := voter_change.even_count_warning(before, before - 1):
            context.console.warn(warning)


@contextmanager
def _untaint_for_last_worker(topology: Topology, node: Node) -> Iterator[None]:
    """Untaint the control-plane nodes to drain the last worker. Undo that on failure."""
    if (node,) != topology.workers:
        yield
        return
    untainted = node_objects.set_control_plane_taint(
        topology, [m.name for m in topology.masters], on=False
    )
    try:
        yield
    except BaseException:
        node_objects.set_control_plane_taint(topology, untainted, on=True)
        raise


def _drain(context: ChangeContext, topology: Topology, node: Node, options: DrainOptions) -> None:
    """Drain a node if it is running. A node that is down cannot terminate its pods."""
    if node.role not in CLUSTER:
        return
    ready = node_objects.ready(topology)
    # The API reports a stopped node as Ready for another 40 s.
    if node.name not in ready or retire.state(context.provider, topology, node) != "running":
        context.console.warn(f"{node.name} is not running; skipping the drain")
        return
    with context.console.step(f"Drain {node.name}") as step:
        evicted = drain.drain(topology, node.name, options, step.update)
        step.update(f"{len(evicted)} pods")


def _remove_node(context: ChangeContext, topology: Topology, node: Node) -> Topology:
    """Remove a node, skipping completed steps, and return the topology without it."""
    with_node = topology if node in topology.nodes else topology_change.with_node(topology, node)
    without_node = topology_change.without_node(topology, node)
    lab.save(without_node)
    with context.console.step(f"Remove {node.name}") as step:
        _decommission(context, with_node, node)
        step.update("deleting the node")
        context.provider.remove(with_node, node)
        # Its pods are only guaranteed to have stopped once the container is deleted.
        if node.role in CLUSTER:
            step.update("deleting its API objects")
            node_objects.delete_node(without_node, node.name)
        shutil.rmtree(lab.state(without_node) / "pki" / "nodes" / node.name, ignore_errors=True)
        step.update("")
    return without_node


def _decommission(context: ChangeContext, topology: Topology, node: Node) -> None:
    """Stop a node's components and remove its etcd member."""
    is_running = retire.state(context.provider, topology, node) == "running"
    target = topology.node(node.name)
    if not topology_change.runs_etcd(topology, node):
        if is_running:
            retire.stop_components(context.provider, topology, target, member=False)
        return
    etcd = Etcd(context.provider, topology, exclude=node.name)
    members = etcd.members()
    voters = [m.name for m in members if m.is_started_voter]
    if is_running:
        stop_first = voter_change.can_stop_first(voters, etcd.alive(members), node.name)
        retire.stop_components(context.provider, topology, target, member=stop_first)
    if member := etcd.find_member(node):
        etcd.remove(member)
