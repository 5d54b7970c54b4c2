"""What one change of a lab's nodes works with, and what all of them end with."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from typing import Any

from labtool import pki
from labtool.ansible import inventory
from labtool.ansible.playbook import Outcome, Playbook
from labtool.certs import install as certified
from labtool.console import Console
from labtool.drift import keys
from labtool.errors import LabBusyError, UsageError
from labtool.kube import addon_change, image_load, power
from labtool.machines import Provider
from labtool.nodes import node_objects, volumes
from labtool.nodes.etcd_members import SYNC_SECONDS
from labtool.plan.components import Role
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.restart import pods_and_units
from labtool.state import lab, operations
from labtool.state.operations import Kind

# A member that joins, and so whoever waits for its turn, may take its time.
QUEUE_SECONDS = 900.0


@dataclass(frozen=True, slots=True)
class Work:
    """What a change works with.

    Attributes:
        seconds: how long a new member of etcd may take to be in sync.
    """

    provider: Provider
    console: Console
    seconds: float = SYNC_SECONDS


@contextmanager
def alone(
    topology: Topology, console: Console, beside: Collection[Kind] = (Kind.NODES,)
) -> Iterator[Topology]:
    """Wait until no other labtool changes a lab, then keep others off it.

    Args:
        topology: the lab.
        console: where it is said that another labtool is at work.
        beside: unfinished operations that are no hindrance; another change of nodes, if left out.

    Yields:
        The lab as the last one left it.

    Raises:
        UsageError: its machines are reached over SSH, or another operation comes first.
        LabBusyError: the other one took too long.
    """
    if topology.over_ssh:
        raise UsageError(
            f"lab {topology.name} runs on SSH hosts, where changing nodes is not supported",
            next_step="create a lab with the hosts you need: labtool create --inventory "
            "hosts.yml --name NAME",
        )
    with ExitStack() as stack:
        try:
            stack.enter_context(operations.lock(topology.name, beside))
        except LabBusyError:
            console.say(f"Waiting for another labtool command to finish on lab {topology.name}.")
            stack.enter_context(operations.lock(topology.name, beside, QUEUE_SECONDS))
        lab.require_keys(topology)
        yield lab.current(topology)


def save_keys(work: Work, topology: Topology, new: Role | None = None) -> None:
    """Adopt manually added keys before any node changes; `new` is the role of a node to set up."""
    keys.collect(topology, work.provider, store(topology), work.console, fresh=new is Role.MASTER)


def running(work: Work, topology: Topology) -> Topology:
    """The lab, as far as its machines run."""
    states = work.provider.states(topology)
    return replace(topology, nodes=tuple(n for n in topology.nodes if states[n.name] == "running"))


def play(work: Work, name: str, topology: Topology, nodes: Sequence[Node]) -> Outcome:
    """Have a playbook bring machines to what this lab wants of them."""
    state = lab.state(topology)
    inventory.write(topology, state)
    title = "Run Ansible roles" if len(nodes) > 1 else f"Configure {nodes[0].name}"
    with work.console.step(title) as step:
        playbook = Playbook(name, state, limit=[n.machine for n in nodes])
        # A joining member starts from labtool's configuration, whatever its node had before.
        playbook.start(overwrite=name == "join")
        outcome = playbook.follow(step.update)
        step.update(f"{len(outcome.changed)} changed")
    return outcome


def converge(
    work: Work,
    topology: Topology,
    fresh: Sequence[Node] = (),
    kept: Mapping[str, Any] | None = None,
) -> None:
    """Bring all machines that run to what the lab is now, and wait until it serves.

    API servers get their new list of members one after the other, the load balancers theirs
    of masters: playbooks/create.yml, as for any change of a lab that is there.

    Args:
        work: with what.
        topology: the lab as it is now.
        fresh: nodes that are new in it.
        kept: what people had made of the one whose place a new one takes.
    """
    there = running(work, topology)
    if down := [n.name for n in topology.nodes if n not in there.nodes]:
        work.console.warn(
            f"{', '.join(down)} is not running; to update it, run the original `labtool create` "
            "command again"
        )
    outcome = play(work, "create", topology, there.nodes)
    if outcome.rekeyed - {n.machine for n in fresh}:
        certified.use_new_keys(there, work.provider, store(topology), work.console)
    for node in fresh:
        if node.joins and node.role is Role.MASTER:
            # Begun for etcd alone, its kubelet has looked for its own API server in vain so often
            # that it would look again only after half a minute. One that begins while its node
            # is not described yet would admit none of its static pods.
            node_objects.wait_registered(topology, node.name)
            work.provider.execute(topology, node, ["systemctl", "restart", "kubelet"])
        if kept:
            node_objects.give_back(topology, node.name, kept)
    if fresh:
        volumes.make_folders(work.provider, there, fresh)
        # Pods of add-ons wait for them there, and the lab for these pods.
        addon_change.bring_images(there, work.provider, work.console)
        image_load.preload(there, work.provider, work.console)
    power.wait_ready(there, work.console)


def wait_for_balancers(work: Work, topology: Topology, nodes: Sequence[Node]) -> None:
    """Wait until each load balancer sends requests to new masters."""
    there = running(work, topology)
    for node in nodes:
        if node.role is Role.MASTER:
            pods_and_units.wait_for_balancers(work.provider, there, node)


def store(topology: Topology) -> pki.Store:
    """The lab's keys."""
    return pki.Store(lab.state(topology) / "pki", topology.spec["pki"]["algorithm"])
