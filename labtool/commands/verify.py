"""labtool verify: prove every component and port of a lab."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import click

from labtool import verify
from labtool.commands import _labs
from labtool.commands._lab_argument import choose, tell_of_removed
from labtool.console import Console, table
from labtool.plan.topology import Topology


@click.command(
    epilog="""\b
Examples:
  labtool verify                              everything, on the only lab
  labtool verify 3-master ETCD APISERVER      two areas
  labtool verify 3-master m2                  all that concerns one node
  labtool verify 'V-APISERVER-READYZ[m2]'     one row
  labtool verify --all                        every row as it ends, every failure in full
  labtool verify --report out                 JUnit XML, JSON and HTML besides
  labtool verify --list ETCD                  what is checked, in words
  labtool verify --also my_checks             your own pytest-testinfra files besides
  labtool verify my_checks/test_disks.py      one of them alone"""
)
@click.argument("words", metavar="[LAB] [CHECK...]", nargs=-1)
@click.option(
    "--report",
    "report_dir",
    metavar="DIR",
    type=click.Path(file_okay=False, path_type=Path),
    help="Write verify.xml (JUnit), verify.json and verify.html into DIR.",
)
@click.option(
    "--also",
    metavar="FOLDER",
    multiple=True,
    help="Run the pytest-testinfra files in FOLDER too, with `host` for each node; repeatable.",
)
@click.option("--all", "every", is_flag=True, help="Show every row, and each failure in full.")
@click.option("--json", "as_json", is_flag=True, help="The report as JSON on stdout.")
@click.option("--list", "only_list", is_flag=True, help="List the checks, and run none.")
@click.pass_obj
def command(  # noqa: PLR0913 - one for each option
    console: Console,
    words: tuple[str, ...],
    *,
    report_dir: Path | None,
    also: tuple[str, ...],
    every: bool,
    as_json: bool,
    only_list: bool,
) -> int:
    """Prove a lab by acting on every component and port.

    CHECK is an area (ETCD), the first words of an id (APISERVER-AUDIT), an id with or
    without its node (V-ETCD-HEALTH[m2]), a node (m2) or a file of your own tests;
    everything of labtool's if left out. What
    verify makes in the cluster lies in the namespace labtool-verify and is removed.
    First comes what is wrong: the fewest causes that explain all failures.
    Ends with exit code 1 when a check failed.
    """
    topology, selection = choose(words, "labtool verify LAB CHECK")
    if only_list:
        _list(topology, selection, also, console, as_json=as_json)
        return 0
    tell_of_removed(console, topology, _labs.of(topology))
    report = verify.run(topology, selection, console, report_dir, also, every=every)
    if as_json:
        console.data(report.as_dict())
    return 0 if report.passed else 1


def _list(
    topology: Topology,
    selection: Sequence[str],
    also: Sequence[str],
    console: Console,
    *,
    as_json: bool,
) -> None:
    from labtool.verify.running import runner  # noqa: PLC0415 - the suite is only read when used

    chosen = runner.choose(topology, selection, also)
    listed = [
        {
            "id": row.id,
            "claim": row.check.claim,
            "component": row.check.component,
            "node": row.label,
        }
        for row in chosen.rows
    ]
    for tests in chosen.tests:
        listed += tests.listed(topology, chosen.nodes)
    if as_json:
        console.data(listed)
        return
    checks = _grouped(listed)
    console.show(table(("check", "on", "claim"), checks))
    console.say(f"{len(checks)} checks, {len(listed)} rows")


def _grouped(listed: Sequence[dict[str, str]]) -> list[tuple[str, str, str]]:
    """One line for each check: its id, where it is done, its claim."""
    labels: dict[str, list[str]] = {}
    claims = {}
    for row in listed:
        check_id = row["id"].partition("[")[0]
        labels.setdefault(check_id, []).append(row["node"])
        claims[check_id] = row["claim"]
    return [(i, " ".join(found), claims[i]) for i, found in labels.items()]
