"""labtool etcd recover: Recover from quorum loss."""

from __future__ import annotations

from pathlib import Path

import click

from labtool.cli.commands import _labs
from labtool.cli.commands.etcd._confirm import (
    confirm_restore,
    report_restore,
    warn_if_database_copy,
)
from labtool.console import Console


@click.command(
    "recover",
    epilog="""\b
Examples:
  labtool etcd recover
  labtool etcd recover 3-master --from last-night.db --yes""",
)
@click.argument("name", metavar="[LAB]", required=False)
@click.option(
    "--from",
    "file",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Recover from a snapshot instead of a surviving member.",
)
@click.option("--keep", is_flag=True, help="Keep the old data on the nodes.")
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@click.pass_obj
def command(
    console: Console, /, name: str | None, *, file: Path | None, keep: bool, yes: bool
) -> int:
    """Recover a lab's etcd from quorum loss.

    Stopped nodes are started first. If that restores quorum, no data is lost. Otherwise, all
    members are recreated from the most recent surviving data, or from FILE.
    """
    from labtool.operations.etcd.backup import recover  # noqa: PLC0415 - httpx is slow to import

    topology, provider = _labs.find(name)
    warn_if_database_copy(console, topology, file)
    request = recover.RecoveryOptions(
        file, keep, lambda source: confirm_restore(console, topology.name, source, yes=yes)
    )
    restored = recover.recover(topology, provider, console, request)
    if restored is None:
        console.info("The cluster has quorum; no data was replaced.")
    else:
        report_restore(console, topology.name, restored)
    return 0
