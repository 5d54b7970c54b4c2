"""The steps that `labtool node add`, `remove` and `replace` have in common.

These are locking the lab, running Ansible playbooks, and "converging": reconfiguring all running
nodes to match the new node list.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from typing import Any

from labtool import parallel
from labtool.clients.etcd.etcd_members import SYNC_SECONDS
from labtool.console import Console
from labtool.errors import LabBusyError
from labtool.model.plan.components import Role
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.state import lab, operations
from labtool.model.state.operations import OperationKind
from labtool.operations import image_load, power
from labtool.operations.addons import addon_change, local_registry
from labtool.operations.certs import install as cert_install
from labtool.operations.manual_changes import keys
from labtool.operations.nodes import labels_and_taints, node_objects, volumes
from labtool.operations.reproduce import record
from labtool.operations.restart import pods_and_units
from labtool.provision.ansible import inventory
from labtool.provision.ansible.playbook import Playbook, PlaybookResult
from labtool.provision.providers import Provider

# How long to wait for another command's lock. Joining an etcd member can be slow.
LOCK_WAIT_SECONDS = 900.0


@dataclass(frozen=True, slots=True)
class ChangeContext:
    """The provider, console and timeout used by a node change.

    Attributes:
        seconds: how long a new etcd member may take to catch up.
    """

    provider: Provider
    console: Console
    seconds: float = SYNC_SECONDS


@contextmanager
def lock_lab(
    topology: Topology,
    console: Console,
    allowed: Collection[OperationKind] = (OperationKind.NODES,),
) -> Iterator[Topology]:
    """Hold the lab's lock, waiting for any other labtool command to release it.

    Args:
        topology: the lab.
        console: used to report that another command holds the lock.
        allowed: the kinds of unfinished operation that do not block this change.

    Yields:
        The topology, reloaded after the lock is acquired.

    Raises:
        UsageError: the lab runs on SSH hosts, or another operation must be finished first.
        LabBusyError: the lock was not released in time.
    """
    topology.require("node changes")
    with ExitStack() as stack:
        try:
            stack.enter_context(operations.lock(topology.name, allowed))
        except LabBusyError:
            console.info(f"Waiting for another labtool command to finish on lab {topology.name}.")
            stack.enter_context(operations.lock(topology.name, allowed, LOCK_WAIT_SECONDS))
        lab.require_keys(topology)
        yield lab.current(topology)


def save_keys(context: ChangeContext, topology: Topology, new: Role | None = None) -> None:
    """Copy keys that the user added on the nodes into the PKI store, so that they are not lost.

    Call this before changing any node. `new` is the role of a node that is about to be set up.
    """
    keys.collect(topology, context.provider, context.console, fresh=new is Role.MASTER)


def run_playbook(
    context: ChangeContext, name: str, topology: Topology, nodes: Sequence[Node]
) -> PlaybookResult:
    """Write the inventory and run a playbook on the given nodes."""
    state = lab.state(topology)
    inventory.write(topology, state)
    title = "Run Ansible roles" if len(nodes) > 1 else f"Configure {nodes[0].name}"
    with context.console.step(title) as step:
        playbook = Playbook(name, state, limit=[n.machine for n in nodes])
        # A joining member starts from labtool's configuration, whatever its node had before.
        playbook.start(overwrite=name in {"add", "join"})
        outcome = playbook.follow(step.update)
        step.update(f"{len(outcome.changed)} changed")
    return outcome


def converge(
    context: ChangeContext,
    topology: Topology,
    new_nodes: Sequence[Node] = (),
    user_settings: Mapping[str, Any] | None = None,
) -> None:
    """Apply the topology to all running nodes and wait until the lab is ready.

    This runs playbooks/create.yml, like any other change to an existing lab. API servers receive
    the new etcd endpoints one at a time, and load balancers receive the new backends.

    Args:
        context: the provider, console and timeout.
        topology: the desired topology.
        new_nodes: the newly added nodes.
        user_settings: the user's settings from the node being replaced, if any.
    """
    states = context.provider.states(topology)
    running = tuple(node for node in topology.nodes if states[node.name] == "running")
    reachable = replace(topology, nodes=running)
    if down := [n.name for n in topology.nodes if n not in reachable.nodes]:
        context.console.warn(
            f"{', '.join(down)} is not running; to update it, run the original `labtool create` "
            "command again"
        )
    # A control-plane node that has joined etcd is already starting, so it registers meanwhile.
    joined = [node for node in new_nodes if node.joins and node.role is Role.MASTER]
    admissions = [parallel.start(_admit, context, topology, node, user_settings) for node in joined]
    outcome = run_playbook(context, "create", topology, reachable.nodes)
    for admission in admissions:
        admission.result()
    record.update_after_change(topology)
    if outcome.rekeyed - {n.machine for n in new_nodes}:
        cert_install.load_new_certificates(reachable, context.provider, context.console)
    for node in new_nodes:
        if user_settings and node not in joined:
            node_objects.restore_user_settings(topology, node.name, user_settings)
    if new_nodes and topology.spec.nodes:
        labels_and_taints.apply(topology)
    if new_nodes:
        volumes.create_directories(context.provider, reachable, new_nodes)
        # The lab is not ready until its add-on pods are, and they need their images.
        addon_change.distribute_artifacts(reachable, context.provider, context.console)
        image_load.preload(reachable, context.provider, context.console)
    # The registry is published through the first control-plane node, which may have changed.
    local_registry.restore(topology, context.console)
    power.wait_ready(reachable, context.console)
    for node in new_nodes:
        if node.role is Role.MASTER:
            pods_and_units.wait_for_balancers(context.provider, reachable, node)


def _admit(
    context: ChangeContext, topology: Topology, node: Node, user_settings: Mapping[str, Any] | None
) -> None:
    """Taint a new control-plane node before it becomes Ready, and let it start its pods."""
    node_objects.wait_registered(topology, node.name)
    if user_settings:
        node_objects.restore_user_settings(topology, node.name, user_settings)
    elif topology.workers:
        node_objects.set_control_plane_taint(topology, [node.name], on=True)
    if topology.spec.nodes:
        labels_and_taints.apply(topology)
    # This kubelet started before its API server, so it is backing off. If it were restarted before
    # the node is registered, it would not admit any of its static pods.
    context.provider.execute(topology, node, ["systemctl", "restart", "kubelet"])
