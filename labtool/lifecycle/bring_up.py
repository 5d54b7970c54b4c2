"""Makes a lab, or brings the one that is there to what was asked.

`bring_up` is the table of contents of the product: each line is one stage of the data flow, and
each stage can be repeated from any half state.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from labtool import pki, render
from labtool.ansible import inventory
from labtool.ansible.playbook import Outcome, Playbook
from labtool.artifacts import cni_crds
from labtool.console import Console, counted
from labtool.etcd.drill import timed_faults
from labtool.kube import image_load, name_servers, power
from labtool.lifecycle import migrate_nodes, rebuild
from labtool.lifecycle.decide import decide
from labtool.lifecycle.switch_on import switch_on
from labtool.machines import Provider
from labtool.machines.remote import hosts
from labtool.plan.addons import ADD_ONS
from labtool.plan.restarted import Restarted
from labtool.plan.topology import Topology
from labtool.preflight import image_access, inspection
from labtool.spec.lab_spec import LabSpec
from labtool.spec.versions import replaced
from labtool.state import lab, operations
from labtool.state.operations import Kind

if TYPE_CHECKING:
    from labtool.drift.repair import Repair


@dataclass(frozen=True, slots=True)
class Created:
    """What a creation did: the lab, and how many things it changed.

    Attributes:
        lost: members of etcd that are still to be replaced, with the data of the others.
    """

    topology: Topology
    new: bool
    changed: int
    lost: tuple[str, ...] = ()


def create(spec: LabSpec, console: Console, *, machines_only: bool = False) -> Created:
    """Make a lab, or bring one to what was asked.

    Args:
        spec: what was asked.
        console: where progress goes.
        machines_only: end with machines and inventory, for those who run the roles themselves.

    Raises:
        LabtoolError: which stage failed, why, and what to do.
    """
    if spec.provider == "ssh":
        spec = hosts.complete(spec, hosts.read(Path(spec.ssh.inventory)))
    with operations.lock(spec.lab_name, {Kind.REBUILD, Kind.NODES}):
        topology, new, provider = decide(spec, console)
        if new and (remark := replaced(spec.kubernetes)):
            console.say(remark)
        if not new:
            inspection.restore_settings(topology, console)
            timed_faults.heal_left(topology, provider, console)
            migrate_nodes.migrate(topology, provider, console)
        for operation in operations.unfinished(topology.name):
            console.warn(str(operation))
        if not machines_only:
            with _nothing_left(provider, topology if new else None):
                _have_add_ons(spec, topology, console)
                image_load.pull(spec.images if new else (), console)
        made = bring_up(
            topology, provider, console, new=new, machines_only=machines_only, repair=True
        )
    rebuild.replace_lost(made.topology, provider, console, made.lost)
    if machines_only or "addons" not in spec.model_fields_set:
        return made
    from labtool.kube import addon_change  # noqa: PLC0415 - the Kubernetes client, only here

    there, changed = addon_change.change(made.topology, provider, console, spec.addons)
    return replace(made, topology=there, changed=made.changed + changed)


def bring_up(  # noqa: PLR0913 - the options are keyword-only
    topology: Topology,
    provider: Provider,
    console: Console,
    *,
    new: bool = False,
    machines_only: bool = False,
    repair: bool = False,
) -> Created:
    """Make what a lab lacks and start what is off; with `repair`, also revert manual changes."""
    states = provider.states(topology)
    there, lost, rebuilt = _without_lost_members(topology, provider, console)
    with _nothing_left(provider, topology if new else None):
        if new:
            _build_images(topology, console)
        provider.prepare(topology, console)
    state, store = _write_state(topology, console)
    if not lab.is_ready(topology):  # also when an interrupted first run is resumed
        cni_crds.install(topology.cni, state / render.GIVEN, console)
    # Also one that nobody waits for: the command that is to finish its member needs it.
    started, restarted = switch_on(topology, provider, console)
    if machines_only:
        return Created(topology, new, len(_machines(there, provider, console)))
    existing = any(state != "missing" for state in states.values())
    repairs = _before_roles(there, provider, store, console, repair=repair)
    if repairs:
        topology = topology if lost else repairs.topology
        inventory.write(topology, state)
    outcome, made = _make(there, provider, console, existing=existing, overwrite=repair)
    repaired = repairs.after_roles() if repairs else 0
    if not new and outcome.rekeyed and not topology.blank:
        from labtool.certs import install  # noqa: PLC0415 - the Kubernetes client, only here

        install.use_new_keys(there, provider, store, console)
    # Of a rebuild that was interrupted, the machines may be there already.
    if there.addons and (made or rebuilt.nodes):
        from labtool.kube import addon_change  # noqa: PLC0415 - as above

        addon_change.bring_images(there, provider, console)
    loaded = image_load.preload(there, provider, console)
    power.wait_ready(there, console, _both(there, provider, restarted, rebuilt))
    lab.mark_ready(topology)
    operations.end(topology.name, Kind.REBUILD)
    # While a machine is missing, not all can be told; the next command does it.
    told = 0 if lost else name_servers.follow(topology, console)
    (state / "logs" / "tasks.json").write_text(json.dumps(outcome.seconds, indent=1))
    changed = len(made) + started + len(outcome.changed) + told + loaded + repaired
    return Created(topology, new, changed, lost)


def _before_roles(
    topology: Topology, provider: Provider, store: pki.Store, console: Console, *, repair: bool
) -> Repair | None:
    """Protect the keys of an existing lab and, if requested, start repairing it."""
    if not lab.is_ready(topology):
        return None
    from labtool.drift import keys  # noqa: PLC0415 - a new lab does not need these
    from labtool.drift.repair import Repair  # noqa: PLC0415 - as above

    if not repair:
        keys.collect(topology, provider, store, console, fresh=True)
        return None
    repairs = Repair(topology, provider, console)
    repairs.before_roles()
    return repairs


def _without_lost_members(
    topology: Topology, provider: Provider, console: Console
) -> tuple[Topology, tuple[str, ...], Restarted]:
    """The lab without members of etcd whose data were removed, where the others can do without.

    Returns:
        The lab to be brought up now, the members left out, and the machines to be made again.
    """
    gone = provider.removed(topology)
    if len(gone.data) == len(topology.etcd_members):
        if lab.is_ready(topology):
            console.warn(f"lab {topology.name} has no etcd data left; creating an empty cluster")
        lab.begin_anew(topology)
    return rebuild.begin_rebuild(topology, gone)


def _write_state(topology: Topology, console: Console) -> tuple[Path, pki.Store]:
    """The lab's folder on this host: its plan, its keys, its kubeconfig and its inventory."""
    state = lab.save(topology)
    store = pki.Store(state / "pki", topology.spec["pki"]["algorithm"])
    pki.write_admin_kubeconfig(store, topology.name, topology.api_server)
    _tell_of_aged(store, topology.name, console)
    inventory.write(topology, state)
    return state, store


def _have_add_ons(spec: LabSpec, topology: Topology, console: Console) -> None:
    """Have what new add-ons take before there is a lab: what can't be had is said in seconds."""
    there = {one.name for one in topology.addons}
    if new := [ADD_ONS[name] for name in spec.addons if name not in there]:
        from labtool.artifacts import addon_images  # noqa: PLC0415 - the builder, only here

        image_access.require_for_add_ons(topology, new)
        for add_on in new:
            addon_images.have(add_on, console)


def _both(
    topology: Topology, provider: Provider, restarted: Restarted, rebuilt: Restarted
) -> Restarted:
    """Machines that were started or made again: pods of before are still known for all of them."""
    here = frozenset(n.name for n in topology.nodes)
    restarted = replace(restarted, nodes=restarted.nodes & here)
    if not rebuilt.nodes:
        return restarted
    since = min(one.since for one in (restarted, rebuilt) if one.nodes)
    nodes = restarted.nodes | rebuilt.nodes
    return Restarted(nodes, since, wake=power.waker(topology, provider))


def _build_images(topology: Topology, console: Console) -> None:
    """Have the images of the pod network that nobody gives, before they go into the nodes."""
    if image_access.builds(topology):
        from labtool.artifacts import network_images  # noqa: PLC0415 - the builder, only here

        network_images.ensure(topology.versions, topology.cni.name, console)


@contextmanager
def _nothing_left(provider: Provider, new: Topology | None) -> Iterator[None]:
    """Give the addresses of a new lab back, where what it needs can't be had."""
    try:
        yield
    except BaseException:
        if new is not None and not new.over_ssh:
            provider.delete(new.name)
            lab.forget_empty(new)
        raise


def _make(
    topology: Topology, provider: Provider, console: Console, *, existing: bool, overwrite: bool
) -> tuple[Outcome, list[str]]:
    """Machines, and what the roles make of them, where any of them is existing or none."""
    made = [] if provider.overlaps else _machines(topology, provider, console)
    skip = () if existing else ("existing",)
    limit = [n.machine for n in topology.nodes]
    playbook = Playbook("create", lab.state(topology), limit=limit, skip_tags=skip)
    playbook.start(overwrite=overwrite)
    try:
        if provider.overlaps:
            made = _machines(topology, provider, console)
        # What wait_ready needs: nothing waits for this process now.
        from labtool.kube import readiness  # noqa: F401, PLC0415

        return _converge(playbook, console), made
    except BaseException:
        playbook.stop()
        raise


def _tell_of_aged(store: pki.Store, name: str, console: Console) -> None:
    """Certificates whose end was set on purpose stay so: somebody is learning from them."""
    if aged := store.aged():
        console.warn(
            f"{len(aged)} certificates keep the expiry date set by `labtool certs age`. "
            f"next: labtool certs show {name}   undo: labtool certs renew {name}"
        )


def _machines(topology: Topology, provider: Provider, console: Console) -> list[str]:
    with console.step(_machines_title(topology)) as step:
        made = provider.ensure(topology, step)
        step.update("nothing to do" if not made else f"{len(made)} {provider.touched}")
    return made


def _machines_title(topology: Topology) -> str:
    parts = [f"{len(topology.masters)} control-plane"]
    if topology.workers:
        parts.append(counted(len(topology.workers), "worker"))
    if topology.etcd_external:
        parts.append(counted(len(topology.etcd_members), "etcd node"))
    if topology.balancers:
        count = len(topology.balancers)
        parts.append("load balancer" if count == 1 else f"{count} load balancers")
    return f"Prepare nodes ({', '.join(parts)})"


def _converge(playbook: Playbook, console: Console) -> Outcome:
    with console.step("Run Ansible roles") as step:
        outcome = playbook.follow(step.update)
        step.update(f"{len(outcome.changed)} changed")
    return outcome
