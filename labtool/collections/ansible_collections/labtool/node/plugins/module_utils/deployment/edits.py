# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Decides what the Ansible module labtool.node.deploy does with files that a user has edited.

An edited file is kept, merged, or backed up and overwritten (see docs/labs/manual-changes.md).
Edits are detected by comparing each file with its entry in the record of the previous run. A `Row`
is a dict that describes one file (see files.py).

Two module arguments select the outcome. `keep_edits` merges edits into the new content, whereas
`keep_changed` leaves edited or deleted files as they are.
"""

from __future__ import annotations

import base64
import os
from pathlib import Path
from typing import Any

from ansible_collections.labtool.node.plugins.module_utils.deployment.files import Row
from ansible_collections.labtool.node.plugins.module_utils.deployment.records import (
    entry_for,
    is_modified,
)

# Even a repair keeps the credentials and keys that users add to these files.
ALWAYS_MERGED = ("admin.conf", "/encryption-config.yaml")


class Edits:
    """A role's files, adjusted for manual edits.

    Attributes:
        rows: the files to write.
        entries: the record entries. They describe the rendered files, so that an edit remains a
            difference.
        unmerged: the files that the Ansible controller must merge; nodes have no YAML parser.
        lost: the paths that lose an edit if they are written or removed.
        preserved: the paths whose edits were all merged.
    """

    def __init__(self, arguments: dict[str, Any], rows: list[Row], previous: list[Row]) -> None:
        self._arguments = arguments
        self.rows: list[Row] = []
        self.entries: list[Row] = []
        self.unmerged: dict[str, dict[str, str | None]] = {}
        self.preserved: set[str] = set()
        edited = {entry["path"]: entry for entry in previous if is_modified(entry)}
        self.lost = {path for path in edited if os.path.lexists(path)}
        for path, old in edited.items():
            is_user_file = path in arguments.get("user_files", []) and Path(path).exists()
            if is_user_file or arguments.get("keep_changed"):
                # `people` marks a file that is listed in `user_files`, and so is left to the user.
                self.entries.append({**old, "people": is_user_file})
        skipped = {entry["path"] for entry in self.entries}
        for row in (row for row in rows if row["path"] not in skipped):
            self._add(row, edited.get(row["path"]))

    def _add(self, row: Row, old: Row | None) -> None:
        """Plan one file. `old` is its previous record entry if it was edited since."""
        path, keep = row["path"], self._arguments.get("keep_edits")
        entry = entry_for(row)
        # The content is the base of later merges. Private keys are never merged.
        if self._arguments["name"] != "pki":
            entry["content"] = row["content"]
        self.entries.append(entry)
        if not old or not Path(path).is_file() or _is_damaged_pem(row):
            # There is no edit to keep.
            self.rows.append(row)
        elif keep and entry["sha256"] == old["sha256"]:
            # The rendered content is the same as before, so the edited file is not written.
            entry.update(old)
        elif not is_modified(entry):
            # The edited file already equals the new content.
            self.lost.discard(path)
            self.rows.append(row)
        elif result := self._arguments.get("merged", {}).get(path):
            self._add_merged(row, entry, result)
        elif keep or path.endswith(ALWAYS_MERGED):
            # The controller merges it, and runs the module again with the result in `merged`.
            content = base64.b64encode(Path(path).read_bytes()).decode()
            self.unmerged[path] = {"base": old.get("content"), "edited": content}
        else:
            self.rows.append(row)

    def _add_merged(self, row: Row, entry: Row, result: dict[str, Any]) -> None:
        merged = row | {"content": result["content"]}
        self.rows.append(merged)
        if not self._arguments.get("keep_edits"):
            # With this digest, labtool.node.unchanged does not ask for another repair.
            entry["accepted"] = entry_for(merged)["sha256"]
        if not result["conflict"]:
            self.lost.discard(row["path"])
            self.preserved.add(row["path"])

    def back_up(self, paths: list[str]) -> dict[str, str]:
        """Back up the edited files among these; return the backups of those that lose an edit."""
        edited = sorted((self.lost | self.preserved) & {*paths})
        backups = {path: _back_up(Path(path), self._arguments["backups"]) for path in edited}
        return {path: backup for path, backup in backups.items() if path in self.lost}


def _back_up(path: Path, directory: str) -> str:
    """Copy a file into the backup directory. If the path is a directory, move it instead."""
    import shutil  # noqa: PLC0415 - rarely needed

    Path(directory).mkdir(mode=0o700, parents=True, exist_ok=True)
    target = Path(f"{directory}{path}")
    target.parent.mkdir(parents=True, exist_ok=True)
    if path.is_file():
        shutil.copy2(path, target)
    else:
        shutil.move(path, target)
    return str(target)


def _is_damaged_pem(row: Row) -> bool:
    """Return whether a key or certificate is no longer PEM, and so not an edit worth keeping."""
    pem = base64.b64decode(row["content"]).startswith(b"-----BEGIN")
    return pem and b"-----END" not in Path(row["path"]).read_bytes()
