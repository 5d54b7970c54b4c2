"""Faults on a lab's machines that end by themselves.

Each is held by a transient unit of systemd on the machine: whatever ends it (labtool, its own time,
the machine being switched off) runs what undoes the fault. So a drill that was killed leaves a lab
that heals within MARGIN_SECONDS, and the next labtool command heals it at once.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from labtool import parallel
from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.etcd import start
from labtool.machines import Provider
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.state import operations
from labtool.state.operations import Kind

UNIT = "labtool-drill"
# These hold the simulated network and the imported settings while faults come and go.
NETWORK_UNIT, SETTINGS_UNIT = f"{UNIT}-network", f"{UNIT}-settings"
MARGIN_SECONDS = 60
# A node's default stop timeout of 2 s would kill the undo script while it restarts a member.
_HOLD = """
mkdir -p /run/labtool
cat >{undo} <<'END'
{heal}
END
systemctl stop {unit} 2>/dev/null || true
systemd-run --quiet --collect --unit {unit} --property TimeoutStopSec=120 \\
    --property 'ExecStopPost=/bin/sh {undo}' sleep {seconds}
{harm}
"""
# Stopping waits for what undoes it. Once more, for one whose unit was never made.
_LET_GO = """
systemctl stop {unit} 2>/dev/null || true
[ ! -e {undo} ] || {{ sh {undo}; rm -f {undo}; }}
"""


def _undo_file(unit: str) -> str:
    return f"/run/labtool/{unit.removeprefix('labtool-')}-undo"


def _end(*units: str) -> str:
    return "".join(_LET_GO.format(unit=unit, undo=_undo_file(unit)) for unit in units)


@dataclass(frozen=True, slots=True)
class Fault:
    """What is done to a machine, and what undoes it: shell scripts.

    Attributes:
        heal: may be run at any time, also where nothing was done.
        ends: the members of the machines end, and begin again when it is undone.
    """

    harm: str
    heal: str
    ends: bool = False
    unit: str = UNIT


@contextmanager
def held(
    topology: Topology, provider: Provider, nodes: Sequence[Node], fault: Fault, seconds: float
) -> Iterator[None]:
    """Have a fault on some machines while the block lasts.

    Args:
        topology: the lab.
        provider: its machines.
        nodes: which.
        fault: what.
        seconds: after which it ends by itself, if labtool doesn't end it.

    Raises:
        LabtoolError: a machine can't; says why.
    """
    script = _HOLD.format(
        undo=_undo_file(fault.unit),
        unit=fault.unit,
        heal=fault.heal,
        harm=fault.harm,
        seconds=round(seconds),
    )
    undo = partial(_run, topology, provider, script=_end(fault.unit))
    try:
        parallel.each(partial(_run, topology, provider, script=script), nodes)
        yield
    finally:
        if fault.ends:
            start.together(topology, provider, nodes, undo)
        else:
            parallel.each(undo, nodes)


@contextmanager
def drilling(topology: Topology) -> Iterator[None]:
    """Note that faults are made, so that whoever comes next can see that they were."""
    operations.keep(topology.name, Kind.DRILL, "")
    yield
    operations.end(topology.name, Kind.DRILL)


def heal_left(topology: Topology, provider: Provider, console: Console) -> None:
    """Undo the fault of a drill that was killed, if there was one."""
    if operations.find(topology.name, Kind.DRILL) is None:
        return
    at_work = operations.at_work(topology.name)
    if at_work and at_work["pid"] != os.getpid():
        return
    states = provider.states(topology)
    running = [n for n in topology.etcd_members if states[n.name] == "running"]
    undo = partial(_run, topology, provider, script=_end(UNIT, NETWORK_UNIT, SETTINGS_UNIT))
    with console.step("Revert the faults of an interrupted drill"):
        down = start.ended(topology, provider, running)
        parallel.each(undo, [n for n in running if n not in down])
        start.together(topology, provider, down, undo)
    operations.end(topology.name, Kind.DRILL)


def _run(topology: Topology, provider: Provider, node: Node, script: str) -> None:
    done = provider.execute(topology, node, ["sh", "-euc", script])
    if done.code:
        raise LabtoolError(
            f"failed to inject or revert a fault on {node.name}",
            cause="\n".join((done.output + done.error).strip().splitlines()[-5:]),
            next_step=f"labtool shell {topology.name} {node.name}",
        )
