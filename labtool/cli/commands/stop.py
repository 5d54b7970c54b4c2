"""labtool stop: Stop a lab and keep its data."""

from __future__ import annotations

import click

from labtool.cli.commands import _labs
from labtool.console import Console
from labtool.operations import lifecycle
from labtool.training.scenarios import exam


@click.command(epilog="\b\nExamples:\n  labtool stop\n  labtool stop 3-master")
@click.argument("name", metavar="[LAB]", required=False)
@click.pass_obj
def command(console: Console, name: str | None) -> None:
    """Stop all nodes of a lab and keep their data, including /tmp."""
    topology, provider = _labs.find(name)
    exam.grade_before_interruption(topology.name, console, provider)
    lifecycle.stop(topology, provider, console)
