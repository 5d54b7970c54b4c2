"""Formats a diagnosis for the terminal. Every command prints causes and notes this way."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from rich.text import Text

from labtool.console import counted, escaped, summarize
from labtool.diagnosis.render.shell.words import UNDO
from labtool.diagnosis.root_cause.model import Cause, Note, Repair, Setting

# The longest headline that leaves room for the next step on the same line.
_HEADLINE_WIDTH = 62
_MAX_NOTES, _MAX_SETTINGS = 6, 3


def headline(lab: str, cause: Cause) -> list[str]:
    """Format a cause and its next step, on one line if they fit."""
    first = f"✗ {lab}: {cause.what}"
    if not cause.next_step:
        return [first]
    if len(first) <= _HEADLINE_WIDTH:
        return [f"{first:<{_HEADLINE_WIDTH}} next: {cause.next_step}"]
    return [first, f"  next: {cause.next_step}"]


def cause_lines(lab: str, cause: Cause) -> list[Text]:
    """Format a cause with its evidence and its repair. Print the lines without wrapping them."""
    repair = cause.repair or Repair()
    if repair.script:  # it replaces the commands that only show the cause
        cause = replace(cause, next_step="", command="")
    first, *rest = headline(lab, cause)
    evidence = [*cause.evidence, *([f"to see it: {cause.command}"] if cause.command else [])]
    headlines = [f"✗ {lab}: {cause.quorum_loss}", first] if cause.quorum_loss else [first]
    return [
        *(Text(line, style="bold red") for line in headlines),
        *map(Text, rest),
        *(Text(f"     {line}", style="dim") for line in evidence),
        *_repair_lines(repair),
    ]


def _repair_lines(repair: Repair) -> Iterator[Text]:
    settings = _across_nodes(repair.settings)
    for setting in settings[:_MAX_SETTINGS]:
        yield Text(f"  {escaped(setting.place)}")
        yield from _value_lines("is:", setting.actual, "red")
        yield from _value_lines("expected:", setting.expected, "green")
    if omitted := len(settings[_MAX_SETTINGS:]):
        yield Text(f"  and {counted(omitted, 'more line')}, which --json prints")
    if not repair.script:
        yield from (Text(f"  no repair command: {note}") for note in repair.notes)
        return
    yield from (Text(f"  {note}", style="yellow") for note in repair.notes)
    yield Text("  To repair it, review these commands, and paste them on this computer:")
    # A here-document cannot be indented.
    yield from (Text(line, style="cyan") for line in ["", *repair.script.split("\n"), ""])
    yield Text(f"  To confirm the repair: {repair.confirm}")
    if any(UNDO in line for step in repair.steps for line in step.commands):
        yield Text("  To undo it, run the command that each node prints, as root on that node.")


def _across_nodes(settings: Sequence[Setting]) -> list[Setting]:
    """Merge the settings that differ only in their node."""
    nodes: dict[Setting, list[str]] = {}
    for setting in settings:
        nodes.setdefault(replace(setting, node=""), []).append(setting.node)
    return [replace(setting, node=summarize(names)) for setting, names in nodes.items()]


def _value_lines(label: str, value: str, style: str) -> Iterator[Text]:
    for number, line in enumerate((value or "(not set)").split("\n")):
        yield Text(f"     {'' if number else label:<10}{line}", style=style)


def scope(lab: str) -> str:
    """Say what a diagnosis without causes has not tested."""
    return f"Checked nodes and components only. To test new pods and traffic: labtool verify {lab}"


def note_lines(lab: str, notes: Sequence[Note]) -> list[Text]:
    """Format the first notes, warnings first."""
    lines = [
        Text(f"{note.level}: {note.what}", style="yellow" if note.level == "warning" else "dim")
        for note in notes[:_MAX_NOTES]
    ]
    if omitted := len(notes[_MAX_NOTES:]):
        lines.append(Text(f"note: {omitted} more: labtool status {lab} --json", style="dim"))
    return lines
