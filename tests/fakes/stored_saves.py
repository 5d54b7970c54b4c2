"""Stores a save of a lab that never existed."""

from __future__ import annotations

import hashlib
import io
import json
import platform
import tarfile

from labtool.operations.saves import catalog
from labtool.operations.saves.catalog import Save

TIME = "2026-12-01T10:00:00+00:00"


def write_archive(path, files):
    with tarfile.open(path, "w") as tar:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))


def store_save(topology, state_files=(), **fields):
    digest = hashlib.sha256(b"deployed").hexdigest()
    rows = [{"path": f"/etc/{n}", "sha256": digest, "once": False, "link": ""} for n in "ab"]
    node_files = {"etc/a": b"deployed", "etc/b": b"edited"}
    node_files["var/lib/labtool/node.json"] = json.dumps({"files": rows}).encode()
    with catalog.new_save(topology.name, "start") as directory:
        write_archive(directory / catalog.STATE_ARCHIVE, dict.fromkeys(state_files, b"{}"))
        for node in topology.nodes:
            write_archive(directory / catalog.archive_name(node), node_files)
        values = {
            "lab": topology.name, "name": "start", "made": TIME, "labtool": "1",
            "images": {node.name: "labtool/node:x" for node in topology.nodes},
            "states": {node.name: "running" for node in topology.nodes},
            "machine": platform.machine(), "lab_data": json.loads(topology.as_json()),
            "lacks": (), "expires": TIME, "frozen_seconds": 0, "removed": {},
            "kept": catalog.hash_files(sorted(directory.glob("*.tar"))),
        }  # fmt: skip
        (directory / catalog.METADATA_FILE).write_text(Save(**values | fields).as_json())
