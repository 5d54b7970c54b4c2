"""What makes a machine differ from its image: what is written into a save."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

# templates/node_image/usr/local/sbin/labtool-entrypoint waits while it is there.
HOLD = "var/lib/labtool-hold"
# The engine writes these itself at each start.
_ENGINES_OWN = frozenset(
    {"/.dockerenv", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf", "/etc/mtab", f"/{HOLD}"}
)
_IN_MEMORY = ("/dev", "/proc", "/run", "/sys", "/tmp")  # noqa: S108 - paths inside machines
_REMOVED = 2


@dataclass(frozen=True, slots=True)
class Changes:
    """What makes a machine differ from its image.

    Attributes:
        there: paths that were added or changed, without the leading slash.
        removed: paths of the image that are gone, likewise.
        volumes: folders that are whole file systems of the machine's own, likewise.
    """

    there: tuple[str, ...]
    removed: tuple[str, ...]
    volumes: tuple[str, ...]


def changes(
    rows: Iterable[dict[str, Any]], volumes: Iterable[str], binds: Iterable[str] = ()
) -> Changes:
    """Read what the engine says of a container.

    Args:
        rows: its list of changed paths; kind 2 is a removed one.
        volumes: where its volumes are mounted.
        binds: where host paths are mounted; a load must not overwrite those.
    """
    apart = (*_IN_MEMORY, *volumes, *binds)
    own = [r for r in rows if r["Path"] not in _ENGINES_OWN and not _below(r["Path"], apart)]
    there = {r["Path"] for r in own if r["Kind"] != _REMOVED}
    removed = {r["Path"] for r in own if r["Kind"] == _REMOVED}
    # A folder that was removed and made again is told as removed, and then what is in it.
    again = {p for p in removed if any(path.startswith(f"{p}/") for path in there)}
    return Changes(_relative(there | again), _relative(removed), _relative(volumes))


def _below(path: str, folders: Iterable[str]) -> bool:
    return any(path == folder or path.startswith(f"{folder}/") for folder in folders)


def _relative(found: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(path.lstrip("/") for path in found))
