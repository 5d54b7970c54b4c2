"""labtool save: Save the current state of a lab."""

from __future__ import annotations

import click

from labtool.cli.commands import _labs
from labtool.console import Console
from labtool.errors import UsageError
lazy from labtool.operations.saves import create


@click.command(
    epilog="""\b
Examples:
  labtool save healthy
  labtool save 3-master before-drill
  labtool save 3-master healthy --replace"""
)
@click.argument("args", nargs=-1, metavar="[LAB] NAME")
@click.option("--replace", is_flag=True, help="Overwrite a save with the same name.")
@click.pass_obj
def command(console: Console, args: tuple[str, ...], *, replace: bool) -> None:
    """Save the etcd data, files, volumes and keys of a running or stopped lab.

    All nodes are paused together for a second or two. Restore the save with `labtool load`. See
    docs/labs/saves.md for what a save contains.
    """
    if not args:
        raise UsageError("missing save name", next_step="labtool save NAME")
    topology, _, names = _labs.split_lab(args, "labtool save LAB NAME", only_one="save name")
    if not names:
        raise UsageError("missing save name", next_step=f"labtool save {topology.name} NAME")
    save = create.save_lab(topology, console, names[0], replace=replace)
    console.info(
        f"Saved lab {save.lab} as {save.name}: {save.size / 1e6:.0f} MB; nodes were paused for "
        f"{save.frozen_seconds:.1f} s."
    )
    console.info(f"next: labtool load {save.lab} {save.name}   or   labtool saves list")
