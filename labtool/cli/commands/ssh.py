"""labtool ssh: Open a shell on a node (alias of shell)."""

from labtool.commands.shell import command

__all__ = ["command"]
