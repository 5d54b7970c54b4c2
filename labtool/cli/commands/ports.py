"""labtool ports: List the ports of a lab."""

from __future__ import annotations

import click
from rich.table import Column

from labtool.console import Console, table
from labtool.model.plan import sockets
from labtool.model.state import lab


@click.command(epilog="\b\nExamples:\n  labtool ports\n  labtool ports 3-master --json")
@click.argument("name", metavar="[LAB]", required=False)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.pass_obj
def command(console: Console, name: str | None, as_json: bool) -> None:  # noqa: FBT001
    """List each port with its node, component, bind address and TLS settings.

    `labtool verify PORTS` checks that these ports are open.
    """
    topology = lab.find(name)
    rows = [
        {
            "node": node.name,
            "component": component.name,
            "port": f"{port.number or 'any'}/{port.protocol}",
            "listens on": ", ".join(port.addresses) or str(port.bind),
            "TLS": "yes" if port.tls else "no",
            "client certificate": "required" if port.client_certificate else "-",
            "purpose": port.purpose,
        }
        for node in topology.nodes
        for component in (*topology.components(node), *sockets.for_node(topology, node))
        for port in component.ports
    ]
    if as_json:
        console.data(rows)
        return
    titles = [Column(name, no_wrap=name in {"node", "component", "port"}) for name in rows[0]]
    console.show(table(titles, (row.values() for row in rows)))
