"""labtool ui: Open a lab in the browser."""

from __future__ import annotations

from pathlib import Path

import click

from labtool.cli.commands import _labs
from labtool.cli.commands.scenario import language_option
from labtool.console import Console
from labtool.provision.artifacts.releases import xterm
from labtool.training.courses import catalog, lab_config
from labtool.training.scenarios import phrases
from labtool.training.ui import server
from labtool.training.ui.session import UiSession


@click.command(
    epilog="""\b
Examples:
  labtool ui
  labtool ui --course my-course                   List its scenarios in the Practice view
  labtool ui 3-master --port 8080 --no-browser    For use through an SSH tunnel"""
)
@click.argument("lab", required=False)
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    default=0,
    help="Listen on this port of 127.0.0.1.  [default: any free port]",
)
@click.option(
    "--course",
    type=click.Path(exists=True, path_type=Path),
    metavar="DIR",
    help="List the scenarios of this course in Killercoda's format.  "
    "[default: the course that the lab was created for]",
)
@click.option("--no-browser", is_flag=True, help="Only print the URL.")
@language_option
@click.pass_obj
def command(  # noqa: PLR0913
    console: Console,
    lab: str | None,
    port: int,
    course: Path | None,
    lang: str | None,
    *,
    no_browser: bool,
) -> None:
    """Serve the web UI: a live diagram, a dashboard, traces, practice tasks and reports.

    The printed URL gives root access to the nodes. Keep it private.
    """
    topology, provider = _labs.find(lab)
    directory = catalog.load(course).directory if course else lab_config.created_for(topology.name)
    session = UiSession(
        topology, provider, phrases.language(lang), xterm.ensure(console), directory
    )
    server.serve(session, port, console, browser=not no_browser)
