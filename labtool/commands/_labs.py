"""Which provider a lab has."""

from __future__ import annotations

from collections.abc import Container

import click

from labtool.console import Console
from labtool.errors import ProviderError, UsageError
from labtool.etcd.drill import timed_faults
from labtool.kube import blank
from labtool.machines import Provider
from labtool.machines.docker import DockerProvider
from labtool.machines.ssh import SshProvider
from labtool.plan.topology import Topology
from labtool.state import lab

# Commands that would overwrite what kubeadm wrote in a blank lab, and their manual equivalents.
_NOT_FOR_BLANK = {
    "addon add": "kubectl apply",
    "addon remove": "kubectl delete",
    "certs": "kubeadm certs",
    "etcd recover": "etcdutl snapshot restore",
    "etcd replace": "kubeadm reset and kubeadm join",
    "etcd restore": "etcdutl snapshot restore",
    "node": "kubeadm join or kubeadm reset",
    "upgrade": "kubeadm upgrade",
}


def of(topology: Topology) -> Provider:
    """The provider of a lab's machines.

    Raises:
        ProviderError: it is the engine, which can't be reached.
    """
    return SshProvider() if topology.over_ssh else DockerProvider()


def everyone() -> list[Provider]:
    """All providers that can have labs here.

    Raises:
        ProviderError: the engine can't be reached, and no lab does without one.
    """
    ssh = SshProvider()
    try:
        return [DockerProvider(), ssh]
    except ProviderError:
        if not ssh.labs():
            raise
        return [ssh]


def labs() -> dict[str, Topology]:
    """This user's labs by name, those of the state folder first."""
    providers = everyone()
    # Of a lab whose machines were removed the name may be another user's by now.
    taken = {name for provider in providers for name in provider.others()}
    found = {t.name: t for t in lab.known() if t.over_ssh or t.name not in taken}
    # Nodes may have come and gone since a lab was made.
    made = (lab.current(t) for provider in providers for t in provider.labs())
    return found | {t.name: t for t in made}


def find(name: str | None) -> tuple[Topology, Provider]:
    """The lab with this name, or the only one there is, and its provider.

    Raises:
        UsageError: there is none, or several and no name.
        LabtoolError: a drill that was killed left a fault that can't be undone.
    """
    there = labs()
    refuse_others(name, there)
    topology = lab.find(name, there.values())
    return topology, healed(topology)


def refuse_others(name: str | None, mine: Container[str]) -> None:
    """Stop where a lab is meant that another user of the engine has.

    Raises:
        UsageError: whose it is.
    """
    if name is None or name in mine:
        return
    for provider in everyone():
        if found := provider.others().get(name):
            raise UsageError(f"lab {name} is {found[0]}", next_step="labtool list")


def healed(topology: Topology) -> Provider:
    """The provider of a lab, which no killed drill's fault is left in.

    Raises:
        LabtoolError: there is one, and it can't be undone.
    """
    provider = of(topology)
    timed_faults.heal_left(topology, provider, Console())
    if topology.blank:
        _reject_managed_command(topology)
        blank.connect(topology, provider)
    return provider


def _reject_managed_command(topology: Topology) -> None:
    context = click.get_current_context(silent=True)
    typed = context.command_path.removeprefix(context.find_root().command_path) if context else ""
    for command, instead in _NOT_FOR_BLANK.items():
        if f"{typed} ".startswith(f" {command} "):
            raise UsageError(
                f"labtool {command} is not available in lab {topology.name}, "
                "which was created with --blank",
                next_step=f"use {instead} on a node (docs/kubeadm.md)",
            )
