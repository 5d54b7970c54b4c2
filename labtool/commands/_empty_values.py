"""An empty string is never "not given": it is what an unset variable leaves in a script."""

from __future__ import annotations

from typing import Any

import click
from click.types import StringParamType

_EMPTY = "must not be empty; is a variable unset?"


def _given(value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
    if isinstance(value, str) and not value.strip():
        raise click.BadParameter(_EMPTY, ctx, param)
    return value


class _Text(StringParamType):
    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        return super().convert(_given(value, param, ctx), param, ctx)


class _Path(click.Path):
    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        return super().convert(_given(value, param, ctx), param, ctx)


def require_values(command: click.Command) -> None:
    """Have a command and those below it refuse an empty name, path or text.

    click itself refuses an empty number or choice; what is passed on to another program (kubectl,
    a shell on a node) may be empty.
    """
    for param in command.params:
        if type(param.type) is StringParamType:
            param.type = _Text()
        elif type(param.type) is click.Path:
            there, param.type = param.type, _Path()
            vars(param.type).update(vars(there))
    if isinstance(command, click.Group):
        for below in command.commands.values():
            require_values(below)


def require_name(words: tuple[str, ...] | list[str]) -> None:
    """The same for names among words that click leaves as they are.

    Raises:
        click.BadParameter: one is empty.
    """
    if not all(word.strip() for word in words):
        raise click.BadParameter(_EMPTY, param_hint="the name")
