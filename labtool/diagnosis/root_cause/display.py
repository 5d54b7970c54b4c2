"""Formats a diagnosis for the terminal. Every command prints causes and notes this way."""

from __future__ import annotations

from collections.abc import Sequence

from rich.text import Text

from labtool.diagnosis.root_cause.model import Cause, Note

# The longest headline that leaves room for the next step on the same line.
_HEADLINE_WIDTH = 62
_MAX_NOTES = 6


def headline(lab: str, cause: Cause) -> list[str]:
    """Format a cause and its next step, on one line if they fit."""
    first = f"✗ {lab}: {cause.what}"
    if not cause.next_step:
        return [first]
    if len(first) <= _HEADLINE_WIDTH:
        return [f"{first:<{_HEADLINE_WIDTH}} next: {cause.next_step}"]
    return [first, f"  next: {cause.next_step}"]


def cause_lines(lab: str, cause: Cause) -> list[Text]:
    """Format a cause with its evidence."""
    first, *rest = headline(lab, cause)
    evidence = [*cause.evidence, *([f"to see it: {cause.command}"] if cause.command else [])]
    headlines = [f"✗ {lab}: {cause.quorum_loss}", first] if cause.quorum_loss else [first]
    return [
        *(Text(line, style="bold red") for line in headlines),
        *map(Text, rest),
        *(Text(f"     {line}", style="dim") for line in evidence),
    ]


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
