"""labtool etcd restore: Restore a lab from a snapshot."""

from __future__ import annotations

from pathlib import Path

import click

from labtool.cli.commands import _labs
from labtool.cli.commands.etcd import _confirm
from labtool.console import Console
from labtool.errors import UsageError
from labtool.operations.etcd.backup import restore, restore_state


@click.command(
    "restore",
    epilog="""\b
Examples:
  labtool etcd restore before.db
  labtool etcd restore 3-master before.db --yes --keep
  labtool etcd restore 3-master               resume an interrupted restore""",
)
@click.argument("args", metavar="[LAB] [FILE]", nargs=-1)
@click.option("--keep", is_flag=True, help="Keep the old data on the nodes.")
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@click.pass_obj
def command(console: Console, /, args: tuple[str, ...], *, keep: bool, yes: bool) -> None:
    """Restore all etcd members of a lab from a snapshot.

    FILE is a snapshot, or a copy of a member's member/snap/db.

    Changes made after the snapshot are lost, and the API is unavailable during the restore. The
    old data is kept until the result is verified. If interrupted, rerun the command to resume.
    """
    topology, provider, rest = _labs.split_lab(args, "labtool etcd restore LAB FILE")
    if len(rest) > 1:
        raise UsageError(f"expected one FILE, got {len(rest)}: {' '.join(rest)}")
    file = Path(rest[0]) if rest else None
    if file and not restore_state.read(topology):
        _confirm.warn_if_database_copy(console, topology, file)
        _confirm.ask(console, topology.name, str(file), yes=yes)
    restored = restore.restore(topology, provider, console, file, keep=keep)
    _confirm.report(console, topology.name, restored)
