"""Makes a save: all machines are paused together, and copied."""

from __future__ import annotations

import datetime as dt
import json
import platform
import time
from pathlib import Path

from labtool import __version__, parallel, paths
from labtool.console import Console
from labtool.errors import UsageError
from labtool.host.resources import require_room
from labtool.machines.docker import DockerProvider
from labtool.machines.docker_disks import PausedMachines
from labtool.plan.topology import Topology
from labtool.saves import catalog, state_folder
from labtool.saves.catalog import Save
from labtool.state import lab, operations


def take(topology: Topology, console: Console, name: str, *, replace: bool) -> Save:
    """Save a lab, running or not.

    Args:
        topology: the lab.
        console: where progress goes.
        name: the save's.
        replace: whether it may take the place of one with this name.

    Raises:
        UsageError: the name is wrong or taken, or the lab can't be saved.
        LabtoolError: a machine's files could not be copied, or there is no room for them.
    """
    catalog.require_name(name)
    require_containers(topology)
    # What an operation is about to do is no part of a save.
    with operations.lock(topology.name):
        lab.require_keys(topology)
        if catalog.place(topology.name, name).exists() and not replace:
            raise UsageError(
                f"lab {topology.name} already has a save named {name!r}",
                next_step=f"choose another name, or labtool save {topology.name} {name} --replace",
            )
        provider = DockerProvider()
        states = provider.states(topology)
        _require_as_left(topology, states)
        lacks = _lacks(topology, states)
        with catalog.partial(topology.name, name) as folder:
            state_folder.pack(lab.state(topology), folder / catalog.STATE)
            images = {n.name: provider.image(n) for n in topology.nodes}
            with PausedMachines(provider, topology, images[topology.nodes[0].name]) as paused:
                made, seconds, removed = _copy(topology, paused, states, folder, console)
            with console.step("Compute checksums") as step:
                kept = catalog.measured(sorted(folder.glob("*.tar")))
                step.update(f"{sum(one.size for one in kept) / 1e6:.0f} MB")
            save = Save(
                lab=topology.name, name=name, made=made, labtool=__version__, images=images,
                machine=platform.machine(), lab_data=json.loads(topology.as_json()),
                states={n: _word(s) for n, s in states.items()}, lacks=tuple(lacks),
                expires=state_folder.first_end(lab.state(topology)).isoformat(timespec="seconds"),
                frozen_seconds=round(seconds, 2), removed=removed, kept=kept,
            )  # fmt: skip
            (folder / catalog.ABOUT).write_text(save.as_json(), encoding="utf-8")
            (folder / catalog.ABOUT).chmod(0o600)
    return save


def require_containers(topology: Topology) -> None:
    """Stop at a lab whose disks are not labtool's to copy.

    Raises:
        UsageError: its machines are reached over SSH.
    """
    if topology.over_ssh:
        raise UsageError(
            f"lab {topology.name} runs on SSH hosts; only container labs can be saved",
            next_step="snapshot all hosts at the same time with your hypervisor or cloud provider",
        )


def _require_as_left(topology: Topology, states: dict[str, str]) -> None:
    """Stop where machines aren't as the lab's user left them.

    Raises:
        UsageError: one is missing, or an earlier save paused it and was killed.
    """
    name = topology.name
    if missing := [node for node, word in states.items() if word == "missing"]:
        raise UsageError(
            f"cannot save lab {name}: missing nodes: {', '.join(missing)}",
            next_step=f"labtool start {name}, which recreates missing nodes",
        )
    paused = [node for node, word in states.items() if word == "paused"]
    if paused and catalog.has_half_one(name):
        raise UsageError(
            f"lab {name} has nodes still paused by a save that was killed: {', '.join(paused)}",
            next_step=f"labtool start {name}, then retry",
        )


def _word(state: str) -> str:
    """A machine comes back running or stopped; one that was paused has its programs running."""
    return "running" if state in {"running", "paused"} else "stopped"


def _lacks(topology: Topology, states: dict[str, str]) -> list[str]:
    """What keeps the lab from serving, so that a load need not wait for what never came."""
    off = [f"{node} ({word})" for node, word in states.items() if word != "running"]
    if off:
        return [f"running nodes: {', '.join(off)}"]
    from labtool.kube import readiness  # noqa: PLC0415 - a third of a second, only here

    return readiness.lacks(topology)


def _copy(
    topology: Topology,
    paused: PausedMachines,
    states: dict[str, str],
    folder: Path,
    console: Console,
) -> tuple[str, float, dict[str, tuple[str, ...]]]:
    """Copy all machines; return the moment, how long they were paused, and what each removed."""
    files = {n: folder / catalog.archive(n) for n in topology.nodes}
    with console.step("Pause nodes") as step:
        with paused.frozen(states):
            made, began = dt.datetime.now(dt.UTC), time.monotonic()
            changes = parallel.each(paused.changes, topology.nodes)
            found = dict(zip(topology.nodes, changes, strict=True))
            parallel.each(lambda n: paused.stage(n, found[n], files[n]), topology.nodes)
            seconds = time.monotonic() - began
        step.update(f"{seconds:.1f} s")
    with console.step("Write archives"):
        sizes = parallel.each(lambda n: paused.size(n, found[n]), topology.nodes)
        require_room(paths.state_dir(), sum(sizes), f"a save of lab {topology.name}")
        parallel.each(lambda n: paused.finish(n, found[n], files[n]), topology.nodes)
    removed = {n.name: c.removed for n, c in found.items() if c.removed}
    return made.isoformat(timespec="milliseconds"), seconds, removed
