"""Lists and deletes the data directories that a restore, recovery or replacement left on nodes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from labtool.model.plan.node import ETCD_DATA
from labtool.model.plan.topology import Topology
from labtool.model.state import operations
from labtool.operations.etcd.backup import restore_state
from labtool.provision.providers import Provider, require_running

PREFIX = f"{ETCD_DATA}/{restore_state.OLD_DATA_PREFIX}"
_LIST = f'for path in {PREFIX}*; do [ ! -d "$path" ] || du -s0 -B1 "$path" || exit; done'


@dataclass(frozen=True, slots=True)
class OldData:
    """A member's former data directory. The field names are the keys of the JSON output."""

    node: str
    path: str
    bytes: int


def find(topology: Topology, provider: Provider) -> list[OldData]:
    """Return the old data on all etcd nodes, oldest first.

    Raises:
        LabtoolError: a node is not running, or could not be read.
    """
    require_running(topology, provider, [node.name for node in topology.etcd_members])
    directories = []
    for node in topology.etcd_members:
        listing = provider.execute(topology, node, ["sh", "-c", _LIST]).require(
            f"failed to list the old etcd data on {node.name}", f"labtool status {topology.name}"
        )
        for line in listing.split("\0")[:-1]:
            size, _, path = line.partition("\t")
            directories.append(OldData(node.name, path, int(size)))
    return sorted(directories, key=lambda old: (old.path, old.node))


def delete(
    topology: Topology, provider: Provider, confirm: Callable[[Sequence[OldData]], None]
) -> list[OldData]:
    """Delete the old data after `confirm` has accepted it, and return what was deleted.

    This can free the space that an unfinished operation needs. An unfinished restore keeps its own
    directories, because they record its progress.
    """
    with operations.lock(topology.name, operations.ALL_KINDS):
        unfinished = restore_state.read(topology)
        needed = f"{ETCD_DATA}/{unfinished.old_dir}" if unfinished else ""
        directories = [old for old in find(topology, provider) if old.path != needed]
        if directories:
            confirm(directories)
        for old in directories:
            provider.execute(topology, topology.node(old.node), ["rm", "-rf", old.path]).require(
                f"failed to delete {old.path} on {old.node}", f"labtool status {topology.name}"
            )
    return directories
