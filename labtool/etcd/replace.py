"""Replaces one member of a lab's etcd by a new one, on the same machine.

It is removed from the cluster with its data, then added as a learner, which gets a vote when it
holds what the others hold: for one whose data are damaged, or of another history. Where the
machine is lost too, labtool.nodes.remove has a new one take its place.
"""

from __future__ import annotations

from dataclasses import replace as changed

from labtool.errors import UsageError
from labtool.etcd.backup.restore_steps import Hands
from labtool.etcd.health.machine_facts import DATA
from labtool.kube import power
from labtool.nodes import retire, voter_change
from labtool.nodes.add import Standing, clear_the_way, promote, standing
from labtool.nodes.change import Work, alone, play, save_keys
from labtool.nodes.etcd_members import Etcd
from labtool.plan.node import Node, initial_cluster
from labtool.plan.topology import Topology
from labtool.state import lab, operations
from labtool.state.operations import Kind

_EMPTY = f"! pidof etcd || {{ echo 'etcd did not exit'; exit 1; }}; rm -rf {DATA}/member"


def replace(topology: Topology, work: Work, name: str) -> Node:
    """Replace a member by a new one, or resume that.

    Returns:
        Its machine.

    Raises:
        UsageError: there is no such member, its machine doesn't run, the others can't do without
            it, or another operation comes first.
        LabtoolError: what failed; the same command resumes.
    """
    with alone(topology, work.console, beside=(Kind.MEMBER,)) as there:
        node = _asked(there, work, name)
        save_keys(work, there, node.role)
        clear_the_way(work, there, node)
        operations.keep(there.name, Kind.MEMBER, {"member": name})
        etcd = Etcd(work.provider, there, but=name)
        data = retire.has_data(work.provider, there, node)
        if standing(etcd.of(node), data=data) is not Standing.LEARNS:
            with work.console.step(f"Remove etcd member {name} and its data"):
                remove_member(work, there, node, etcd)
            etcd.add_learner(node)
        listed = listing_all(there, node)
        lab.save(listed)
        play(work, "join", listed, [node])
        promote(work, etcd, listed, node)
        operations.end(there.name, Kind.MEMBER)
        power.wait_ready(listed, work.console)
    return node


def _asked(there: Topology, work: Work, name: str) -> Node:
    """The member's machine, if the lab can do without the member for a moment."""
    begun = operations.find(there.name, Kind.MEMBER)
    if begun and begun.data["member"] != name:
        raise UsageError(
            f"the replacement of etcd member {begun.data['member']} must be finished first",
            next_step=begun.resume_command,
        )
    names = [n.name for n in there.etcd_members]
    if name not in names:
        raise UsageError(f"{name} is not an etcd member (members: {', '.join(names)})")
    # That all others answer is seen to later.
    if why := voter_change.refusal(names, names, name):
        raise UsageError(why, next_step=f"labtool etcd snapshot {there.name}")
    node = there.node(name)
    if (state := retire.state(work.provider, there, node)) != "running":
        raise UsageError(
            f"node {node.machine} is {state}",
            next_step=f"labtool start {there.name}, or if the node is lost: labtool node replace "
            f"{there.name} {name}",
        )
    return node


def remove_member(work: Work, there: Topology, node: Node, etcd: Etcd) -> None:
    """End a member, whether it is listed or not, and remove its data.

    The API server beside it, which asks it alone, ends first, so that load balancers have left it.
    """
    names = [n.name for n in there.etcd_members]
    # Of two, both must agree that one goes.
    first = voter_change.can_stop_first(names, names, node.name)
    retire.end(work.provider, there, node, member=first)
    if member := etcd.of(node):
        etcd.remove(member)
    if not first:
        retire.end_member(work.provider, there, node)
    Hands(there, work.provider).run(node, _EMPTY)


def listing_all(there: Topology, node: Node) -> Topology:
    """The lab, with a flag for this member that names all there are now: etcd compares them."""
    now = initial_cluster(there.etcd_members)
    if now == (node.joins or there.etcd_initial_cluster):
        return there
    joining = changed(node, joins=now)
    return changed(there, nodes=tuple(joining if n == node else n for n in there.nodes))
