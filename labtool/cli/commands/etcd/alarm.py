"""labtool etcd alarm: List or disarm alarms."""

from __future__ import annotations

from typing import Any

import click

from labtool.cli.commands.etcd._target import connection_options, target_and_args
from labtool.clients.etcd import alarms
from labtool.console import Console
from labtool.errors import UsageError
from labtool.operations.etcd import maintenance


@click.command(
    "alarm",
    epilog="\b\nExamples:\n  labtool etcd alarm\n  labtool etcd alarm 3-master disarm",
)
@click.argument("args", metavar="[LAB] [disarm]", nargs=-1)
@connection_options
@click.option("--corrupt", is_flag=True, help="Also disarm a CORRUPT alarm.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.pass_obj
def command(
    console: Console, /, args: tuple[str, ...], *, corrupt: bool, as_json: bool, **options: Any
) -> int:
    """List alarms, or disarm them and verify that writes succeed.

    Listing exits with code 1 if an alarm is active.
    """
    cluster, rest = target_and_args(args, options, "labtool etcd alarm LAB disarm")
    if rest not in {(), ("disarm",)}:
        raise UsageError(f"unexpected argument {' '.join(rest)!r}: expected a lab name or `disarm`")
    if rest:
        active = maintenance.disarm(cluster, console, corrupt=corrupt)
        console.info(f"Alarms disarmed: {len(active)}." if active else "No alarms to disarm.")
        return 0
    active = maintenance.alarms(cluster)
    if as_json:
        console.data([{"member": name, "alarm": a.kind} for name, a in active])
        return 1 if active else 0
    for name, alarm in active:
        fix = alarms.FIXES.get(alarm.kind, "").format(
            check=cluster.command("check"),
            defrag=cluster.command("defrag --compact"),
            disarm=cluster.command("alarm disarm"),
        )
        meaning = alarms.MEANINGS.get(alarm.kind, "")
        member = maintenance.raised_by(name, alarm)
        console.show(f"{member}: {alarm.kind}: {meaning}.\n  next: {fix}")
    if not active:
        console.show("no alarms")
    return 1 if active else 0
