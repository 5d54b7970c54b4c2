"""Implements `labtool cp`, which copies files between this host and nodes as `cp -R` does.

Each source is packed into a temporary tar file on this host, and then unpacked at the target.
"""

from __future__ import annotations

import posixpath
import subprocess
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from typing import IO

from labtool.errors import LabtoolError
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider

# The same scripts run on the host and on nodes.
# Writes the entry $2 of directory $1 to stdout as a tar stream. Links are followed, as scp does.
_PACK = 'cd -- "$1"; tar --no-unquote --hard-dereference -chf - "./$2"'
# Extracts a tar stream from stdin into a temporary directory, then copies its entry $1 to $2.
_UNPACK = """
work=$(mktemp -d -p /var/tmp)
trap 'chmod -R u+w "$work"; rm -rf "$work"' EXIT
mkdir "$work/files"
tar --no-same-owner -xf - -C "$work/files"
cp -R -- "$work/files/$1" "$2"
"""
_IS_DIRECTORY = '[ -d "$1" ] || { echo "not a directory" >&2; exit 1; }'


@dataclass(frozen=True, slots=True)
class Location:
    """A path on a node, or on this host if `node` is None."""

    node: Node | None
    path: str

    @classmethod
    def parse(cls, topology: Topology, text: str) -> Location:
        """Read `NODE:PATH` or a local path. Paths on a node are relative to root's home."""
        name, colon, path = text.partition(":")
        if not colon or not name or "/" in name:
            return cls(None, text)
        relative = "" if path == "~" else path.removeprefix("~/")
        return cls(topology.node(name.removeprefix("root@")), posixpath.join("/root", relative))

    def __str__(self) -> str:
        """Return the location as the user writes it on the command line."""
        return f"{self.node.name}:{self.path}" if self.node else self.path


def copy(
    provider: Provider, topology: Topology, sources: Sequence[Location], target: Location
) -> None:
    """Copy each source to the target, which is only touched once the source has been read.

    Raises:
        LabtoolError: a source cannot be read or the target cannot be written.
    """

    def run(location: Location, script: str, *args: str, archive: IO[bytes] | None = None) -> None:
        """Run a script at a location. _PACK writes to `archive`, and _UNPACK reads from it."""
        argv = ["sh", "-ec", script, "sh", *args]
        reading = script == _PACK
        result = subprocess.run(
            provider.argv(topology, location.node, argv) if location.node else argv,
            stdin=subprocess.DEVNULL if reading or not archive else archive,
            stdout=archive if reading else subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            check=False,
        )
        if result.returncode:
            raise LabtoolError(
                f"cannot {'read' if reading else 'write to'} {location}",
                cause=result.stderr.decode(errors="replace").strip()[-2000:],
            )

    if len(sources) > 1:
        run(target, _IS_DIRECTORY, target.path)
    for source in sources:
        directory, name = posixpath.split(source.path.rstrip("/"))
        if name in {"", ".."}:
            directory, name = source.path, "."
        with tempfile.TemporaryFile() as archive:
            run(source, _PACK, directory or ".", name, archive=archive)
            archive.seek(0)
            run(target, _UNPACK, name, target.path, archive=archive)
