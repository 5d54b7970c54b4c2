"""Tells slow test pods from stuck ones, so that `labtool verify` waits only for the slow ones."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Mapping

from labtool.clients.kube.workloads import is_ready
from labtool.model import Json
from labtool.verify.cluster.api import CheckApi
from labtool.verify.model import CheckFailed
from labtool.verify.resources.objects import CORE
from labtool.verify.waits import SHORT, age_seconds

# The kubelet's events between the creation of a pod's sandbox and its next status update.
_STARTUP_EVENTS = {"Pulled", "Created", "Started"}
# How long to wait after a failed request for events. If the API hangs, each one delays the checks.
_BACKOFF_SECONDS = 20.0


class PodProgress:
    """Records when a test pod last reached a new stage of its startup.

    Pods that start together on a busy node all become ready late, so the kubelet's events count as
    stages too. Each stage counts once for each pod, so a crash loop is not progress.

    Attributes:
        last_at: the `time.monotonic()` of the latest known progress.
        any_ready: whether any pod has become ready.
    """

    def __init__(self, api: CheckApi) -> None:
        self.last_at = -math.inf
        self.any_ready = False
        self._api = api
        self._stages: set[tuple[str, str]] = set()
        self._next_list_at = 0.0
        self._lock = threading.Lock()

    def observe(self, pods: Mapping[str, Json]) -> None:
        """Record the pods that have become ready."""
        for name, pod in pods.items():
            if is_ready(pod):
                self._record(name, "Ready", age=0)
                self.any_ready = True

    def within(self, seconds: float) -> bool:
        """Return whether a pod made progress in the last `seconds`. Read events only if needed."""
        with self._lock:
            if time.monotonic() > max(self.last_at + seconds, self._next_list_at):
                self._read_events()
        return self.seen_within(seconds)

    def seen_within(self, seconds: float) -> bool:
        """Like `within`, but use only the progress that is already recorded."""
        return time.monotonic() <= self.last_at + seconds

    def _read_events(self) -> None:
        try:
            events = self._api.items(f"{CORE}/events")
        except CheckFailed:
            # Other checks report this.
            self._next_list_at = time.monotonic() + _BACKOFF_SECONDS
            return
        self._next_list_at = time.monotonic() + SHORT
        for event in sorted(events, key=lambda event: event["metadata"]["creationTimestamp"]):
            if event.get("reason") in _STARTUP_EVENTS:
                # The API server's clock can be ahead of this host's.
                age = max(age_seconds(event["metadata"]["creationTimestamp"]), 0)
                self._record(event["involvedObject"].get("uid", ""), event["reason"], age)

    def _record(self, pod: str, stage: str, age: float) -> None:
        if (pod, stage) not in self._stages:
            self._stages.add((pod, stage))
            self.last_at = max(self.last_at, time.monotonic() - age)
