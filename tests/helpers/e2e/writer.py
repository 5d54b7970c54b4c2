"""A background API client that measures write availability and detects lost writes."""

from __future__ import annotations

import sys
import threading
import time
from collections import Counter
from typing import Self

import httpx2
from lightkube import ApiError
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.core_v1 import ConfigMap

from tests.helpers.e2e.harness import Lab, until

# An HTTP/2 GOAWAY frame without an error.
_GOAWAY = "ConnectionTerminated error_code:0"


class Writer:
    """Creates a ConfigMap every 100 ms through the load balancer, as a user's application would.

    A write counts once it is acknowledged. By default it is retried after 2 s without a response,
    because etcd takes 7 s to fail a request that was in flight to a lost leader. The writer reloads
    the kubeconfig if it changes, as each kubectl run does. It also retries on Retry-After, which an
    API server sends while shutting down, as client-go does (v0.37.3, rest/with_retry.go).

    Args:
        lab: The lab to write to.
        seconds: The request timeout.
    """

    def __init__(self, lab: Lab, seconds: float = 2) -> None:
        self._lab, self._seconds = lab, seconds
        self._kubeconfig = lab.state / "pki" / "admin.conf"
        self._kubeconfig_mtime = 0
        self._connect()
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self.times: list[float] = []
        self.errors: list[str] = []
        self.deferred = 0

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *exc: object) -> None:
        self._stop.set()
        self._thread.join()
        self._api.close()
        sys.stdout.write(f"{self}\n")

    def __str__(self) -> str:
        """Return the statistics that the manual quotes. `pytest -rP` shows them."""
        counted = (f"\n  {n} times {error}" for error, n in Counter(self.errors).most_common())
        return (
            f"{len(self.times)} writes acknowledged, {len(self.errors)} failed, "
            f"{self.deferred} deferred, longest gap {self.longest_gap:.1f} s{''.join(counted)}"
        )

    def _connect(self) -> None:
        """Reconnect if the kubeconfig has changed."""
        if (changed := self._kubeconfig.stat().st_mtime_ns) == self._kubeconfig_mtime:
            return
        if self._kubeconfig_mtime:
            self._api.close()
        self._kubeconfig_mtime, self._api = changed, self._lab.api(self._seconds)

    def _run(self) -> None:
        while not self._stop.wait(0.1):
            self._connect()
            name = f"write-{len(self.times)}"
            config_map = ConfigMap(
                metadata=ObjectMeta(name=name, namespace="default", labels={"by": "writer"})
            )
            try:
                self._api.create(config_map)
            except ApiError as error:
                if "Retry-After" in error.response.headers:
                    self.deferred += 1
                    continue
                if error.status.code != 409:  # 409: an earlier attempt succeeded
                    self.errors.append(str(error))
                    continue
            except httpx2.HTTPError as error:
                # A server that shuts down completes the requests in flight. Go's client waits for
                # those responses, but this client does not.
                if _GOAWAY in str(error):
                    self.deferred += 1
                else:
                    self.errors.append(repr(error))
                continue
            self.times.append(time.monotonic())

    @property
    def longest_gap(self) -> float:
        """The longest time between two acknowledged writes, in seconds."""
        return max((b - a for a, b in zip(self.times, self.times[1:], strict=False)), default=0.0)

    def assert_nothing_lost(self) -> None:
        """Assert that every acknowledged write exists, then delete them all."""
        stored = self._lab.kubectl("get", "cm", "-l", "by=writer", "-o", "name").out.split()
        written = {f"configmap/write-{n}" for n in range(len(self.times))}
        assert written <= set(stored)
        # Delete the whole collection, because kubectl would delete only twenty objects per second.
        # A request times out after a minute, so a slow host needs several attempts.
        collection = "/api/v1/namespaces/default/configmaps?labelSelector=by%3Dwriter"
        until(
            lambda: self._lab.kubectl("delete", "--raw", collection, code=None).code == 0,
            120,
            "the ConfigMaps are deleted",
        )
