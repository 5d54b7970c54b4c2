"""Who works on a lab now, and which operations on it were begun and not finished.

One labtool at a time changes a lab, by its lock. An operation that can be interrupted keeps a
record in the lab's state folder until it is done, and the lock is refused meanwhile to every
command that doesn't name it: as the one that resumes it, or as harmless beside it.
"""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any

from filelock import FileLock, Timeout

from labtool import paths
from labtool.errors import LabBusyError, UsageError


class Kind(StrEnum):
    """What can be unfinished. Where several are, the first of these comes first."""

    LOAD = "load of a save"
    RESTORE = "etcd restore"
    REBUILD = "rebuild of removed machines"
    NODES = "node change"
    MEMBER = "replacement of a member of etcd"
    UPGRADE = "upgrade"
    ROTATION = "CA rotation"
    RENEWAL = "certificate renewal"
    DRILL = "etcd drill"
    SCENARIO = "scenario"

    @property
    def label(self) -> str:
        """The name in messages; the value is part of the JSON output."""
        labels = {Kind.REBUILD: "node rebuild", Kind.MEMBER: "etcd member replacement"}
        return labels.get(self, self.value)


# For a command that ends them all, or bears all of them.
EVERY = frozenset(Kind)
# Their records. That of a rotation is written by the store of keys (labtool.pki), which must know
# its stage whenever it gives out a key.
_RECORDS = {
    Kind.LOAD: "loading",
    Kind.RESTORE: "etcd-restore.json",
    Kind.REBUILD: "rebuild.json",
    Kind.NODES: "change.json",
    Kind.MEMBER: "etcd-replace.json",
    Kind.UPGRADE: "upgrade.json",
    Kind.ROTATION: "pki/rotation.json",
    Kind.RENEWAL: "pki/renewal.json",
    Kind.DRILL: "labtool-drill",
    Kind.SCENARIO: "scenario.json",
}
# The commands that need no more words than the lab's name.
_RESUMED_BY = {
    Kind.RESTORE: "etcd restore",
    Kind.REBUILD: "start",
    Kind.UPGRADE: "upgrade",
    Kind.DRILL: "status",  # any command that asks for the lab undoes its fault
    Kind.SCENARIO: "scenario reset",
}
# Old and new certificates are trusted beside each other at any moment of the first two, and the
# fault that a killed drill left is undone before any command begins (labtool.commands._labs). A
# learner may repair a scenario with any command, but for those after which the files that its reset
# puts back are of the past (`apart`).
_HARMLESS = frozenset({Kind.ROTATION, Kind.RENEWAL, Kind.DRILL, Kind.SCENARIO})


@dataclass(frozen=True, slots=True)
class Operation:
    """One that was begun and not finished.

    Attributes:
        resume_command: what resumes it.
        data: what its record holds: text, or the content of a JSON file; None if it can't be read.
    """

    kind: Kind
    resume_command: str
    data: Any

    def __str__(self) -> str:
        """For a person, with the next command."""
        unreadable = " (its state file is unreadable)" if self.data is None else ""
        return f"unfinished {self.kind.label}{unreadable}. next: {self.resume_command}"

    def as_dict(self) -> dict[str, str]:
        """The operation as plain data for JSON."""
        return {"kind": self.kind.value, "resume_command": self.resume_command}


def find(lab: str, kind: Kind) -> Operation | None:
    """The unfinished operation of this kind, if there is one.

    Raises:
        UsageError: its record can't be read, so that nothing can resume it. A renewal of
            certificates then counts as none: the next one begins anew, and nothing is missing.
    """
    path = _record(lab, kind)
    try:
        text = path.read_text(encoding="utf-8")
    except OSError:
        return None
    try:
        data = json.loads(text) if path.suffix == ".json" else text
    except ValueError:
        data = None
    if data is None or (kind is Kind.LOAD and not data):
        if kind is Kind.RENEWAL:
            return None
        raise _unreadable(lab, kind)
    return Operation(kind, _resume(lab, kind, data), data)


def unfinished(lab: str) -> list[Operation]:
    """All unfinished operations on a lab, in the order in which they are to be finished."""
    return [found for kind in Kind if (found := _look(lab, kind))]


def _look(lab: str, kind: Kind) -> Operation | None:
    try:
        return find(lab, kind)
    except UsageError as error:
        return Operation(kind, error.next_step, None)


def _unreadable(lab: str, kind: Kind) -> UsageError:
    way = f"load a save, if there is one (labtool saves list {lab}); or labtool delete {lab}"
    if kind is Kind.SCENARIO:
        way = f"labtool verify {lab} to find the fault; fix it, then remove the state file"
    return UsageError(
        f"cannot read the state of an unfinished {kind.label} in lab {lab}: {_record(lab, kind)}",
        cause="the file may have been truncated by a crash or power failure",
        next_step=way,
    )


def keep(lab: str, kind: Kind, data: Any) -> None:
    """Write an operation's record, whole or not at all: it begins, or has come further."""
    text = data if isinstance(data, str) else json.dumps(data, indent=1)
    paths.write_private(_record(lab, kind), text.encode(), lasting=True)


def end(lab: str, kind: Kind) -> None:
    """Remove an operation's record: it is done."""
    _record(lab, kind).unlink(missing_ok=True)


def require_finished(lab: str, beside: Collection[Kind] = (), apart: Collection[Kind] = ()) -> None:
    """Stop where an operation is unfinished that another command must not work beside.

    Args:
        lab: its name.
        beside: the kinds that the command resumes, or is harmless beside.
        apart: those that are harmless beside most commands, but not beside this one's beginning.

    Raises:
        UsageError: there is one; says how to finish it.
    """
    there = unfinished(lab)
    resumes = any(found.kind in beside for found in there)
    for found in there:
        harmless = found.kind in _HARMLESS and (resumes or found.kind not in apart)
        if not harmless and found.kind not in beside:
            if found.data is None:
                raise _unreadable(lab, found.kind)
            raise UsageError(
                f"lab {lab} has an unfinished {found.kind.label}; finish it first",
                next_step=found.resume_command,
            )


@contextmanager
def lock(
    lab: str, beside: Collection[Kind] = (), seconds: float = 3, apart: Collection[Kind] = ()
) -> Iterator[None]:
    """Let no other labtool change a lab meanwhile, and nobody work on a half-changed one.

    Args:
        lab: its name.
        beside: the kinds of unfinished operations that the caller resumes or is harmless beside.
        seconds: how long to wait for another labtool.
        apart: those that are harmless beside most callers, but not beside this one's beginning.

    Raises:
        LabBusyError: another one is at work.
        UsageError: an operation that isn't named is unfinished; says how to finish it.
    """
    taken = FileLock(paths.private_dir(paths.labs_dir()) / f".{lab}.lock", timeout=seconds)
    try:
        taken.acquire()
    except Timeout as error:
        raise LabBusyError(
            f"lab {lab} is locked by another labtool process",
            next_step="wait for that process to finish, or stop it",
        ) from error
    note = paths.labs_dir() / f".{lab}.work"
    try:
        require_finished(lab, beside, apart)
        about = {"pid": os.getpid(), "command": sys.argv[1:], "since": time.time()}
        # It is only told by `status`. On a full disk `stop` and `delete` must work all the more.
        with suppress(OSError):
            note.write_text(json.dumps(about), encoding="utf-8")
        yield
    finally:
        note.unlink(missing_ok=True)
        taken.release()


def at_work(lab: str) -> dict[str, Any] | None:
    """The labtool that changes a lab now: its process, words and seconds; None if none does."""
    try:
        about = json.loads((paths.labs_dir() / f".{lab}.work").read_text(encoding="utf-8"))
        os.kill(about["pid"], 0)  # of one that was killed, the note stays
    except (OSError, ValueError, KeyError):
        return None
    seconds = round(time.time() - about["since"], 1)
    return {"pid": about["pid"], "command": about["command"], "seconds": seconds}


def _record(lab: str, kind: Kind) -> Path:
    return paths.lab_dir(lab) / _RECORDS[kind]


def _resume(lab: str, kind: Kind, data: Any) -> str:
    """The command that resumes an operation."""
    match kind:
        case Kind.LOAD:
            words = f"load {lab} {data} --yes"
        case Kind.NODES:
            words = _resume_nodes(lab, data)
        case Kind.MEMBER:
            words = f"etcd replace {lab} {data['member']} --yes"
        case Kind.ROTATION:
            first, *others = data["authorities"]
            name = "kubernetes" if first == "ca" else first.removesuffix("-ca")
            words = f"certs renew {lab} --ca {'all' if others else name}"
        case Kind.RENEWAL:
            words = _resume_renewal(lab, data["wanted"])
        case _:
            words = f"{_RESUMED_BY[kind]} {lab}"
    return f"labtool {words}"


def _resume_nodes(lab: str, change: dict[str, Any]) -> str:
    node, *others = change["nodes"]
    if change["verb"] != "add":
        return f"node {change['verb']} {lab} {node['name']}"
    count = f" --count {len(others) + 1}" if others else ""
    return f"node add {lab} {node['role']}{count}"


def _resume_renewal(lab: str, wanted: dict[str, Any]) -> str:
    verb = "renew" if wanted["days"] is None else f"age {wanted['days']:g}"
    nodes = [f"--node {name}" for name in wanted["nodes"]]
    return " ".join(["certs", verb, lab, *wanted["names"], *nodes])
