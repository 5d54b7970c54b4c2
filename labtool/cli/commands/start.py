"""labtool start: Start a stopped lab."""

from __future__ import annotations

import click

from labtool.cli.commands import _labs
from labtool.console import Console
from labtool.operations import lifecycle


@click.command(epilog="\b\nExamples:\n  labtool start\n  labtool start 3-master")
@click.argument("name", metavar="[LAB]", required=False)
@click.pass_obj
def command(console: Console, name: str | None) -> None:
    """Start a stopped lab and wait until the cluster is ready."""
    topology, provider = _labs.find(name)
    lifecycle.start(topology, provider, console)
