"""Rejoins etcd members that lost their data, for example through `kubeadm reset`.

This is part of the repair that `labtool create` performs on an existing lab. The `Scan` lists how
the lab differs from what labtool deployed.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from labtool.clients.etcd import advice
from labtool.clients.etcd.etcd_members import ELECTION_SECONDS, Etcd
from labtool.diagnosis.drift.scan import ETCD_DATA, Scan
from labtool.errors import LabtoolError
from labtool.model.plan.node import Node, peer_url
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.operations.etcd.replace import remove_member, with_current_initial_cluster
from labtool.operations.nodes.add import promote
from labtool.operations.nodes.change import ChangeContext, run_playbook
from labtool.wait import poll


def rejoin(topology: Topology, context: ChangeContext, scan: Scan) -> Topology:
    """Add each member without data as a learner and promote it; return the updated lab.

    Raises:
        LabtoolError: the repair could lose data. The error names the command to run.
    """
    changes = {(d.node, d.name): d.change for d in scan.differences if d.kind == "etcd"}
    joining = []
    for node in topology.etcd_members:
        membership = changes.get((node.name, "member"))
        has_lost_data = (node.name, ETCD_DATA) in changes
        if has_lost_data or membership == "learner":
            joining.append(node)
        elif membership == "missing" and node in scan.reports:
            raise LabtoolError(
                f"{node.name} is no longer an etcd member, and rejoining replaces its etcd data",
                next_step=advice.replace_command(topology, node.name),
            )
    if not joining:
        return topology
    etcd = _remaining_members(topology, context, joining)
    # etcd accepts no new member while another one is unreachable.
    for node in joining:
        with context.console.step(f"Reset etcd member {node.name}"):
            remove_member(context, topology, node, etcd)
    for index, member in enumerate(joining):
        topology = _with_initial_cluster(topology, member, joining_later=joining[index + 1 :])
        node = topology.node(member.name)
        lab.save(topology)
        etcd.add_learner(node)
        run_playbook(context, "join", topology, [node])
        promote(context, etcd, topology, node)
    return topology


def _with_initial_cluster(topology: Topology, node: Node, joining_later: list[Node]) -> Topology:
    """Set a node's --initial-cluster to the members that etcd lists at the time that it joins."""
    updated = with_current_initial_cluster(_without(topology, joining_later), node).node(node.name)
    nodes = tuple(updated if other.name == node.name else other for other in topology.nodes)
    return replace(topology, nodes=nodes)


def _without(topology: Topology, nodes: list[Node]) -> Topology:
    return replace(topology, nodes=tuple(node for node in topology.nodes if node not in nodes))


def _remaining_members(topology: Topology, context: ChangeContext, joining: list[Node]) -> Etcd:
    """Return a client for the remaining members, if they form one cluster with a quorum."""
    remaining_peers = {peer_url(node) for node in topology.etcd_members if node not in joining}
    etcd = Etcd(context.provider, _without(topology, joining))
    missing = f"the etcd data on {', '.join(node.name for node in joining)} is missing"
    if not remaining_peers:
        raise LabtoolError(
            f"{missing}, and no other member has a copy",
            next_step=f"{advice.from_backup(topology)}; if you have a save: "
            f"labtool load {topology.name}",
        )
    for _ in poll(ELECTION_SECONDS * topology.patience, every=1):
        with suppress(LabtoolError):  # they may still be electing a leader
            if remaining_peers <= {member.peer for member in etcd.members()}:
                return etcd
    raise LabtoolError(
        f"etcd has no quorum, and {missing}",
        next_step=f"fix the other members (labtool status {topology.name}), "
        f"or run {advice.last_resort(topology)}",
    )
