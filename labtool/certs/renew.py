"""Renews certificates, machine by machine, while the lab serves.

What was asked is kept in the state folder until it is done, so that the same command
resumes where it was interrupted: a leaf that was renewed since is not renewed again.
"""

from __future__ import annotations

import datetime as dt
from dataclasses import dataclass

from cryptography import x509

from labtool import pki
from labtool.ansible import inventory
from labtool.certs.install import InstallStep, bring_up_to_date, reach_kubelet
from labtool.console import Console
from labtool.drift import keys
from labtool.errors import UsageError
from labtool.kube import power, readiness, restart_workloads
from labtool.kubeconfig import user_config
from labtool.machines import Provider, require_running
from labtool.pki import CertSpec, Store
from labtool.pki.cert_specs import identity_leaves, leaves_of
from labtool.pki.certificates import issued_at
from labtool.pki.user_access import SHELL_ADMIN
from labtool.plan.components import Role
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.state import lab, operations
from labtool.state.operations import Kind

# The client certificate in the state folder's own kubeconfig, `pki/admin.conf`.
HOST = "host"
# Members of etcd first: masters ask them. A load balancer has no leaf.
_ORDER = (Role.ETCD, Role.MASTER, Role.WORKER)


@dataclass(frozen=True, slots=True)
class Wanted:
    """Which certificates to renew, and until when.

    Attributes:
        names: certificates by kubeadm's names; all if empty.
        nodes: machines, `host` for the state folder's kubeconfig; all if empty.
        days: when they end, in days from now, 0 or less for those that ended; None for a
            whole life.
    """

    names: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()
    days: float | None = None


@dataclass(frozen=True, slots=True)
class _Task:
    """What is the same on each machine; leaves issued after `since` are done already."""

    step: InstallStep
    since: dt.datetime
    days: float | None


@dataclass(frozen=True, slots=True)
class Renewed:
    """The certificates that were issued for one machine."""

    node: str
    issued: tuple[str, ...]


def renew(
    topology: Topology, provider: Provider, console: Console, wanted: Wanted
) -> list[Renewed]:
    """Renew leaves, write them, restart what doesn't reload, see them served.

    Args:
        topology: the lab.
        provider: its machines.
        console: where progress goes.
        wanted: which leaves, and their end.

    Raises:
        UsageError: a certificate or machine that the lab doesn't have was named.
        LabtoolError: a machine could not be brought up to date; says which, and why.
    """
    # Where certificates have ended, none of these can continue before they are renewed.
    with operations.lock(topology.name, {Kind.NODES, Kind.MEMBER, Kind.UPGRADE}):
        keys.collect(topology, provider, open_store(topology), console)
        return within(topology, provider, console, wanted)


def within(
    topology: Topology, provider: Provider, console: Console, wanted: Wanted
) -> list[Renewed]:
    """The same, for who keeps other labtools off the lab already."""
    store = open_store(topology)
    todo = _todo(topology, wanted)
    require_running(topology, provider, todo, ", or select the other nodes with --node")
    since = _begin(topology, wanted)
    # Expired ones stop a lab sooner or later, and a machine may need another one first.
    stays = wanted.days is None or wanted.days > 0
    step = InstallStep(provider, topology, store, "certs", stays and readiness.serves(topology))
    task = _Task(step, since, wanted.days)
    done = [_on_machine(task, name, leaves, console) for name, leaves in todo.items()]
    if stays and (half := operations.find(topology.name, Kind.MEMBER)):
        # The API server beside that member can't serve before.
        console.warn(str(half))
        if _with_keys(topology):
            console.warn("run the same command again afterwards to reload the certificates in pods")
            return done
    elif stays:
        power.wait_ready(topology, console)
        for node in () if step.patient else topology.masters:
            reach_kubelet(step, node)
        _renew_in_pods(topology, console)
    operations.end(topology.name, Kind.RENEWAL)
    return done


def _renew_in_pods(topology: Topology, console: Console) -> None:
    """Restart the add-ons that have a master's files: a pod keeps those that it began with."""
    if holders := _with_keys(topology):
        with console.step("Reload certificates in pods") as shown:
            restart_workloads.restart(topology, shown.update, only=holders)


def _with_keys(topology: Topology) -> list[str]:
    return [c.name for one in topology.addons if one.has_keys for c in one.components]


def open_store(topology: Topology) -> Store:
    """The lab's store, with the inventory that follows from it written again.

    Raises:
        LabtoolError: the state folder is lost.
    """
    lab.require_keys(topology)
    state = lab.state(topology)
    store = Store(state / "pki", topology.spec["pki"]["algorithm"])
    inventory.write(topology, state)
    return store


def in_order(topology: Topology) -> list[Node]:
    """The machines one after the other: members of etcd first, since masters ask them."""
    return [n for role in _ORDER for n in topology.nodes if n.role is role]


def all_leaves(topology: Topology) -> dict[str, dict[str, CertSpec]]:
    """Every leaf of a lab by machine and name, in the order in which they are renewed."""
    hosts = inventory.build(topology, lab.state(topology))["all"]
    found = {
        node.name: leaves_of(hosts["vars"]["lab"], hosts["hosts"][node.machine]["node"])
        for node in in_order(topology)
    }
    return {**found, HOST: {"admin.conf": identity_leaves(HOST)["admin.conf"]}}


def _todo(topology: Topology, wanted: Wanted) -> dict[str, dict[str, CertSpec]]:
    """The leaves that were asked for, by machine.

    Raises:
        UsageError: a certificate or a machine of this name isn't there.
    """
    every = all_leaves(topology)
    known = dict.fromkeys(name for leaves in every.values() for name in leaves)
    for asked, there in ((wanted.names, known), (wanted.nodes, every)):
        if unknown := [name for name in asked if name not in there]:
            raise UsageError(
                f"lab {topology.name} has no certificate or node {', '.join(unknown)}",
                cause=f"available: {', '.join(there)}",
                next_step=f"labtool certs show {topology.name}",
            )
    todo = {
        machine: {n: leaf for n, leaf in leaves.items() if n in (wanted.names or leaves)}
        for machine, leaves in every.items()
        if machine in (wanted.nodes or every)
    }
    return {machine: leaves for machine, leaves in todo.items() if leaves}


def _begin(topology: Topology, wanted: Wanted) -> dt.datetime:
    """When this renewal began: now, or when the interrupted one began."""
    asked = {"names": [*wanted.names], "nodes": [*wanted.nodes], "days": wanted.days}
    kept = operations.find(topology.name, Kind.RENEWAL)
    if kept and kept.data["wanted"] == asked:
        return dt.datetime.fromtimestamp(kept.data["since"], dt.UTC)
    # Certificates know whole seconds.
    since = dt.datetime.now(dt.UTC).replace(microsecond=0)
    operations.keep(topology.name, Kind.RENEWAL, {"wanted": asked, "since": since.timestamp()})
    return since


def _on_machine(task: _Task, name: str, leaves: dict[str, CertSpec], console: Console) -> Renewed:
    """Renew, write, restart, see served."""
    step = task.step
    with console.step(f"Issue certificates for {name}") as shown:
        issued = [n for n, leaf in leaves.items() if _issue(task, name, leaf)]
        if name == HOST:
            refresh_kubeconfigs(step)
            restarted = []
        else:
            # The certificate of ~/.kube/config is renewed with the node's other client identities.
            if task.days is None and leaves.keys() & {"admin.conf", "kubelet-client"}:
                _issue(task, name, SHELL_ADMIN)
            restarted = bring_up_to_date(step, step.topology.node(name), shown.update)
        again = f", restarted {', '.join(restarted)}" if restarted else ""
        shown.update(f"{len(issued)} issued{again}")
    return Renewed(name, tuple(issued))


def _issue(task: _Task, machine: str, leaf: CertSpec) -> bool:
    """Renew a leaf, but where an interrupted run has done so; whether it was renewed."""
    kept = task.step.store.kept(machine, leaf)
    if kept and task.days is None:
        certificate = x509.load_pem_x509_certificate(kept.certificate)
        if issued_at(certificate) >= task.since:
            return False
    end = None
    if task.days is not None:
        end = dt.datetime.now(dt.UTC).replace(microsecond=0) + dt.timedelta(days=task.days)
    task.step.store.issue(machine, leaf, end)
    return True


def refresh_kubeconfigs(step: InstallStep) -> None:
    """Bring the kubeconfig in the state folder up to date, and the user's where the lab is in."""
    pki.write_admin_kubeconfig(step.store, step.topology.name, step.topology.api_server)
    user_config.refresh(lab.published_kubeconfig(step.topology), step.topology.context)
