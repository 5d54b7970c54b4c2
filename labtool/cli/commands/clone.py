"""labtool clone: Create a lab that is a copy of your kubeadm cluster."""

from __future__ import annotations

import time
from dataclasses import replace
from typing import Any

import click
from rich.text import Text

from labtool.cli.commands import _copy, _original
from labtool.console import Console, escaped, summarize
lazy from labtool.rehearsal.copy import creation


@click.command(
    epilog="""\b
Examples:
  labtool clone -i hosts.ini                    copy your cluster, read over SSH
  labtool clone --from cluster.json             copy it from a file of status --save
  labtool clone -i hosts.ini --allow 10.0.5.20  let the copy reach your OIDC provider
  labtool clone -i hosts.ini --snapshot etcd.db also copy its custom resources"""
)
@click.argument("source", metavar="[LAB]", required=False)
@_original.options
@_copy.options
@click.option("--json", "as_json", is_flag=True, help="Print the nodes and differences as JSON.")
@click.pass_obj
def command(console: Console, /, source: str | None, *, as_json: bool, **options: Any) -> None:
    """Create a lab on this computer that is a copy of a kubeadm cluster.

    The cluster is only read. kubeadm builds the copy with new keys, and it gets the cluster's
    configuration, manual edits and policies. It cannot connect to anything outside itself.
    Prints every difference from the original. See docs/labs/clone.md.
    """
    started = time.monotonic()
    _copy.require_source(console, source, options)
    request = _copy.request(console, options)
    with _original.reading(console, source, options) as (original, logins):
        request = replace(request, blank_hosts=original.topology.spec.discovered.blank_hosts)
        topology, record = _copy.call(creation.create, original, logins, request, console)
    if as_json:
        console.data({
            "lab": topology.name,
            "original": original.topology.name,
            "nodes": record.originals,
            "differences": record.differences,
        })  # fmt: skip
    else:
        console.show_unwrapped(Text(f"The copy differs from {escaped(original.topology.name)}:"))
        for difference in record.differences:
            console.show_unwrapped(Text(f"  - {escaped(difference)}"))
    console.info(f"Lab {topology.name} is ready ({time.monotonic() - started:.1f} s).")
    if blank := [node.name for node in topology.masters if node.name not in record.originals]:
        console.info(f"The blank hosts {summarize(blank)} have not joined, as in the original.")
        console.info(f"next: labtool plan add-nodes {topology.name}")
        return
    console.info(
        f"next: labtool kubectl {topology.name} -- get nodes   or   labtool verify {topology.name}"
    )
