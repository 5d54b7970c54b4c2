"""labtool diagram: Show which components are connected to which."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

import click

from labtool.cli.commands import _causes, _inventory
from labtool.console import Console
from labtool.diagnosis.diagram.diagram_svg import as_svg
from labtool.diagnosis.diagram.diagram_text import as_mermaid, as_text
from labtool.diagnosis.diagram.monitor import observe
from labtool.diagnosis.root_cause.model import ETCD


@click.command(
    epilog="""\b
Examples:
  labtool diagram
  labtool diagram --inventory hosts.ini
  labtool diagram 3-master --format svg > lab.svg"""
)
@click.argument("lab", required=False)
@click.option(
    "--format",
    "output",
    type=click.Choice(["text", "mermaid", "svg"]),
    default="text",
    show_default=True,
    help="Set the output format.",
)
@click.option("--json", "as_json", is_flag=True, help="Print JSON instead.")
@_inventory.options
@click.pass_obj
def command(
    console: Console, /, lab: str | None, output: str, *, as_json: bool, **cluster: Any
) -> None:
    """Draw the connections between components from the open sockets on each node.

    Shows ports, client identities, watched resources and current leaders, and highlights
    expected connections that are missing. Works while the API server is down.
    """
    topology, provider = _inventory.find(console, lab, cluster)
    with console.step("Read sockets", summary=False):
        snapshot = observe(topology, provider)
    if as_json:
        console.data(asdict(snapshot))
    elif output == "text":
        if len(topology.etcd_members) > 1 and not snapshot.leaders.get(ETCD):
            causes = _causes.diagnosis(topology, provider).causes
            _causes.show(console, topology, [cause for cause in causes if cause.quorum_loss])
        console.show(as_text(snapshot))
    else:
        console.raw(as_svg(snapshot) if output == "svg" else as_mermaid(snapshot))
