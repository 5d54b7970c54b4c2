"""labtool restart: Stop and start a lab."""

from __future__ import annotations

import click

from labtool.cli.commands import _labs
from labtool.console import Console
from labtool.model.state import operations
from labtool.operations import lifecycle
from labtool.training.scenarios import exam


@click.command(epilog="\b\nExamples:\n  labtool restart\n  labtool restart 3-master")
@click.argument("name", metavar="[LAB]", required=False)
@click.pass_obj
def command(console: Console, name: str | None) -> None:
    """Restart all nodes and wait until the cluster is ready."""
    topology, provider = _labs.find(name)
    operations.require_finished(topology.name, lifecycle.ALLOWED_DURING_START)
    exam.grade_before_interruption(topology.name, console, provider)
    lifecycle.stop(topology, provider, console)
    lifecycle.start(topology, provider, console)
