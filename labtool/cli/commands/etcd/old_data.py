"""labtool etcd old-data: List or delete the data that a restore has replaced."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict

import click

from labtool.cli.commands import _labs
from labtool.console import Console, summarize, table
from labtool.operations.etcd import old_data


@click.command(
    "old-data",
    epilog="\b\nExamples:\n  labtool etcd old-data\n  labtool etcd old-data 3-master --delete",
)
@click.argument("name", metavar="[LAB]", required=False)
@click.option("--delete", is_flag=True, help="Delete the old data on all nodes.")
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.pass_obj
def command(
    console: Console, /, name: str | None, *, delete: bool, yes: bool, as_json: bool
) -> None:
    """List or delete the data that a restore has replaced.

    restore, recover and replace keep it on a lab's nodes. To return to that data, see
    docs/etcd/recovery.md.
    """
    topology, provider = _labs.find(name)

    def confirm(directories: Sequence[old_data.OldData]) -> None:
        names = summarize([f"{old.node}:{old.path}" for old in directories])
        console.confirm(f"Permanently delete {names}?", yes=yes)

    if delete:
        directories = old_data.delete(topology, provider, confirm)
    else:
        directories = old_data.find(topology, provider)
    if as_json:
        console.data([asdict(old) for old in directories])
    elif not directories:
        console.info(f"Lab {topology.name} has no old etcd data{' to delete' if delete else ''}.")
    elif delete:
        size = sum(old.bytes for old in directories)
        console.info(f"Deleted {size / 1e6:.0f} MB of old etcd data in lab {topology.name}.")
    else:
        rows = ((old.node, old.path, f"{old.bytes / 1e6:.0f}") for old in directories)
        console.show(table(("node", "directory", "MB"), rows))
