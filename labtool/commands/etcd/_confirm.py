"""What is asked before etcd's data are replaced, and said afterwards."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labtool.console import Console

if TYPE_CHECKING:
    from labtool.etcd.backup.restore import Restored


def ask(console: Console, lab: str, source: str, *, yes: bool) -> None:
    """Continue only where that is wanted.

    Raises:
        UsageError: there is nobody to ask.
    """
    console.confirm(f"Replace the etcd data of lab {lab} with {source}?", yes=yes)


def say_what_was_done(console: Console, lab: str, done: Restored) -> None:
    """The end of a restore."""
    plan = done.plan
    console.say(
        f"Restored lab {lab} from {plan.source}: {plan.keys} keys, revision {plan.revision}. "
        f"The API was unavailable for {done.away:.0f} s."
    )
    if done.old_data:
        console.say(f"The old data is in {done.old_data} on each member.")
    console.say(f"next: labtool verify {lab}")
