"""Implements `labtool certs renew --ca`: rotates CAs while the cluster keeps running.

A rotation has three stages: trust both CAs, issue certificates from the new CA, and stop trusting
the old one. See https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/.

The current stage is recorded in the PKI store (labtool.model.pki.rotation). After an interruption,
the same command repeats that stage, which changes nothing on nodes that have completed it.
"""

from __future__ import annotations

import datetime as dt
import time
from dataclasses import replace

from labtool.clients.etcd import alarms
from labtool.clients.kube import readiness, restart_workloads
from labtool.console import Console
from labtool.errors import LabtoolError, UsageError
from labtool.model.pki import Store
from labtool.model.pki.cert_specs import identity_leaves
from labtool.model.pki.rotation import Rotation, Stage
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.model.state.operations import OperationKind
from labtool.operations import power
from labtool.operations.certs.install import InstallStep, install_on_node
from labtool.operations.certs.renew import open_store, refresh_kubeconfigs
from labtool.operations.manual_changes import keys
from labtool.operations.restart import leases
from labtool.operations.restart.pods_and_units import restart_order
from labtool.provision.ansible import inventory
from labtool.provision.ansible.playbook import Playbook
from labtool.provision.providers import Provider, require_running

# Maps the CA names on the command line to their names in the store.
NAMES = {"kubernetes": "ca", "etcd": "etcd-ca", "front-proxy": "front-proxy-ca"}
ALL = "all"
_STAGE_TITLES = {
    Stage.TRUST: "trust both CAs",
    Stage.LEAVES: "issue certificates from the new CA",
    Stage.DROP: "trust only the new CA",
}


def rotate(topology: Topology, provider: Provider, console: Console, name: str) -> list[str]:
    """Replace one CA or all of them.

    Args:
        topology: the lab.
        provider: the provider of its nodes.
        console: receives progress output.
        name: a key of `NAMES`, or `all`.

    Returns:
        The user's pods that trust only the old CA, unless they reload the CA bundle themselves.

    Raises:
        UsageError: another rotation must be finished first, or a node is not running.
        LabtoolError: an API server is not ready, or a stage failed. The same command resumes the
            rotation.
    """
    stale_pods: list[str] = []
    with operations.lock(
        topology.name, {OperationKind.ROTATION}, conflicts={OperationKind.SCENARIO}
    ):
        store = open_store(topology)
        keys.collect(topology, provider, console)
        rotation: Rotation | None = _resume_or_start(topology, store, name)
        _require_ready(topology, provider)
        if name != "etcd":
            alarms.require_writes(topology, "rotating this CA")
        while rotation:
            staged_store = store.set_rotation(rotation)
            step = InstallStep(
                provider, topology, staged_store, playbook="rotation", wait_for_ready=True
            )
            _update_nodes(step, rotation.stage, console)
            stale_pods += _update_cluster(step, rotation, console)
            next_stage = rotation.next_stage()
            rotation = replace(rotation, stage=next_stage) if next_stage else None
        store.set_rotation(None)
        power.wait_ready(topology, console)
    return stale_pods


def _resume_or_start(topology: Topology, store: Store, name: str) -> Rotation:
    """Return the interrupted rotation, or a new one.

    Raises:
        UsageError: the rotation of a different CA must be finished first.
    """
    requested = tuple(NAMES.values()) if name == ALL else (NAMES[name],)
    interrupted = operations.find(topology.name, OperationKind.ROTATION)
    if interrupted and store.rotation and store.rotation.authorities != requested:
        raise UsageError(
            f"a rotation of another CA is in progress in lab {topology.name}",
            next_step=interrupted.resume_command,
        )
    # Workers obtained their client certificates through TLS bootstrapping, but labtool manages them
    # from now on. Do this when resuming too, because workers may have been added in the meantime.
    if "ca" in requested:
        for node in topology.workers:
            store.leaf(node.name, identity_leaves(node.name)["kubelet.conf"])  # issues it if absent
    return store.rotation or Rotation(requested, Stage.TRUST, time.time())


def _require_ready(topology: Topology, provider: Provider) -> None:
    """Fail early unless the cluster is ready, because later steps would obscure the cause."""
    require_running(topology, provider, [n.name for n in topology.nodes])
    if not readiness.api_servers_ready(topology):
        raise LabtoolError(
            f"cannot rotate a CA: an API server in lab {topology.name} is not ready",
            next_step=f"labtool verify {topology.name}; labtool certs show {topology.name}",
        )


def _update_nodes(step: InstallStep, stage: Stage, console: Console) -> None:
    """Install the files of a stage on one node after another."""
    topology = step.topology
    inventory.write(topology, lab.state(topology))
    # Load balancers have a CA bundle but no leaf certificates.
    balancers = () if stage is Stage.LEAVES else topology.balancers
    for node in [*balancers, *restart_order(topology)]:
        with console.step(f"{node.name}: {_STAGE_TITLES[stage]}") as progress:
            restarted = install_on_node(step, node, progress.update)
            progress.update(f"restarted {', '.join(restarted)}" if restarted else "")


def _update_cluster(step: InstallStep, rotation: Rotation, console: Console) -> list[str]:
    """Apply a stage to kubeconfigs and API objects, and return the pods with only the old CA."""
    stale_pods: list[str] = []
    refresh_kubeconfigs(step.topology, step.store)
    if rotation.stage is not Stage.LEAVES and "ca" in rotation.authorities:
        with console.step("Update ConfigMaps and restart system pods") as progress:
            leases.release_abandoned(step.provider, step.topology)
            progress.update("cluster-info")
            Playbook("trust", lab.state(step.topology)).start().follow(progress.update)
            restart_workloads.wait_for_root_ca(step.topology, step.store, progress.update)
            published_at = dt.datetime.now(dt.UTC).replace(microsecond=0)
            restart_workloads.restart(step.topology, progress.update)
        if rotation.stage is Stage.TRUST:
            stale_pods = restart_workloads.started_before(step.topology, published_at)
            for pod in stale_pods:
                console.warn(
                    f"pod {pod} started with only the old CA; restart it if it cannot reach the "
                    "API server"
                )
    if rotation.stage is Stage.DROP and {"ca", "front-proxy-ca"} & {*rotation.authorities}:
        restart_workloads.remove_old_cas(step.topology, step.store)
    return stale_pods
