"""Creates the Kubernetes objects that `labtool verify` tests with, and deletes them at the end.

The objects come in named sets, which each check lists in `uses`. They are created in the background
while other checks run. `patience` is the lab's timeout multiplier, which is above 1 on slow nodes.
"""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Iterable
from concurrent import futures
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress

from labtool import parallel
from labtool.diagnosis.root_cause.model import Kind
from labtool.diagnosis.root_cause.upstream_errors import rejected_by
from labtool.model import Json
from labtool.model.plan.topology import Topology
from labtool.verify.cluster import admission, cpu_requests, leftovers
from labtool.verify.cluster.api import ApiRejected, CheckApi
from labtool.verify.model import CheckFailed
from labtool.verify.resources import manifests
from labtool.verify.resources.objects import CORE, avoid
from labtool.verify.waits import STEP, wait

CONFLICT, SERVER_ERROR = 409, 500
# Includes the time to delete the objects of a previous run.
CREATE_SECONDS = 55.0
# The API server's error for a webhook that times out.
_WEBHOOK_TIMEOUT = re.compile(r"failed calling webhook .*deadline exceeded")
# How long a pod gets to start on a slow node before the next object is created.
START_SECONDS = 4.0
# How long cleanup waits for creation to stop.
STOP_SECONDS = 5.0


class ObjectRejected(CheckFailed):
    """A test object was rejected by admission, such as a policy or a webhook."""

    def __init__(self, body: Json, error: ApiRejected) -> None:
        reason = " ".join(error.message.split())
        message = f"the API rejected {body['kind']} {body['metadata']['name']}: {reason}"
        super().__init__(
            message,
            tried=error.tried,
            got=error.message,
            final=True,
            kind=Kind.REJECTED,
            subject=rejected_by(reason),
        )
        self.rejected_object = body["kind"]


class ObjectManager:
    """Creates and deletes the test objects.

    Args:
        topology: the lab.
        api: the lab's API client.
        uses: the names of the sets of objects to create.
        off: the nodes that no pod may be scheduled on.
    """

    def __init__(
        self, topology: Topology, api: CheckApi, uses: Iterable[str], off: Collection[str] = ()
    ) -> None:
        self.off = off
        # The `time.monotonic()` at which creation finished.
        self._created_at = 0.0
        self.topology = topology
        self.api = api
        self._uses = tuple(dict.fromkeys(uses))
        self._creation: Future[None] | None = None
        self._stopped = False
        self._needs_cleanup = False
        # On slow nodes, pods are created one at a time.
        self._slow = topology.patience > 1
        self._create_seconds = CREATE_SECONDS * topology.patience * (2 if self._slow else 1)
        self._started_at = 0.0
        self._mutations: dict[tuple[str, str], str] = {}
        self._rejected: dict[str, ObjectRejected] = {}
        self._webhook_timeouts: dict[str, ApiRejected] = {}

    def start(self) -> None:
        """Start creating the objects in the background."""
        if self._creation is None and self._uses:
            self._started_at = time.monotonic()
            self._creation = parallel.start(self._create_all)

    def wait_until_created(self) -> None:
        """Wait until all objects have been created.

        Raises:
            CheckFailed: they could not be created.
        """
        if self._creation is None:
            raise CheckFailed("no test objects were created")
        try:
            remaining = self._started_at + self._create_seconds - time.monotonic()
            self._creation.result(timeout=max(remaining, 0))
        except TimeoutError as error:
            raise CheckFailed("timed out creating the test objects", kind=Kind.TIMEOUT) from error

    def require(self, uses: Iterable[str]) -> None:
        """Wait for creation to finish, and ensure that the API accepted the given sets.

        Raises:
            CheckFailed: creation failed, or an object in these sets was rejected.
        """
        self.wait_until_created()
        for name in uses:
            if name in self._rejected:
                raise self._rejected[name]

    def has(self, name: str) -> bool:
        """Return whether a set of objects was created."""
        return name in self._uses and name not in self._rejected

    def clean_up(self) -> bool:
        """Delete the objects, and return whether that succeeded.

        The empty namespaces disappear a few seconds later.
        """
        if self._creation is None or not (self.api.reachable or self._needs_cleanup):
            return True
        self._stopped = True
        futures.wait([self._creation], timeout=STOP_SECONDS * self.topology.patience)
        # The pods are still running if the API was only briefly unreachable.
        self.api.reset_reachability()
        # Retry once in case the API was busy. Leftover pods would keep their volumes in use.
        for _ in range(2):
            with suppress(CheckFailed):
                leftovers.remove(self.api)
                return True
        return False

    def mutations(self) -> dict[str, str]:
        """Describe the objects that admission mutated, at most one per set."""
        by_set = {}
        for name in self._uses:
            for path, body in manifests.SETS[name](self.topology):
                if change := self._mutations.get((path, body["metadata"]["name"])):
                    by_set[name] = change
        return by_set

    def _create_all(self) -> None:
        wait("the API is ready", lambda: self.api.response("GET", "/readyz").is_success, seconds=10)
        leftovers.clear(self.api)
        self._needs_cleanup = True
        for path, body in [*manifests.namespaces(), *manifests.accounts()]:
            self._create(path, body)
        # The pods of the slowest checks come first.
        manifests_to_create = [
            (n, *item) for n in self._uses for item in manifests.SETS[n](self.topology)
        ]
        with suppress(CheckFailed):  # the checks report a fault of the API
            cpu = cpu_requests.per_pod(self.api, (body for *_, body in manifests_to_create))
            manifests_to_create = [
                (name, path, cpu_requests.added(body, cpu))
                for name, path, body in manifests_to_create
            ]
        if self._slow:
            self._create_sequentially(manifests_to_create)
        else:
            with ThreadPoolExecutor(4) as pool:
                list(pool.map(lambda item: self._create_in_set(*item), manifests_to_create))
        self._created_at = time.monotonic()

    def _create_in_set(self, name: str, path: str, body: Json) -> bool:
        """Create an object of a set. A rejection fails only the checks that use that set."""
        try:
            self._create(path, avoid(body, self.off))
        except ObjectRejected as rejection:
            self._rejected.setdefault(name, rejection)
            return False
        return True

    def _create_sequentially(self, objects: Iterable[tuple[str, str, Json]]) -> None:
        """Create the objects one at a time, giving each pod time to start.

        On slow nodes, pods that start together all exceed the kubelet's timeout.
        """
        for name, path, body in objects:
            is_created = self._create_in_set(name, path, body)
            if not is_created or body["kind"] != "Pod":
                continue
            deadline = time.monotonic() + START_SECONDS * self.topology.patience
            pod = f"{CORE}/pods/{body['metadata']['name']}"
            while time.monotonic() < deadline:
                if self.api.get(pod)["status"]["phase"] != "Pending":
                    break
                time.sleep(STEP * self.topology.patience)

    def _create(self, path: str, body: Json) -> None:
        """Create an object, and retry if the API server is busy."""
        for tries_left in (2, 1, 0):
            if self._stopped:
                raise CheckFailed("verify was interrupted")
            # A hanging webhook costs 10 s per object, which is minutes for dozens of pods.
            if webhook_error := self._webhook_timeouts.get(body["kind"]):
                raise ObjectRejected(body, webhook_error)
            try:
                if change := admission.describe_mutation(body, self.api.create(path, body)):
                    self._mutations[path, body["metadata"]["name"]] = change
            except CheckFailed as error:
                status = _effective_status(error)
                if status == CONFLICT:
                    return
                # A failed webhook call returns 500. Retry, because the webhook may be starting.
                may_retry_webhook = tries_left and not self._webhook_timeouts
                webhook_failed = "webhook" in error.got and not may_retry_webhook
                is_rejection = status < SERVER_ERROR or webhook_failed
                if isinstance(error, ApiRejected) and is_rejection:
                    raise self._rejection(body, error) from error
                if not tries_left or not self.api.reachable:
                    raise
            else:
                return

    def _rejection(self, body: Json, error: ApiRejected) -> ObjectRejected:
        if _WEBHOOK_TIMEOUT.search(error.message):
            self._webhook_timeouts[body["kind"]] = error
        return ObjectRejected(body, error)


def _effective_status(error: CheckFailed) -> int:
    """Return a failed request's HTTP status. No response counts as a server error."""
    if not isinstance(error, ApiRejected):
        return SERVER_ERROR
    # The API server reports an etcd timeout on a Service as a validation error.
    if "request timed out" in error.got:
        return SERVER_ERROR
    return error.status
