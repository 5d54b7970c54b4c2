"""Selects the lab that a command acts on, unless the command does not work in that kind of lab."""

from __future__ import annotations

from collections.abc import Sequence

import click

from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.operations import lookup
from labtool.provision.providers import Provider, removed

# Commands that would overwrite what kubeadm wrote, and their manual equivalents.
_NOT_FOR_KUBEADM = {
    "certs": "kubeadm certs",
    "etcd recover": "etcdutl snapshot restore",
    "etcd replace": "kubeadm reset and kubeadm join",
    "etcd restore": "etcdutl snapshot restore",
    "node": "kubeadm join or kubeadm reset",
    "upgrade": "kubeadm upgrade",
}
_REJECTED = {
    "--stock": _NOT_FOR_KUBEADM,
    "--blank": _NOT_FOR_KUBEADM | {"addon add": "kubectl apply", "addon remove": "kubectl delete"},
}


def find(name: str | None) -> tuple[Topology, Provider]:
    """Return the named lab, or the only lab if `name` is None, and its provider."""
    topology = lookup.select(name)
    return topology, prepare(topology)


def split_lab(
    args: Sequence[str], usage: str, *, only_one: str = ""
) -> tuple[Topology, Provider, tuple[str, ...]]:
    """Return the selected lab, its provider and the remaining arguments.

    The lab name is optional if only one lab exists.

    Args:
        args: the positional arguments, optionally starting with a lab name.
        usage: an example with a lab name, shown if the name is required.
        only_one: what the remaining argument is, if the command takes at most one.

    Raises:
        UsageError: no lab exists, the choice is ambiguous, or too many arguments remain.
    """
    labs = lookup.labs()
    if args and len(labs) != 1:
        lookup.reject_foreign_lab(args[0], labs)
    # If no labs exist, treat the first argument as a lab name, so that the error names it.
    starts_with_lab = bool(args) and (args[0] in labs or not labs)
    if args and not starts_with_lab and len(labs) > 1:
        raise UsageError(
            f"lab {args[0]!r} not found; available labs: {', '.join(sorted(labs))}",
            next_step=f"specify the lab first: {usage}",
        )
    topology = lab.find(args[0] if starts_with_lab else None, labs.values())
    provider, rest = prepare(topology), tuple(args[1:] if starts_with_lab else args)
    if only_one and len(rest) > 1:
        raise UsageError(
            f"expected one {only_one}, got {len(rest)}: {' '.join(rest)}",
            cause=""
            if starts_with_lab
            else f"{args[0]!r} is not a lab; the lab is {topology.name}",
            next_step=usage.replace("LAB", topology.name),
        )
    return topology, provider, rest


def prepare(topology: Topology) -> Provider:
    """Like `lookup.prepare`, but first raise UsageError if the command does not support the lab."""
    context = click.get_current_context(silent=True)
    # The subcommand without the program name, such as " etcd restore".
    command_path = (
        context.command_path.removeprefix(context.find_root().command_path) if context else ""
    )
    kind = ""
    if topology.blank:
        kind = "--blank"
    elif topology.stock:
        kind = "--stock"
    for command, alternative in _REJECTED.get(kind, {}).items():
        # The surrounding spaces make this match whole words only.
        if f"{command_path} ".startswith(f" {command} "):
            raise UsageError(
                f"labtool {command} is not available in lab {topology.name}, "
                f"which was created with {kind}",
                next_step=f"use {alternative} on a node (docs/learn/kubeadm.md)",
            )
    return lookup.prepare(topology)


def warn_if_removed(console: Console, topology: Topology, provider: Provider) -> None:
    """Warn if Docker resources of the lab were removed, and show how to restore them."""
    if topology.has_containers and (missing := provider.removed(topology)):
        console.warn(f"{removed.describe(topology, missing)}. next: labtool start {topology.name}")
