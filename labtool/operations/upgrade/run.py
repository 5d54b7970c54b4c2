"""Runs the steps of `labtool upgrade` in order, skipping those that are already complete.

plan.py lists the steps, and node_steps.py implements them. Progress is recorded after each step, so
repeating the command resumes an interrupted upgrade.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import groupby
from pathlib import Path

from labtool import parallel, verify
from labtool.clients.etcd import alarms, target
from labtool.clients.etcd.cluster_status import inspect_cluster
from labtool.clients.kube import readiness
from labtool.clients.kube.drain import DrainOptions
from labtool.console import Console
from labtool.errors import LabtoolError, WaitTimeoutError
from labtool.model.plan.components import CLUSTER
from labtool.model.plan.node import Node
from labtool.model.plan.planning import with_versions
from labtool.model.plan.topology import Topology
from labtool.model.spec.versions import Versions, same_minor
from labtool.model.state import lab, operations
from labtool.operations.etcd.backup import snapshot
from labtool.operations.manual_changes import keys
from labtool.operations.reproduce import record as contents_record
from labtool.operations.saves import catalog
from labtool.operations.upgrade import node_steps
from labtool.operations.upgrade.node_steps import UpgradeContext
from labtool.operations.upgrade.plan import StepKind, UpgradeStep, batches, steps
from labtool.operations.upgrade.record import Record
from labtool.provision.ansible import inventory
from labtool.provision.artifacts.container_images.images import images
from labtool.provision.artifacts.node import node_archive
from labtool.provision.host import engine
from labtool.provision.host.resources import require_disk_space
from labtool.provision.providers import Provider, require_running
from labtool.wait import poll

API_READY_SECONDS = 60
# The Docker disk space that upgrading one Kubernetes node requires (docs/labs/upgrade.md).
_BYTES_PER_NODE = 1_400_000_000
_NODE_STEPS: dict[StepKind, Callable[[UpgradeContext, Node, node_steps.ProgressCallback], None]] = {
    StepKind.COPY: node_steps.copy_release,
    StepKind.ETCD: node_steps.upgrade_etcd,
    StepKind.API_SERVER: node_steps.upgrade_control_plane,
    StepKind.CONTROLLERS: node_steps.upgrade_control_plane,
    StepKind.NODE: node_steps.upgrade_kubelet,
}


def upgrade(
    topology: Topology,
    provider: Provider,
    console: Console,
    versions: Versions,
    draining: DrainOptions,
) -> Path:
    """Upgrade a lab or resume its upgrade, and return the pre-upgrade etcd snapshot.

    Args:
        topology: the lab before the upgrade.
        provider: the provider of the lab's nodes.
        console: receives progress messages.
        versions: the target versions.
        draining: the options for draining nodes.

    Raises:
        UsageError: another upgrade is unfinished, or a node is not running.
        LabtoolError: a step failed. The same command resumes.
    """
    kinds = operations.OperationKind
    with operations.lock(topology.name, {kinds.UPGRADE}, conflicts={kinds.SCENARIO}):
        # Another command may have changed the lab before the lock was acquired.
        topology = lab.current(topology)
        bundles = _prepare(topology, provider, console, versions)
        record = Record.begin(topology, versions, lambda: node_steps.unschedulable(topology))
        record.save(topology)
        after = with_versions(topology, versions)
        context = UpgradeContext(topology, after, provider, bundles, draining, record.cordoned)
        inventory.write(context.after, lab.state(topology))
        planned = steps(topology, versions)
        pending = [s for s in planned if s.id not in record.done and s.kind is not StepKind.VERIFY]
        for batch in batches(pending):
            with console.step(_title(batch)) as progress:
                _run_batch(batch, context, record, progress.update)
                progress.update("")
        contents_record.update_after_change(after)
        Record.clear(topology)
    # Verify after clearing the record, so that a failed check does not block repair commands.
    _verify(context.after, console, record.snapshot)
    return Path(record.snapshot)


def _prepare(
    topology: Topology, provider: Provider, console: Console, versions: Versions
) -> dict[str, node_archive.Bundle]:
    """Check that the lab is healthy and fetch the archives, before changing anything."""
    lab.require_keys(topology)
    require_running(topology, provider, [n.name for n in topology.nodes])
    keys.collect(topology, provider, console)
    with console.step("Wait for the API servers"):
        _wait_for_api_servers(topology)
    alarms.require_writes(topology, "an upgrade")
    _require_disk_space(topology, versions)
    new_topology = with_versions(topology, versions)
    unchanged = _unchanged_images(topology, provider, versions)
    return {
        node.name: bundle
        for node in topology.nodes
        if (bundle := node_archive.for_node(new_topology, node, console, unchanged))
    }


def _unchanged_images(topology: Topology, provider: Provider, versions: Versions) -> set[str]:
    """Return the names of the images that both releases use, and that every node still has."""
    before = {name for image in images(topology.versions) for name in image.names}
    after = {name for image in images(versions) for name in image.names}
    argv = ["crictl", "images", "--output=json"]
    listings = parallel.each(lambda n: provider.execute(topology, n, argv), topology.cluster_nodes)
    return {name for name in before & after if all(f'"{name}"' in r.output for r in listings)}


def _require_disk_space(topology: Topology, versions: Versions) -> None:
    """Check for enough disk space. A full disk would stop every lab on the host.

    Raises:
        LabtoolError: there is too little. The error gives the required and available space.
    """
    daemon = engine.facts()
    if not (topology.shares_host and daemon.is_local):
        return
    record = Record.load(topology)
    done = record.done if record else []
    remaining = [step for step in steps(topology, versions) if step.id not in done]
    size = _BYTES_PER_NODE * sum(
        step.kind is StepKind.COPY and topology.node(step.node).role in CLUSTER
        for step in remaining
    )
    require_disk_space(Path(daemon.root_dir), size, f"the upgrade of lab {topology.name}")


def _wait_for_api_servers(topology: Topology) -> None:
    """Wait until all API servers are ready. One may still be starting after an interruption.

    Raises:
        WaitTimeoutError: an API server did not become ready.
    """
    for _ in poll(API_READY_SECONDS * topology.patience, every=1):
        if readiness.api_servers_ready(topology):
            return
    raise WaitTimeoutError(
        f"cannot upgrade: an API server in lab {topology.name} is not ready",
        next_step=f"labtool verify {topology.name} APISERVER",
    )


def _title(batch: Sequence[UpgradeStep]) -> str:
    nodes = ", ".join(dict.fromkeys(step.node for step in batch))
    title = ", ".join(dict.fromkeys(step.title for step in batch))
    return f"{nodes}: {title}" if nodes else title[0].upper() + title[1:]


def _run_batch(
    batch: Sequence[UpgradeStep],
    context: UpgradeContext,
    record: Record,
    progress: Callable[[str], None],
) -> None:
    """Run a batch on its nodes concurrently, and record each node's steps as they complete.

    Only the main thread writes the record, and the other threads do not delay an exit on Ctrl-C.
    """

    def run_on_node(node_batch: list[UpgradeStep]) -> None:
        # One action implements all steps that a node has in a batch.
        _run_step(node_batch[0], context, record, progress)

    by_node = [list(group) for _, group in groupby(batch, key=lambda step: step.node)]
    for finished in parallel.completed(run_on_node, by_node):
        record.done += [step.id for step in finished]
        record.save(context.before)


def _run_step(
    step: UpgradeStep, context: UpgradeContext, record: Record, progress: Callable[[str], None]
) -> None:
    if step.kind is StepKind.SNAPSHOT:
        record.snapshot = str(_snapshot(context))
    elif step.kind is StepKind.ADD_ONS:
        node_steps.upgrade_addons(context, progress)
    elif step.kind is StepKind.FINALIZE:
        node_steps.finalize(context, progress)
    else:
        _NODE_STEPS[step.kind](context, context.before.node(step.node), progress)


def _snapshot(context: UpgradeContext) -> Path:
    """Save a verified etcd snapshot beside the lab's saves (docs/etcd/backup.md).

    Raises:
        LabtoolError: verification failed, so there would be no way to roll back.
    """
    directory = catalog.snapshots_dir(context.before.name)
    timestamp = time.strftime("%Y%m%d-%H%M%S")
    file = directory / f"before-{context.after.versions.kubernetes}-{timestamp}.db"
    etcd = target.of_lab(context.before, context.provider)
    new_version = context.after.versions.etcd
    statuses = [member.status for member in inspect_cluster(etcd).requested if member.status]
    if any(same_minor(status.version, new_version) for status in statuses):
        # etcd was already upgraded with kubeadm, so verify the snapshot with the new binaries.
        etcd = replace(etcd, topology=context.after)
    saved = snapshot.save(etcd, file, Console(quiet=True))
    # `unproven` is the reason why the snapshot was not verified, if any.
    if saved.unproven:
        raise LabtoolError(
            f"nothing was upgraded: snapshot {saved.file} failed verification",
            cause=saved.unproven,
            next_step=f"labtool etcd check {context.before.name}, then retry",
        )
    return Path(saved.file)


def _verify(topology: Topology, console: Console, snapshot_file: str) -> None:
    """Run all checks on the upgraded lab.

    Raises:
        KeyboardInterrupt: includes the next step, because repeating the upgrade would do nothing.
        LabtoolError: the verdict is not healthy. `verify` has already printed the details.
    """
    summary = f"the upgrade is complete; pre-upgrade etcd snapshot: {snapshot_file}"
    try:
        passed = verify.run(topology, (), console).passed
    except KeyboardInterrupt as error:
        raise KeyboardInterrupt(f"{summary}\nnext: labtool verify {topology.name}") from error
    if not passed:
        raise LabtoolError(
            f"lab {topology.name} now runs {topology.versions.kubernetes}, but is not healthy",
            cause=summary,
            next_step=f"fix it, then: labtool verify {topology.name}",
        )
