"""labtool upgrade-check: Find what a kubeadm upgrade would break or discard."""

from __future__ import annotations

from typing import Any

import click

from labtool.cli.commands import _original
from labtool.console import Console
lazy from labtool.rehearsal import check


@click.command(
    "upgrade-check",
    epilog="""\b
Examples:
  labtool upgrade-check -i hosts.ini --to 1.37
  labtool upgrade-check --from cluster.json --to 1.37 --json""",
)
@click.argument("name", metavar="[LAB]", required=False)
@click.option(
    "--to",
    "version",
    metavar="VERSION",
    required=True,
    help="The Kubernetes version to upgrade to, such as 1.37.",
)
@click.option("--json", "as_json", is_flag=True, help="Print the result as JSON.")
@_original.options
@click.pass_obj
def command(
    console: Console, /, name: str | None, *, version: str, as_json: bool, **cluster: Any
) -> int:
    """Find what a kubeadm upgrade would break or discard. The cluster is only read.

    Exits with 0 if there is no blocker, with 1 if there is one, and with 4 if there is none but a
    part of the cluster was not observed. See docs/labs/upgrade-check.md.
    """
    check.resolve(version)  # before the cluster is read
    with _original.reading(console, name, cluster) as (original, _):
        target = check.steps(check.current_version(original), version, console)[-1]
        result = check.run(original, target, console)
    if as_json:
        console.data(result.as_dict())
    else:
        console.raw("".join(f"{line}\n" for line in check.lines(result)))
        if any(check.STORED in finding.advice for finding in result.findings):
            console.info("To edit that ConfigMap: kubectl -n kube-system edit cm kubeadm-config")
    return result.verdict.exit_code
