"""Rejects empty arguments, which usually come from an unset variable in a script.

Treating one as "not given" could make a command act on the wrong lab.
"""

from __future__ import annotations

from typing import Any

import click
from click.types import StringParamType

_EMPTY = "must not be empty; is a variable unset?"


def _non_empty(value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
    if isinstance(value, str) and not value.strip():
        raise click.BadParameter(_EMPTY, ctx, param)
    return value


class _NonEmptyText(StringParamType):
    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        return super().convert(_non_empty(value, param, ctx), param, ctx)


class _NonEmptyPath(click.Path):
    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        return super().convert(_non_empty(value, param, ctx), param, ctx)


def require_values(command: click.Command) -> None:
    """Make a command and its subcommands reject empty string and path parameters.

    click already rejects an empty number or choice. Arguments that are passed through to kubectl or
    a node's shell may be empty.
    """
    for param in command.params:
        if type(param.type) is StringParamType:
            param.type = _NonEmptyText()
        elif type(param.type) is click.Path:
            original, param.type = param.type, _NonEmptyPath()
            vars(param.type).update(vars(original))
    if isinstance(command, click.Group):
        for subcommand in command.commands.values():
            require_values(subcommand)


def require_name(names: tuple[str, ...] | list[str]) -> None:
    """Reject empty names among arguments that click passes through unprocessed.

    Raises:
        click.BadParameter: a name is empty.
    """
    if not all(name.strip() for name in names):
        raise click.BadParameter(_EMPTY, param_hint="the name")
