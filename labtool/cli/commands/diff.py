"""labtool diff: Show how a lab differs from what labtool deployed."""

from __future__ import annotations

import re
from dataclasses import asdict

import click
from rich.text import Text

from labtool.cli.commands import _causes, _labs
from labtool.console import Console
from labtool.diagnosis.drift import scan
from labtool.diagnosis.render import terminal
from labtool.diagnosis.root_cause.model import Diagnosis
from labtool.model.plan.topology import Topology
from labtool.model.state import lab

# Control characters other than tab and newline, which could manipulate the user's terminal.
_CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
_STYLES = {"+": "green", "-": "red", "@": "dim"}


@click.command(epilog="\b\nExamples:\n  labtool diff\n  labtool diff 3-master --json")
@click.argument("name", metavar="[LAB]", required=False)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.pass_obj
def command(console: Console, name: str | None, *, as_json: bool) -> None:
    """Show how a lab differs from what labtool deployed.

    Compares files, certificates, units, kernel parameters, binaries, images, etcd members, Nodes
    and managed API objects. The contents of keys and Secrets are never shown.

    Exits with 1 if there is a difference that is not marked as kept, or if part of the lab could
    not be checked.
    """
    topology, provider = _labs.find(name)
    lab.require_keys(topology)
    with console.step(f"Compare {topology.name}", summary=False):
        drift = scan.scan(topology, provider, wait_for_quorum=False)
        diagnosis = _causes.diagnosis(topology, provider)
    # `labtool create` reverts every difference that is not marked as kept.
    repairable = any(not difference.kept for difference in drift.differences)
    if as_json:
        rows = [asdict(difference) for difference in drift.differences]
        result = {"lab": topology.name, "differences": rows, "unchecked": drift.unchecked}
        console.data({**result, **asdict(diagnosis)})
    else:
        _show(console, topology, drift, diagnosis, repairable=repairable)
    click.get_current_context().exit(1 if repairable or drift.unchecked else 0)


def _show(
    console: Console,
    topology: Topology,
    drift: scan.Scan,
    diagnosis: Diagnosis,
    *,
    repairable: bool,
) -> None:
    """Print the differences, the causes and advice. After a loss of quorum, causes come first."""
    has_quorum = not any(cause.quorum_loss for cause in diagnosis.causes)
    if not has_quorum:
        _causes.show(console, topology, diagnosis.causes)
    for difference in drift.differences:
        console.show(_text(difference))
    for reason in drift.unchecked:
        console.warn(reason)
    if has_quorum:
        _causes.show(console, topology, diagnosis.causes)
    # The notes repeat the differences, unless they are about what diff does not compare.
    notes = [n for n in diagnosis.notes if n.level == "warning" or not drift.differences]
    for line in terminal.note_lines(topology.name, notes):
        console.progress_line(line)
    # Without a quorum, `create` cannot rejoin a member.
    needs_rejoin = any(difference.kind == "etcd" for difference in drift.differences)
    if repairable and (has_quorum or not needs_rejoin):
        action = "repair the lab" if diagnosis.causes else "undo these changes"
        if any(cause.repair and cause.repair.script for cause in diagnosis.causes):
            action = "undo all these changes instead"
        console.info(f"To {action}, run the labtool create command that created the lab.")
    elif not drift.differences and not drift.unchecked:
        unchanged = f"Lab {topology.name} has no manual changes to what labtool deployed"
        console.info(
            f"{unchanged}, so the fault is elsewhere." if diagnosis.causes else f"{unchanged}."
        )


def _text(difference: scan.Difference) -> Text:
    notes = "; ".join(
        filter(None, [difference.detail, "kept by create" if difference.kept else ""])
    )
    title = (
        f"{difference.node or 'cluster'}: {difference.kind} {difference.name}: {difference.change}"
    )
    text = Text().append(_CONTROL.sub("?", f"{title} ({notes})" if notes else title), "bold")
    for line in _CONTROL.sub("?", difference.diff).splitlines():
        text.append(f"\n    {line}", _STYLES.get(line[:1]))
    return text
