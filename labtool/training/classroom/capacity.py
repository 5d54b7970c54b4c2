"""Checks that the host can run all labs of a class, before the first one is created."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace

from labtool.console import Console, counted
from labtool.model.plan.addons import ADD_ONS
from labtool.model.plan.components import Role
from labtool.model.plan.planning import plan
from labtool.model.plan.topology import Topology
from labtool.model.spec import addon_directory
from labtool.model.spec.lab_spec import LabSpec
from labtool.model.spec.topology_name import parse_topology
from labtool.preflight import inspection, resource_checks, root_step
from labtool.preflight.findings import Finding, Level
from labtool.provision.host import engine, host_facts, resources

# For each student: their pods, and the commands that the web UI runs for them on the host.
_WORK_MIB = 300
# bench/class_size.py measured 0.13 cores for an idle control-plane node, and 0.07 for a student's
# work, which is doubled for bursts. The figures of the other roles are allowances.
_IDLE_CORES = {Role.MASTER: 0.13, Role.WORKER: 0.04, Role.ETCD: 0.03, Role.LOAD_BALANCER: 0.01}
_WORK_CORES = 0.15


def require(spec: LabSpec, count: int, total: int, console: Console) -> None:
    """Check the CPUs, memory, disk space and inotify limits for `count` more labs, `total` in all.

    Raises:
        PreflightError: the labs do not fit.
    """
    engine.require_supported()
    with console.step(f"Check the host for {counted(count, 'lab')}") as step:
        host, daemon = host_facts.gather(), engine.facts()
        lab = plan(spec, host, used_subnets=(), api_port=0)
        together = replace(lab, nodes=lab.nodes * count)
        memory = check_memory(
            count,
            resource_checks.needed_memory_mib(lab) + addons_mib(spec),
            resource_checks.available_memory_mib(host, daemon),
            spec.limits.memory * len(lab.cluster_nodes),
        )
        # The checks of the first lab cover the node image.
        disks = resources.gather(daemon, api_port=0, image_present=True)
        cpus = check_cpus(lab, total, host.cpus)
        inspection.require([memory, *resource_checks.check_disk(together, daemon, disks)])
        inspection.require(resource_checks.check_limits(lab, daemon))
        # This comes last, because as root it raises the limits.
        limits = resource_checks.check_inotify(together, host, daemon)
        inspection.enforce([memory, cpus, *root_step.collect(limits)], console)
        step.update(f"{memory.what}; {cpus.what}" if cpus.level is Level.OK else memory.what)


def room(spec: LabSpec, extra_mib: int, *, has_bundle: bool) -> int:
    """Return how many more labs pass the memory and disk checks of `require`."""
    daemon, host = engine.require_supported(), host_facts.gather()
    lab = plan(spec, host, used_subnets=(), api_port=0)
    inspection.require(resource_checks.check_limits(lab, daemon))
    each = resource_checks.needed_memory_mib(lab) + extra_mib + _WORK_MIB
    disks = resources.gather(daemon, api_port=0, image_present=True)
    disks = replace(disks, image_present=has_bundle, compiles=False)
    for count in range(resource_checks.available_memory_mib(host, daemon) // each, 0, -1):
        findings = resource_checks.check_disk(replace(lab, nodes=lab.nodes * count), daemon, disks)
        if all(finding.level is not Level.FAIL for finding in findings):
            return count
    return 0


def addons_mib(spec: LabSpec) -> int:
    """Return the memory that a lab's add-ons need."""
    built_in = sum(ADD_ONS[a].memory_mib for a in spec.addons if a in ADD_ONS)
    return built_in + sum(own.record.memory_mib for own in addon_directory.read_all(spec.addons))


def default_limits(spec: LabSpec, console: Console, *, local: bool = True) -> dict[str, int]:
    """Return the limits of a new class. All of its add-ons may run on the same node."""
    if spec.limits_conflict:
        console.warn(f"the nodes get no limits, because {spec.limits_conflict}")
        return {}
    limits = {"memory": 2048 + addons_mib(spec), "cpus": 2, "processes": 8192}
    if spec.patience > 1:  # the API server then requests a whole CPU
        limits["cpus"] += 1
    if not local:
        return limits
    for name in engine.facts().unenforced:
        console.warn(f"the nodes' {name} cannot be limited on this host; see docker info")
        del limits[name]
    return limits


def restore_limits(labs: Sequence[Topology], console: Console) -> None:
    """Raise the inotify limits for a whole class again, because a reboot may have reset them.

    Raises:
        PreflightError: they are too low, and only root can raise them.
    """
    together = replace(labs[0], nodes=tuple(node for lab in labs for node in lab.nodes))
    daemon = engine.require_supported()
    # `together` has all of the class's nodes, so running labs must not be counted a second time.
    others = replace(daemon, stopped=(*daemon.stopped, *(lab.name for lab in labs)))
    limits = resource_checks.check_inotify(together, host_facts.gather(), others)
    inspection.enforce(root_step.collect(limits), console)


def creation_workers(spec: LabSpec) -> int:
    """Return how many labs to create at a time. Each node keeps about one core busy meanwhile."""
    cores = os.cpu_count() or 1
    nodes = max(sum(parse_topology(spec.topology)), 1)
    return max(cores // nodes, 1)


def check_cpus(lab: Topology, count: int, cpus: int) -> Finding:
    """Warn if the labs would need more cores. It never fails, because cores differ in speed."""
    idle = sum(_IDLE_CORES[node.role] for node in lab.nodes)
    working = idle + _WORK_CORES
    text = (
        f"{counted(cpus, 'core')} available; the load of {counted(count, 'lab')} is "
        f"{count * idle:.1f} cores when idle, and {count * working:.1f} while students work"
    )
    if count * working <= cpus or not cpus:
        return Finding(Level.OK, "cpus", text)
    advice = (
        f"this host sustains {counted(int(cpus / working), 'working student')}: use fewer students "
        "or a smaller topology (docs/teach/plan-a-class.md)"
    )
    return Finding(Level.WARN, "cpus", text, advice)


def check_memory(count: int, lab_mib: int, available_mib: int, limit_mib: int = 0) -> Finding:
    """Check that the labs and their students' work fit into the available memory."""
    each = lab_mib + _WORK_MIB
    text = f"{available_mib} MiB available; {count} x {each} MiB = {count * each} MiB needed"
    if count * each > available_mib:
        advice = (
            f"this host has room for {counted(available_mib // each, 'more such lab')}: use fewer "
            "students or a smaller topology, or stop other labs (labtool list)"
        )
        return Finding(Level.FAIL, "memory", text, advice)
    peak = (count - 1) * each + limit_mib
    if peak > available_mib:
        text += f", but {peak} MiB if one lab reaches its limits"
        return Finding(Level.WARN, "memory", text, "use fewer students, or lower limits.memory")
    return Finding(Level.OK, "memory", text)
