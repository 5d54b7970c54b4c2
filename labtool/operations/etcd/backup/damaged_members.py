"""Finds the etcd members that exit because their data is unreadable, so that no wait includes them.

Only a start during the current command counts, because the data may have been repaired before it.
"""

from __future__ import annotations

import time

from labtool.diagnosis.facts.upstream_errors import is_unreadable_data
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.operations.lifecycle.crash_watch import CrashWatch
from labtool.provision.providers import Provider

# An observation takes CPU time from a starting node.
_INTERVAL_SECONDS = 1


class DamagedMembers:
    """Observes the members that run as static pods. No other member ever counts as damaged."""

    def __init__(self, topology: Topology, provider: Provider) -> None:
        self._watch = CrashWatch(topology, provider, ["etcd"])
        self._interval = _INTERVAL_SECONDS * topology.patience
        self._next_observation: dict[str, float] = {}
        self._damaged: set[str] = set()

    def includes(self, node: Node) -> bool:
        """Return whether a node's member has exited because it cannot read its data."""
        is_due = time.monotonic() >= self._next_observation.get(node.name, 0)
        if is_due and node.name not in self._damaged:
            if is_unreadable_data(self._watch.latest_error(node, "etcd")):
                self._damaged.add(node.name)
            self._next_observation[node.name] = time.monotonic() + self._interval
        return node.name in self._damaged
