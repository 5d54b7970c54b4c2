"""Saves a snapshot, and calls it one only when it has been restored and compared."""

from __future__ import annotations

import os
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from labtool.console import Console
from labtool.drift.keys import control_plane, encryption_on
from labtool.errors import LabtoolError, UsageError
from labtool.etcd import programs
from labtool.etcd.backup import snapshot_check, snapshot_keys
from labtool.etcd.backup.snapshot_check import Compared, WrongSnapshotError
from labtool.etcd.health import quorum
from labtool.etcd.health.observe import ClusterStatus, MemberStatus, look
from labtool.etcd.quantities import seconds_text, size_text
from labtool.etcd.target import Target


@dataclass(frozen=True, slots=True)
class Saved:
    """A snapshot on this machine.

    Attributes:
        member: whose it is.
        sha256: of the whole file.
        hash: of the database, as `etcdutl snapshot status` prints it; empty where that is missing.
        revision, keys, size: what is in it.
        unproven: why it was not tried out or compared; empty if it was.
        keys_file: the keys that another lab needs to use it; empty where it is of no lab.
    """

    file: str
    member: str
    sha256: str
    size: int
    hash: str = ""
    revision: int = 0
    keys: int = 0
    unproven: str = ""
    keys_file: str = ""

    def as_dict(self) -> dict[str, Any]:
        """Plain data for JSON."""
        return asdict(self)

    def lines(self) -> list[str]:
        """The snapshot's properties in lines for people."""
        said = [f"{self.file}: {size_text(self.size)} from {self.member}"]
        if self.hash:
            said.append(f"hash {self.hash}, revision {self.revision}, {self.keys} keys")
        said.append(f"sha256 {self.sha256}")
        if self.keys_file:
            said.append(
                f"{self.keys_file}: encryption key, required to restore into another lab. "
                "Anyone with both files can read the Secrets"
            )
        return said


def save(target: Target, file: Path, console: Console) -> Saved:
    """Take a snapshot; restore it on loopback and compare, where etcd's programs are here.

    Args:
        target: which etcd.
        file: where to; it must not exist.
        console: where progress goes.

    Raises:
        UsageError: the file exists, or its folder doesn't.
        LabtoolError: no member answers, or what came is proven to be wrong.
    """
    for path in (file, snapshot_keys.beside(file)):
        if path.exists():
            raise UsageError(
                f"{path} already exists", next_step="choose another name, or remove it"
            )
    if not file.parent.is_dir():
        raise UsageError(f"directory not found: {file.parent}")
    sight = look(target)
    seen = _source(sight, console)
    partial = file.with_name(f".{file.name}.partial")
    try:
        with console.step(f"Take a snapshot of {seen.name}") as step:
            sha256 = take(target, seen, partial)
            step.update(size_text(partial.stat().st_size))
        saved = _prove(target, seen, partial, sha256, console)
        if target.topology and target.provider:
            nodes = encryption_on(control_plane(target.topology, target.provider, console))
            saved = replace(saved, keys_file=str(snapshot_keys.write(target.topology, file, nodes)))
        partial.rename(file)
    finally:
        partial.unlink(missing_ok=True)
    return saved


def take(target: Target, seen: MemberStatus, file: Path) -> str:
    """Write a member's snapshot into a file of our own; return its SHA-256.

    It holds every Secret, so nobody else may read it.
    """
    file.unlink(missing_ok=True)
    os.close(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600))
    return snapshot_check.save(target, seen, file)


def _source(sight: ClusterStatus, console: Console) -> MemberStatus:
    """The member to take it of.

    Raises:
        LabtoolError: nobody answers, or those that were named are of several clusters, and which
            of them is meant isn't clear.
    """
    strange = [s for s in sight.asked if s in sight.outside]
    seen = snapshot_check.source_of(sight)
    if strange and (seen is None or len(sight.outside) >= len(sight.inside)):
        healed = f"{sight.target.command('recover')}; or " if sight.target.topology else ""
        raise LabtoolError(
            f"the endpoints of {sight.target.name} belong to different etcd clusters",
            cause="\n".join(
                f"{s.name}, {s.url}: cluster {s.status.cluster}, revision {s.status.revision}"
                for s in sight.asked
                if s.status
            ),
            next_step=f"{healed}{sight.target.one('URL').command('snapshot FILE')}, with a URL of "
            "the cluster to back up",
        )
    for other in strange:
        console.warn(f"skipping {other.name}: {sight.word_for(other.name)}")
    if seen:
        return seen
    furthest = sight.furthest
    if furthest is None:
        quorum.require(sight)
        raise LabtoolError(f"no etcd member of {sight.target.name} responds")
    console.warn(f"no quorum: {furthest.name} may be missing the most recent acknowledged writes")
    return furthest


def _prove(target: Target, seen: MemberStatus, file: Path, sha256: str, console: Console) -> Saved:
    """What is in it, after it has been restored and compared with its source.

    It arrived whole, and may be all that is left: so it is given up only where it is proven wrong,
    not where it can't be tried out or compared.

    Raises:
        WrongSnapshotError: it is damaged, or holds other data than its source.
    """
    named = file.with_name(file.name.removeprefix(".").removesuffix(".partial"))
    saved = Saved(str(named), seen.name, sha256, file.stat().st_size)
    try:
        found = programs.find(target.topology)
    except LabtoolError as error:
        return _unproven(saved, "", error, console)
    try:
        with console.step("Test-restore the snapshot and compare hashes") as step:
            done = snapshot_check.compare(found, target, seen, file)
            step.update(f"{done.status.keys} keys, {seconds_text(done.seconds)}")
        _require_same(target, seen, done)
    except LabtoolError as error:
        if why := snapshot_check.no_proof(error, seen, found):
            return _unproven(saved, f"{why}: ", error, console)
        raise
    of = done.status
    saved = replace(saved, hash=of.hash, revision=of.revision, keys=of.keys)
    if not done.comparable:
        return _unproven(saved, "", LabtoolError(snapshot_check.MOVED_ON), console)
    return saved


def _require_same(target: Target, seen: MemberStatus, done: Compared) -> None:
    if done.comparable and not done.same:
        raise WrongSnapshotError(
            f"the restored snapshot differs from its source {seen.name}: {done.hashes}",
            next_step=target.command("check"),
        )


def _unproven(saved: Saved, why: str, error: LabtoolError, console: Console) -> Saved:
    console.warn(f"snapshot saved but not verified: {why}{error}")
    return replace(saved, unproven=f"{why}{error.what}")
