"""Implements `labtool save`, which takes a snapshot (a "save") of a whole container lab.

All nodes are paused together while their files are copied, so that the snapshot is consistent.
"""

from __future__ import annotations

import datetime as dt
import json
import platform
import time
from pathlib import Path

from labtool import __version__, parallel, paths
from labtool.console import Console
from labtool.errors import UsageError, WaitTimeoutError
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.operations import power
from labtool.operations.saves import catalog, checkpoint, state_directory
from labtool.operations.saves.catalog import Save
from labtool.provision.host.resources import require_disk_space
from labtool.provision.providers.docker import DockerProvider
from labtool.provision.providers.docker_disks import PausedNodes
lazy from labtool.clients.kube import readiness

# A leader exits if it cannot renew its Lease for 10 s. On a busy host, a shorter pause is enough.
_HARMLESS_PAUSE_SECONDS = 3


def save_lab(
    topology: Topology, console: Console, name: str, *, replace: bool, quick: bool = True
) -> Save:
    """Save a lab, whether it is running or stopped.

    Args:
        topology: the lab.
        console: receives progress output.
        name: the save's name.
        replace: whether to overwrite an existing save of that name.
        quick: whether to prepare quick resets to the save.

    Raises:
        UsageError: the name is invalid or taken, or the lab cannot be saved.
        LabtoolError: a node's files could not be copied, or the disk is full.
    """
    catalog.validate_name(name)
    topology.require("saves")
    # The lock also rejects unfinished operations, whose remaining steps a save cannot capture.
    with operations.lock(topology.name):
        lab.require_keys(topology)
        if not replace:
            catalog.free_name(topology.name, name, console.warn)
        if catalog.save_dir(topology.name, name).exists() and not replace:
            raise UsageError(
                f"lab {topology.name} already has a save named {name!r}",
                next_step=f"choose another name, or labtool save {topology.name} {name} --replace",
            )
        provider = DockerProvider()
        states = provider.states(topology)
        _require_nodes_intact(topology, states)
        unready = _unready_reasons(topology, states)
        prepared = quick and checkpoint.prepare(topology, provider, name, unready, console)
        with catalog.new_save(topology.name, name) as directory:
            state_directory.pack(lab.state(topology), directory / catalog.STATE_ARCHIVE)
            images = {n.name: provider.image(n) for n in topology.nodes}
            with PausedNodes(provider, topology, images[topology.nodes[0].name]) as paused:
                paused_at, seconds, removed = _copy_nodes(
                    topology, paused, states, directory, console
                )
            with console.step("Compute checksums") as step:
                entries = catalog.hash_files(sorted(directory.glob("*.tar")))
                step.update(f"{sum(entry.size for entry in entries) / 1e6:.0f} MB")
            expiry = state_directory.earliest_expiry(lab.state(topology))
            save = Save(
                lab=topology.name,
                name=name,
                made=paused_at,
                labtool=__version__,
                images=images,
                machine=platform.machine(),
                lab_data=json.loads(topology.as_json()),
                states={n: _saved_state(s) for n, s in states.items()},
                lacks=tuple(unready),
                expires=expiry.isoformat(timespec="seconds"),
                frozen_seconds=round(seconds, 2),
                removed=removed,
                kept=entries,
            )
            paths.write_private(directory / catalog.METADATA_FILE, save.as_json().encode())
        if seconds > _HARMLESS_PAUSE_SECONDS and not unready:
            _wait_for_leaders(topology, console)
        if prepared:
            checkpoint.confirm(provider, save, prepared, console)
    return save


def _wait_for_leaders(topology: Topology, console: Console) -> None:
    """Wait until the controllers work again. The save is complete, so a timeout only warns."""
    now = dt.datetime.now(dt.UTC)
    masters = frozenset(node.name for node in topology.masters)
    resumed = Restarted(masters, now, pods=False, kubelets=False)
    try:
        power.wait_ready(topology, console, resumed)
    except WaitTimeoutError as error:
        console.warn(f"{error.what} after the pause. next: labtool status {topology.name}")


def _require_nodes_intact(topology: Topology, states: dict[str, str]) -> None:
    """Fail unless all nodes exist and none was left paused by a killed save.

    Raises:
        UsageError: a node is missing or still paused.
    """
    name = topology.name
    if missing := [node for node, state in states.items() if state == "missing"]:
        raise UsageError(
            f"cannot save lab {name}: missing nodes: {', '.join(missing)}",
            next_step=f"labtool start {name}, which recreates missing nodes",
        )
    paused = [node for node, state in states.items() if state == "paused"]
    if paused and catalog.has_partial_save(name):
        raise UsageError(
            f"lab {name} has nodes still paused by a save that was killed: {', '.join(paused)}",
            next_step=f"labtool start {name}, then retry",
        )


def _saved_state(state: str) -> str:
    """Map a container state to `running` or `stopped`. Paused nodes count as running."""
    return "running" if state in {"running", "paused"} else "stopped"


def _unready_reasons(topology: Topology, states: dict[str, str]) -> list[str]:
    """Return why the lab is not ready. Loading such a save does not wait for readiness."""
    if not_running := [f"{name} ({state})" for name, state in states.items() if state != "running"]:
        return [f"nodes not running: {', '.join(not_running)}"]
    return readiness.pending(topology)


def _copy_nodes(
    topology: Topology,
    paused: PausedNodes,
    states: dict[str, str],
    directory: Path,
    console: Console,
) -> tuple[str, float, dict[str, tuple[str, ...]]]:
    """Copy all nodes. Return the pause's start time and length, and each node's deleted paths."""
    files = {n: directory / catalog.archive_name(n) for n in topology.nodes}
    with console.step("Pause nodes") as step:
        with paused.frozen(states) as started:
            paused_at = dt.datetime.now(dt.UTC)
            changes = parallel.each(paused.changes, topology.nodes)
            changes_by_node = dict(zip(topology.nodes, changes, strict=True))
            # `stage` copies the files; `finish` completes each archive after the pause.
            parallel.each(lambda n: paused.stage(n, changes_by_node[n], files[n]), topology.nodes)
        seconds = time.monotonic() - started
        step.update(f"{seconds:.1f} s")
    with console.step("Write archives"):
        sizes = parallel.each(lambda n: paused.size(n, changes_by_node[n]), topology.nodes)
        require_disk_space(paths.state_dir(), sum(sizes), f"a save of lab {topology.name}")
        parallel.each(lambda n: paused.finish(n, changes_by_node[n], files[n]), topology.nodes)
    removed = {n.name: c.removed for n, c in changes_by_node.items() if c.removed}
    return paused_at.isoformat(timespec="milliseconds"), seconds, removed
