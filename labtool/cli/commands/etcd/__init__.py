"""labtool etcd: Inspect, back up, restore and test etcd."""

from __future__ import annotations

import importlib

import click

from labtool import paths
from labtool.cli.commands._empty_values import require_values

# In the order of `--help`. Each command is imported when it is used or listed.
_COMMANDS = paths.modules(
    __name__,
    first=("status", "check", "snapshot", "restore", "recover", "replace", "defrag", "alarm"),
)


class _LazyGroup(click.Group):
    """A group that imports a command when it is used."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        del ctx
        return list(_COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        del ctx
        if cmd_name not in _COMMANDS:
            return None
        module = importlib.import_module(f"labtool.cli.commands.etcd.{cmd_name}")
        subcommand: click.Command = module.command
        require_values(subcommand)
        return subcommand


@click.group(cls=_LazyGroup)
def command() -> None:
    """Inspect, back up, restore and test an etcd cluster.

    Commands use a lab by default. To use another cluster, pass --endpoints with --cacert, --cert
    and --key.
    """
