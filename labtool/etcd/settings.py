"""Describes the settings of an etcd member, which map flag names to text values."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

# etcd 3.6 replaced these experimental flags with feature gates.
CORRUPTION_GATES = {
    "initial-corrupt-check": "InitialCorruptCheck",
    "compact-hash-check-enabled": "CompactHashCheck",
}
_BOOLEANS = {"true": True, "t": True, "1": True, "false": False, "f": False, "0": False}


@dataclass(frozen=True, slots=True)
class Source:
    """The etcd settings that were read from a file or a running member.

    Attributes:
        arguments: the names of the flags on the command line.
        is_config: whether `flags` come from a configuration file.
        omitted: the parts of the file that are not in `flags`, by reason.
        unread: what may have more settings, such as an environment file that was not found.
        services: the number of etcd services in a Compose file.
        has_command_line: whether `arguments` is known. An environment file does not show it.
    """

    flags: Mapping[str, str]
    arguments: frozenset[str] = frozenset()
    is_config: bool = False
    image: str = ""
    omitted: Mapping[str, list[str]] = field(default_factory=dict)
    unread: tuple[str, ...] = ()
    services: int = 0
    has_command_line: bool = False

    @property
    def has_all_arguments(self) -> bool:
        """Whether the command line is known, and has no undefined variable such as $OPTIONS."""
        return self.has_command_line and not any(flag.startswith("$") for flag in self.flags)

    def is_unchecked(self, flag: str) -> bool:
        """Return whether etcd starts with a value that it would reject in a flag or variable."""
        return self.is_config and flag in {"discovery-fallback", "v2-deprecation"}


def boolean(value: str) -> bool | None:
    """Parse a Boolean value as etcd does. Return None if it is empty or invalid."""
    return _BOOLEANS.get(value.lower())


def is_per_member(flag: str) -> bool:
    """Return whether a flag may differ by member: a name, address, path or bootstrap setting."""
    return (
        flag in {"name", "log-outputs"}
        or flag.endswith(("-urls", "file", "-dir"))
        or flag.startswith(("initial-cluster", "discovery"))
    )


def split(value: str) -> list[str]:
    """Split a comma-separated flag value."""
    return [item.strip().rstrip("/") for item in value.split(",") if item.strip()]
