"""labtool etcd restore: Restore a lab from a snapshot."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import click

from labtool.cli.commands import _labs
from labtool.cli.commands.etcd import _confirm
from labtool.console import Console
from labtool.operations.etcd.backup import restore, restore_state


@click.command(
    "restore",
    epilog="""\b
Examples:
  labtool etcd restore before.db
  labtool etcd restore 3-master before.db --yes
  labtool etcd restore 3-master               resume an interrupted restore""",
)
@click.argument("args", metavar="[LAB] [FILE]", nargs=-1)
@_confirm.keep_option
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@click.pass_obj
def command(console: Console, /, args: tuple[str, ...], *, yes: bool) -> None:
    """Restore all etcd members of a lab from a snapshot.

    FILE is a snapshot, or a copy of a member's member/snap/db.

    The cluster returns to the time of the snapshot, and its API is unavailable meanwhile. The old
    data stays on the nodes (see `labtool etcd old-data`). If interrupted, rerun the command.
    """
    topology, provider, rest = _labs.split_lab(
        args, "labtool etcd restore LAB FILE", only_one="FILE"
    )
    file = Path(rest[0]) if rest else None
    if file and not restore_state.read(topology):
        _confirm.warn_if_database_copy(console, topology, file)
    confirm = partial(_confirm.ask, console, topology.name, yes=yes)
    restored = restore.restore(topology, provider, console, file, keep=True, confirm=confirm)
    _confirm.report(console, topology.name, restored)
