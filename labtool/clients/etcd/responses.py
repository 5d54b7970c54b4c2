"""Parses etcd's responses into dataclasses.

The JSON gateway encodes 64-bit numbers as strings. Both it and etcdctl omit fields that are zero,
false or empty (https://protobuf.dev/programming-guides/json/). These classes fill in the defaults,
so that no other code has to handle raw responses.
"""

from __future__ import annotations

import base64
import json
from dataclasses import dataclass

from labtool.model import Json

# The leader ID that a member reports if it knows of no leader.
NO_LEADER_ID = "0"


@dataclass(frozen=True, slots=True)
class Member:
    """An entry in the member list.

    Attributes:
        id: the member ID in hexadecimal, as etcd prints it.
        name: empty for a member that was added but never started.
    """

    id: str
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    learner: bool = False

    @classmethod
    def read(cls, row: Json) -> Member:
        """Parse an entry of a member list."""
        return cls(
            id=hexadecimal(row.get("ID", 0)),
            name=str(row.get("name", "")),
            peer_urls=tuple(row.get("peerURLs") or ()),
            client_urls=tuple(row.get("clientURLs") or ()),
            learner=bool(row.get("isLearner", False)),
        )

    def __str__(self) -> str:
        return self.name or f"{self.id} (never started)"

    @property
    def peer(self) -> str:
        """The first peer URL."""
        return next(iter(self.peer_urls), "")

    @property
    def client(self) -> str:
        """The first client URL. It is empty until the member has started."""
        return next(iter(self.client_urls), "")

    @property
    def is_started_voter(self) -> bool:
        """Whether the member has started, and is not a learner."""
        return bool(self.name) and not self.learner

    @property
    def description(self) -> str:
        """A description of the member for use in messages."""
        kind = "learner" if self.learner else "member"
        return f"{kind} {self.name or '(not started)'} at {self.peer}"

    @property
    def remove_command(self) -> str:
        """The etcdctl command that removes the member."""
        return f"etcdctl member remove {self.id}"


@dataclass(frozen=True, slots=True)
class Status:
    """The status that a member reports about itself.

    Attributes:
        cluster, member, leader: IDs in hexadecimal. `leader` is "0" if the member knows of none.
        revision: the store's current revision.
        index, applied: the highest raft index known to be committed, and the highest applied.
        size, in_use: the size of the database file and of its used pages, in bytes.
        quota: the size at which NOSPACE is raised; 0 before etcd 3.6, which does not report it.
        errors: etcd's messages about alarms and a missing leader.
    """

    cluster: str
    member: str
    leader: str
    version: str
    revision: int
    term: int
    index: int
    applied: int
    size: int
    in_use: int
    quota: int = 0
    learner: bool = False
    errors: tuple[str, ...] = ()

    @classmethod
    def read(cls, response: Json) -> Status:
        """Parse `/v3/maintenance/status`, or the `Status` of `etcdctl endpoint status`."""
        header = response.get("header", {})
        return cls(
            cluster=hexadecimal(header.get("cluster_id", 0)),
            member=hexadecimal(header.get("member_id", 0)),
            leader=hexadecimal(response.get("leader", 0)),
            version=str(response.get("version", "")),
            revision=revision_of(response),
            term=int(response.get("raftTerm", 0)),
            index=int(response.get("raftIndex", 0)),
            applied=int(response.get("raftAppliedIndex", 0)),
            size=int(response.get("dbSize", 0)),
            in_use=int(response.get("dbSizeInUse", 0)),
            quota=int(response.get("dbSizeQuota", 0)),
            learner=bool(response.get("isLearner", False)),
            errors=tuple(response.get("errors", ())),
        )

    @classmethod
    def from_etcdctl(cls, output: str) -> Status:
        """Parse the output of `etcdctl endpoint status -w json` for one endpoint."""
        return cls.read(json.loads(output)[0]["Status"])

    @property
    def has_leader(self) -> bool:
        """Whether the member knows of a leader."""
        return self.leader != NO_LEADER_ID

    @property
    def role(self) -> str:
        """The member's role: `learner`, `leader` or `follower`."""
        return "learner" if self.learner else "leader" if self.is_leader else "follower"

    @property
    def is_leader(self) -> bool:
        """Whether the member considers itself the leader."""
        return self.leader == self.member

    @property
    def alarms(self) -> tuple[str, ...]:
        """The cluster's alarms (`NOSPACE`, `CORRUPT`), whichever member raised them."""
        kinds = (name for error in self.errors for name in ALARMS if f"alarm:{name}" in error)
        return tuple(dict.fromkeys(kinds))


ALARMS = ("NOSPACE", "CORRUPT")


def members_of(response: Json) -> tuple[Member, ...]:
    """Parse `/v3/cluster/member/list`, or the output of `etcdctl member list`."""
    return tuple(Member.read(row) for row in response.get("members") or ())


def revision_of(response: Json) -> int:
    """Return the store's revision from the header of any response."""
    return int(response.get("header", {}).get("revision", 0))


@dataclass(frozen=True, slots=True)
class Alarm:
    """An alarm, and the member that raised it."""

    member: str
    kind: str

    @classmethod
    def read(cls, row: Json) -> Alarm:
        """Parse an entry of `/v3/maintenance/alarm`."""
        return cls(hexadecimal(row.get("memberID", 0)), str(row.get("alarm", "NONE")))


@dataclass(frozen=True, slots=True)
class Hash:
    """A HashKV result, which covers all key revisions from `compacted` to `revision`."""

    value: int
    revision: int
    compacted: int

    @classmethod
    def read(cls, response: Json, requested: int = 0) -> Hash:
        """Parse `/v3/maintenance/hashkv`, or the `HashKV` of `etcdctl endpoint hashkv`.

        Args:
            response: the response.
            requested: the requested revision, or 0 for the latest. Responses include it only since
                3.6.
        """
        return cls(
            value=int(response.get("hash", 0)),
            revision=int(response.get("hash_revision", 0)) or requested or revision_of(response),
            compacted=int(response.get("compact_revision", 0)),
        )


@dataclass(frozen=True, slots=True)
class Event:
    """A watch event for one key.

    Attributes:
        value: None if the key was deleted.
        previous: the key's preceding write, if the watch requested it and it is not compacted.
    """

    key: str
    value: str | None
    revision: int
    previous: Event | None = None


@dataclass(frozen=True, slots=True)
class WatchResponse:
    """One message of a watch stream.

    Attributes:
        compacted: the oldest available revision if the requested one was compacted, which ends the
            watch. Otherwise 0.
        revision: the revision in the header.
        created, canceled: whether the message confirms the start or the end of the watch.
    """

    events: tuple[Event, ...]
    compacted: int = 0
    revision: int = 0
    created: bool = False
    canceled: bool = False

    @property
    def is_progress(self) -> bool:
        """Whether the message promises that all events up to `revision` have been delivered."""
        return not (self.events or self.created or self.canceled or self.compacted)

    @classmethod
    def read(cls, response: Json) -> WatchResponse:
        """Parse one message of the `/v3/watch` stream."""
        return cls(
            tuple(_event(row) for row in response.get("events", ())),
            int(response.get("compact_revision", 0)),
            revision_of(response),
            bool(response.get("created")),
            bool(response.get("canceled")),
        )


def _event(row: Json) -> Event:
    pair = row.get("kv", {})
    deleted = row.get("type") == "DELETE"
    value = None if deleted else decode(pair.get("value", ""))
    previous = _event({"kv": row["prev_kv"]}) if row.get("prev_kv") else None
    return Event(decode(pair.get("key", "")), value, int(pair.get("mod_revision", 0)), previous)


def decode(text: str) -> str:
    """Decode a base64 bytes field to text."""
    return base64.b64decode(text).decode()


def hexadecimal(number: int | str) -> str:
    """Format an ID as etcd and etcdctl print it."""
    return f"{int(number):x}"
