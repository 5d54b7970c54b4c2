"""Decides on the least invasive recovery that the members' state allows."""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from labtool.clients.etcd import responses
from labtool.clients.nodes.services import API, ETCD
from labtool.console import escaped, shell_word
from labtool.errors import LabtoolError, UsageError
from labtool.etcd import known_bugs
from labtool.etcd.runbook import blank_hosts, choices, renewal, ties
from labtool.etcd.runbook.choices import Backup, Source
from labtool.etcd.runbook.nodes import Node
from labtool.etcd.runbook.survey import Member, Survey
from labtool.etcd.upgrade_path import minor
from labtool.model.plan.etcd_urls import endpoints
from labtool.model.spec.quorum import quorum_size
from labtool.provision.providers import join_names

WORK_DIR = "/var/lib"
_QUOTA_UNIT = 256 * 1024**2
# Partly filled pages and five minutes of history can double the size of the current values.
_HEADROOM = 2


class Action(enum.StrEnum):
    """What a runbook does."""

    ADVANCE = "advance"
    RENEW = "renew"
    REPAIR = "repair"
    REBUILD = "rebuild"
    RESTORE_FILES = "restore-files"


@dataclass(frozen=True, slots=True)
class Absent:
    """A host on which no member was observed, and why."""

    name: str
    address: str
    reason: str
    should_have_member: bool
    is_worker: bool = False


@dataclass(frozen=True, slots=True)
class Request:
    """The user's options."""

    backup: Backup | None = None
    use: str | None = None
    gone: Sequence[str] = ()
    replace: Sequence[str] = ()
    work_dir: str = WORK_DIR


@dataclass(frozen=True, slots=True)
class Decision:
    """The recovery of a cluster.

    Attributes:
        source: the data to keep; None if no data is at stake.
        replaced: why each member needs new data, by name.
        removed: the entries to remove from the member list.
        quota: the lowest quota that the data needs, or 0 if the database is not full.
        blank_hosts: the hosts that first need their files from the backup.
    """

    action: Action
    request: Request
    nodes: Sequence[Node]
    members: Sequence[Member]
    absent: Sequence[Absent]
    source: Source | None = None
    restarted: Sequence[Member] = ()
    replaced: Mapping[str, str] = field(default_factory=dict)
    promoted: Sequence[Member] = ()
    removed: Sequence[responses.Member] = ()
    quota: int = 0
    blank_hosts: Sequence[Node] = ()

    @property
    def kept(self) -> list[Member]:
        return [member for member in self.members if member.name not in self.replaced]

    @property
    def stopped_clients(self) -> list[str]:
        """The nodes whose API server was stopped by an unfinished runbook."""
        return [n.name for n in self.nodes if n.should_serve_api and n.running(API)[0].is_stopped]

    @property
    def first(self) -> Member:
        """The member that the others join."""
        if self.action is Action.REPAIR:
            return next(member for member in self.kept if member not in self.promoted)
        return self.source if isinstance(self.source, Member) else self.members[0]

    def node_of(self, entry: responses.Member) -> str:
        """Return the node that has a listed member, or else that member's ID."""
        return next((member.name for member in self.members if member.id == entry.id), entry.id)


def decide(nodes: Sequence[Node], absent: Sequence[Absent], request: Request) -> Decision:
    """Examine the members, and select a recovery.

    Raises:
        LabtoolError: the user must first confirm, choose or correct something.
    """
    archive = request.backup and request.backup.archive
    if archive and (blank := blank_hosts.find(nodes, archive, request.gone)):
        return Decision(Action.RESTORE_FILES, request, nodes, (), absent, blank_hosts=blank)
    decision = _select(nodes, absent, request)
    if decision.action is not Action.ADVANCE:
        _require_running_versions(decision.members)
        _require_no_deliberate_stop(decision)
    return decision


def _require_no_deliberate_stop(decision: Decision) -> None:
    """Start a member or a kubelet that someone stopped only if the user has asked for that."""
    request, is_rebuild = decision.request, decision.action is Action.REBUILD
    for node in decision.nodes:
        if node.running(ETCD):
            is_named = node.name in request.replace or (
                is_rebuild and (request.use or request.backup)
            )
            if is_named or not node.was_stopped_by_hand(node.etcd):
                continue
            unit = "kubelet" if node.etcd.manifest else node.etcd.name
            needs_data = is_rebuild or node.name in decision.replaced
            option = (
                f"--use {shell_word(decision.first.name)}"
                if is_rebuild
                else f"--replace {shell_word(node.name)}"
            )
            advice = f"add {option}" if needs_data else "start it, and run this command again"
        elif decision.action is not Action.REPAIR and any(
            map(node.was_stopped_by_hand, node.control_plane)
        ):
            unit, advice = "kubelet", "start it, and run this command again"
        else:
            continue
        raise LabtoolError(
            f"someone stopped {unit} on {node.name}, and a runbook could start it",
            next_step=f"if it should run again, {advice}",
        )


def _require_running_versions(members: Sequence[Member]) -> None:
    """A package can replace the binary of a running member, so that any start changes it."""
    for member in members:
        running, installed = map(known_bugs.release, (member.running_version, member.version))
        if not (running and installed) or running == installed:
            continue
        # A pod's tools can be those of its node, which have only the same minor version.
        if not member.node.etcd.manifest or minor(running) != minor(installed):
            raise LabtoolError(
                f"{member.name} runs etcd {running}, but would start etcd {installed}, and a "
                "recovery must not change the version",
                next_step=f"install etcd {running} again on each such member, or finish the "
                "change of version; then run this command again",
            )


def _select(nodes: Sequence[Node], absent: Sequence[Absent], request: Request) -> Decision:
    survey = Survey(request.work_dir)
    members = survey.members(nodes)
    _check_request(members, absent, request)
    ties.require_one_cluster(members, nodes, request.replace)
    ties.require_wanted(members, nodes, {*request.replace, request.use or ""})
    decision = Decision(Action.ADVANCE, request, nodes, members, absent)
    # Expired certificates hide the state of the data, and would also stop a restored cluster.
    if renewal.expired(nodes):
        _require_confirmation(None, members, absent, request.gone)
        return replace(decision, action=Action.RENEW)
    _require_root_user(members, request.backup)
    _require_access(members)
    if _needs_copies(members, request):
        members = survey.with_copies(members)
    source = choices.select(members, request.backup, request.use, request.replace)
    _require_confirmation(source, members, absent, request.gone)
    decision = replace(decision, members=members, source=source, quota=_quota(source))
    repair = _repair(decision, source) if isinstance(source, Member) else None
    if repair:
        return repair
    _require_storage_version(source, members)
    return replace(decision, action=Action.REBUILD)


def _check_request(members: Sequence[Member], absent: Sequence[Absent], request: Request) -> None:
    names = [member.name for member in members]
    if not names:
        raise LabtoolError(
            "no host of the inventory has a static pod manifest or a systemd unit for etcd",
            cause="\n".join(f"{host.name}: {host.reason}" for host in absent),
            next_step="add etcd's hosts to the inventory; if you moved etcd's manifest, put it in "
            "/etc/kubernetes/labtool-stopped/; for blank hosts, pass an encrypted backup to "
            "--from, and give them their former names in the inventory",
        )
    if present := [name for name in request.gone if name in names]:
        raise UsageError(f"--gone {present[0]}: this node is reachable, and has an etcd member")
    if unknown := [name for name in request.replace if name not in names]:
        raise UsageError(f"--replace {unknown[0]}: the members are on {join_names(names)}")


def _needs_copies(members: Sequence[Member], request: Request) -> bool:
    """Return whether anything is in doubt. A healthy cluster is spared the load."""
    if request.use or request.replace or request.backup:
        return True
    is_healthy = all(m.has_quorum and not m.damage and not m.alarms for m in members)
    return not (is_healthy and choices.are_consistent(members))


def unobserved(source: Source | None, members: Sequence[Member]) -> list[responses.Member]:
    """Return the listed members that have started, but were not found on any node."""
    is_current = isinstance(source, Member) and choices.has_majority(source, members)
    witnesses = [source] if is_current and isinstance(source, Member) else members
    entries = {entry.peer_urls: entry for m in witnesses for entry in m.listed.values()}
    return [e for e in entries.values() if e.name and not any(ties.is_on(e, m) for m in members)]


def _require_confirmation(
    source: Source | None, members: Sequence[Member], absent: Sequence[Absent], gone: Sequence[str]
) -> None:
    missing = {host.name: host.reason for host in absent if host.should_have_member}
    for entry in unobserved(source, members):
        aliases = {entry.name, *(host for host, _ in endpoints(*entry.peer_urls))}
        hosts = {host.name: host.reason for host in absent if {host.name, host.address} & aliases}
        missing |= hosts or {entry.name: f"no host of the inventory has {entry.peer_urls[0]}"}
    if unknown := {*gone} - {*missing, *(host.name for host in absent)}:
        raise UsageError(f"--gone {min(unknown)}: no unreachable host or member has this name")
    if names := [name for name in missing if name not in gone]:
        options = " ".join(f"--gone {shell_word(name)}" for name in names)
        raise LabtoolError(
            f"cannot examine etcd on {escaped(join_names(names))}, which may have the newest "
            "data, or return later with old data",
            cause="\n".join(escaped(f"{name}: {missing[name]}") for name in names),
            next_step="bring each one back, and try again. To confirm that it is gone for good, "
            f"and will never start with its data, add {options}",
        )


def _require_access(members: Sequence[Member]) -> None:
    """A member that rejects etcdctl may be healthy, so it must not count as down."""
    for member in members:
        if rejection := member.outputs.get("rejection"):
            certificate = member.node.client_certificate or "no client certificate"
            raise LabtoolError(
                f"etcd runs on {member.name}, but etcdctl cannot query it with {certificate}",
                cause=rejection,
                next_step="correct the certificates; labtool status -i INVENTORY checks them",
            )


def _require_root_user(members: Sequence[Member], backup: Backup | None) -> None:
    databases = [backup.copy if backup else {}, *(member.files["database"] for member in members)]
    if not any(database.get("has_auth") for database in databases):
        return
    for node in (member.node for member in members):
        chain = node.certificates.get(node.client_certificate)
        if not chain or "CN=root" not in chain[0].subject.rfc4514_string().split(","):
            raise LabtoolError(
                f"etcd has authentication enabled, and {node.name} has no certificate for root",
                next_step="on each member, set ETCDCTL_CERT and ETCDCTL_KEY in etcd's environment "
                "to a client certificate with CN=root",
            )


def _require_storage_version(source: Source, members: Sequence[Member]) -> None:
    """A restore keeps any storage version, and etcd rejects a later one only when it starts."""
    stored = source.copy.get("storage_version", "") if source.copy else ""
    needed = known_bugs.release(stored)
    if not needed:
        return
    releases = {member.name: known_bugs.release(member.version) for member in members}
    if older := [
        f"{name} has etcd {own}" for name, own in releases.items() if own and own < needed
    ]:
        data = source.file if isinstance(source, Backup) else f"the data of {source.name}"
        raise LabtoolError(
            f"{data} has storage version {stored}, which an earlier etcd cannot open",
            cause="\n".join(older),
            next_step=f"install etcd {minor(needed)} on every member, or pass --from with a backup "
            "that their version wrote, and --use backup",
        )


def _quota(source: Source) -> int:
    if not (source.copy and source.copy["is_full"]):
        return 0
    return max(int(_HEADROOM * source.copy["live_bytes"]), 1)


def raised_quota(decision: Decision, member: Member) -> int:
    """Return the quota to set on a member, or 0 if its own is enough."""
    if not 0 < member.node.etcd.quota < decision.quota:
        return 0
    rounded = (decision.quota // _QUOTA_UNIT + 1) * _QUOTA_UNIT
    return max(rounded, *(other.node.etcd.quota for other in decision.members))


def _why_replace(member: Member, source: Member, request: Request) -> str:
    """Return why a member cannot be part of the source's cluster with its own data, or ""."""
    entry = source.listed.get(member.id)
    if member.name in request.replace:
        return "you passed --replace"
    if not entry and source.id in member.listed and member.cluster == source.cluster:
        return "it was removed from the cluster"
    if member.damage:
        return member.damage
    if not entry or not choices.are_consistent([member, source]):
        return "its data has another history, as after a separate restore or an empty start"
    is_connected = member.has_quorum and len(member.listed) > 1
    if not (is_connected or endpoints(*entry.peer_urls) & endpoints(*member.node.etcd.peer_urls)):
        return "the member list has another peer URL for it"
    return ""


def _repair(decision: Decision, source: Member) -> Decision | None:
    """Return a recovery that keeps the source's cluster, or None if it has to be rebuilt."""
    members = decision.members
    reasons = {m.name: _why_replace(m, source, decision.request) for m in members}
    if len(members) == 1 and source.has_quorum and not source.damage:
        reasons = {name: reasons[name] for name in decision.request.replace}  # it has no peers
    replaced = {name: reason for name, reason in reasons.items() if reason}
    kept = [member for member in members if member.name not in replaced]
    if not _can_continue(source, kept, members):
        return None
    is_behind = not source.has_quorum and any(m.revision > source.revision for m in kept)
    if decision.request.use and is_behind:
        return None  # after a restart, it would apply the writes that the user wants to undo
    repair = replace(
        decision,
        action=Action.REPAIR,
        replaced=replaced,
        restarted=_to_restart(kept, source),
        promoted=[member for member in kept if member.id not in source.voters],
        removed=[e for e in source.listed.values() if all(e.id != member.id for member in kept)],
    )
    if replaced or repair.restarted or repair.promoted or repair.removed or source.alarms:
        return repair
    return repair if decision.stopped_clients else replace(decision, source=None)


def _can_continue(source: Member, kept: Sequence[Member], members: Sequence[Member]) -> bool:
    """Return whether the members that keep their data form a quorum that loses nothing."""
    voters = [member for member in kept if member.id in source.voters]
    if len(voters) < quorum_size(len(source.voters)):
        return False
    if not any(m.has_quorum or m.revision >= source.revision for m in voters):
        return False  # only a member that is replaced has the last writes
    others = [m for m in members if m.has_data and not m.shares_history(source)]
    # Only a rebuild bumps the revision above those that the other cluster's clients have seen.
    if any(other.revision > source.revision for other in others):
        return False
    return not others or 2 * len(kept) > len(members)


def _to_restart(kept: Sequence[Member], source: Member) -> list[Member]:
    down = [member for member in kept if not member.status]
    isolated = [m for m in kept if not m.has_quorum and m.id in source.voters]
    # Members that only wait for the others need no restart.
    is_waiting = bool(down) and not any(member.has_quorum for member in kept)
    names = {member.name for member in (down if is_waiting else [*down, *isolated])}
    return [m for m in kept if m.name in names or m.node.etcd.is_enabled("force-new-cluster")]
