"""The options with which a read-only command selects the user's own cluster instead of a lab."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

import click

from labtool.cli.commands import _labs
from labtool.cli.commands._group_option import group_option
from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan.topology import Topology
from labtool.provision.providers import NodeAccess
lazy from labtool.clients.etcd.target import Target
lazy from labtool.diagnosis.discovery import cluster
lazy from labtool.etcd.health import inventory_target


def options[Command: Callable[..., Any]](command: Command) -> Command:
    """Add --inventory, --group and --accept-new."""
    inventory = click.option(
        "-i",
        "--inventory",
        type=click.Path(exists=True, path_type=Path),
        metavar="FILE",
        help="Read your own cluster over SSH, through the hosts of this Ansible inventory.",
    )
    accept_new = click.option(
        "--accept-new", is_flag=True, help="Accept unknown SSH host keys for this run."
    )
    return inventory(group_option(accept_new(command)))


def is_selected(name: str | None, values: dict[str, Any]) -> bool:
    """Return whether the options select an inventory, and reject those that conflict."""
    for key, option in (("accept_new", "--accept-new"), ("groups", "--group")):
        if values[key] and not values["inventory"]:
            raise UsageError(f"{option} requires --inventory")
    if name and values["inventory"]:
        raise UsageError("--inventory cannot be combined with a lab name")
    return bool(values["inventory"])


def find(console: Console, name: str | None, values: dict[str, Any]) -> tuple[Topology, NodeAccess]:
    """Return the selected lab or cluster. Connections stay open until the command ends."""
    return discover(console, name, values) if is_selected(name, values) else _labs.find(name)


def discover(
    console: Console, name: str | None, values: dict[str, Any]
) -> tuple[Topology, cluster.InventoryNodes]:
    """Like `find`, but read even a lab from its nodes, as if labtool had not created it."""
    connection: AbstractContextManager[tuple[Topology, cluster.InventoryNodes]]
    if is_selected(name, values):
        connection = cluster.connect(
            values["inventory"], values["groups"], console.warn, accept_new=values["accept_new"]
        )
    else:
        connection = cluster.connect_to_lab(*_labs.find(name), console.warn)
    with console.step("Discover the cluster", summary=False):
        return click.get_current_context().with_resource(connection)


def find_etcd(console: Console, values: dict[str, Any]) -> Target:
    """Return the inventory's etcd cluster. Connections stay open until the command ends."""
    connection = inventory_target.connect(
        values["inventory"],
        values["groups"],
        console.warn,
        accept_new=values["accept_new"],
        workers=False,
    )
    with console.step("Find etcd", summary=False):
        return click.get_current_context().with_resource(connection)
