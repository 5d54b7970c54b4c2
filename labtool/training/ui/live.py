"""Supplies the web UI's live cluster diagram with snapshots of the lab's components.

The nodes are sampled only while a browser page keeps requesting snapshots.
"""

from __future__ import annotations

import threading
import time

from labtool.diagnosis.diagram.monitor import Monitor
from labtool.diagnosis.diagram.snapshot import Snapshot
from labtool.errors import LabtoolError
from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider

_WAIT_SECONDS, _UNUSED_SECONDS = 10, 30


class Live:
    """Starts a monitor on demand, and lets requests wait for its next snapshot."""

    def __init__(self, topology: Topology, provider: Provider) -> None:
        self._topology, self._provider = topology, provider
        self._changed = threading.Condition()
        self._monitor: Monitor | None = None
        self._latest: Snapshot | LabtoolError | None = None
        self._version, self._used = 0, 0.0

    def newer_than(self, version: str) -> tuple[str, Snapshot | None]:
        """Wait briefly for a change. Return the current version and, if it is new, its snapshot.

        Raises:
            LabtoolError: the lab cannot be observed.
        """
        with self._changed:
            self._keep_sampling()
            if self._latest is None or str(self._version) == version:
                self._changed.wait(_WAIT_SECONDS)
            latest = self._snapshot()
            return str(self._version), None if str(self._version) == version else latest

    def current(self) -> Snapshot | None:
        """Return the latest snapshot without waiting, or None if there is none yet.

        Raises:
            LabtoolError: the lab cannot be observed.
        """
        with self._changed:
            self._keep_sampling()
            return self._snapshot()

    def _keep_sampling(self) -> None:
        self._used = time.monotonic()
        self._monitor = self._monitor or Monitor(self._topology, self._provider, self._receive)

    def _snapshot(self) -> Snapshot | None:
        if isinstance(self._latest, LabtoolError):
            raise self._latest
        return self._latest

    def _receive(self, latest: Snapshot | LabtoolError) -> None:
        with self._changed:
            if self._monitor:
                self._latest, self._version = latest, self._version + 1
                self._changed.notify_all()

    def alert(self) -> None:
        """Sample more often for a while, because the lab is about to change."""
        if monitor := self._monitor:
            monitor.alert()

    def close_if_unused(self) -> None:
        """Stop sampling if no page has asked for a while."""
        if time.monotonic() - self._used > _UNUSED_SECONDS:
            self.close()

    def close(self) -> None:
        """Stop sampling."""
        with self._changed:
            if self._monitor:
                self._monitor.close()
            self._monitor = self._latest = None
            self._changed.notify_all()
