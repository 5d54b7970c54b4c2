"""The only place that prints.

Progress and messages go to stderr, results to stdout, so that `labtool ... --json`
can be piped. On a terminal a step is a spinner with the elapsed time; elsewhere it
is a line when it starts (if it takes long) and one when it ends.
"""

from __future__ import annotations

import json
import os
import shlex
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from rich.console import Console as RichConsole
from rich.console import RenderableType
from rich.live import Live
from rich.status import Status
from rich.table import Column, Table
from rich.text import Text

from labtool.errors import UsageError

_PIPE_WIDTH = 250


def table(titles: Iterable[str | Column], rows: Iterable[Iterable[str | Text]]) -> Table:
    """Rows in columns, without lines between them; none of their text is read as markup."""
    columns = [Column(title) if isinstance(title, str) else title for title in titles]
    headed = any(column.header for column in columns)
    found = Table(*columns, box=None, pad_edge=False, show_header=headed)
    for row in rows:
        found.add_row(*(cell if isinstance(cell, Text) else Text(cell) for cell in row))
    return found


def counted(number: int, noun: str) -> str:
    """A number with its noun, such as `1 node` or `3 nodes`."""
    return f"{number} {noun}{'' if number == 1 else 's'}"


class Step:
    """A step at work; `update` says how far it is."""

    def __init__(self, console: Console, title: str, status: Status | None) -> None:
        self._console = console
        self._status = status
        self.title = title
        self.detail = ""
        self.failed = False
        self.started = time.monotonic()
        self._said, self._said_at = "", self.started

    @property
    def elapsed(self) -> float:
        """Seconds since the step began."""
        return time.monotonic() - self.started

    def fail(self, detail: str) -> None:
        """Show it as failed, though the operation that it is a part of continues."""
        self.failed = True
        self.update(detail)

    def update(self, detail: str) -> None:
        """Show how far it is; without a terminal a line at times, less often if nothing changes."""
        self.detail = detail
        if self._status is not None:
            self._status.update(Text(f"{self.title}: {detail}"))
        elif detail and time.monotonic() - self._said_at > (60 if detail == self._said else 10):
            self._said, self._said_at = detail, time.monotonic()
            self._console.say(f"   {self.title}: {detail} ({self.elapsed:.0f} s)")


class Console:
    """Messages on stderr, results on stdout.

    Args:
        quiet: only results and errors.
        typed: the words of this command, as its user typed them after `labtool`.
    """

    def __init__(self, *, quiet: bool = False, typed: Sequence[str] = ()) -> None:
        self.quiet = quiet
        self._typed = typed
        # An address or a name in brackets is no markup, and `:1:` no picture.
        plain: Any = {"highlight": False, "markup": False, "emoji": False}
        self._err = RichConsole(stderr=True, soft_wrap=True, **plain)
        # A pipe has no width: a table must not be folded to that of a terminal.
        width = None if sys.stdout.isatty() or "COLUMNS" in os.environ else _PIPE_WIDTH
        self._out = RichConsole(soft_wrap=not sys.stdout.isatty(), width=width, **plain)

    @property
    def interactive(self) -> bool:
        """Whether a person can answer a question here."""
        return sys.stdin.isatty() and self._err.is_terminal

    def say(self, text: str) -> None:
        """A line of progress."""
        if not self.quiet:
            self._err.print(Text(text))

    def warn(self, text: str) -> None:
        """A line that should not be missed."""
        self._err.print(Text(f"warning: {text}", style="yellow"))

    def error(self, text: str) -> None:
        """The reason why the command ends."""
        self._err.print(
            Text("error: ", style="bold red").append(Text(text, style="not bold default"))
        )

    def show(self, renderable: RenderableType) -> None:
        """A result for a person: a table or text."""
        self._out.print(renderable)

    def progress_line(self, renderable: RenderableType) -> None:
        """A styled line of progress on stderr."""
        if not self.quiet:
            self._err.print(renderable)

    def data(self, value: Any) -> None:
        """A result for a program: JSON."""
        sys.stdout.write(json.dumps(value, indent=2, default=str, allow_nan=False) + "\n")

    def line(self, value: Any) -> None:
        """One of a row of results for a program: JSON in one line, at once."""
        sys.stdout.write(json.dumps(value, default=str, allow_nan=False) + "\n")
        sys.stdout.flush()

    def again(self, *more: str) -> str:
        """This command as it was typed, with more words behind it."""
        return shlex.join(["labtool", *self._typed, *more])

    def confirm(self, question: str, *, yes: bool = False) -> None:
        """Continue only where that is wanted.

        Args:
            question: what will be done.
            yes: it was said already.

        Raises:
            UsageError: there is nobody to ask; has the same command with --yes.
        """
        if yes:
            return
        if not self.interactive:
            raise UsageError(
                f"{question} Cannot prompt without a terminal",
                next_step=self.again("--yes"),
            )
        import click  # noqa: PLC0415 - a question is rare, and checks load this module too

        click.confirm(question, abort=True, err=True)

    @contextmanager
    def screen(self, *, plain: bool = False) -> Iterator[Callable[[RenderableType], None]]:
        """A function that shows results, each in the place of the one before.

        On a terminal this is a screen of its own, and what was there before comes back at the
        end; elsewhere, or where `plain`, one follows the other.
        """
        if plain or not self._out.is_terminal:
            yield self._plain
            return
        with Live(console=self._out, screen=True, auto_refresh=False) as live:
            yield lambda renderable: live.update(renderable, refresh=True)

    def _plain(self, renderable: RenderableType) -> None:
        self._out.print(renderable)
        self._out.print()
        sys.stdout.flush()

    def raw(self, text: str) -> None:
        """A result as it is."""
        sys.stdout.write(text)

    @contextmanager
    def step(self, title: str, *, leaves: bool = True) -> Iterator[Step]:
        """Show a step while it runs; it counts as failed unless the block ends well.

        Args:
            title: what is done.
            leaves: whether a line stays that says how it went.
        """
        spinner = self._err.is_terminal and not self.quiet
        status = Status(Text(title), console=self._err) if spinner else None
        step = Step(self, title, status)
        if status:
            status.start()
        done = False
        try:
            yield step
            done = True
        finally:
            if status:
                status.stop()
            if leaves:
                self.progress_line(_ended(step, well=done))


def _ended(step: Step, *, well: bool) -> Text:
    """The line that stays of a step."""
    mark, style = ("✓", "green") if well and not step.failed else ("✗", "red")
    line = Text(f" {mark} ", style=style).append(Text(step.title, style="default"))
    if step.detail and well:
        line.append(Text(f": {step.detail}", style="dim"))
    return line.append(Text(f"  {step.elapsed:.1f} s", style="dim"))
