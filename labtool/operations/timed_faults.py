"""Injects the faults of `labtool etcd drill` on nodes, so that they revert after a time limit.

Each fault is tied to a transient systemd unit on the node. When the unit stops for any reason
(labtool stops it, it expires, or the node shuts down), it runs the revert script. If a drill is
killed, the lab therefore recovers within MARGIN_SECONDS, or at once on the next labtool command.
The faults of a VM's hardware have no such unit, so only the next command reverts them.
An upgrade stops a kubelet in the same way.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from labtool import parallel
from labtool.console import Console
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import operations
from labtool.model.state.operations import OperationKind
from labtool.operations.etcd import start
from labtool.provision.providers import Provider, guest_faults

UNIT = "labtool-drill"
# These hold the simulated network and the imported settings while faults come and go.
NETWORK_UNIT, SETTINGS_UNIT = f"{UNIT}-network", f"{UNIT}-settings"
MARGIN_SECONDS = 60
# Saves the revert script, starts a unit that sleeps and runs it on stopping, then injects.
# A node's default stop timeout of 2 s would kill the undo script while it restarts a member.
_INJECT = """
mkdir -p /run/labtool
cat >{undo} <<'END'
{revert}
END
systemctl stop {unit} 2>/dev/null || true
systemd-run --quiet --collect --unit {unit} --property TimeoutStopSec=120 \\
    --property 'ExecStopPost=/bin/sh {undo}' sleep {seconds}
{inject}
"""
# Stopping the unit waits for the revert script. Run it again in case the unit was never created.
_REVERT = """
systemctl stop {unit} 2>/dev/null || true
[ ! -e {undo} ] || {{ sh {undo}; rm -f {undo}; }}
"""


def _undo_file(unit: str) -> str:
    if unit == SETTINGS_UNIT:  # unlike the other faults, changed settings outlive a reboot
        return f"/var/lib/{unit}-undo"
    return f"/run/labtool/{unit.removeprefix('labtool-')}-undo"


def _revert_script(*units: str) -> str:
    return "".join(_REVERT.format(unit=unit, undo=_undo_file(unit)) for unit in units)


@dataclass(frozen=True, slots=True)
class NodeFault:
    """A pair of shell scripts that inject and revert a fault on a node.

    Attributes:
        revert: must be safe to run at any time, even if the fault was never injected.
        stops_member: whether the fault stops the node's member, so that reverting it restarts the
            member.
    """

    inject: str
    revert: str
    stops_member: bool = False
    unit: str = UNIT


@contextmanager
def injected(
    topology: Topology, provider: Provider, nodes: Sequence[Node], fault: NodeFault, seconds: float
) -> Iterator[None]:
    """Keep a fault on some nodes for the duration of a `with` block.

    Args:
        topology: the lab.
        provider: the provider of the lab's nodes.
        nodes: the nodes to inject the fault on.
        fault: the scripts to run.
        seconds: when the fault reverts itself, if labtool has not reverted it.

    Raises:
        LabtoolError: a script failed on a node.
    """
    script = _INJECT.format(
        undo=_undo_file(fault.unit),
        unit=fault.unit,
        revert=fault.revert,
        inject=fault.inject,
        seconds=round(seconds),
    )
    undo = partial(_run, topology, provider, script=_revert_script(fault.unit))
    try:
        parallel.each(partial(_run, topology, provider, script=script), nodes)
        yield
    finally:
        if fault.stops_member:
            start.together(topology, provider, nodes, undo)
        else:
            parallel.each(undo, nodes)


@contextmanager
def record_drill(topology: Topology) -> Iterator[None]:
    """Record that a drill is running, so that a later command can detect an interrupted one."""
    operations.record(topology.name, OperationKind.DRILL, "")
    yield  # after an error, the record stays, so that the next command reverts the faults
    operations.finish(topology.name, OperationKind.DRILL)


@contextmanager
def on_machines(
    topology: Topology, nodes: Sequence[Node], inject: Callable[[], object]
) -> Iterator[None]:
    """Keep a fault of guest_faults.py on VMs for the duration of a `with` block.

    The drill's record names the VMs in the meantime. It is empty otherwise.
    """
    operations.record(topology.name, OperationKind.DRILL, " ".join(node.name for node in nodes))
    try:
        inject()
        yield
    finally:
        guest_faults.restore(topology, nodes)
        operations.record(topology.name, OperationKind.DRILL, "")


def revert_leftover_faults(topology: Topology, provider: Provider, console: Console) -> None:
    """Revert the faults left by an interrupted drill, if there was one."""
    drill = operations.find(topology.name, OperationKind.DRILL)
    if drill is None:
        return
    lock_holder = operations.lock_holder(topology.name)
    if lock_holder and lock_holder["pid"] != os.getpid():
        return  # the drill may still be running
    states = provider.states(topology)
    named = [n for n in topology.vm_nodes if n.name in drill.data.split()]
    if machines := [n for n in named if states[n.name] != "missing"]:
        with console.step("Restore the virtual machines of an interrupted drill"):
            guest_faults.restore(topology, machines)
        states = provider.states(topology)
    running = [n for n in topology.etcd_members if states[n.name] == "running"]
    undo = partial(
        _run, topology, provider, script=_revert_script(UNIT, NETWORK_UNIT, SETTINGS_UNIT)
    )
    with console.step("Revert the faults of an interrupted drill"):
        # Reverting restarts the members that a fault stopped, and those must start together.
        down = start.stopped_members(topology, provider, running)
        parallel.each(undo, [n for n in running if n not in down])
        start.together(topology, provider, down, undo)
    operations.finish(topology.name, OperationKind.DRILL)


def _run(topology: Topology, provider: Provider, node: Node, script: str) -> None:
    provider.execute(topology, node, ["sh", "-euc", script]).require(
        f"failed to inject or revert a fault on {node.name}",
        f"labtool shell {topology.name} {node.name}",
    )
