"""Starts a lab's stopped containers, including nodes that are being added or removed."""

from __future__ import annotations

from dataclasses import replace

from labtool.console import Console
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology
from labtool.operations import power
from labtool.operations.nodes import journal
from labtool.provision.providers import Provider


def start_stopped_nodes(
    topology: Topology, provider: Provider, console: Console
) -> tuple[int, Restarted]:
    """Start every stopped node, including those of an interrupted `node add` or `node remove`.

    Their etcd members may be voters that the cluster needs for quorum.

    Returns:
        The number of nodes started, and those among them that the readiness check must wait for.
    """
    with_pending = journal.with_pending_nodes(topology)
    states = provider.states(with_pending)
    stopped = [n for n in with_pending.nodes if states[n.name] not in {"running", "missing"}]
    saved_names = frozenset(n.name for n in topology.nodes)
    if any(n.name not in saved_names for n in stopped):
        # If the network was recreated, only the nodes of the saved topology are connected to it.
        existing = tuple(n for n in with_pending.nodes if states[n.name] != "missing")
        provider.prepare(replace(with_pending, nodes=existing), console)
    restarted = power.power_on(with_pending, stopped, provider, console)
    started = restarted.nodes & saved_names
    # The pods of a paused node continue, so a wait for their restart would never end.
    booted = frozenset(name for name in started if states[name] != "paused")
    return len(stopped), replace(restarted, nodes=booted or started, pods=bool(booted))
