"""Runs the preflight checks that decide whether the host can run a lab.

For `labtool create` and `doctor`, it gathers facts and runs every check. Each check returns a
`Finding`, which may have a `fix` (a command that labtool runs if it is root) and `advice`
for the user. All problems that remain are reported together.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import replace

from labtool import process
from labtool.console import Console, counted
from labtool.errors import LabtoolError, PreflightError
from labtool.model.plan import kvm
from labtool.model.plan.host import HostFacts
from labtool.model.plan.topology import Topology
from labtool.preflight import (
    host_access,
    image_access,
    resource_checks,
    root_step,
    software_checks,
    vm_checks,
)
from labtool.preflight.findings import Finding, Level
from labtool.provision import artifacts
from labtool.provision.artifacts.digests import rootfs_entry
from labtool.provision.artifacts.node import base_image
from labtool.provision.host import engine as docker_engine
from labtool.provision.host import host_facts, kernel, location, resources
from labtool.provision.host.engine import EngineFacts, PingResult
from labtool.provision.host.kernel import KernelFacts
from labtool.provision.host.resources import ResourceFacts
from labtool.provision.in_container import vm


def inspect(
    topology: Topology, host: HostFacts, engine: EngineFacts, *, image_present: bool
) -> list[Finding]:
    """Gather the remaining facts and run every check, without changing anything."""
    facts = resources.gather(engine, api_port=topology.api_port, image_present=image_present)
    if not image_present:
        facts = _with_build_facts(facts, topology)
    findings = checks(topology, host, engine, kernel.gather(), facts)
    # An existing lab already has its ports, mounts and images.
    if topology.name in engine.labs:
        return findings
    findings += host_access.check(topology) + image_access.check(topology)
    if topology.vm_nodes:
        disk_free = facts.engine_disk_free if engine.is_local else None
        findings += vm_checks.check(topology, host, disk_free, kvm=kvm.is_available())
    return findings


def _with_build_facts(facts: ResourceFacts, topology: Topology) -> ResourceFacts:
    """Add what building the lab's node image requires."""
    reasons = artifacts.parts_to_build(topology.versions).values()
    needs_rootfs = not rootfs_entry().present or image_access.should_build(topology)
    needs_mmdebstrap = needs_rootfs and not base_image.available()
    return replace(
        facts,
        go_version=resources.go_version() if reasons else None,
        missing_packages=resources.needed_packages(
            compiles=bool(reasons), needs_mmdebstrap=needs_mmdebstrap
        ),
        compiles=bool(reasons),
        why=tuple(filter(None, reasons)),
        base_image_problem=base_image.pull_problem() if needs_rootfs else "",
    )


def checks(
    topology: Topology,
    host: HostFacts,
    engine: EngineFacts,
    kernel_facts: KernelFacts,
    facts: ResourceFacts,
) -> list[Finding]:
    """Run the checks on gathered facts, in the order in which problems would occur.

    An existing lab already has its port, memory and disk space, so those checks are skipped.
    """
    findings = [
        software_checks.check_engine(engine),
        software_checks.check_cgroup(host, engine),
        *software_checks.check_kernel(topology, kernel_facts),
        resource_checks.check_swap(kernel_facts),
        *resource_checks.check_inotify(topology, host, engine),
        resource_checks.check_subnets(topology),
        *resource_checks.check_dns(topology),
    ]
    if engine.answer is PingResult.READY:
        findings.append(software_checks.check_storage(engine))
    if topology.name not in engine.labs:
        findings += [
            *software_checks.check_apparmor(kernel_facts, engine),
            *resource_checks.check_cpus(host),
            resource_checks.check_memory(topology, host, engine),
            *resource_checks.check_limits(topology, engine),
            resource_checks.check_port(topology, facts),
            resource_checks.check_names(topology, engine),
            *resource_checks.check_disk(topology, engine, facts),
        ]
        if not facts.image_present:
            findings += software_checks.check_build(facts)
    return root_step.collect(findings, facts.missing_packages)


def restore_settings(topology: Topology, console: Console) -> None:
    """Restore the kernel settings that a lab needs, which a reboot of the host resets.

    The nodes restart automatically after a reboot, and run without those settings. Without root,
    this prints the command to run. It never fails, because the lab already exists.
    """
    if not topology.shares_host:
        return
    findings = software_checks.check_kernel(topology, kernel.gather())
    daemon = docker_engine.facts()
    _warn(resource_checks.check_limits(topology, daemon), console)
    findings += resource_checks.check_inotify(topology, host_facts.gather(), daemon)
    fixable = root_step.collect(finding for finding in findings if finding.fix)
    _warn(apply_fixes(fixable, console), console)


def enforce(findings: Sequence[Finding], console: Console) -> None:
    """Fix what can be fixed, stop on failures, and print the warnings.

    Raises:
        PreflightError: a check failed.
    """
    remaining = apply_fixes(findings, console)
    require(remaining)
    _warn(remaining, console)


def _warn(findings: Iterable[Finding], console: Console) -> None:
    for finding in findings:
        if finding.level is not Level.OK:
            fix = f". next: {finding.advice}" if finding.advice and not finding.fix else ""
            console.warn(f"{finding.what}{fix}")


def require(findings: Sequence[Finding]) -> None:
    """Raise an error if any check failed.

    Raises:
        PreflightError: lists every failure with its fix.
    """
    failed = [f for f in findings if f.level is Level.FAIL]
    if not failed:
        return
    lines, fixes = [], list[str]()
    # The root step is one command that applies every `fix`, so those need no advice of their own.
    root_steps = [f for f in findings if f.name == root_step.NAME]
    for finding in (*root_steps, *failed):
        lines.append(f"{finding.name}: {finding.what}")
        if finding.advice not in {"", *fixes} and not finding.fix:
            lines.append(f"  fix: {finding.advice}")
            fixes.append(finding.advice)
    raise PreflightError(
        f"{counted(len(failed), 'preflight check')} failed; nothing was created",
        cause="\n".join(lines),
        next_step=fixes[0] if len(fixes) == 1 else "apply the fixes, then run: labtool doctor",
    )


def apply_fixes(findings: Sequence[Finding], console: Console) -> list[Finding]:
    """As root, apply and report the fixes. Return the updated findings."""
    in_vm = location.in_dedicated_vm()
    if in_vm:  # the permanent fix would change the user's host, not the VM
        findings = [f for f in findings if f.name != root_step.NAME]
    elif os.geteuid() != 0:
        return list(findings)
    return [_apply_fix(finding, console) if finding.fix else finding for finding in findings]


def _apply_fix(finding: Finding, console: Console) -> Finding:
    command = shlex.join(finding.fix)
    try:
        if location.in_dedicated_vm():
            vm.run_as_root(finding.fix)
        else:
            process.run(finding.fix)
    except LabtoolError as error:  # the command may not be installed
        reason = error.cause.splitlines()[-1] if error.cause else str(error).splitlines()[0]
        return replace(finding, what=f"{finding.what} ({command}: {reason})")
    duration = (
        "permanently" if finding.name == software_checks.APPARMOR else "until the next reboot"
    )
    console.info(f"{finding.what}. Fixed {duration}: {command}")
    return Finding(Level.OK, finding.name, f"{finding.what}; fixed: {command}")
