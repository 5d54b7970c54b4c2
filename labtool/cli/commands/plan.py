"""labtool plan: Print the commands for a routine change of your cluster."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import asdict
from typing import Any

import click

from labtool.cli.commands import _inventory, _labs
from labtool.console import Console
from labtool.errors import UsageError
lazy from labtool.clients.kube import blank
lazy from labtool.diagnosis.discovery.hosts import ClusterHost
lazy from labtool.model.spec.networks import host_port
lazy from labtool.rehearsal import original
lazy from labtool.rehearsal.changes import certificates, endpoint, nodes, runbook
lazy from labtool.rehearsal.changes.model import Change, Cluster

_LABEL = r"[a-z\d]([a-z\d-]{0,61}[a-z\d])?"
_DNS_NAME = re.compile(rf"(?a)({_LABEL}\.)*(?!\d+$){_LABEL}")
_MAX_PORT = 65535


@click.group()
def command() -> None:
    """Print the commands for a routine change of a kubeadm cluster.

    labtool only reads the cluster, and prints a plan only if it is safe. You review the commands,
    and paste them. See docs/labs/planned-changes.md.
    """


def _options[Command: Callable[..., Any]](function: Command) -> Command:
    as_json = click.option("--json", "as_json", is_flag=True, help="Print JSON.")
    return _inventory.options(as_json(function))


@command.command("renew-certs", epilog="\b\nExamples:\n  labtool plan renew-certs -i hosts.ini")
@click.argument("lab", metavar="[LAB]", required=False)
@_options
@click.pass_obj
def renew_certs(console: Console, /, lab: str | None, **options: Any) -> None:
    """Renew the control plane's certificates and kubeconfigs."""
    _print(console, lab, options, lambda cluster, _: certificates.renewal(cluster))


@command.command(
    "add-name", epilog="\b\nExamples:\n  labtool plan add-name -i hosts.ini api.example.com"
)
@click.argument("labs", metavar="[LAB]", nargs=-1)
@click.argument("name")
@_options
@click.pass_obj
def add_name(console: Console, /, labs: tuple[str, ...], name: str, **options: Any) -> None:
    """Add a name or an address to the API servers' certificates."""
    lab = _lab(labs, options, "name")
    host = "*." * name.startswith("*.") + _host(name.removeprefix("*."))
    _print(console, lab, options, lambda cluster, _: certificates.new_name(cluster, host))


@command.command(
    "set-endpoint",
    epilog="\b\nExamples:\n  labtool plan set-endpoint -i hosts.ini api.example.com:6443",
)
@click.argument("labs", metavar="[LAB]", nargs=-1)
@click.argument("address", metavar="HOST:PORT")
@_options
@click.pass_obj
def set_endpoint(console: Console, /, labs: tuple[str, ...], address: str, **options: Any) -> None:
    """Set or change the control-plane endpoint."""
    match = re.fullmatch(r"(?a)(?:https://)?(?:\[(.+)\]|([^:]+)):(\d{1,5})/?", address)
    if not match or not 0 < int(match[3]) <= _MAX_PORT:
        raise UsageError(
            f"{address} is not an endpoint", next_step="write HOST:PORT, as in api.example.com:6443"
        )
    new = host_port(_host(match[1] or match[2]), int(match[3]))
    lab = _lab(labs, options, "endpoint")
    _print(console, lab, options, lambda cluster, _: endpoint.change(cluster, new))


@command.command("add-nodes", epilog="\b\nExamples:\n  labtool plan add-nodes -i hosts.ini")
@click.argument("lab", metavar="[LAB]", required=False)
@_options
@click.pass_obj
def add_nodes(console: Console, /, lab: str | None, **options: Any) -> None:
    """Join each blank host of the inventory's control-plane group."""
    _print(console, lab, options, nodes.addition)


@command.command("remove-node", epilog="\b\nExamples:\n  labtool plan remove-node -i hosts.ini cp2")
@click.argument("labs", metavar="[LAB]", nargs=-1)
@click.argument("node")
@_options
@click.pass_obj
def remove_node(console: Console, /, labs: tuple[str, ...], node: str, **options: Any) -> None:
    """Remove a dead control-plane node and its etcd member."""
    lab = _lab(labs, options, "node")
    _print(console, lab, options, lambda cluster, _: nodes.removal(cluster, node))


def _host(text: str) -> str:
    with suppress(ValueError):
        return str(ipaddress.ip_address(text.replace("%", "!")))  # a zone is not allowed
    if not _DNS_NAME.fullmatch(text.lower()):
        raise UsageError(
            f"{text} is neither a DNS name nor an IP address",
            next_step="write it without a scheme or a port, as in api.example.com",
        )
    return text.lower()


def _lab(labs: Sequence[str], options: dict[str, Any], noun: str) -> str | None:
    """Return the lab that precedes a plan's only argument, if any."""
    if labs and (labs[1:] or options["inventory"]):
        raise UsageError(f"this plan takes one {noun}", next_step=f"plan each {noun} separately")
    return labs[0] if labs else None


def _require_kubeadm(name: str | None) -> None:
    lab, provider = _labs.find(name)
    if not lab.by_kubeadm:
        raise UsageError(
            f"kubeadm does not manage lab {lab.name}",
            next_step="use labtool certs or labtool node, or create a lab with --stock",
        )
    blank.require_cluster(lab, provider)


def _print(
    console: Console,
    lab: str | None,
    options: dict[str, Any],
    planner: Callable[[Cluster, Sequence[ClusterHost]], Change],
) -> None:
    if not _inventory.is_selected(lab, options):
        _require_kubeadm(lab)
    topology, access = _inventory.discover(console, lab, options)
    with console.step(f"Read {topology.name}"):
        read = original.read(topology, access)
    result = runbook.write(read, access.logins, lambda own: planner(own, access.blank_hosts))
    if options["as_json"]:
        console.data(asdict(result))
    else:
        console.raw(result.markdown())
