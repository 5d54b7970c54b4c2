# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Writes and removes files and symlinks on a node, for the Ansible module labtool.node.deploy.

Each file is described by a `Row`: a dict with `path`, `mode`, `content` (base64), `link` (a symlink
target, or empty), `public` (it contains no secrets) and `once` (write it only if it is missing,
because a component manages it afterwards).
"""

from __future__ import annotations

import base64
import os
from pathlib import Path
from typing import Any

Row = dict[str, Any]
MANIFESTS = Path("/etc/kubernetes/manifests")


def write(row: Row, *, check_mode: bool) -> bool:
    """Write a file or symlink if it differs from the row, and return whether it differed."""
    path = Path(row["path"])
    if _managed_by_component(row, path):
        return False
    if row["link"]:
        return _write_link(path, row["link"], check_mode=check_mode)
    content = base64.b64decode(row["content"])
    if matches(path, content, row["mode"]):
        return False
    if not check_mode:
        replace(path, content, row["mode"])
    return True


def _managed_by_component(row: Row, path: Path) -> bool:
    """Return whether a write-once file already exists, and so must not be changed.

    A write-once symlink is updated if its new target has not been written yet. That gives the
    component a newer file to start from, such as a renewed certificate.
    """
    if not row["once"] or not os.path.lexists(path):
        return False
    return not row["link"] or Path(row["link"]).exists()


def _write_link(path: Path, target: str, *, check_mode: bool) -> bool:
    if path.is_symlink() and path.readlink() == Path(target):
        return False
    if not check_mode:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.symlink_to(target)
    return True


def matches(path: Path, content: bytes, mode: int) -> bool:
    """Return whether a file has this content and mode, and belongs to the current user."""
    try:
        stat = path.lstat()
        if (stat.st_mode & 0o7777) != mode or stat.st_uid != os.geteuid() or path.is_symlink():
            return False
        return path.read_bytes() == content
    except OSError:
        return False


def replace(path: Path, content: bytes, mode: int) -> None:
    """Replace a file atomically, so that no reader sees partial content."""
    path.parent.mkdir(parents=True, exist_ok=True)
    # The kubelet ignores hidden files in its manifest directory.
    partial = path.with_name(f".labtool-{path.name}")
    partial.unlink(missing_ok=True)  # left by an interrupted run
    try:
        partial.touch(mode=0o600, exist_ok=False)
        partial.write_bytes(content)
        partial.chmod(mode)
        partial.replace(path)
    except BaseException:
        partial.unlink(missing_ok=True)
        raise


def remove(path: Path, *, check_mode: bool) -> bool:
    """Remove a file, symlink or directory, and return whether it existed."""
    if not os.path.lexists(path):
        return False
    if not check_mode:
        if path.is_dir() and not path.is_symlink():
            import shutil  # noqa: PLC0415 - rarely needed

            shutil.rmtree(path)
        else:
            path.unlink()
    return True


def diffs(rows: list[Row]) -> list[dict[str, str]]:
    """Return the `--diff` entries of the files that will change and contain no secrets."""
    public = [row for row in rows if row["public"] and not row["link"]]
    return [_diff(row) for row in public if write(row, check_mode=True)]


def _diff(row: Row) -> dict[str, str]:
    path = Path(row["path"])
    before = path.read_text("utf-8", "replace") if path.is_file() else ""
    after = base64.b64decode(row["content"]).decode("utf-8", "replace")
    headers = {"before_header": row["path"], "after_header": row["path"]}
    return {**headers, "before": before, "after": after}


def any_has_prefix(paths: list[str], prefixes: list[str]) -> bool:
    """Return whether any path starts with any of the prefixes."""
    return any(path.startswith(tuple(prefixes)) for path in paths)
