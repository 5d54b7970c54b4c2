"""Observes each member and its data. Copies are temporary, and stay on the member's node."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from labtool import parallel
from labtool.clients.etcd import responses
from labtool.clients.etcd.responses import Status
from labtool.clients.nodes.remote_call import call
from labtool.clients.nodes.services import ETCD
from labtool.errors import LabtoolError
from labtool.etcd.runbook import node_data, shell
from labtool.etcd.runbook.nodes import Node
from labtool.model.spec.quorum import quorum_size
from labtool.operations.etcd.backup.contents import RESOURCE
from labtool.operations.etcd.backup.recovery_rules import Position

# How a member's data can be read. A log suffices by itself if it goes back to the first write.
LOG, LOG_ONLY, SNAPSHOT, DATABASE = "log", "log_only", "snapshot", "database"
_INCONSISTENT = "found data inconsistency"
# The errors of a member whose data works by itself, but not in its cluster.
_FATAL_ERRORS = {
    "raft log corrupted": "its log lacks entries that it had acknowledged",
    _INCONSISTENT: "its data differs from that of its peers",
    "has been permanently removed": "it was removed from the cluster",
}


@dataclass(frozen=True, slots=True)
class Member:
    """What a node's member reports, and what its files contain.

    Attributes:
        files: the result of node_data.read_files.
        outputs: what the survey's steps wrote, by name.
        copy: the result of node_data.read_database for a private copy, or None if none was made.
        is_outvoted: whether its hash differs from the one that a majority shares.
        is_ahead: whether it has revisions that a quorum with its cluster ID lacks.
    """

    node: Node
    files: Mapping[str, Any]
    outputs: Mapping[str, Any]
    copy: Mapping[str, Any] | None = field(default=None, repr=False)
    is_outvoted: bool = False
    is_ahead: bool = False

    @property
    def name(self) -> str:
        return self.node.name

    @property
    def status(self) -> Status | None:
        return _status(self.outputs)

    @property
    def has_quorum(self) -> bool:
        return bool(self.outputs.get("quorum"))

    @property
    def version(self) -> str:
        return str(self.outputs["version"].split()[2])

    @property
    def running_version(self) -> str:
        """The version of its process, or "" if unknown. `version` is that of the next start."""
        return self.status.version if self.status else str(self.outputs.get("running", ""))

    @property
    def is_learner(self) -> bool:
        return bool(self.status and self.status.learner)

    @property
    def id(self) -> str:
        return self.status.member if self.status else str(self.files["log"].get("member", ""))

    @property
    def cluster(self) -> str:
        return self.status.cluster if self.status else str(self.files["log"].get("cluster", ""))

    @property
    def listed(self) -> dict[str, responses.Member]:
        """Its member list, by ID. Replaying a log removes the other members from the copy."""
        reported = responses.members_of(json.loads(self.outputs.get("members") or "{}"))
        database = self.copy if self.copy and not self.was_replayed else self.files["database"]
        rows = ({**row, "ID": row["id"]} for row in database.get("members", ()))
        return {entry.id: entry for entry in reported or map(responses.Member.read, rows)}

    @property
    def voters(self) -> list[str]:
        return [entry.id for entry in self.listed.values() if not entry.learner]

    @property
    def alarms(self) -> set[str]:
        if self.status:
            return set(self.status.alarms)
        return {"NOSPACE"} if self.files["database"].get("is_full") else set()

    @property
    def method(self) -> str:
        """How its data was read for the copy."""
        return str(self.outputs.get("method", ""))

    @property
    def was_replayed(self) -> bool:
        return self.method in {LOG, LOG_ONLY}

    @property
    def has_data(self) -> bool:
        return bool(self.status if self.copy is None else self.copy)

    @property
    def has_own_files(self) -> bool:
        """Whether its files can be read. Those of a running member may have been deleted."""
        return bool(self.files["database"]) and self.files["log"].get("member") == self.id

    @property
    def applied_revision(self) -> int:
        stored = int(self.files["database"].get("revision", 0))
        return self.status.revision if self.status else stored

    @property
    def revision(self) -> int:
        return int(self.copy["revision"]) if self.copy else self.applied_revision

    @property
    def position(self) -> Position:
        log = self.files["log"]
        end = self.copy if self.copy and not self.was_replayed else log
        term = end.get("term") or log.get("current_term", 0)
        committed = min(self.applied_revision, self.revision)
        return Position(term, end.get("index", 0), self.revision, committed)

    @property
    def damage(self) -> str:
        """Why it cannot continue with its files, or "" if nothing shows that."""
        if self.is_outvoted:
            return "its hash differs from that of the majority"
        if not self.files["exists"]:
            return "its data directory is empty"
        if not self.has_data or self.method == LOG_ONLY:
            return "its database is damaged"
        if self.status and not self.has_own_files:
            return "its files were deleted, damaged or replaced while it runs"
        # A learner cannot start a cluster by itself, so its log is never replayed.
        if self.method == DATABASE and not self.is_learner:
            return "etcd cannot replay its write-ahead log"
        return "" if self.status else _FATAL_ERRORS.get(self.outputs.get("fatal", ""), "")

    @property
    def failed_corruption_check(self) -> bool:
        return not self.status and self.outputs.get("fatal") == _INCONSISTENT

    def shares_history(self, other: Member) -> bool:
        """Return whether both are in one cluster. IDs repeat, because they derive from flags."""
        if self.name == other.name:
            return True
        if self.cluster != other.cluster or self.id == other.id or self.is_ahead != other.is_ahead:
            return False
        if 1 in (len(self.listed), len(other.listed)) or _differ_by_a_restore(self, other):
            return False
        if not (self.listed or other.listed):
            return True  # only their logs are left
        return self.id in other.listed or other.id in self.listed


def _differ_by_a_restore(first: Member, second: Member) -> bool:
    if not (first.has_own_files and second.has_own_files):
        return False
    ours, theirs = first.files["database"], second.files["database"]
    return has_revision_jump(ours, theirs) or has_revision_jump(theirs, ours)


def has_revision_jump(earlier: Mapping[str, Any], later: Mapping[str, Any]) -> bool:
    """Return whether a database is ahead by more revisions than log entries, as after a restore.

    In one history, a log entry creates at most one revision.
    """
    if not (earlier["index"] and later["index"]):
        return False
    revisions = later["revision"] - earlier["revision"]
    return bool(revisions > max(later["index"] - earlier["index"], 0))


def _status(outputs: Mapping[str, Any]) -> Status | None:
    response = _response(outputs.get("status"), "Status")
    return Status.read(response) if response else None


def _response(output: str | None, key: str) -> dict[str, Any]:
    """Return the response of the only endpoint in etcdctl's output, or nothing."""
    rows = json.loads(output or "null")
    return dict(rows[0][key]) if rows else {}


@dataclass(frozen=True, slots=True)
class Survey:
    """Runs the survey's steps in temporary directories below `work_dir`."""

    work_dir: str

    def members(self, nodes: Sequence[Node]) -> list[Member]:
        """Observe the nodes' members, and compare the data of those that respond."""
        members = parallel.each(self._observe, [node for node in nodes if node.running(ETCD)])
        responding = [member for member in members if member.status]
        groups = ([m for m in responding if m.shares_history(one)] for one in responding)
        distinct = {tuple(m.name for m in group): group for group in groups if len(group) > 1}
        compared = {member.name: member for member in members}
        for group in distinct.values():
            compared |= {m.name: m for m in self._compare(group, list(compared.values()))}
        return list(compared.values())

    def with_copies(self, members: Sequence[Member]) -> list[Member]:
        """Test a private copy of each member's data."""
        return parallel.each(self._with_copy, members)

    def _run(self, node: Node, commands: str) -> dict[str, Any]:
        script = shell.standalone(node, commands)
        try:
            result = call(
                node.python, node_data.run, script, self.work_dir, RESOURCE.pattern.decode()
            )
        except LabtoolError as error:
            result = {"error": error.what}
        if result["error"]:
            raise LabtoolError(
                f"cannot examine etcd's data on {node.name}",
                cause=result["error"],
                next_step="correct this and try again; --work-dir selects another disk. If the "
                "disk has failed, shut the node down, and pass it to --gone",
            )
        return dict(result)

    def _observe(self, node: Node) -> Member:
        steps = ["survey_status", *([] if node.etcd.manifest else ["survey_process"])]
        commands = shell.step(*steps, fatal_errors="|".join(_FATAL_ERRORS), unit=node.etcd.name)
        outputs = self._run(node, commands)
        files = call(node.python, node_data.read_files, node.etcd.data_dir, node.etcd.wal_dir)
        for other in node.other_members:
            files["nearby"].pop(f"{other.data_dir}/member/snap/db", None)
        return Member(node, files, outputs)

    def _compare(self, group: Sequence[Member], members: Sequence[Member]) -> list[Member]:
        """Mark the members whose data differs from that of a group of responding peers."""
        commands = shell.step("survey_hash", revision=min(m.applied_revision for m in group))
        hashes, revisions = {}, []
        for member in group:  # one at a time, so that a quorum is never busy hashing
            outputs = self._run(member.node, commands)
            if result := _response(outputs.get("hash"), "HashKV"):
                hashes[member.name] = (result.get("compact_revision"), result.get("hash"))
            if status := _status(outputs):
                revisions.append(status.revision)
        needed = quorum_size(len(group[0].voters))
        outvoted = _outvoted(hashes, needed)
        marked = []
        for member in filter(group[0].shares_history, members):
            # These revisions were read later and through the quorum, so none can be lower.
            is_ahead = sum(revision < member.applied_revision for revision in revisions) >= needed
            is_outvoted = member.name in outvoted and not is_ahead
            outputs = {**member.outputs, "hash": hashes.get(member.name)}
            marked.append(
                replace(member, outputs=outputs, is_ahead=is_ahead, is_outvoted=is_outvoted)
            )
        return marked

    def _with_copy(self, member: Member) -> Member:
        outputs = self._run(member.node, copy_commands(member))
        if not member.status and len(member.listed) > 1:
            _require_idle(member)
        method = {"method": outputs.get("method", "")}
        return replace(member, outputs={**member.outputs, **method}, copy=outputs["copy"])


def _require_idle(member: Member) -> None:
    """Reject the copy of a member that did not respond, but still applies writes."""
    file = f"{member.node.etcd.data_dir}/member/snap/db"
    database = call(member.node.python, node_data.read_database, file)
    if database.get("revision", 0) > member.applied_revision:
        raise LabtoolError(
            f"etcd on {member.name} applies writes, but did not respond at "
            f"{member.node.etcd.endpoint}",
            next_step="try again, because it may be starting; otherwise check its client port",
        )


def _outvoted(hashes: Mapping[str, tuple[Any, Any]], needed: int) -> list[str]:
    """Return whose hash differs from a majority's. Each has a compacted revision and a value."""
    for usual, count in Counter(hashes.values()).items():
        if count >= needed:
            return [name for name, own in hashes.items() if own[0] == usual[0] and own != usual]
    return []


def copy_commands(member: Member) -> str:
    """Return the commands that write a member's data to source.db, in the best way that works."""
    log, database = member.files["log"], member.files["database"]
    is_log_complete = bool(log) and log["index"] >= database.get("index", 0)
    # With a quorum, the files change while they are copied.
    prefers_snapshot = member.has_quorum or (member.status and not member.has_own_files)
    methods = [SNAPSHOT] if prefers_snapshot else []
    if is_log_complete:
        methods += [LOG, LOG_ONLY]
    if database:
        methods.append(DATABASE)
    if member.status and not prefers_snapshot:
        methods.append(SNAPSHOT)
    return shell.step("survey_copy", methods=methods)
