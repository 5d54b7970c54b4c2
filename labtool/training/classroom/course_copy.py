"""Keeps a class's own copy of its course, so that students run only approved scripts.

A scenario's ID contains its path from the Git repository, or else the name of its parent directory.
The copy repeats that part of the path, and an empty file stands for each `.git`.
"""

from __future__ import annotations

import filecmp
import os
import shutil
from pathlib import Path

from labtool.errors import UsageError
from labtool.training.classroom import record
from labtool.training.courses import loader
from labtool.training.courses.catalog import ORIGINAL

_MAX_FILES, _MAX_GIB = 50_000, 2
_GIT = ".git"


def _entries(root: Path) -> list[Path]:
    """Return the files, links and `.git` entries below a directory, relative to it.

    Raises:
        UsageError: they are too many or too large for a course.
    """
    entries, size = list[Path](), 0

    def fail(error: OSError) -> None:
        raise UsageError(f"cannot copy {error.filename} into the class: {error.strerror}")

    for directory, subdirectories, files in os.walk(root, onerror=fail):
        children = [Path(directory, name) for name in {*subdirectories, *files} - {ORIGINAL}]
        subdirectories[:] = [name for name in subdirectories if name not in {_GIT, "node_modules"}]
        for child in children:
            if child.name == _GIT or child.is_symlink() or child.is_file():
                entries.append(child.relative_to(root))
                size += child.lstat().st_size
        if len(entries) > _MAX_FILES or size > _MAX_GIB << 30:
            raise UsageError(
                f"cannot copy {root} into the class: it exceeds {_MAX_FILES} files "
                f"or {_MAX_GIB} GiB",
                next_step="specify the directory of one course",
            )
    return entries


def _link_target(root: Path, link: Path) -> str:
    """Return what a link must point to in a copy. The loader rejects targets outside the course."""
    target = Path(os.path.realpath(root / link))
    return (
        os.path.relpath(target, (root / link).parent)
        if target.is_relative_to(root)
        else str(target)
    )


def changes(copy: Path, source: Path) -> list[str]:
    """Describe each file in which a course differs from its copy."""
    old, new = (set(_entries(root)) if root.is_dir() else set() for root in (copy, source))

    def differs(path: Path) -> bool:
        if (copy / path).is_symlink() or (source / path).is_symlink():
            return _link_target(copy, path) != _link_target(source, path)
        return not filecmp.cmp(copy / path, source / path, shallow=False)

    changed = {path for path in old & new if path.name != _GIT and differs(path)}
    groups = {"added": new - old, "changed": changed, "removed": old - new}
    return [f"{verb} {path}" for verb, paths in groups.items() for path in sorted(paths)]


def write(name: str, source: Path) -> Path:
    """Replace the copy of a class's course, and return its directory."""
    store = Path(os.path.realpath(record.directory(name))) / "course"
    entries = _entries(source)
    top = loader.repository(source) or source.parent
    relative = source.relative_to(top.parent)
    staging, previous = store.with_suffix(".new"), store.with_suffix(".old")
    for leftover in (staging, previous):
        shutil.rmtree(leftover, ignore_errors=True)
    root = staging / relative
    root.mkdir(parents=True)
    (root / ORIGINAL).symlink_to(source)
    if loader.repository(source):
        (staging / top.name / _GIT).touch()
    for path in entries:
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        if path.name == _GIT:
            (root / path).touch()
        elif (source / path).is_symlink():
            (root / path).symlink_to(_link_target(source, path))
        else:
            shutil.copy(source / path, root / path)
    if store.exists():
        store.rename(previous)
    staging.rename(store)
    shutil.rmtree(previous, ignore_errors=True)
    return store / relative
