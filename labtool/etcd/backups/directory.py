"""Stores backups in a directory, as etcd-CLUSTER-TIME.db or .tar, and removes the oldest.

A run removes no backup with another CLUSTER, such as one from before etcd lost its data.
"""

from __future__ import annotations

import errno
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

import filelock

from labtool import paths
from labtool.errors import LabtoolError
from labtool.operations.etcd.backup import scratch

_TIME = "%Y%m%dT%H%M%SZ"
_NAME = re.compile(r"etcd-([0-9a-f]{1,8})-(\d{8}T\d{6}Z)(\.unverified)?(\.db|\.tar)")


@dataclass(frozen=True, slots=True)
class Entry:
    """A backup in the directory. A good one was restored in a test, and lacks no node."""

    cluster: str
    time: datetime
    is_good: bool
    suffix: str

    @property
    def series(self) -> tuple[str, str]:
        """What the backups that can replace each other have in common."""
        return self.cluster[:8], self.suffix

    @property
    def name(self) -> str:
        quality = "" if self.is_good else ".unverified"
        return f"etcd-{self.cluster[:8]}-{self.time:{_TIME}}{quality}{self.suffix}"


def entries(directory: Path) -> list[Entry]:
    """Return the backups, the newest first."""
    found = []
    for match in filter(None, (_NAME.fullmatch(file.name) for file in directory.glob("etcd-*"))):
        with suppress(ValueError):  # the name only resembles a backup's
            found.append(Entry(match[1], datetime.fromisoformat(match[2]), not match[3], match[4]))
    return sorted(found, key=lambda entry: entry.time, reverse=True)


@contextmanager
def locked(directory: Path) -> Iterator[None]:
    """Create the directory if necessary, and keep other runs out of it.

    Raises:
        LabtoolError: another run is using it.
    """
    try:
        if not directory.exists():
            paths.private_dir(directory)
        lock = filelock.FileLock(directory / ".lock", mode=0o600).acquire(timeout=0)
    except filelock.Timeout as error:
        raise LabtoolError(
            f"another backup is running in {directory}", next_step="wait until it has finished"
        ) from error
    except OSError as error:
        raise LabtoolError(
            f"cannot write to {directory}: {error.strerror}",
            next_step="check that its disk is mounted, or choose another directory",
        ) from error
    with lock:
        yield


@contextmanager
def adding(directory: Path, entry: Entry) -> Iterator[Path]:
    """Yield a private file. If the block succeeds, it is on the disk under the entry's name."""
    final = directory / entry.name
    if final.exists():
        raise LabtoolError(f"{final} already exists", next_step="check this computer's clock")
    try:
        with scratch.directory(parent=directory) as staging:
            file = staging / entry.name
            file.touch(0o600)
            yield file
            _sync(file)
            file.rename(final)
    except OSError as error:
        if error.errno not in {errno.ENOSPC, errno.EDQUOT}:
            raise
        raise LabtoolError(
            f"cannot store the backup: no space left in {directory}",
            cause="the earlier backups are unchanged, as none is removed before a good one",
            next_step="free space on that file system, and run the command again",
        ) from error
    _sync(directory)


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def prune(directory: Path, newest: Entry, keep: int) -> list[str]:
    """Keep `keep` good backups like the one that was just added, and return the removed names.

    An unverified backup stays while it is newer than one of those. So does one with a later time,
    because then either clock may be the wrong one.
    """
    alike = [
        entry
        for entry in entries(directory)
        if entry.series == newest.series and entry.time <= newest.time
    ]
    good = [entry for entry in alike if entry.is_good]
    if not newest.is_good or len(good) < keep:
        return []
    removed = [entry.name for entry in alike if entry.time < good[keep - 1].time]
    for name in removed:
        (directory / name).unlink()
    return removed


def other_series(directory: Path, newest: Entry) -> list[str]:
    """Return the backups that `prune` never removes, as they have another cluster or format."""
    return [entry.name for entry in entries(directory) if entry.series != newest.series]
