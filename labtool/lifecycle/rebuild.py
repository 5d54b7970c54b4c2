"""Makes machines, the network and lost members of a lab again that somebody removed."""

from __future__ import annotations

import datetime as dt
from collections.abc import Sequence
from dataclasses import replace

from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
from labtool.machines import Provider
from labtool.machines.removed import Removed, replaceable
from labtool.plan.planning import upgraded
from labtool.plan.restarted import Restarted
from labtool.plan.topology import Topology
from labtool.state import lab, operations
from labtool.state.operations import Kind
from labtool.upgrade import plan
from labtool.upgrade.record import Record


def begin_rebuild(topology: Topology, gone: Removed) -> tuple[Topology, tuple[str, ...], Restarted]:
    """Note that machines are made again, until the roles have made nodes of them.

    Returns:
        The lab without those members of etcd that are to get their data from the others; these;
        and since when what the API says of the new machines counts.
    """
    if topology.over_ssh or topology.blank or not lab.is_ready(topology):
        return topology, (), Restarted()
    if half := operations.find(topology.name, Kind.MEMBER):
        # It may have no data yet, or no vote: the API server beside it would be waited for in vain.
        # It comes last, since beside others it is the one to be removed: nothing else may be.
        member = half.data["member"]
        gone = replace(gone, data=(*(name for name in gone.data if name != member), member))
    lost = replaceable(topology, gone)
    there = replace(topology, nodes=tuple(n for n in topology.nodes if n.name not in lost))
    made = Restarted.now(n.name for n in there.cluster_nodes if n.name in gone.machines)
    if kept := operations.find(topology.name, Kind.REBUILD):
        # It was interrupted: what it had made by then is no node yet either.
        since = dt.datetime.fromtimestamp(kept.data["since"], dt.UTC)
        made = Restarted(made.nodes | {*kept.data["nodes"]}, since)
    if gone.machines:
        record = {"nodes": sorted(made.nodes), "since": made.since.timestamp()}
        operations.keep(topology.name, Kind.REBUILD, record)
    return there, lost, made


def upgraded_at_once(topology: Topology, gone: Removed, upgrade: Record) -> Topology:
    """The lab as an unfinished upgrade would have left it, where none of its machines is left.

    New ones are of one release, and that is the newer: what it has written, the older one need
    not be able to read.

    Raises:
        UsageError: some machines are left, of which each is of its own release by now.
    """
    name = topology.name
    if left := [n.name for n in topology.nodes if n.name not in gone.machines]:
        raise UsageError(
            f"the upgrade of lab {name} to {upgrade.to} is unfinished on {', '.join(left)}; "
            "recreate all nodes at the new version (their volumes are kept)",
            next_step=f"docker rm --force $(docker ps -aq --filter label=labtool.lab={name}); "
            f"labtool start {name}",
        )
    then = upgraded(topology, plan.target(topology, upgrade.to))
    lab.save(then)
    Record.end(then)
    return then


def replace_lost(
    topology: Topology, provider: Provider, console: Console, lost: Sequence[str]
) -> None:
    """Have a member of etcd whose data were removed get those of the others, on a new machine.

    Raises:
        LabtoolError: its machine had volumes that are left, which only their user may give up; or
            there are several, which must go before any comes: etcd takes no new member while
            another one is away.
    """
    if not lost:
        return
    gone, half = provider.removed(topology), operations.find(topology.name, Kind.MEMBER)
    if half and [*lost] == [half.data["member"]] and not gone.machines:
        console.warn(str(half))
        return
    from labtool.kube.drain import DrainOptions  # noqa: PLC0415 - the Kubernetes client, only here
    from labtool.nodes import change, remove  # noqa: PLC0415 - as above

    name, (first, *others) = topology.name, lost
    kept = [one for one in lost if one not in gone.bare]
    yes = "" if kept else " --yes"
    again = f"labtool node replace {name} {first}{yes}"
    if others or kept:
        steps = [*(f"labtool node remove {name} {other}{yes}" for other in others), again]
        if others:
            role = topology.node(first).role
            steps.append(f"labtool node add {name} {role} --count {len(others)}")
        left = f"the volumes of {', '.join(kept)} still contain pod data; the command below "
        raise LabtoolError(
            f"lab {name} is running without {', '.join(lost)}: etcd data is missing or incomplete",
            cause=f"{left}removes them" if kept else "",
            next_step="; ".join(steps),
        )
    remove.replace(topology, change.Work(provider, console), first, DrainOptions(again))
