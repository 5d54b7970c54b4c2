"""labtool etcd judge: Check a client history for linearizability.

A history is the recorded reads and writes of etcd's clients, as `labtool etcd drill` writes it.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path

import click

from labtool.console import Console
from labtool.etcd.drill.checkers import history
from labtool.etcd.drill.checkers.consistency import Consistency, check_history
from labtool.etcd.drill.checkers.linearizability import Verdict

EXIT_CODES = {Verdict.YES: 0, Verdict.NO: 1, Verdict.UNKNOWN: 4}
_MAX_CONTRADICTIONS = 10


@click.command(
    "judge",
    epilog="""\b
Examples:
  labtool etcd judge history.jsonl
  labtool etcd judge history.jsonl --seconds 300 --json

\b
Exit code: 0 linearizable, 1 not linearizable, 4 the search timed out.""",
)
@click.argument("file", type=click.Path(path_type=Path))
@click.option("--seconds", default=60.0, show_default=True, help="Limit the search time.")
@click.option("--json", "as_json", is_flag=True, help="Print the verdict as JSON.")
@click.pass_obj
def command(console: Console, file: Path, seconds: float, as_json: bool) -> None:  # noqa: FBT001
    """Check a client history for linearizability.

    FILE contains one JSON operation per line. See docs/etcd/linearizability.md for the format.
    """
    operations = history.read(file)
    with console.step(f"Check {len(operations)} operations"):
        consistency = check_history(operations, seconds)
    sys.stdout.write(json.dumps(as_data(consistency), indent=1) if as_json else text(consistency))
    sys.stdout.write("\n")
    sys.exit(EXIT_CODES[consistency.verdict])


def as_data(consistency: Consistency) -> dict[str, object]:
    """Return the verdict for `--json`."""
    return {
        "verdict": consistency.verdict.value,
        "operations": consistency.operations,
        "keys": {
            key: {
                "verdict": explained.verdict.value,
                # The length of the longest valid order, and the operations that cannot follow it.
                "explained": len(explained.order),
                "stuck": [str(o) for o in explained.stuck],
            }
            for key, explained in consistency.keys.items()
        },
        "contradictions": [
            {"what": c.what, "operations": [str(o) for o in c.operations]}
            for c in consistency.contradictions
        ],
    }


def text(consistency: Consistency) -> str:
    """Format each violation with its operations, followed by the verdict."""
    lines = []
    for key, explained in consistency.keys.items():
        if explained.verdict is Verdict.NO:
            lines.append(f"{key}: no valid ordering after {len(explained.order)} operations:")
            lines += [f"  before: {o}" for o in explained.order[-2:]]
            lines += [f"  cannot be next: {o}" for o in explained.stuck]
        elif explained.verdict is Verdict.UNKNOWN:
            lines.append(f"{key}: the search timed out; increase --seconds")
    for contradiction in consistency.contradictions[:_MAX_CONTRADICTIONS]:
        lines.append(f"{contradiction.what}:")
        lines += [f"  {o}" for o in contradiction.operations]
    if len(consistency.contradictions) > _MAX_CONTRADICTIONS:
        lines.append(
            f"and {len(consistency.contradictions) - _MAX_CONTRADICTIONS} more (see --json)"
        )
    count = f"{consistency.operations} operations on {len(consistency.keys)} keys"
    return "\n".join([*lines, f"{consistency.verdict.value}: {count}"])
