"""The objects of one run in the cluster: made in the background, removed at its end."""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Iterable
from concurrent import futures
from concurrent.futures import Future, ThreadPoolExecutor

from labtool.plan.topology import Topology
from labtool.verify.cluster import admission, leftovers
from labtool.verify.cluster.api import Api, ApiRefused, Json
from labtool.verify.model import REFUSES, CheckFailed
from labtool.verify.node.connect import background
from labtool.verify.resources import manifests
from labtool.verify.resources.objects import CORE, avoid
from labtool.verify.waits import STEP, wait

CONFLICT, BUSY = 409, 500
# Those of a run just before may still have to go first.
MAKE_SECONDS = 55.0
# What the API says of a webhook that doesn't answer.
_HANGS = re.compile(r"failed calling webhook .*deadline exceeded")
START_SECONDS = 4.0
STOP_SECONDS = 5.0


class Refused(CheckFailed):
    """The API doesn't take an object, whoever has it made: a policy or a webhook is against it."""

    def __init__(self, body: Json, error: ApiRefused) -> None:
        said = " ".join(error.message.split())
        what = f"{REFUSES} {body['kind']} {body['metadata']['name']}: {said}"
        super().__init__(what, tried=error.tried, got=error.message, final=True)


class ObjectMaker:
    """Makes the objects that checks act on.

    Args:
        topology: the lab.
        api: its API.
        uses: the names of the sets of objects.
        off: the nodes that no pod may be scheduled on.

    Attributes:
        uses: each of them once.
        made_at: when all were made, by time.monotonic(); 0 before.
    """

    def __init__(
        self, topology: Topology, api: Api, uses: Iterable[str], off: Collection[str] = ()
    ) -> None:
        self._off = off
        self.made_at = 0.0
        self._topology = topology
        self._api = api
        self.uses = tuple(dict.fromkeys(uses))
        self._made: Future[None] | None = None
        self._ended = False
        self._has_made = False
        # Slow machines get their pods one by one.
        self._slow = topology.patience > 1
        self._make_seconds = MAKE_SECONDS * topology.patience * (2 if self._slow else 1)
        self._began = 0.0
        self._changes: dict[tuple[str, str], str] = {}
        self._refused: dict[str, Refused] = {}
        self._hangs: dict[str, ApiRefused] = {}

    @property
    def begun(self) -> bool:
        """Whether anything is made at all."""
        return self._made is not None

    def begin(self) -> None:
        """Start making the objects."""
        if self._made is None and self.uses:
            self._began = time.monotonic()
            self._made = background(self._make)

    def wait_until_made(self) -> None:
        """Wait until all objects were accepted by the API.

        Raises:
            CheckFailed: they could not be made.
        """
        if self._made is None:
            raise CheckFailed("no test objects were created")
        try:
            left = self._began + self._make_seconds - time.monotonic()
            self._made.result(timeout=max(left, 0))
        except TimeoutError as error:
            raise CheckFailed("timed out creating the test objects") from error

    def require(self, uses: Iterable[str]) -> None:
        """Wait until all objects were made, and see that the API took those of these sets.

        Raises:
            CheckFailed: nothing could be made, or one of these was refused.
        """
        self.wait_until_made()
        for refusal in (self._refused[name] for name in uses if name in self._refused):
            raise refusal

    def has(self, name: str) -> bool:
        """Whether this set of objects was made."""
        return name in self.uses and name not in self._refused

    def end(self) -> bool:
        """Have all removed. The namespaces, empty by then, are gone some seconds later.

        Returns:
            Whether the API agreed.
        """
        if self._made is None or not (self._api.answers or self._has_made):
            return True
        self._ended = True
        futures.wait([self._made], timeout=STOP_SECONDS * self._topology.patience)
        # Pods run on where the API was away for a moment.
        self._api.try_anew()
        # Again where a busy API was late: what runs on would keep its volumes in use.
        return self._removed() or self._removed()

    def _removed(self) -> bool:
        try:
            leftovers.remove(self._api)
        except CheckFailed:
            return False
        return True

    def changes(self) -> dict[str, str]:
        """By set of objects: one that the API didn't take as it was sent, in words."""
        return {
            name: change
            for name in self.uses
            for path, body in manifests.SETS[name](self._topology)
            if (change := self._changes.get((path, body["metadata"]["name"])))
        }

    def _make(self) -> None:
        wait("the API is ready", self._api_is_ready, seconds=10)
        leftovers.clear(self._api)
        self._has_made = True
        for path, body in [*manifests.namespaces(), *manifests.accounts()]:
            self._create(path, body)
        # Pods of the slowest checks first.
        made = [(n, *item) for n in self.uses for item in manifests.SETS[n](self._topology)]
        if self._slow:
            self._make_slowly(made)
        else:
            with ThreadPoolExecutor(4) as pool:
                list(pool.map(lambda item: self._put(*item), made))
        self.made_at = time.monotonic()

    def _put(self, name: str, path: str, body: Json) -> bool:
        """Create an object of a set; a refused one fails the checks that act on that set alone."""
        try:
            self._create(path, avoid(body, self._off))
        except Refused as refusal:
            self._refused.setdefault(name, refusal)
            return False
        return True

    def _make_slowly(self, made: Iterable[tuple[str, str, Json]]) -> None:
        """Give each pod time to start: all at once, none does before the kubelet gives it up."""
        for name, path, body in made:
            if not self._put(name, path, body):
                continue
            end = time.monotonic() + START_SECONDS * self._topology.patience
            pod = f"{CORE}/pods/{body['metadata']['name']}"
            while body["kind"] == "Pod" and time.monotonic() < end:
                if self._api.get(pod)["status"]["phase"] != "Pending":
                    break
                time.sleep(STEP * self._topology.patience)

    def _api_is_ready(self) -> bool:
        return bool(self._api.response("GET", "/readyz").is_success)

    def _create(self, path: str, body: Json) -> None:
        """Create an object; a busy API server is asked again."""
        for tries_left in (2, 1, 0):
            if self._ended:
                raise CheckFailed("verify was interrupted")
            # A webhook that hangs takes 10 s for each object: for dozens of pods, minutes.
            if hangs := self._hangs.get(body["kind"]):
                raise Refused(body, hangs)
            try:
                if change := admission.change(body, self._api.create(path, body)):
                    self._changes[path, body["metadata"]["name"]] = change
            except CheckFailed as error:
                status = error.status if isinstance(error, ApiRefused) else BUSY
                # A Service that etcd had no time for is called invalid.
                status = BUSY if "request timed out" in error.got else status
                if status == CONFLICT:
                    return
                # One that calls a webhook in vain answers 500: that one may be starting.
                again = tries_left and not self._hangs
                final = status < BUSY or (not again and "webhook" in error.got)
                if isinstance(error, ApiRefused) and final:
                    raise self._refusal(body, error) from error
                if not tries_left or not self._api.answers:
                    raise
            else:
                return

    def _refusal(self, body: Json, error: ApiRefused) -> Refused:
        if _HANGS.search(error.message):
            self._hangs[body["kind"]] = error
        return Refused(body, error)
