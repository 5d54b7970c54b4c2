"""Lists etcd's published data-loss and consistency bugs, and the flags that void its guarantees.

The versions come from etcd's changelogs and from the track record in its tests/robustness.

https://github.com/etcd-io/etcd/tree/main/CHANGELOG
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from packaging.version import Version

from labtool.etcd import settings

# The table does not cover older versions.
OLDEST = Version("3.4.0")
# A vendor may add a suffix, such as `-k3s1`. Which fixes a pre-release has is unknown.
_RELEASE = re.compile(r"v?(\d{1,4}\.\d{1,4}\.\d{1,4})(?![\d.]|-(?:alpha|beta|rc|pre))")


def release(version: str) -> Version | None:
    """Return the upstream release of a reported version, or None if it is not a release."""
    match = _RELEASE.match(version.strip())
    return Version(match[1]) if match else None


@dataclass(frozen=True, slots=True)
class Bug:
    """A published bug.

    Attributes:
        number: its issue or pull request in etcd's repository.
        symptom: what goes wrong and when, as a clause.
        fixed: the first fixed release of each minor version that got the fix, oldest first. Minor
            versions after the last entry never had the bug.
        first: the first affected release. Every later minor version is affected from its start.
    """

    number: int
    symptom: str
    fixed: tuple[str, ...]
    first: str = str(OLDEST)

    def __str__(self) -> str:
        return f"etcd#{self.number}"

    @property
    def url(self) -> str:
        """The address of the upstream report."""
        return f"https://github.com/etcd-io/etcd/issues/{self.number}"

    def fix_for(self, version: str) -> str | None:
        """Return the nearest release with the fix, or None if `version` is not known to need it."""
        running = release(version)
        if running is None or running < Version(self.first):
            return None
        for fix in map(Version, self.fixed):
            if fix.release[:2] >= running.release[:2]:
                return str(fix) if running < fix else None
        return None

    def affects(self, version: str) -> bool:
        """Return whether a version, such as 3.5.7 or v3.5.7, is known to have the bug."""
        return self.fix_for(version) is not None


BUGS = (
    Bug(11651, "with authentication enabled, a restarted member can reject writes that the "
        "others apply", ("3.4.8",)),
    Bug(13766, "a member that is killed under heavy load can skip committed writes",
        ("3.5.3",), first="3.5.0"),
    Bug(14370, "a cluster with one member can lose an acknowledged write if it crashes",
        ("3.4.21", "3.5.5")),
    Bug(14685, "a member that crashes during defragmentation can apply writes twice",
        ("3.5.6",), first="3.5.0"),
    Bug(15220, "a watch can receive a progress notification before the events that it covers",
        ("3.4.25", "3.5.8")),
    Bug(15247, "a leader whose disk stalls can revoke leases that are still being renewed",
        ("3.4.31", "3.5.13")),
    Bug(15271, "a watch can repeat old events after its member catches up from a snapshot",
        ("3.4.25", "3.5.8")),
    Bug(17529, "a watch that lags behind a compaction can skip events without an error",
        ("3.4.31", "3.5.13")),
    Bug(17780, "the revision of a member can decrease if it crashes during compaction",
        ("3.4.32", "3.5.14")),
    Bug(18089, "a watch can miss a deletion if history is compacted at that revision",
        ("3.4.34", "3.5.16")),
    Bug(18667, "members diverge if a transaction writes and also reads a compacted revision",
        ("3.7.0",)),
    Bug(19179, "a watch that starts at the revision being compacted can miss a deletion",
        ("3.4.36", "3.5.18")),
    Bug(20221, "a watch from a future revision can receive older events or progress notifications",
        ("3.4.38", "3.5.22", "3.6.2")),
    Bug(20271, "a member that receives a snapshot during defragmentation can corrupt its database",
        ("3.4.38", "3.5.23", "3.6.5")),
    Bug(20418, "a linearizable read can return stale data after a member's process was paused",
        ("3.4.42", "3.5.28", "3.6.9"), first="3.4.20"),
)  # fmt: skip


def by_number(number: int) -> Bug:
    """Return a bug of the table.

    Raises:
        KeyError: the table has no such bug.
    """
    return {bug.number: bug for bug in BUGS}[number]


@dataclass(frozen=True, slots=True)
class UnsafeFlag:
    """A Boolean flag that voids a guarantee.

    Attributes:
        name: the flag without leading dashes, as in `settings`.
        risk: what can go wrong, as a clause.
        value: the unsafe value, which is never the default.
    """

    name: str
    risk: str
    value: bool = True

    def __str__(self) -> str:
        return f"--{self.name}" if self.value else f"--{self.name}=false"


NO_FSYNC = UnsafeFlag(
    "unsafe-no-fsync", "a power failure or kernel crash can lose acknowledged writes"
)
UNSAFE_FLAGS = (
    NO_FSYNC,
    UnsafeFlag("force-new-cluster", "each restart removes all other members from its member list"),
    UnsafeFlag(
        "strict-reconfig-check", "etcd accepts membership changes that lose the quorum", value=False
    ),
)


def unsafe_flags(flags: Mapping[str, str]) -> tuple[UnsafeFlag, ...]:
    """Return the unsafe flags among a member's settings, which are in the form of `settings`."""
    return tuple(f for f in UNSAFE_FLAGS if settings.boolean(flags.get(f.name, "")) is f.value)
