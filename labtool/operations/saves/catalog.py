"""Stores, lists and deletes saves: the snapshots of whole labs that `labtool save` creates.

A save is a directory that contains `save.json`, an archive of the lab's state directory and one
archive per node. It is renamed into place once everything is on disk, so an incomplete save is
never visible. Saves outlive their lab, and so do the etcd snapshots of its upgrades, which are
files beside them.
"""

from __future__ import annotations

import datetime as dt
import itertools
import json
import os
import shutil
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from labtool import parallel, paths
from labtool.errors import LabtoolError, NewerFormatError, UsageError
from labtool.model.formats import Format
from labtool.model.plan.migrations import TOPOLOGY
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.model.spec import addon_directory
from labtool.model.spec.untrusted import Rule, host_paths, show_host_paths
from labtool.provision.artifacts.cache.store import file_sha256

# The topology in a save has its own version.
_FORMAT = Format()
METADATA_FILE = "save.json"
STATE_ARCHIVE = "state.tar"
# An empty file in the directory of a save that may come from someone else.
IMPORTED_MARKER = "imported"
# An empty file in the directory of a save whose lab has been deleted since.
_OUTLIVED_MARKER = "lab-deleted"
NAME_RULE = (
    "at most 63 letters, digits, hyphens, dots and underscores, starting with a letter or digit"
)
# No file is larger, and a larger number could overflow a float.
_SIZE_LIMIT = 1 << 63
# In seconds. File times can be coarse, and a Docker VM has its own clock.
_CLOCK_TOLERANCE = 5
_PARTIAL = ".partial"
_REPLACED = ".replaced-"


@dataclass(frozen=True, slots=True)
class FileEntry:
    """A file in a save or bundle, with its size and checksum.

    Attributes:
        size: the size in bytes.
        sha256: the digest of its content, in hexadecimal.
    """

    file: str
    size: int
    sha256: str

    @classmethod
    def of(cls, name: str, path: Path) -> FileEntry:
        """Hash a file, which is listed under `name`."""
        return cls(name, path.stat().st_size, file_sha256(path))

    @classmethod
    def read_all(cls, items: Iterable[dict[str, Any]]) -> tuple[FileEntry, ...]:
        """Parse the `kept` list of a manifest. The caller must validate the file names.

        Raises:
            ValueError: a size or digest is invalid, or a file is listed twice.
        """
        entries = tuple(cls(**item) for item in items)
        Rule.DIGEST.require(*(entry.sha256 for entry in entries))
        if not all(type(e.size) is int and 0 <= e.size < _SIZE_LIMIT for e in entries):
            raise ValueError("a file has an invalid size")
        if len({entry.file for entry in entries}) < len(entries):
            raise ValueError("a file is listed twice")
        return entries


@dataclass(frozen=True, slots=True)
class Save:
    """The metadata of a save. The field names are the keys of `save.json`.

    Attributes:
        made: when the nodes were paused, in ISO 8601.
        labtool: the version that created the save.
        images: each node's image name, which contains a digest of the image's inputs.
        machine: the CPU architecture, as `uname -m` prints it.
        lab_data: the topology as plain data.
        states: each node's state before it was paused.
        lacks: the reasons why the lab was not ready when it was saved. Empty if it was ready.
        expires: when the first certificate expires, in ISO 8601.
        frozen_seconds: how long the nodes were paused.
        removed: the paths deleted from the image, by node.
        kept: the archives in the save.
    """

    lab: str
    name: str
    made: str
    labtool: str
    images: dict[str, str]
    machine: str
    lab_data: dict[str, Any]
    states: dict[str, str]
    lacks: tuple[str, ...]
    expires: str
    frozen_seconds: float
    removed: dict[str, tuple[str, ...]]
    kept: tuple[FileEntry, ...]

    @property
    def topology(self) -> Topology:
        """The lab's topology at the time of the save."""
        return Topology.from_dict(self.lab_data)

    @property
    def size(self) -> int:
        """The total size of the archives in bytes."""
        return sum(entry.size for entry in self.kept)

    @property
    def running_nodes(self) -> tuple[str, ...]:
        """The names of the nodes that were running."""
        return tuple(name for name, state in self.states.items() if state == "running")

    @property
    def is_imported(self) -> bool:
        """Whether the stored save may come from someone else.

        Earlier releases wrote no marker. But `save` has always written the state archive before it
        paused the nodes, and the metadata afterwards, whereas an import writes both later.
        """
        directory = save_dir(self.lab, self.name)
        made = dt.datetime.fromisoformat(self.made)
        with suppress(OSError):  # the load reports a damaged save
            first, last = ((directory / f).stat().st_mtime for f in (STATE_ARCHIVE, METADATA_FILE))
            if first - _CLOCK_TOLERANCE <= made.timestamp() <= last + _CLOCK_TOLERANCE:
                return (directory / IMPORTED_MARKER).exists()
        return True

    def show_host_paths(self, warn: Callable[[str], None]) -> None:
        """Report the real paths on this host that the lab's nodes get access to."""
        show_host_paths(self.topology.spec.as_dict(), "loading this save", warn)

    def as_json(self) -> str:
        """Return the text of `save.json`."""
        return json.dumps(_FORMAT.dump(asdict(self)), indent=1)

    @classmethod
    def read(cls, text: bytes, source: str = "the save") -> Save:
        """Parse and validate the contents of `save.json`.

        Raises:
            ValueError: it is invalid.
            NewerFormatError: a later release wrote it. `source` names it in the error.
        """
        try:
            data = _FORMAT.load(json.loads(text), source)
            TOPOLOGY.version_of(data["lab_data"], source)
            kept = FileEntry.read_all(data["kept"])
            removed = {node: tuple(deleted) for node, deleted in data["removed"].items()}
            save = cls(**{**data, "kept": kept, "removed": removed, "lacks": tuple(data["lacks"])})
            save._validate()
        except (KeyError, TypeError, AttributeError, RecursionError) as error:
            raise ValueError(f"{METADATA_FILE} has missing or unknown fields: {error}") from error
        return save

    def _validate(self) -> None:
        topology = self.topology
        Rule.LAB.require(self.lab)
        Rule.SAVE.require(self.name)
        validate_nodes(topology.name, topology.nodes)
        Rule.IMAGE.require(*self.images.values())
        for name, data in topology.own_addons.items():
            record = addon_directory.Record.model_validate(data)
            if (record.name, record.model_dump(mode="json")) != (name, data):
                raise ValueError(f"invalid record of add-on {record.name}")
        Rule.ARCHITECTURE.require(self.machine)
        Rule.VERSION.require(self.labtool, *filter(None, topology.versions.as_dict().values()))
        Rule.RELATIVE_PATH.require(*(path for deleted in self.removed.values() for path in deleted))
        archives = sorted((STATE_ARCHIVE, *map(archive_name, topology.nodes)))
        if self.lab != topology.name or sorted(entry.file for entry in self.kept) != archives:
            raise ValueError("the archives do not match the lab's nodes")
        node_names = {node.name for node in topology.nodes}
        if self.images.keys() != node_names or self.states.keys() != node_names:
            raise ValueError("the images and states do not match the lab's nodes")
        if not (topology.supports("saves") and topology.masters):
            raise ValueError("it is not a save of a container lab")
        if not all(dt.datetime.fromisoformat(time).tzinfo for time in (self.made, self.expires)):
            raise ValueError("a timestamp has no time zone")
        if not all(
            isinstance(text, str) for text in (*self.lacks, *host_paths(topology.spec.as_dict()))
        ):
            raise ValueError("expected strings in lacks and mounts")


def validate_nodes(lab: str, nodes: Iterable[Node]) -> None:
    """Raise ValueError if a node's names could select files or containers outside its lab."""
    for node in nodes:
        Rule.NODE.require(node.name)
        if node.machine != f"{lab}-{node.name}":
            raise ValueError(f"the container of node {node.name} does not belong to the lab")


def archive_name(node: Node) -> str:
    """Return the file name of a node's archive, which differs from that of the state archive."""
    name = f"{node.name}.tar"
    return f"node.{name}" if name == STATE_ARCHIVE else name


def validate_name(name: str) -> None:
    """Validate a save name.

    Raises:
        UsageError: the name is invalid.
    """
    try:
        Rule.SAVE.require(name)
    except ValueError as error:
        raise UsageError(f"{error}: use {NAME_RULE}") from error


def lab_saves_dir(lab: str) -> Path:
    """Return the directory for a lab's saves, without creating it."""
    return paths.state_dir() / "saves" / lab


def save_dir(lab: str, name: str) -> Path:
    """Return the directory of one save."""
    return lab_saves_dir(lab) / name


def labs() -> list[str]:
    """Return the names of all labs that have saves, including deleted labs."""
    root = paths.state_dir() / "saves"
    return sorted({file.parent.parent.name for file in root.glob(f"*/*/{METADATA_FILE}")})


def names(lab: str) -> list[str]:
    """Return the names of a lab's saves, including unreadable ones."""
    return sorted(file.parent.name for file in lab_saves_dir(lab).glob(f"[!.]*/{METADATA_FILE}"))


def _read(lab: str, name: str) -> Save:
    """Read a stored save. Its directory gives its name, so a copy never stands for the original."""
    Rule.SAVE.require(name)
    save = Save.read(
        (save_dir(lab, name) / METADATA_FILE).read_bytes(), f"save {name} of lab {lab}"
    )
    if save.lab != lab:
        raise ValueError(f"it belongs to lab {save.lab}")
    return replace(save, name=name)


def saves(lab: str) -> list[Save]:
    """Return a lab's readable saves, oldest first."""
    result = []
    for name in names(lab):
        with suppress(ValueError, NewerFormatError):
            result.append(_read(lab, name))
    return sorted(result, key=lambda save: save.made)


def images() -> frozenset[str]:
    """Return the node images that saves depend on. A save stores only changes to its image."""
    all_saves = [save for lab in labs() for save in saves(lab)]
    return frozenset(image for save in all_saves for image in save.images.values())


def find(lab: str, name: str) -> Save:
    """Return the save with this name.

    Raises:
        UsageError: the save does not exist or is unreadable.
    """
    validate_name(name)
    try:
        return _read(lab, name)
    except FileNotFoundError as error:
        available = ", ".join(s.name for s in saves(lab)) or "none"
        raise UsageError(
            f"lab {lab} has no save {name!r}; available: {available}",
            next_step="labtool saves list",
        ) from error
    except ValueError as error:
        raise UsageError(
            f"cannot read save {name} of lab {lab}: {error}",
            next_step=f"choose another save: labtool saves list {lab}",
        ) from error


def remove(lab: str, name: str) -> None:
    """Remove a save. If interrupted, it stays hidden until the next save cleans it up."""
    directory = save_dir(lab, name)
    _finish_replacements(lab_saves_dir(lab))
    if directory.exists():
        trash = directory.with_name(f"{_PARTIAL}-{name}.gone")
        directory.replace(trash)
        shutil.rmtree(trash)
    _remove_if_empty(lab)


def remove_all(lab: str) -> None:
    """Remove every save and snapshot of a lab."""
    shutil.rmtree(lab_saves_dir(lab), ignore_errors=True)


def outlive(lab: str) -> None:
    """Keep the saves and snapshots of a lab that is about to be deleted."""
    rescue_snapshots(lab)
    for name in names(lab):
        (save_dir(lab, name) / _OUTLIVED_MARKER).touch(mode=0o600)


def has_outlived(lab: str, name: str) -> bool:
    """Return whether a save is from a lab that was deleted, even if a new one has its name."""
    return (save_dir(lab, name) / _OUTLIVED_MARKER).exists()


def free_name(lab: str, name: str, warn: Callable[[str], None]) -> None:
    """Rename a deleted lab's save, so that a new lab of the same name can use the save's name."""
    if not has_outlived(lab, name):
        return
    candidates = (f"{name[:55]}-{number}" for number in itertools.count(1))
    new_name = next(other for other in candidates if not save_dir(lab, other).exists())
    save_dir(lab, name).rename(save_dir(lab, new_name))
    warn(f"the save {name} of the deleted lab {lab} is now named {new_name}")


def snapshots_dir(lab: str) -> Path:
    """Create and return the directory for the etcd snapshots of a lab's upgrades."""
    paths.private_dir(lab_saves_dir(lab).parent)
    return paths.private_dir(lab_saves_dir(lab))


def _former_snapshots_dir(lab: str) -> Path:
    """Return where earlier releases stored snapshots. `delete` and `load` remove its parent."""
    return paths.lab_dir(lab) / "snapshots"


def snapshots(lab: str) -> list[Path]:
    """Return the etcd snapshots of a lab, sorted by name."""
    directories = (_former_snapshots_dir(lab), lab_saves_dir(lab))
    files = {f.name: f for directory in directories for f in directory.glob("*.db") if f.is_file()}
    return [files[name] for name in sorted(files)]


def labs_with_snapshots() -> list[str]:
    """Return the names of all labs that have snapshots, including deleted labs."""
    directories = (*paths.labs_dir().glob("[!.]*"), *paths.state_dir().glob("saves/*"))
    return sorted({directory.name for directory in directories if snapshots(directory.name)})


def rescue_snapshots(lab: str) -> None:
    """Move the snapshots of earlier releases, and their keys, out of the lab's state directory."""
    for file in _former_snapshots_dir(lab).glob("*.db*"):
        if not (target := snapshots_dir(lab) / file.name).exists():
            shutil.move(file, target)


def remove_snapshot(lab: str, name: str) -> None:
    """Remove a snapshot and its keys."""
    for directory in (_former_snapshots_dir(lab), lab_saves_dir(lab)):
        for file in (name, f"{name}.keys"):
            (directory / file).unlink(missing_ok=True)
    _remove_if_empty(lab)


def _finish_replacements(saves_dir: Path) -> None:
    """Delete saves that were replaced, and restore any whose replacement was interrupted."""
    for old in saves_dir.glob(f"{_REPLACED}*"):
        target = saves_dir / old.name.removeprefix(_REPLACED)
        if target.exists():
            shutil.rmtree(old)
        else:
            old.replace(target)


def _remove_if_empty(lab: str) -> None:
    """Remove a lab's saves directory if it is empty."""
    if lab_saves_dir(lab).is_dir() and not any(lab_saves_dir(lab).iterdir()):
        lab_saves_dir(lab).rmdir()


@contextmanager
def new_save(lab: str, name: str) -> Iterator[Path]:
    """Yield a private directory that becomes the save on success and is removed on failure."""
    paths.private_dir(lab_saves_dir(lab).parent)
    saves_dir = paths.private_dir(lab_saves_dir(lab))
    _finish_replacements(saves_dir)
    for leftover in saves_dir.glob(f"{_PARTIAL}-*"):
        shutil.rmtree(leftover)
    staging = paths.private_dir(saves_dir / f"{_PARTIAL}-{name}")
    try:
        yield staging
        for file in staging.iterdir():
            _fsync(file)
        if save_dir(lab, name).exists():
            save_dir(lab, name).replace(saves_dir / f"{_REPLACED}{name}")
        staging.replace(save_dir(lab, name))
        _fsync(saves_dir)
    finally:
        _finish_replacements(saves_dir)
        shutil.rmtree(staging, ignore_errors=True)
        _remove_if_empty(lab)


def has_partial_save(lab: str) -> bool:
    """Return whether a save of the lab is in progress or was killed."""
    return any(lab_saves_dir(lab).glob(f"{_PARTIAL}-*"))


def _fsync(path: Path) -> None:
    handle = os.open(path, os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def hash_files(files: Iterable[Path]) -> tuple[FileEntry, ...]:
    """Return the size and digest of each file."""
    return tuple(parallel.each(lambda file: FileEntry.of(file.name, file), files))


def verify_checksums(save: Save, only: str = "") -> None:
    """Verify the size and checksum of each archive in a save, or `only` of the named one.

    Raises:
        LabtoolError: an archive is missing or damaged.
    """
    directory = save_dir(save.lab, save.name)
    entries = [entry for entry in save.kept if only in {"", entry.file}]
    try:
        actual = hash_files(directory / entry.file for entry in entries)
    except OSError as error:
        raise _damaged(save, str(error)) from error
    damaged = [
        entry.file for entry, current in zip(entries, actual, strict=True) if entry != current
    ]
    if damaged:
        raise _damaged(save, f"checksum mismatch for {', '.join(damaged)} in {directory}")


def _damaged(save: Save, cause: str) -> LabtoolError:
    return LabtoolError(
        f"save {save.name} of lab {save.lab} is damaged; nothing was changed",
        cause=cause,
        next_step=f"choose another save: labtool saves list {save.lab}",
    )
