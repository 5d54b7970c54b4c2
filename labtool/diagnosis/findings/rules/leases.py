"""Rules about leader elections that elect no instance, or several."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from labtool.console import format_duration, shell_word
from labtool.diagnosis.commands import kubectl
from labtool.diagnosis.facts import elections, upstream_errors
from labtool.diagnosis.facts.corrections import Correction, Field, Flag
from labtool.diagnosis.facts.elections import Candidate
from labtool.diagnosis.facts.model import API, Part
from labtool.diagnosis.facts.observation import ApiFacts, Observation
from labtool.diagnosis.findings.model import Finding, Weight, about_object
from labtool.diagnosis.findings.node_view import NodeView
from labtool.model import Json
from labtool.model.plan.components import ELECTED
from labtool.model.plan.topology import Topology
from labtool.provision.providers import join_names

# An election that ends by itself within this time is a normal failover.
_FAILOVER_SECONDS = 60
_DENIAL = re.compile(
    r"ValidatingAdmissionPolicy '(?P<policy>[^']+)' with binding '(?P<binding>[^']+)' denied"
    r'|admission webhook "(?P<webhook>[^"]+)" denied'
    r'|User "(?P<user>[^"]+)" cannot (?P<verb>\w+) resource "leases"'
)


def findings(
    topology: Topology, observation: Observation, views: Sequence[NodeView]
) -> Iterator[Finding]:
    """Yield the findings about the elections of the scheduler and the controller manager."""
    leases = (observation.api or ApiFacts()).leases
    by_name = {view.name: view for view in views}
    for component in ELECTED:
        candidates = [
            c
            for c in elections.candidates(observation, component)
            if c.config is not None and c.node in by_name
        ]
        for candidate in candidates:
            yield from _other_election(by_name[candidate.node], candidate, candidates)
        waiting = [candidate for candidate in candidates if candidate.uses_default_lease]
        if leases is None or not waiting:
            continue
        lease = leases.get(component, {})
        # A leader exits if it misses this deadline.
        deadline = max(candidate.seconds(elections.DEADLINE) for candidate in waiting)
        if lease and elections.unrenewed_seconds(observation, lease) < 2 * deadline:
            yield from _foreign_holder(topology, observation, component, lease)
        else:
            yield from _abandoned(topology, lease, waiting)
            yield from _denied(topology, observation, component)


def _lease(component: str) -> str:
    return f"lease/kube-system/{component}"


def _instances(topology: Topology, component: str) -> tuple[Part, ...]:
    return Part(component), *(Part(component, node.name) for node in topology.masters)


def _abandoned(topology: Topology, lease: Json, waiting: list[Candidate]) -> Iterator[Finding]:
    """Yield a finding if a Lease that nobody renews remains valid for a long time."""
    if not lease.get("identity"):
        return
    oldest = max(waiting, key=lambda candidate: candidate.uptime)
    # A candidate counts the duration from when it first saw the Lease's current content.
    remaining = lease["duration"] - min(lease["age"], oldest.uptime)
    if remaining < _FAILOVER_SECONDS * topology.patience:
        return
    component, configured = oldest.component, int(oldest.seconds(elections.DURATION))
    what = (
        f"{component} has no leader: Lease kube-system/{component} is held by {lease['identity']}, "
        f"which does not renew it, and its spec.leaseDurationSeconds is {lease['duration']}"
    )
    details = [f"The running instances wait for another {format_duration(remaining)}."]
    if configured == lease["duration"]:
        setting = oldest.describe(elections.DURATION)
        details.append(f"{setting} on {oldest.node} delays every failover. The default is 15s.")
    else:
        what += f" instead of {configured}"
    finding = _held(topology, component, lease, "lease-abandoned", what)
    yield replace(finding, parts=_instances(topology, component), details=tuple(details), down=True)


def _held(topology: Topology, component: str, lease: Json, id_: str, what: str) -> Finding:
    """Return a fault of the holder of a component's Lease."""
    finding = about_object(topology, _lease(component), id_, Weight.FAULT, what, [Part(component)])
    return replace(finding, field="spec.holderIdentity", actual=lease["identity"])


def _foreign_holder(
    topology: Topology, observation: Observation, component: str, lease: Json
) -> Iterator[Finding]:
    """Yield a holder such as a second scheduler. It is harmless if it does the same work."""
    knows_all_hosts = all(node.name in observation.nodes for node in topology.masters)
    if not (knows_all_hosts and lease.get("identity")):
        return
    if elections.holder_node(topology, observation, lease):
        return
    what = (
        f"spec.holderIdentity of Lease kube-system/{component} is {lease['identity']}, "
        "which is not on a control-plane node, so the instances there are idle"
    )
    held = _held(topology, component, lease, "lease-foreign-holder", what)
    finding = replace(held, weight=Weight.DEFECT, outlook="")
    backlog = (observation.api or ApiFacts()).backlog or ()
    yield (
        finding if any(item["component"] == component for item in backlog) else finding.as_warning()
    )


def _denial(observation: Observation, part: Part) -> re.Match[str] | None:
    """Return the latest logged reason for which the API server rejected a use of a Lease."""
    for _, facts, instance in observation.instances(part):
        # An API server forbids requests until it has loaded the RBAC objects.
        if facts.uptime(API) < _FAILOVER_SECONDS:
            continue
        for line in upstream_errors.lease_errors(instance, facts.time):
            if denial := _DENIAL.search(line.replace('\\"', '"')):
                return denial
    return None


def _denied(topology: Topology, observation: Observation, component: str) -> Iterator[Finding]:
    denial = _denial(observation, Part(component))
    if not denial:
        return
    id_, lease = "lease-denied", f"Lease kube-system/{component}"
    if denial["policy"]:
        reason = (
            f"the ValidatingAdmissionPolicy {denial['policy']} with the binding "
            f"{denial['binding']} denies writes to {lease}"
        )
        shown = shell_word(f"validatingadmissionpolicy/{denial['policy']}")
    elif denial["webhook"]:
        reason = f"the admission webhook {denial['webhook']} denies writes to {lease}"
        shown = "mutatingwebhookconfigurations,validatingwebhookconfigurations"
    elif denial["user"] == f"system:{component}" and denial["verb"] in {"create", "update"}:
        shown = f"clusterrole/system:{component}"
        reason = f"clusterrole system:{component} lacks the verb {denial['verb']} for {lease}"
        id_ = "lease-verb-missing"
    else:
        return  # the findings about bindings, kubeconfigs and authorizers say more
    what = f"{component} has no leader: {reason}"
    command = kubectl(topology, f"get {shown} -o yaml")
    yield Finding(
        id_,
        Weight.FAULT,
        what,
        _instances(topology, component),
        "",
        command,
        down=True,
        object=_lease(component),
        expected=denial["verb"] or "",
    )


def _other_election(
    view: NodeView, own: Candidate, candidates: list[Candidate]
) -> Iterator[Finding]:
    """Yield a finding if an instance has left the default election, and that does harm."""
    if own.uses_default_lease:
        return
    component = own.component
    peers = [c for c in candidates if c is not own and c.work == own.work]
    rivals = [peer.node for peer in peers if not own.lease or peer.lease != own.lease]
    denial = _denial(view.observation, Part(component, own.node))
    is_forbidden = own.lease and denial and denial["user"] == f"system:{component}"
    if is_forbidden:
        effect = f"cannot become the leader, because it may not use Lease {own.lease}"
    elif rivals and not own.lease:
        effect = "works without an election, at the same time as another instance"
    elif rivals:
        effect = f"uses another Lease than {join_names(rivals)}, so there can be several leaders"
    else:
        return
    flags = (elections.ENABLED, elections.NAME, elections.NAMESPACE)
    flag = next(flag for flag in flags if own.setting(flag) != own.default(flag))
    path = view.components[component].where if flag in own.flags else own.flags["config"]
    what = (
        f"{component} on {own.node} {effect}: {path} has {own.describe(flag)} "
        f"instead of {own.default(flag)}"
    )
    # Several instances with a Lease of their own may be halfway through an intended change.
    is_changing = not is_forbidden and any(p.lease and not p.uses_default_lease for p in peers)
    yield view.finding(
        "election-setting",
        Weight.FAULT,
        what,
        [component],
        f"cat {shell_word(path)}",
        file=path,
        field=flag,
        actual=own.setting(flag),
        expected=own.default(flag),
        correction=None if is_changing else _to_default(own, flag),
    )


def _to_default(candidate: Candidate, flag: str) -> Correction:
    default = candidate.default(flag)
    if flag in candidate.flags:
        return Flag(f"--{flag}", default)
    value = True if flag == elections.ENABLED else default
    return Field(f"leaderElection.{elections.FIELDS[flag]}", value)
