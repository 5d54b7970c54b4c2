"""labtool ssh: Open a shell on a node (alias of shell)."""

from labtool.cli.commands.shell import command

__all__ = ["command"]
