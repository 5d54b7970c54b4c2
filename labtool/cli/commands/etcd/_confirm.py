"""The confirmation prompt and final report shared by `etcd restore` and `etcd recover`."""

from __future__ import annotations

from pathlib import Path

from labtool.console import Console
from labtool.model.plan.topology import Topology
from labtool.operations.etcd import executables
from labtool.operations.etcd.backup import database_copy
from labtool.operations.etcd.backup.restore import RestoreResult


def warn_if_database_copy(console: Console, topology: Topology, file: Path | None) -> None:
    """Check a copied database, and explain its limits before the user confirms."""
    if file and database_copy.is_copy(file):
        console.warn(database_copy.examine(executables.find(topology), file))


def ask(console: Console, lab: str, source: str, *, yes: bool) -> None:
    """Ask for confirmation before etcd's data is replaced."""
    console.confirm(f"Replace the etcd data of lab {lab} with {source}?", yes=yes)


def report(console: Console, lab: str, restored: RestoreResult) -> None:
    """Print the result of a restore."""
    # `plan` is the record of the restore, with the snapshot's source and contents.
    plan = restored.plan
    console.info(
        f"Restored lab {lab} from {plan.source}: {plan.keys} keys, revision {plan.revision}. "
        f"The API was unavailable for {restored.downtime:.0f} s of this run."
    )
    if restored.old_data:
        console.info(f"The old data is in {restored.old_data} on each member.")
    console.info(f"next: labtool verify {lab}")
