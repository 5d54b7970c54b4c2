"""One look at an etcd: all members at once, nothing changed, answered without a quorum too."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

from labtool import parallel
from labtool.errors import LabtoolError
from labtool.etcd.target import Target
from labtool.etcd_client import refusals
from labtool.etcd_client.answers import Member, Status, revision_of
from labtool.etcd_client.client import Client
from labtool.etcd_client.etcd_errors import NotReachedError, SilentError
from labtool.etcd_client.metrics import Metrics
from labtool.plan.node import client_url

# Never written: reads of it prove that reading works, and tell how long it takes.
READ_KEY = "labtool/read"
_TRIES = 3


@dataclass(frozen=True, slots=True)
class Read:
    """A read that was tried: how many seconds it took, and why it failed; empty if it didn't."""

    seconds: float = 0.0
    error: str = "not tried"

    @property
    def done(self) -> bool:
        """Whether it was answered."""
        return not self.error


@dataclass(frozen=True, slots=True)
class MemberStatus:
    """What one endpoint showed.

    Attributes:
        name: the member's; the endpoint's address where that isn't known.
        error: why it could not be asked; all else is empty then.
        there: whether it answered all the same, and may serve others.
        members: the member list as this member has it.
        linear: a read that a quorum had to agree to; `serial` one that it answered by itself.
        ahead: between how many seconds its clock is ahead of ours.
    """

    url: str
    error: str = ""
    status: Status | None = None
    members: tuple[Member, ...] = ()
    metrics: Metrics | None = None
    linear: Read = field(default_factory=Read)
    serial: Read = field(default_factory=Read)
    ahead: tuple[float, float] = (float("-inf"), float("inf"))

    name: str = ""
    there: bool = False

    @property
    def alone(self) -> bool:
        """Whether it reads by itself and finds no quorum: another reason would stop both."""
        return self.serial.done and not self.linear.done and not self.learner

    @property
    def quota(self) -> int:
        """Where NOSPACE is raised, in bytes; 0 where there is no limit.

        The metric has it in every release, the status since 3.6. A negative one is none.
        """
        told = self.metrics.value("etcd_server_quota_backend_bytes") if self.metrics else None
        if told is None:
            told = self.status.quota if self.status else 0
        return max(int(told), 0)

    @property
    def learner(self) -> bool:
        """Whether it has no vote."""
        return bool(self.status and self.status.learner)


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    """What all endpoints showed, those that answered first.

    Attributes:
        behind: the members that lack, with a quorum's word for it, what another had applied
            before. In one history that can't be: what is applied was committed.
    """

    target: Target
    seen: tuple[MemberStatus, ...]
    behind: tuple[str, ...] = ()

    @property
    def answering(self) -> tuple[MemberStatus, ...]:
        """The endpoints that said what they are."""
        return tuple(s for s in self.seen if s.status)

    @property
    def cluster(self) -> str:
        """The id of the cluster that counts: of several that were asked the one that has seen most.

        There are several where a member started with nothing, or was restored by itself.
        """
        said = self.asked or self.answering
        newest = max((s.status for s in said if s.status), key=lambda s: s.revision, default=None)
        return newest.cluster if newest else ""

    @property
    def asked(self) -> tuple[MemberStatus, ...]:
        """Those that answer of the endpoints that were named; the others are of member lists."""
        return tuple(s for s in self.answering if s.url in self.target.urls)

    @property
    def inside(self) -> tuple[MemberStatus, ...]:
        """The endpoints that answer and are of the cluster that counts.

        Restored with the same flags, two machines have one cluster's and one member's id, and each
        its own store: of these the one that has seen most counts.
        """
        there = [s for s in self.answering if s.status and s.status.cluster == self.cluster]
        by_id = {s.status.member: s for s in sorted(there, key=_progress) if s.status}
        return tuple(s for s in there if s in by_id.values())

    @property
    def outside(self) -> tuple[MemberStatus, ...]:
        """The endpoints that answer and are of another cluster."""
        return tuple(s for s in self.answering if s not in self.inside)

    @property
    def furthest(self) -> MemberStatus | None:
        """The member that knows most to be committed."""
        return max(self.inside, key=_progress, default=None)

    @property
    def members(self) -> tuple[Member, ...]:
        """The member list of whoever has seen most of the log."""
        newest = max((s for s in self.inside if s.members), key=_progress, default=None)
        return newest.members if newest else ()

    @property
    def leader(self) -> MemberStatus | None:
        """The endpoint that leads."""
        leads = [s for s in self.inside if s.status and s.status.leads]
        return max(leads, key=_progress, default=None)

    @property
    def unobserved(self) -> tuple[MemberStatus, ...]:
        """The endpoints that could not be queried, with no evidence that they are down."""
        if self.target.routable:
            return ()
        witnesses = any(s.metrics or s.alone for s in self.inside)
        return tuple(
            s for s in self.seen if s.error and (s.there or not witnesses or self.connected(s.name))
        )

    def connected(self, name: str) -> bool:
        """Whether another member reports an active peer connection to this one."""
        ids = [m.id for m in self.members if str(m) == name]
        metrics = [s.metrics for s in self.inside if s.metrics]
        return any(m.value("etcd_network_active_peers", Remote=i) for m in metrics for i in ids)

    def name_of(self, member: str) -> str:
        """A member's name by its id; the id where the list doesn't have it."""
        return next((str(m) for m in self.members if m.id == member), member)

    def word_for(self, name: str) -> str:
        """Why a member of this name could not be asked, as far as that can be told."""
        of_name = {u for m in self.members if m.name == name for u in m.client_urls}
        of_name |= {name}  # of one that nobody lists, its URL
        errors = [s.error for s in self.seen if s.error and (s.name == name or s.url in of_name)]
        if errors:
            return errors[0]
        if strange := next((s.status for s in self.outside if s.name == name), None):
            other = f"another cluster, {strange.cluster}"
            if strange.cluster == self.cluster:
                other = "a separate cluster with the same IDs"
            return (
                f"belongs to {other}, at revision {strange.revision}: it started with empty "
                "data or was restored separately"
            )
        cut_off = next((s for s in self.inside if s.name == name and not s.linear.done), None)
        if cut_off:
            return (
                f"responds but cannot reach a quorum ({cut_off.linear.error}); check its peer port"
            )
        if new := next((m for m in self.members if str(m) == name and not m.name), None):
            return f"was added and counts toward quorum; start it, or run: {new.removal}"
        return "does not respond"


def look(target: Target) -> ClusterStatus:
    """Look at every member: at the endpoints, and at those that only the member list has.

    Raises:
        UsageError: the files for TLS can't be used.
    """
    seen = parallel.each(lambda url: ask(target, url), target.urls)
    known = {s.status.member for s in seen if s.status}
    listed = {m.id: m.client_urls for s in seen for m in s.members}
    more = [
        urls[0] for member, urls in listed.items()
        if member not in known and urls and not {*urls} & {*target.urls}
    ]  # fmt: skip
    seen += parallel.each(lambda url: ask(target, url), more)
    names = {key: m.name for s in seen for m in s.members for key in (m.id, *m.client_urls)}
    named = [replace(s, name=_name(target, s, names)) for s in seen]
    once = _once_each(target, named)
    return ClusterStatus(target, once, _behind(ClusterStatus(target, once)))


def ask(target: Target, url: str) -> MemberStatus:
    """Look at one endpoint."""
    with target.client(url) as client:
        try:
            status = client.status()
            # A learner knows the list and doesn't tell it (etcd, v3rpc/interceptor.go).
            members = () if status.learner else client.members()
            # Each answers by itself; what a quorum must agree to comes last, since it may hang.
            metrics, serial = _metrics(target, client, status), read(client, serializable=True)
        except LabtoolError as error:
            # One that began without a quorum takes connections, and answers nobody.
            there = not isinstance(error, (NotReachedError, SilentError))
            return MemberStatus(url, error.what, there=there)
        linear = Read() if status.learner else read(client, serializable=False)
        return MemberStatus(url, "", status, members, metrics, linear, serial, client.ahead())


def _metrics(target: Target, client: Client, status: Status) -> Metrics | None:
    """Read a member's metrics from its client port, or from a separate metrics URL."""
    with suppress(LabtoolError):
        return client.metrics()
    for url in target.metrics_urls:
        with suppress(LabtoolError), target.client(url) as other:
            found = other.metrics()
            if found.value("etcd_server_id", server_id=status.member):
                return found
    return None


def read(client: Client, *, serializable: bool) -> Read:
    """Try a linearizable read."""
    began = time.monotonic()
    try:
        client.get(READ_KEY, serializable=serializable)
    except LabtoolError as error:
        # etcd checks permissions after it has confirmed the quorum, so `etcdctl endpoint health`
        # also counts a denial as success.
        if refusals.DENIED not in error.what:
            return Read(time.monotonic() - began, error.what)
    return Read(time.monotonic() - began - client.overhead, "")


def _behind(sight: ClusterStatus) -> tuple[str, ...]:
    """Who has another history than the member that knows most.

    Linearizability: a read that begins after something was applied anywhere returns that or later.
    Emptied members that run on agree on what they have and answer so, while one that kept its
    data may count among them and stay as it is: its entries and theirs have the same terms, so
    that raft takes them for the same (seen with etcd 3.7.3).
    """
    most = max((s.status.revision for s in sight.inside if s.status), default=0)
    late = [s for s in sight.inside if s.linear.done and s.status and s.status.revision < most]
    return tuple(s.name for s in late if _agreed_revision(sight.target, s.url, most) < most)


def _agreed_revision(target: Target, url: str, otherwise: int) -> int:
    with target.client(url) as client:
        for _ in range(_TRIES):  # an election, say
            with suppress(LabtoolError):
                return revision_of(client.range(READ_KEY))
    return otherwise


def _name(target: Target, seen: MemberStatus, names: Mapping[str, str]) -> str:
    """A member's name as the lab has it, or else as the lists do, by id or client URL."""
    nodes = target.topology.etcd_members if target.topology else ()
    of_lab = next((n.name for n in nodes if client_url(n) == seen.url), "")
    by_list = names.get(seen.status.member if seen.status else seen.url)
    return of_lab or by_list or seen.url.partition("://")[2]


def _once_each(target: Target, seen: Sequence[MemberStatus]) -> tuple[MemberStatus, ...]:
    """One for each member, since several endpoints may lead to one; by name.

    Each of a lab's URLs is another machine, whatever ids they show.
    """
    by_member = {s.status.member if s.status and not target.topology else s.url: s for s in seen}
    names = Counter(s.name for s in by_member.values())  # members of two clusters may share one
    own = (
        replace(s, name=f"{s.name} at {s.url}") if names[s.name] > 1 else s
        for s in by_member.values()
    )
    return tuple(sorted(own, key=lambda s: (bool(s.error), s.name)))


def _progress(seen: MemberStatus) -> tuple[int, int, int]:
    of = seen.status
    return (of.revision, of.term, of.applied) if of else (0, 0, 0)
