"""labtool collection: Build the labtool.node Ansible collection."""

from __future__ import annotations

from pathlib import Path

import click

from labtool.ansible import collection
from labtool.console import Console


@click.command(epilog="\b\nExamples:\n  labtool collection\n  labtool collection --output dist")
@click.option(
    "-o",
    "--output",
    type=click.Path(file_okay=False, writable=True, path_type=Path),
    default=".",
    help="Directory for the archive (default: the current directory).",
)
@click.pass_obj
def command(console: Console, output: Path) -> None:
    """Build the labtool.node Ansible collection.

    Runs ansible-galaxy collection build on labtool's plugins, roles, templates and playbooks, and
    prints the path of the archive.
    """
    with console.step("Build the collection"):
        archive = collection.build(output.absolute())
    console.raw(f"{archive}\n")
    console.say(f"next: ansible-galaxy collection install {archive}")
