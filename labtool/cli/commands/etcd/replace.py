"""labtool etcd replace: Replace an etcd member."""

from __future__ import annotations

import time

import click

from labtool.cli.commands import _labs
from labtool.cli.commands.etcd import _confirm
from labtool.cli.commands.node import SYNC_SECONDS
from labtool.console import Console
from labtool.errors import UsageError
from labtool.operations.etcd import old_data
lazy from labtool.operations.etcd.replace import replace
lazy from labtool.operations.nodes.change import ChangeContext


@click.command(
    "replace",
    epilog="""\b
Examples:
  labtool etcd replace m2
  labtool etcd replace 3-master m2 --yes

\b
If the node is lost too, use: labtool node replace""",
)
@click.argument("args", metavar="[LAB] MEMBER", nargs=-1)
@_confirm.keep_option
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@click.option(
    "--timeout",
    default=SYNC_SECONDS,
    show_default=True,
    type=click.FloatRange(min=0, min_open=True),
    help="Wait this many seconds for the new member to catch up.",
)
@click.pass_obj
def command(console: Console, /, args: tuple[str, ...], *, yes: bool, timeout: float) -> None:
    """Replace an etcd member with a new one on the same node.

    Removes the member, moves its data aside, adds a learner, and promotes it once it has caught
    up. All other members must be healthy. If interrupted, rerun the command to resume.
    """
    usage = "labtool etcd replace LAB MEMBER"
    topology, provider, rest = _labs.split_lab(args, usage, only_one="MEMBER")
    if not rest:
        raise UsageError("expected exactly one MEMBER", next_step=usage)
    name = topology.node_name(rest[0])
    question = f"Replace etcd member {name} in lab {topology.name}? Its data will be moved aside."
    console.confirm(question, yes=yes)
    started = time.monotonic()
    replace(topology, ChangeContext(provider, console, timeout), name)
    console.info(
        f"Lab {topology.name}: replaced etcd member {name} ({time.monotonic() - started:.1f} s)."
    )
    _confirm.report_old_data(console, topology.name, f"{old_data.PREFIX}* on {name}")
    console.info(f"next: labtool etcd check {topology.name}")
