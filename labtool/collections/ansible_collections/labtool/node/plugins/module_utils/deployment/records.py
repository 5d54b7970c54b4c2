# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Stores on a node which files and units each Ansible role last deployed there.

The module labtool.node.deploy uses this "record" to detect manual edits and obsolete files. A
record is /var/lib/labtool/<role>.json. labtool.node.unchanged, labtool.node.reset and `labtool
diff` also read it. Its keys are:

    files: an entry for each deployed file (a `Row` as in files.py, plus its digest)
    units: the systemd units that must be enabled and running
    stale: the units that still need a restart, each with the ID of the outdated invocation
"""

from __future__ import annotations

import base64
import hashlib
import json
import os
from pathlib import Path
from typing import Any

from ansible_collections.labtool.node.plugins.module_utils.deployment import files
from ansible_collections.labtool.node.plugins.module_utils.deployment.files import Row

RECORDS = Path("/var/lib/labtool")


def load(role: str) -> dict[str, Any]:
    """Return a role's record, which has no files if the role was never deployed."""
    try:
        record = dict(json.loads((RECORDS / f"{role}.json").read_text(encoding="utf-8")))
    except (OSError, ValueError):
        return {"files": [], "units": [], "stale": {}}
    _migrate(role, record)
    return record


def _migrate(role: str, record: dict[str, Any]) -> None:
    """Add what labtool 0.1 did not record. The content of an edited file remains unknown."""
    record.setdefault("stale", {})
    if role == "pki":  # the content of keys is never recorded
        return
    for entry in record["files"]:
        if not ("content" in entry or entry["once"] or entry["link"] or is_modified(entry)):
            entry["content"] = base64.b64encode(Path(entry["path"]).read_bytes()).decode()


def save(role: str, entries: list[Row], units: list[str], stale: dict[str, str]) -> None:
    """Write a role's record if it has changed."""
    content = json.dumps({"files": entries, "units": units, "stale": stale}).encode()
    path = RECORDS / f"{role}.json"
    if not files.matches(path, content, 0o600):
        files.replace(path, content, 0o600)


def entry_for(row: Row) -> Row:
    """Return the record entry of a file."""
    digest = hashlib.sha256(base64.b64decode(row["content"])).hexdigest()
    return {**{key: row[key] for key in ("path", "mode", "link", "once")}, "sha256": digest}


def is_modified(entry: Row) -> bool:
    """Return whether a recorded file has since been edited or deleted."""
    if entry["once"] or entry["link"]:
        return False
    try:
        return hashlib.sha256(Path(entry["path"]).read_bytes()).hexdigest() != entry["sha256"]
    except OSError:
        return True


def unrecorded_paths(rows: list[Row], previous: list[Row]) -> list[str]:
    """Return the paths whose current version is not in the previous record.

    An interrupted run may have written such a file without restarting its unit. The next run must
    restart the unit, although the file is already correct.
    """
    recorded = {entry["path"]: entry for entry in previous}
    return [
        row["path"]
        for row in rows
        if not entry_for(row).items() <= recorded.get(row["path"], {}).items()
    ]


def obsolete_paths(role: str, entries: list[Row], previous: list[Row]) -> list[str]:
    """Return the paths that the previous run wrote and this run does not.

    Write-once files and the files of other roles are excluded. For example, a task may write the
    node's keys together with a role's files, but they still belong to the pki role.
    """
    current = {entry["path"] for entry in entries}
    dropped = [old["path"] for old in previous if old["path"] not in current and not old["once"]]
    others = [path.stem for path in RECORDS.glob("*.json") if path.stem != role] if dropped else []
    shared = {entry["path"] for other in others for entry in load(other)["files"]}
    return [path for path in dropped if path not in shared]


def managed_paths() -> list[str]:
    """Return the paths that all roles have deployed."""
    entries = [entry for record in RECORDS.glob("*.json") for entry in load(record.stem)["files"]]
    # An interrupted or failed role has no record, but its paths are in this list.
    path_list = RECORDS / "files"
    listed = path_list.read_text(encoding="utf-8").splitlines() if path_list.exists() else []
    return [*dict.fromkeys([*(entry["path"] for entry in entries), *listed])]


def save_originals(rows: list[Row]) -> None:
    """Move aside the host owner's files that the rows would replace, for labtool.node.reset.

    New paths are listed before any of them is written. Otherwise, the next run would mistake the
    files of an interrupted run for the owner's.
    """
    if not (RECORDS / "lab").exists():  # a container has only the files of the node image
        return
    managed = managed_paths()
    new = [row["path"] for row in rows if not row["once"] and row["path"] not in managed]
    for path in filter(os.path.lexists, new):
        import shutil  # noqa: PLC0415 - rarely needed

        target = RECORDS / "kept" / path.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.move(path, target)
    if new:
        with (RECORDS / "files").open("a", encoding="utf-8") as file:
            file.write("".join(f"{path}\n" for path in new))
