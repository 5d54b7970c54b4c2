"""The confirmation prompt and final report shared by the commands that replace etcd's data."""

from __future__ import annotations

from pathlib import Path

import click

from labtool.console import Console
from labtool.model.plan.topology import Topology
from labtool.operations.etcd import executables
from labtool.operations.etcd.backup import database_copy
from labtool.operations.etcd.backup.restore import RestoreResult

# The old data is always kept, so the option has no effect.
keep_option = click.option("--keep", is_flag=True, hidden=True, expose_value=False)


def warn_if_database_copy(console: Console, topology: Topology, file: Path | None) -> None:
    """Check a copied database, and explain its limits before the user confirms."""
    if file and database_copy.is_copy(file):
        console.warn(database_copy.examine(executables.find(topology), file))


def ask(console: Console, lab: str, source: str, *, yes: bool) -> None:
    """Ask for confirmation before etcd's data is replaced."""
    change = f"the etcd data of lab {lab} with {source}"
    console.confirm(f"Replace {change}? The old data stays on the nodes.", yes=yes)
    if yes:
        console.info(f"Replacing {change}.")


def report_old_data(console: Console, lab: str, location: str) -> None:
    """Print where the replaced data is, and how to remove it."""
    command = f"labtool etcd old-data {lab} --delete"
    console.info(f"The old data is in {location}. To delete it: {command}")


def report(console: Console, lab: str, restored: RestoreResult) -> None:
    """Print the result of a restore."""
    # `plan` is the record of the restore, with the snapshot's source and contents.
    plan = restored.plan
    console.info(
        f"Restored lab {lab} from {plan.source}: {plan.keys} keys, revision {plan.revision}. "
        f"The API was unavailable for {restored.downtime:.0f} s of this run."
    )
    report_old_data(console, lab, f"{restored.old_data} on each member")
    console.info(f"next: labtool verify {lab}")
