"""Builds SSH hosts with the facts that the probe would report."""

from __future__ import annotations

import platform
from dataclasses import replace
from typing import Any

from labtool.model.plan.components import Role
from labtool.model.spec import lab_spec, lab_yaml
from labtool.provision.providers.remote.facts import InspectedHost, SshHostFacts
from labtool.provision.providers.remote.hosts import RemoteHost

SUITABLE = SshHostFacts(
    hostname="CP1.Lab.Example",
    machine_id="a" * 32,
    architecture=platform.machine(),
    system="debian",
    now=0.0,
    addresses=(("lo", "127.0.0.1/8"), ("eth0", "10.0.2.15/24"), ("eth1", "10.1.0.11/24")),
    routes=("10.0.2.0/24", "10.1.0.0/24"),
    nameservers=("10.0.2.3",),
    listeners=("tcp 22",),
    cgroup_version=2,
    memory_mib=4000,
    disk_free_mib=20000,
    systemd=True,
    firewalls=(),
    lab="",
    bundle="",
    clusters=(),
    uid=1000,
    sudo=True,
    clock=0.0,
)


def inspected_host(number: int, role: Role = Role.MASTER, **facts: Any) -> InspectedHost:
    """Return a suitable host with the given facts overridden. eth0 is NAT and eth1 is the lab's."""
    address = f"10.1.0.{10 + number}"
    defaults = {
        "hostname": f"Host{number}.Lab.Example",
        "machine_id": f"{number:032x}",
        "addresses": (("eth0", "10.0.2.15/24"), ("eth1", f"{address}/24")),
    }
    host_facts = replace(SUITABLE, **{**defaults, **facts})
    return InspectedHost(RemoteHost(f"host{number}", role, address, "", ()), host_facts)


def ssh_spec(**overrides: Any) -> lab_spec.LabSpec:
    """Return the spec of a lab on SSH hosts."""
    return lab_yaml.build(
        {"provider": "ssh", "ssh": {"inventory": "/x", **overrides.pop("ssh", {})}, **overrides}
    )
