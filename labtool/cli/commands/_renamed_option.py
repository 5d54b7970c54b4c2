"""A click option that still accepts its former name, without showing it to the user."""

from __future__ import annotations

import copy

import click


class RenamedOption(click.Option):
    """An option whose first name is current, and whose other names are hidden aliases."""

    def get_help_record(self, ctx: click.Context) -> tuple[str, str] | None:
        """Return the `--help` entry, with only the current name."""
        return click.Option.get_help_record(self._without_aliases(), ctx)

    def get_error_hint(self, ctx: click.Context | None) -> str:
        """Return the current name, for error messages."""
        return click.Option.get_error_hint(self._without_aliases(), ctx)

    def _without_aliases(self) -> click.Option:
        visible = copy.copy(self)
        visible.opts = self.opts[:1]
        return visible
