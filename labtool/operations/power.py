"""Starts a lab's nodes and waits until the cluster is ready.

`labtool start`, `create` and the other commands that start or replace nodes share these steps.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace

from labtool import parallel
from labtool.clients.kube import blank
from labtool.console import Console, counted
from labtool.errors import CrashLoopError, LabtoolError, ProviderError, WaitTimeoutError
from labtool.model.plan.node import Node
from labtool.model.plan.restarted import Restarted
from labtool.model.plan.topology import Topology
from labtool.node_scripts import boot_state, loader
from labtool.provision.providers import Provider
from labtool.provision.providers.docker import DockerProvider
lazy from labtool.clients.etcd import alarms, quorum
lazy from labtool.clients.kube import readiness


def power_on(
    topology: Topology,
    nodes: Sequence[Node],
    provider: Provider,
    console: Console,
    cannot_start: Callable[[Node], bool] = lambda _: False,
) -> Restarted:
    """Start nodes, and wait until each etcd member among them responds or cannot start."""
    if not nodes:
        return Restarted()
    with console.step(f"Start {topology.name}") as step:
        states = provider.states(topology)
        restarted = provider.start(topology, nodes)
        step.update("etcd members")
        stopped_members = [
            n for n in nodes if n in topology.etcd_members and states[n.name] != "running"
        ]
        if topology.creates_cluster:
            parallel.each(
                lambda n: readiness.wait_for_member(topology, n, cannot_start), stopped_members
            )
        step.update("")

    return replace(restarted, wake=kubelet_restarter(topology, provider))


def kubelet_restarter(topology: Topology, provider: Provider) -> Callable[[str], None]:
    """Return a function that restarts a node's kubelet, at most once per node."""

    @functools.cache
    def restart_kubelet(name: str) -> None:
        with suppress(ProviderError):  # If the node just went down, the readiness wait reports it.
            provider.execute(topology, topology.node(name), ["systemctl", "restart", "kubelet"])

    return restart_kubelet


def record_boot(topology: Topology, provider: Provider, since: float = 0) -> None:
    """Record the nodes that booted since a time, so that a save can tell what a reboot changes."""
    if topology.supports("saves") and topology.creates_cluster and not topology.vm_nodes:
        argv = loader.command(boot_state.record_boot, topology.pod_cidr, since, urgent=True)
        with suppress(ProviderError):  # Without a record, the first quick reset is a full load.
            parallel.each(lambda node: provider.execute(topology, node, argv), topology.nodes)


def wait_ready(
    topology: Topology,
    console: Console,
    restarted: Restarted | None = None,
    check: Callable[[], None] = lambda: None,
) -> None:
    """Wait until the cluster is ready, showing what is pending, then warn of etcd alarms.

    `check` is called while something is pending, and can end the wait by raising an error.
    """
    if not topology.creates_cluster:
        # In a blank lab, the user builds the cluster with kubeadm, so there may be none.
        # Wait only after a restart, and only for the nodes that the user has joined.
        if not restarted or not restarted.nodes:
            return
        joined_lab = blank.joined_topology(topology, DockerProvider())
        if not joined_lab:
            return
        topology = joined_lab
        names = {node.name for node in joined_lab.nodes}
        restarted = replace(restarted, nodes=restarted.nodes & names)
    elif topology.spec.network.isolated:  # as a copy is, which can have blank hosts
        unjoined = blank.unjoined_hosts(topology, DockerProvider())
        nodes = tuple(node for node in topology.nodes if node.name not in unjoined)
        topology = replace(topology, nodes=nodes)
        restarted = restarted and replace(restarted, nodes=restarted.nodes - {*unjoined})
    with console.step("Cluster ready") as step:

        def on_progress(pending: str) -> None:
            step.update(pending)
            check()

        try:
            readiness.wait_ready(topology, on_progress, restarted)
        except CrashLoopError:
            raise  # it quotes the cause
        except WaitTimeoutError:
            _explain_timeout_by_quorum_loss(topology)
            raise
        if restarted and restarted.nodes and restarted.pods:
            record_boot(topology, DockerProvider(), restarted.since.timestamp())
        step.update(counted(len(topology.cluster_nodes), "node"))
    for warning in alarms.describe_alarms(topology):
        console.warn(warning)


def _explain_timeout_by_quorum_loss(topology: Topology) -> None:
    """Raise a more specific error if etcd has lost its quorum.

    It is still a WaitTimeoutError, because some callers continue after a timeout.
    """
    try:
        quorum.reject_if_lost(topology)
    except LabtoolError as loss:
        raise WaitTimeoutError(loss.what, cause=loss.cause, next_step=loss.next_step) from loss
