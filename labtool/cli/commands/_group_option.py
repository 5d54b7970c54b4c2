"""The `--group` option, which maps an inventory's groups to roles."""

from __future__ import annotations

from collections.abc import Iterable

import click

from labtool.errors import UsageError
from labtool.model.spec import group_roles


def _parse(_context: click.Context, _option: object, values: Iterable[str]) -> dict[str, str]:
    mapping: dict[str, str] = {}
    for value in values:
        name, _, text = value.rpartition("=")
        try:
            role = group_roles.parse(text if name else "")
        except ValueError as error:
            raise UsageError(
                f"--group {value}: expected NAME=ROLE", cause=str(error),
                next_step="for example, --group gpu=worker",
            ) from error  # fmt: skip
        if mapping.setdefault(name, role) != role:
            raise UsageError(f"--group gives {name} two roles: {mapping[name]} and {role}")
    return mapping


group_option = click.option(
    "--group",
    "groups",
    multiple=True,
    metavar="NAME=ROLE",
    callback=_parse,
    help=f"Give an inventory group or host a role: {', '.join(group_roles.ROLES)}.",
)
