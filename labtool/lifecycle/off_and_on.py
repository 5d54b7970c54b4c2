"""A lab's machines, switched off and on."""

from __future__ import annotations

from labtool.console import Console
from labtool.kube import name_servers, power
from labtool.lifecycle import migrate_nodes, rebuild
from labtool.lifecycle.bring_up import bring_up
from labtool.lifecycle.switch_on import switch_on
from labtool.machines import Provider, removed
from labtool.nodes import journal
from labtool.plan.topology import Topology
from labtool.preflight import inspection
from labtool.state import lab, operations
from labtool.state.operations import Kind
from labtool.upgrade.record import Record

# A rebuild is what `start` resumes; the others can only be resumed on a lab that runs.
START_BESIDE = frozenset({Kind.REBUILD, Kind.NODES, Kind.MEMBER, Kind.UPGRADE})


def stop(topology: Topology, provider: Provider, console: Console) -> None:
    """Stop all machines of a lab, the load balancer first so that no client sees half of it."""
    with operations.lock(topology.name, operations.EVERY), console.step(f"Stop {topology.name}"):
        there = journal.with_all(topology)
        provider.stop(there, there.nodes)


def start(topology: Topology, provider: Provider, console: Console) -> None:
    """Start all machines of a lab and wait for the cluster.

    Raises:
        UsageError: they are reached over SSH, and not labtool's to switch.
        LabtoolError: the cluster doesn't serve, or its data are gone.
    """
    if topology.over_ssh:
        provider.start(topology, topology.nodes)  # refuses, also where none of them is off
    with operations.lock(topology.name, START_BESIDE):
        # Another labtool may have changed it since it was looked for.
        topology = lab.current(topology)
        lab.require_keys(topology)
        lab.require_created(topology)
        inspection.restore_settings(topology, console)
        migrate_nodes.migrate(topology, provider, console)
        gone = provider.removed(topology)
        if not gone and not operations.find(topology.name, Kind.REBUILD):
            _, restarted = switch_on(topology, provider, console)
            if half := operations.find(topology.name, Kind.MEMBER):
                # The API server beside that member can't serve before.
                console.warn(str(half))
                return
            power.wait_ready(topology, console, restarted)
            name_servers.follow(topology, console)
            return
        removed.require_data(topology, gone)
        if gone:
            console.say(f"{removed.words(topology, gone)}. Recreating them.")
        if upgrade := Record.of(topology):
            topology = rebuild.upgraded_at_once(topology, gone, upgrade)
        made = bring_up(topology, provider, console)
    rebuild.replace_lost(made.topology, provider, console, made.lost)
