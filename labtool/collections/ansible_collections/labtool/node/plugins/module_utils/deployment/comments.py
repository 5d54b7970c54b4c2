# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Stops the Ansible module labtool.node.deploy from replacing a file if only comments changed.

Replacing the file would restart its component, or conflict with a manual edit, for no benefit. The
node gets the new comments with the file's next real change. In the user's own template overrides,
comments do count. A `Row` is a dict that describes one file (see files.py).
"""

from __future__ import annotations

import base64
import re
from pathlib import Path

from ansible_collections.labtool.node.plugins.module_utils.deployment import records
from ansible_collections.labtool.node.plugins.module_utils.deployment.files import MANIFESTS, Row

# The annotation in a static pod manifest that holds a digest of the role's other files. The digest
# changes even if only their comments do.
_DIGEST = b"labtool/config:"
# Matches a line that starts a YAML block scalar, such as `key: |` or `- >-`.
_BLOCK_SCALAR = re.compile(rb"[:-] +[|>][-+\d]*\s*(#.*)?$")


def keep_deployed(rows: list[Row], previous: list[Row]) -> list[Row]:
    """Return the rows, with the deployed content wherever only comments differ."""
    entries = {entry["path"]: entry for entry in previous}

    manifests = [row for row in rows if MANIFESTS in Path(row["path"]).parents]
    others = [row for row in rows if MANIFESTS not in Path(row["path"]).parents]
    resolved = {row["path"]: _as_deployed(row, entries, ignore_digest=False) for row in others}
    removed = entries.keys() - {row["path"] for row in rows}
    # A manifest's new digest must restart its pod only if another file really changes.
    same_inputs = all(resolved.values()) and not removed
    resolved |= {
        row["path"]: _as_deployed(row, entries, ignore_digest=same_inputs) for row in manifests
    }
    return [resolved[row["path"]] or row for row in rows]


def _as_deployed(row: Row, entries: dict[str, Row], *, ignore_digest: bool) -> Row | None:
    """Return the row with its deployed content, or None if the file really changes."""
    entry = entries.get(row["path"])
    if not entry:
        return None
    if entry["sha256"] == records.entry_for(row)["sha256"]:
        return row
    if "content" not in entry:
        return None
    deployed = base64.b64decode(entry["content"])

    def compared_lines(text: bytes) -> list[bytes]:
        lines = text.splitlines() if row.get("overridden") else code_lines(text)
        return [line for line in lines if _DIGEST not in line] if ignore_digest else lines

    if compared_lines(deployed) != compared_lines(base64.b64decode(row["content"])):
        return None
    return row | {"content": base64.b64encode(deployed).decode()}


def code_lines(text: bytes) -> list[bytes]:
    """Return the lines that are not blank or comments. All lines of a YAML block scalar count."""
    lines, scalar_indent = [], None
    for line in text.splitlines():
        stripped = line.lstrip()
        indent = len(line) - len(stripped)
        if scalar_indent is not None and (not stripped or indent > scalar_indent):
            lines.append(line)
        elif stripped and (not stripped.startswith(b"#") or stripped.startswith(b"#!")):
            lines.append(line)
            scalar_indent = indent if _BLOCK_SCALAR.search(line) else None
        else:
            scalar_indent = None
    return lines
