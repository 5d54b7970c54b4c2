"""labtool verify: Check every component and port of a lab."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import click

from labtool import verify
from labtool.cli.commands import _labs
from labtool.clients.kube import blank, manual_upgrade
from labtool.console import Console, table
from labtool.errors import UsageError
from labtool.model.plan.topology import Topology
lazy from labtool.verify.running import runner


@click.command(
    epilog="""\b
Examples:
  labtool verify                              Run all checks
  labtool verify 3-master ETCD APISERVER      Check two areas
  labtool verify 3-master m2                  Check one node
  labtool verify 'V-APISERVER-READYZ[m2]'     Run one check on one node
  labtool verify --report out                 Write JUnit, JSON and HTML reports
  labtool verify --list ETCD                  List the etcd checks
  labtool verify --also my_checks             Also run your own testinfra tests
  labtool verify my_checks/test_disks.py      Run only one of your test files"""
)
@click.argument("args", metavar="[LAB] [CHECK...]", nargs=-1)
@click.option(
    "--report",
    "report_dir",
    metavar="DIR",
    type=click.Path(file_okay=False, path_type=Path),
    help="Write verify.xml (JUnit), verify.json and verify.html to DIR.",
)
@click.option(
    "--also",
    metavar="DIR",
    multiple=True,
    help="Also run the pytest-testinfra tests in DIR. Can be repeated.",
)
@click.option(
    "--all", "every", is_flag=True, help="Show every result and the full details of each failure."
)
@click.option("--json", "as_json", is_flag=True, help="Print the report as JSON.")
@click.option("--list", "only_list", is_flag=True, help="List the checks without running them.")
@click.pass_obj
def command(  # noqa: PLR0913 - one per option
    console: Console,
    args: tuple[str, ...],
    *,
    report_dir: Path | None,
    also: tuple[str, ...],
    every: bool,
    as_json: bool,
    only_list: bool,
) -> int:
    """Run functional checks on every component and port of a lab.

    CHECK is an area (ETCD), an ID prefix (APISERVER-AUDIT), an ID with an optional node
    (V-ETCD-HEALTH[m2]), a node (m2), or a path to your own tests. By default, all built-in
    checks run. Test objects are created in the labtool-verify namespace and deleted afterwards.

    Root causes are reported first. Exits with 1 if a check fails or, without CHECK, if the
    diagnosis finds a fault. Exits with 4 if a part of the lab was not observed.
    """
    topology, provider, selection = _labs.split_lab(args, "labtool verify LAB CHECK")
    if only_list:
        _list(topology, selection, also, console, as_json=as_json)
        return 0
    _labs.warn_if_removed(console, topology, provider)
    if unjoined := blank.unjoined_hosts(topology, provider):
        raise UsageError(
            f"cannot verify lab {topology.name} before its blank hosts have joined: "
            + ", ".join(unjoined),
            next_step=f"labtool status {topology.name}, or labtool plan add-nodes {topology.name}",
        )
    topology = blank.require_cluster(topology, provider)
    report = verify.run(topology, selection, console, report_dir, also, show_all=every)
    if as_json:
        console.data(report.as_dict())
    elif topology.configures_cluster and any(r.name == "APISERVER-VERSION" for r in report.failed):
        manual_upgrade.require_recorded(topology, provider)
    return report.health.exit_code


def _list(
    topology: Topology,
    selection: Sequence[str],
    also: Sequence[str],
    console: Console,
    *,
    as_json: bool,
) -> None:
    chosen = runner.resolve_selection(topology, selection, also)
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
    console.show(table(("check", "nodes", "description"), checks))
    console.info(f"{len(checks)} check types, {len(listed)} checks")


def _grouped(listed: Sequence[dict[str, str]]) -> list[tuple[str, str, str]]:
    """Return one row per check type: its ID, its nodes and its description."""
    labels: dict[str, list[str]] = {}
    claims = {}
    for row in listed:
        check_id = row["id"].partition("[")[0]
        labels.setdefault(check_id, []).append(row["node"])
        claims[check_id] = row["claim"]
    return [(i, " ".join(nodes), claims[i]) for i, nodes in labels.items()]
