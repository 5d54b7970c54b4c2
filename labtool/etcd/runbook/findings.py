"""Explains a decision: what is wrong, what the runbook does, and what to know first."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from labtool.clients.nodes.services import API, ETCD
from labtool.etcd.runbook import choices, renewal
from labtool.etcd.runbook.choices import Backup
from labtool.etcd.runbook.decision import Action, Decision, raised_quota
from labtool.etcd.runbook.survey import Member
from labtool.model.plan.components import CONTROL_PLANE
from labtool.operations.etcd.quantities import format_size
from labtool.provision.providers import join_names


def summary(decision: Decision) -> str:
    """State what the runbook does, and what that loses."""
    sources = choices.available(decision.members, decision.request.backup)
    loss = choices.loss(decision.source, sources) if decision.source else choices.NO_LOSS
    return _plan(decision) + ("" if loss == choices.NO_LOSS else f" It loses, {loss}.")


def _plan(decision: Decision) -> str:
    if decision.action is Action.ADVANCE:
        return (
            "etcd is healthy, so paste nothing now. Keep this runbook with your backups: it "
            "restores all members from a snapshot, and loses every write after that snapshot."
        )
    if decision.blank_hosts:
        names = join_names([node.name for node in decision.blank_hosts])
        return (
            f"This runbook gives {names} the keys and configuration from the backup. A second "
            "runbook then recovers etcd."
        )
    if decision.action is Action.RENEW:
        return "Certificates have expired. This runbook renews them, and changes no data."
    if decision.action is Action.REPAIR:
        return f"No restore is needed. It is enough to {'; '.join(_repairs(decision))}."
    if isinstance(decision.source, Backup):
        return (
            f"This runbook rebuilds etcd from {decision.source.origin}. Every write after that "
            "backup is lost."
        )
    return (
        "The members cannot form one cluster with the data to keep. This runbook rebuilds etcd "
        f"from the data of {decision.first.name}. Writes that had not reached it are lost."
    )


def _repairs(decision: Decision) -> Iterator[str]:
    reused = {url for member in decision.members for url in member.node.etcd.peer_urls}
    removed = [entry for entry in decision.removed if reused.isdisjoint(entry.peer_urls)]
    actions = {
        "restart etcd on": [member.name for member in decision.restarted],
        "replace the member on": list(decision.replaced),
        "remove the member": [e.name or f"{e.id}, which never started" for e in removed],
        "promote the learner on": [member.name for member in decision.promoted],
        "compact and defragment": ["the full database"] if decision.quota else [],
        "disarm the alarm": sorted({a for member in decision.kept for a in member.alarms}),
        "start the control plane on": decision.stopped_clients,
    }
    return (f"{action} {join_names(names)}" for action, names in actions.items() if names)


def members(decision: Decision) -> list[dict[str, Any]]:
    """Return a table of the members."""
    return [
        {
            "node": member.name,
            "state": _state(member),
            "data_dir": member.node.etcd.data_dir,
            "problem": _problem(decision, member),
        }
        for member in decision.members
    ]


def _state(member: Member) -> str:
    if not member.status:
        return "does not respond"
    if member.is_learner:
        return "is a learner"
    return f"serves in a cluster of {len(member.listed)}" if member.has_quorum else "has no quorum"


def _problem(decision: Decision, member: Member) -> str:
    if decision.action is Action.RENEW:
        return "the data was not tested"
    problem = decision.replaced.get(member.name) or member.damage
    if not problem and decision.source is decision.first:
        is_separate = not choices.are_consistent([member, decision.first])
        problem = f"its history differs from that of {decision.first.name}" if is_separate else ""
    return ", ".join(filter(None, [problem, *sorted(member.alarms)]))


def data_choices(decision: Decision) -> list[dict[str, Any]]:
    """Return a table of the data that the cluster could continue with."""
    if decision.action in {Action.RENEW, Action.RESTORE_FILES}:
        return []
    sources = choices.available(decision.members, decision.request.backup)
    return [
        {
            "source": source.name,
            "revision": source.revision,
            "selected": source is decision.source,
            "loses": choices.loss(source, sources),
        }
        for source in sources
    ]


def notes(decision: Decision) -> list[str]:
    """Return what the reader must know before the first stage."""
    if decision.blank_hosts:
        return [
            "Make sure that the former hosts never start again.",
            (
                "Prepare each host as for `kubeadm join`, including its kernel settings, "
                "/etc/hosts and any load balancer or KMS plugin that is not a static pod."
            ),
            "The hosts get the configuration from the time of the backup, without later changes.",
        ]
    per_member = (note for member in decision.members for note in _member_notes(decision, member))
    return [*_api_notes(decision), *_host_notes(decision), *_action_notes(decision), *per_member]


def _api_notes(decision: Decision) -> Iterator[str]:
    """Name the API servers whose failure etcd does not explain."""
    serving = {m.name for m in decision.members if m.has_quorum and not m.alarms}
    down = [
        node.name
        for node in decision.nodes
        if node.should_serve_api
        and node.name not in decision.stopped_clients
        and API not in node.facts["running"]
        and (node.name in serving if node.running(ETCD) else serving)
    ]
    if down:
        yield (
            f"No API server is running on {join_names(down)}, although etcd has quorum. This "
            "runbook changes no setting of an API server, so first look for the cause with "
            "`labtool status --inventory`."
        )


def _host_notes(decision: Decision) -> Iterator[str]:
    if gone := decision.request.gone:
        yield (
            f"You confirmed the loss of {join_names(gone)}. Erase etcd's data on such a node "
            "before it reaches the network again, and then join it as a new node."
        )
    for host in decision.absent:
        if host.name not in gone and all(node.name != host.name for node in decision.nodes):
            yield (
                f"This runbook omits {host.name} ({host.reason}). If an API server runs there, "
                "stop and start it together with the others."
            )
    for node in decision.nodes:
        for service in node.running(*CONTROL_PLANE):
            if service not in node.control_plane:
                yield f"{service.name} on {node.name} is stopped. This runbook does not start it."
        for etcd in node.other_members:
            yield f"{etcd.name} on {node.name} is not the main etcd, and is left alone."
    if not any(node.running(API) for node in decision.nodes):
        yield (
            "The inventory has no API server. Stop etcd's clients yourself before a restore, and "
            "restart them after any recovery."
        )


def _action_notes(decision: Decision) -> Iterator[str]:
    backup = decision.request.backup
    if backup and not backup.is_from(decision.members):
        yield f"{backup.origin} lists other peer URLs, and may be from another cluster."
    if decision.action is Action.RENEW:
        yield from _expired(decision)
        yield from renewal.with_lost_keys(decision.nodes)
    elif decision.action is Action.ADVANCE:
        yield (
            "In a disaster, first try to write a new runbook: a member may have newer data than "
            "the backup. Also write a new one after you use this one, or change or upgrade etcd."
        )
        yield (
            f"This runbook needs {decision.first.name}. If another node is lost, and will never "
            "start with its data again, delete its `block | ssh` line from each stage."
        )
    if decision.action is Action.ADVANCE or isinstance(decision.source, Backup):
        yield "The nodes need the certificates and encryption keys from the time of the backup."
    if decision.restarted:
        yield (
            "The data did not cause the members to fail. If a restart does not help, `labtool "
            "status --inventory` looks for causes such as a wrong flag, a full disk or a firewall."
        )
    if decision.quota:
        yield "Afterwards, `labtool etcd check --from SNAPSHOT` shows what fills the database."


def _expired(decision: Decision) -> Iterator[str]:
    for issuer in renewal.expired(decision.nodes):
        if issuer.has_expired:
            yield f"The CA in {join_names(list(issuer.files(issuer.node)))} has expired."
        for node in decision.nodes:
            if paths := [path for holder, path in issuer.leaves if holder is node]:
                yield f"Expired on {node.name}: {', '.join(paths)}."


def _member_notes(decision: Decision, member: Member) -> Iterator[str]:
    source = decision.source
    if member.node.etcd.is_enabled("force-new-cluster"):
        yield (
            f"{member.name} has --force-new-cluster, which removes all other members at each "
            "start. The runbook turns it off before it starts that member."
        )
    if quota := raised_quota(decision, member):
        yield (
            f"The runbook raises the quota of {member.name} to {format_size(quota)}. Also set it "
            "in the tool that manages etcd's settings, such as kubeadm or Kubespray."
        )
    for path, revision in member.files["nearby"].items():
        if revision > (source or member).revision:
            yield (
                f"{path} on {member.name} is not in use, but has the higher revision {revision}. "
                "To compare it, copy it to this computer, and pass it to --from."
            )
    if not isinstance(source, Member):
        return
    unread = member.files["log"].get("index", 0) - source.position.last_index
    if unread > 0 and member.damage and member.cluster == source.cluster and not source.has_quorum:
        yield f"The log of {member.name} has later entries ({unread}), which cannot be applied."
    if member.has_data and not choices.are_consistent([member, source]):
        if member.has_quorum:
            yield f"{member.name} still accepts writes. Those are lost too, and are not counted."
        if choices.loss(source, [member]) != choices.NO_LOSS:
            yield (
                f"To get an object back from {member.name}, open preserved/member/snap/db from "
                "its work directory with `labtool kubectl --from`."
            )
