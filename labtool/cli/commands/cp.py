"""labtool cp: Copy files to, from or between nodes."""

from __future__ import annotations

import click

from labtool.cli.commands import _labs
from labtool.console import Console
from labtool.errors import UsageError
from labtool.operations import lookup
from labtool.provision.providers import copy, require_running

_MIN_PATHS = 2  # a source and a destination


@click.command(
    epilog="""\b
Examples:
  labtool cp pod.yaml m1:                       to root's home directory
  labtool cp 3-master m1:/etc/kubernetes/manifests .
  labtool cp m1:/root/a.yaml m1:/root/b.yaml m2:/tmp/"""
)
@click.argument("args", nargs=-1, metavar="[LAB] SOURCE... DESTINATION")
@click.option("-r", "--recursive", is_flag=True, hidden=True, expose_value=False)
@click.pass_obj
def command(console: Console, args: tuple[str, ...]) -> None:
    """Copy files and directories, like scp -r.

    Write a path on a node as NODE:PATH, and a local path that contains a colon as ./PATH.
    """
    has_lab = len(args) > _MIN_PATHS and args[0] in lookup.labs()
    paths = args[1:] if has_lab else args
    topology, provider = _labs.find(args[0] if has_lab else None)
    locations = [copy.Location.parse(topology, path) for path in paths]
    nodes = sorted({location.node.name for location in locations if location.node})
    if len(locations) < _MIN_PATHS or not nodes:
        raise UsageError(
            "expected a source and a destination, at least one of them as NODE:PATH",
            next_step=f"labtool cp {topology.name} FILE {topology.masters[0].name}:/root/",
        )
    require_running(topology, provider, nodes)
    with console.step(f"Copy to {paths[-1]}"):
        copy.copy(provider, topology, locations[:-1], locations[-1])
