"""Queries all members of an etcd cluster in parallel for their status, members and metrics.

The resulting ClusterStatus is the starting point of the `labtool etcd` commands. The queries are
read-only and need no quorum.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

from labtool import parallel
from labtool.clients.etcd import error_messages
from labtool.clients.etcd.client import Client
from labtool.clients.etcd.etcd_errors import NoResponseError, UnreachableError
from labtool.clients.etcd.metrics import Metrics
from labtool.clients.etcd.responses import Member, Status, revision_of
from labtool.clients.etcd.target import Target
from labtool.errors import LabtoolError
from labtool.model.plan.node import client_url

# This key is never written. Reading it shows whether reads work and how long they take.
READ_KEY = "labtool/read"
_TRIES = 3


@dataclass(frozen=True, slots=True)
class ReadProbe:
    """The result of a test read: its duration, and its error if it failed."""

    seconds: float = 0.0
    error: str = "not tried"

    @property
    def succeeded(self) -> bool:
        """Whether the read succeeded."""
        return not self.error


@dataclass(frozen=True, slots=True)
class MemberStatus:
    """The result of querying one endpoint.

    Attributes:
        name: the member's name, or the endpoint's address if the name is unknown.
        error: why the query failed. If set, the other results are empty.
        responded: whether the endpoint responded despite the error, and so may be serving others.
        members: the member list according to this member.
        linear, serial: the results of a linearizable and a serializable read.
        clock_offset: lower and upper bounds, in seconds, on how far its clock is ahead of this
            host's.
    """

    url: str
    error: str = ""
    status: Status | None = None
    members: tuple[Member, ...] = ()
    metrics: Metrics | None = None
    linear: ReadProbe = field(default_factory=ReadProbe)
    serial: ReadProbe = field(default_factory=ReadProbe)
    clock_offset: tuple[float, float] = (float("-inf"), float("inf"))

    name: str = ""
    responded: bool = False

    @property
    def isolated(self) -> bool:
        """Whether it has no quorum: local reads work but linearizable reads do not."""
        return self.serial.succeeded and not self.linear.succeeded and not self.learner

    @property
    def quota(self) -> int:
        """The size in bytes at which NOSPACE is raised, or 0 if there is no limit.

        Every release has the metric, but the status has it only since 3.6. A negative quota means
        no limit.
        """
        reported = self.metrics.value("etcd_server_quota_backend_bytes") if self.metrics else None
        if reported is None:
            reported = self.status.quota if self.status else 0
        return max(int(reported), 0)

    @property
    def learner(self) -> bool:
        """Whether the member is a learner, which does not vote."""
        return bool(self.status and self.status.learner)


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    """The result of querying all endpoints. Those that responded come first.

    Each of these is a subset of the previous one: `endpoints`, `responding`, `in_cluster` and
    `with_quorum`.

    Attributes:
        diverged: members whose linearizable reads lack writes that another member had already
            applied. Applied entries are committed, so these members have a diverged history.
    """

    target: Target
    endpoints: tuple[MemberStatus, ...]
    diverged: tuple[str, ...] = ()

    @property
    def responding(self) -> tuple[MemberStatus, ...]:
        """The endpoints that returned a status."""
        return tuple(s for s in self.endpoints if s.status)

    @property
    def statuses(self) -> tuple[Status, ...]:
        """The status of each responding endpoint."""
        return tuple(s.status for s in self.endpoints if s.status)

    @property
    def committed(self) -> int:
        """The highest raft index that any member knows to be committed."""
        return max((status.index for status in self.statuses), default=0)

    @property
    def alarms(self) -> list[str]:
        """The alarms that any member reports."""
        return sorted({alarm for status in self.statuses for alarm in status.alarms})

    @property
    def cluster_id(self) -> str:
        """The ID of the main cluster: the one with the highest revision among the given endpoints.

        There are several IDs if a member started empty or was restored separately.
        """
        responding = self.requested or self.responding
        newest = max(
            (s.status for s in responding if s.status), key=lambda s: s.revision, default=None
        )
        return newest.cluster if newest else ""

    @property
    def requested(self) -> tuple[MemberStatus, ...]:
        """The responding endpoints that the target lists, excluding those found in member lists."""
        return tuple(s for s in self.responding if s.url in self.target.urls)

    @property
    def in_cluster(self) -> tuple[MemberStatus, ...]:
        """The responding endpoints that belong to the main cluster.

        Two nodes restored with the same flags share their cluster and member IDs but have separate
        stores. Only the one with the newer data is included.
        """
        same_cluster = [
            s for s in self.responding if s.status and s.status.cluster == self.cluster_id
        ]
        by_id = {s.status.member: s for s in sorted(same_cluster, key=_progress) if s.status}
        return tuple(s for s in same_cluster if s in by_id.values())

    @property
    def foreign(self) -> tuple[MemberStatus, ...]:
        """The responding endpoints that belong to another cluster."""
        return tuple(s for s in self.responding if s not in self.in_cluster)

    @property
    def with_quorum(self) -> tuple[MemberStatus, ...]:
        """The members of the main cluster that served a linearizable read, which needs a quorum."""
        return tuple(s for s in self.in_cluster if s.linear.succeeded)

    @property
    def most_recent(self) -> MemberStatus | None:
        """The member with the most recent data."""
        return max(self.in_cluster, key=_progress, default=None)

    @property
    def members(self) -> tuple[Member, ...]:
        """The member list according to the member with the most recent data."""
        newest = max((s for s in self.in_cluster if s.members), key=_progress, default=None)
        return newest.members if newest else ()

    @property
    def leader(self) -> MemberStatus | None:
        """The leader's endpoint, or None."""
        leaders = [s for s in self.in_cluster if s.status and s.status.is_leader]
        return max(leaders, key=_progress, default=None)

    @property
    def unobserved(self) -> tuple[MemberStatus, ...]:
        """The endpoints that could not be queried, with no evidence that they are down."""
        if self.target.routable:
            return ()
        has_peer_evidence = any(s.metrics or s.isolated for s in self.in_cluster)
        failed = [endpoint for endpoint in self.endpoints if endpoint.error]
        if not has_peer_evidence:
            return tuple(failed)
        return tuple(s for s in failed if s.responded or self.connected(s.name))

    def connected(self, name: str) -> bool:
        """Return whether another member reports an active peer connection to this one."""
        ids = [m.id for m in self.members if str(m) == name]
        metrics = [s.metrics for s in self.in_cluster if s.metrics]
        return any(m.value("etcd_network_active_peers", Remote=i) for m in metrics for i in ids)

    def name_of(self, member: str) -> str:
        """Return the name for a member ID, or the ID itself if it is not in the member list."""
        return next((str(m) for m in self.members if m.id == member), member)

    def explain(self, name: str) -> str:
        """Return the most specific known reason why a member is unavailable."""
        urls = {u for m in self.members if m.name == name for u in m.client_urls}
        urls |= {name}  # an unlisted member is named by its URL
        for endpoint in self.endpoints:
            is_own = endpoint.name == name or endpoint.url in urls
            if is_own and endpoint.error:
                return endpoint.error
        if foreign := next((s.status for s in self.foreign if s.name == name), None):
            other = f"another cluster, {foreign.cluster}"
            if foreign.cluster == self.cluster_id:
                other = "a separate cluster with the same IDs"
            return (
                f"belongs to {other}, at revision {foreign.revision}: it started with empty "
                "data or was restored separately"
            )
        for endpoint in self.in_cluster:
            read = endpoint.linear
            if endpoint.name == name and not read.succeeded:
                return f"responds but cannot reach a quorum ({read.error}); check its peer port"
        for member in self.members:
            if str(member) == name and not member.name:  # it has never started
                removal = f", or run: {member.remove_command}" if self.with_quorum else ""
                return f"was added and counts toward quorum; start it{removal}"
        if self.target.nodes and name in self.target.nodes.stopped:
            return "etcd is not running"
        return "does not respond"


def inspect_cluster(target: Target) -> ClusterStatus:
    """Query the target's endpoints, and any further members that their member lists name.

    Raises:
        UsageError: the TLS files are unusable.
    """
    statuses = parallel.each(lambda url: inspect_member(target, url), target.urls)
    statuses += parallel.each(
        lambda url: inspect_member(target, url), _other_urls(target, statuses)
    )
    listed = [member for status in statuses for member in status.members]
    name_by_id_or_url = {key: m.name for m in listed for key in (m.id, *m.client_urls)}
    named = [replace(s, name=_name(target, s, name_by_id_or_url)) for s in statuses]
    cluster = ClusterStatus(target, _deduplicate(target, named))
    return replace(cluster, diverged=_diverged_members(cluster))


def _other_urls(target: Target, queried: Sequence[MemberStatus]) -> list[str]:
    """Return a client URL for each listed member that has not been queried yet."""
    queried_ids = {s.status.member for s in queried if s.status}
    urls_by_id = {m.id: m.client_urls for s in queried for m in s.members}
    return [
        urls[0]
        for member_id, urls in urls_by_id.items()
        if member_id not in queried_ids and urls and set(urls).isdisjoint(target.urls)
    ]


def inspect_member(target: Target, url: str) -> MemberStatus:
    """Query one endpoint."""
    with target.client(url) as client:
        try:
            status = client.status()
            # A learner rejects member list requests (etcd, v3rpc/interceptor.go).
            members = () if status.learner else client.members()
            # Local requests come first, because the linearizable read may hang.
            metrics = _metrics(target, client, status)
            serial = probe_read(client, serializable=True)
        except LabtoolError as error:
            # A member that started without a quorum accepts connections but never responds.
            responded = not isinstance(error, (UnreachableError, NoResponseError))
            return MemberStatus(url, error.what, responded=responded)
        linear = ReadProbe() if status.learner else probe_read(client, serializable=False)
        return MemberStatus(
            url,
            status=status,
            members=members,
            metrics=metrics,
            linear=linear,
            serial=serial,
            clock_offset=client.clock_offset,
        )


def _metrics(target: Target, client: Client, status: Status) -> Metrics | None:
    """Read a member's metrics from its client port, or from a separate metrics URL."""
    with suppress(LabtoolError):
        return client.metrics()
    for url in target.metrics_urls:
        with suppress(LabtoolError), target.client(url) as other:
            metrics = other.metrics()
            if metrics.value("etcd_server_id", server_id=status.member):
                return metrics
    return None


def probe_read(client: Client, *, serializable: bool) -> ReadProbe:
    """Perform a timed test read."""
    start_time = time.monotonic()
    try:
        client.get(READ_KEY, serializable=serializable)
    except LabtoolError as error:
        # etcd checks permissions after it has confirmed the quorum, so `etcdctl endpoint health`
        # also counts a denial as success.
        if error_messages.DENIED not in error.what:
            return ReadProbe(time.monotonic() - start_time, error.what)
    return ReadProbe(time.monotonic() - start_time - client.overhead, "")


def _diverged_members(cluster: ClusterStatus) -> tuple[str, ...]:
    """Return the members whose history differs from that of the most recent member.

    A linearizable read must reflect everything that any member applied before it started. Members
    that were emptied can form a quorum and serve reads that do not. A member that kept its data may
    stay in that cluster unchanged, because its entries have the same terms as theirs and raft
    treats them as identical (seen with etcd 3.7.3).
    """
    newest = max((s.status.revision for s in cluster.in_cluster if s.status), default=0)
    lagging = [s for s in cluster.with_quorum if s.status and s.status.revision < newest]
    return tuple(
        s.name for s in lagging if _linearizable_revision(cluster.target, s.url, newest) < newest
    )


def _linearizable_revision(target: Target, url: str, default: int) -> int:
    with target.client(url) as client:
        for _ in range(_TRIES):  # retry, for example during an election
            with suppress(LabtoolError):
                return revision_of(client.range(READ_KEY))
    return default


def _name(target: Target, member: MemberStatus, names: Mapping[str, str]) -> str:
    """Return a member's name from the lab, or else from the member lists by ID or client URL."""
    nodes = target.topology.etcd_members if target.topology else ()
    lab_name = next((n.name for n in nodes if client_url(n) == member.url), "")
    listed_name = names.get(member.status.member if member.status else member.url)
    return lab_name or listed_name or member.url.partition("://")[2]


def _deduplicate(target: Target, statuses: Sequence[MemberStatus]) -> tuple[MemberStatus, ...]:
    """Return one status per member, sorted by name. Several endpoints can lead to one member.

    In a lab, each URL is a different node, whatever IDs it reports.
    """
    by_member = {}
    for endpoint in statuses:
        if endpoint.status and not target.topology:
            by_member[endpoint.status.member] = endpoint
        else:
            by_member[endpoint.url] = endpoint
    names = Counter(s.name for s in by_member.values())  # members of two clusters may share one
    named = (
        replace(s, name=f"{s.name} at {s.url}") if names[s.name] > 1 else s
        for s in by_member.values()
    )
    return tuple(sorted(named, key=lambda s: (bool(s.error), s.name)))


def _progress(member: MemberStatus) -> tuple[int, int, int]:
    status = member.status
    return (status.revision, status.term, status.applied) if status else (0, 0, 0)
