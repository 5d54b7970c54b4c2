"""Recreates node containers whose host isolation is outdated, keeping their files.

Volumes are reused. A container's other changes are stored in the state directory until the new
container has them, so an interrupted migration resumes without loss.
"""

from __future__ import annotations

import json
import os
import shutil
from dataclasses import replace
from pathlib import Path

from labtool import paths
from labtool.console import Console
from labtool.machines import Provider
from labtool.machines.docker import DockerProvider
from labtool.machines.docker_disks import PausedMachines
from labtool.nodes import journal
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.spec import text_file
from labtool.state import lab


def migrate(topology: Topology, provider: Provider, console: Console) -> None:
    """Recreate outdated containers and leave them stopped.

    Raises:
        ProviderError: the Docker daemon returned an error.
    """
    if not isinstance(provider, DockerProvider):
        return
    known, directory = journal.with_all(topology), lab.state(topology) / "migration"
    backed_up = {p.stem: json.loads(p.read_bytes())["image"] for p in directory.glob("*.json")}
    images = provider.outdated(known) | backed_up
    nodes = [node for node in known.nodes if node.name in images]
    if not nodes:
        return
    with console.step("Recreate nodes with host isolation (once; files are kept)") as step:
        provider.stop(known, nodes)
        provider.connect(known)
        with PausedMachines(provider, known, images[nodes[0].name]) as paused:
            for node in nodes:
                step.update(node.name)
                record = paths.private_dir(directory) / f"{node.name}.json"
                if node.name not in backed_up:
                    _back_up(paused, node, images[node.name], record)
                provider.recreate(known, node, images[node.name])
                _restore(paused, node, record)
        shutil.rmtree(directory)
        step.update(", ".join(node.name for node in nodes))


def _back_up(paused: PausedMachines, node: Node, image: str, record: Path) -> None:
    archive = record.with_suffix(".tar")
    try:
        paused.hold([node])
        changes = replace(paused.changes(node), volumes=())
        paused.stage(node, changes, archive)
    finally:
        paused.switch_off([node])
    with archive.open("rb") as file:
        os.fsync(file.fileno())
    text_file.replace(record, json.dumps({"image": image, "removed": changes.removed}).encode())


def _restore(paused: PausedMachines, node: Node, record: Path) -> None:
    try:
        paused.hold([node])
        paused.write(node, json.loads(record.read_bytes())["removed"], record.with_suffix(".tar"))
    finally:
        paused.switch_off([node])
    record.unlink()
