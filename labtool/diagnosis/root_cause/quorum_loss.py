"""Detects that etcd has lost its quorum, and puts that first in a diagnosis."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from http import HTTPStatus

from labtool.clients.etcd import advice
from labtool.diagnosis import commands
from labtool.diagnosis.facts import etcd_clusters, etcd_data
from labtool.diagnosis.facts.model import API, ETCD, KUBELET, NETWORK, NODE, Part
from labtool.diagnosis.facts.observation import RUNNING, NodeFacts, Observation
from labtool.diagnosis.root_cause.model import Cause, Confidence
from labtool.model.plan import runtimes
from labtool.model.plan.etcd_urls import endpoints
from labtool.model.plan.topology import Topology
from labtool.model.spec.quorum import failure_tolerance, quorum_size
from labtool.provision.providers import join_names

_NEEDED_BY_ETCD = {ETCD, NODE, NETWORK, KUBELET, *runtimes.UNITS}


@dataclass(frozen=True, slots=True)
class QuorumLoss:
    """A sentence that states the loss, and the nodes on which to look for its cause.

    Attributes:
        missing_votes: how many of those nodes must return for a quorum, if that is known.
    """

    what: str
    nodes: tuple[str, ...]
    missing_votes: int = 0

    def ends_with(self, repaired: Collection[str]) -> bool:
        """Return whether etcd can have a quorum once these nodes are repaired."""
        return len({*self.nodes} & {*repaired}) >= self.missing_votes


def detect(topology: Topology, observation: Observation) -> QuorumLoss | None:
    """Return the loss of quorum, or None if there is a quorum or nothing shows its loss."""
    cluster = etcd_clusters.find(topology, observation).main
    voters = cluster.voters or _expected_voters(topology, observation)
    # A single member that is down, or a stopped lab, is described better by its cause.
    if len(voters) <= 1 or not observation.nodes:
        return None
    down = [name for name in voters if _is_down(topology, observation, name)]
    required = f"{quorum_size(len(voters))} of {len(voters)} voting members are required"
    if len(down) > failure_tolerance(len(voters)):
        verb = "is" if len(down) == 1 else "are"
        what = f"etcd has lost its quorum: {required}, but {join_names(sorted(down))} {verb} down"
        return QuorumLoss(what, tuple(down), len(down) - failure_tolerance(len(voters)))
    if any(status.has_leader for status in cluster.statuses.values()):
        return None
    leaderless = [name for name in cluster.statuses if name in voters]
    # A health check waits for an election, so a member that passed it was only between leaders.
    if not leaderless or any(_is_ready(observation, Part(ETCD, name)) for name in voters):
        return None
    unobserved = sorted({*voters} - observation.nodes.keys() - {*down})
    if len(unobserved) >= quorum_size(len(voters)):
        what = (
            f"etcd has no quorum on {join_names(leaderless)}, and {join_names(unobserved)} "
            "could not be observed"
        )
        return QuorumLoss(what, tuple(voters))
    what = f"etcd has lost its quorum: {required}, but they have not elected a leader"
    return QuorumLoss(what, tuple(voters))


def put_first(
    topology: Topology, observation: Observation, causes: Sequence[Cause]
) -> tuple[Cause, ...]:
    """Lead with the cause of a lost quorum, and postpone the next steps that need a quorum."""
    loss = detect(topology, observation)
    if loss is None:
        return _api_before_members(observation, causes)
    postponed = [replace(cause, next_step=advice.postponed(cause.next_step)) for cause in causes]
    related = [cause for cause in postponed if _affects_members(cause, loss)]
    others = [cause for cause in postponed if cause not in related]
    unexplained = Cause(ETCD, loss.nodes, "etcd rejects writes", commands.etcd(topology, "status"))
    first, *rest = [*related, *others] or [unexplained]
    first = replace(first, quorum_loss=loss.what)
    recovery = advice.last_resort(topology)
    if recovery not in first.next_step:
        line = f"If the members cannot return with their data: {recovery}"
        first = replace(first, evidence=(*first.evidence, line))
    return (first, *rest)


def _api_before_members(observation: Observation, causes: Sequence[Cause]) -> tuple[Cause, ...]:
    """If no API server is ready although etcd is, put their confirmed causes before a member's."""
    if _is_ready(observation, Part(API)) or not _is_ready(observation, Part(ETCD)):
        return tuple(causes)
    first = next((i for i, cause in enumerate(causes) if cause.component == ETCD), len(causes))
    later = sorted(
        causes[first:],
        key=lambda cause: (cause.component, cause.confidence) != (API, Confidence.CONFIRMED),
    )
    return (*causes[:first], *later)


def _expected_voters(topology: Topology, observation: Observation) -> list[str]:
    """Return the voting members if none reports a member list. Empty if they are unknown."""
    if not topology.creates_cluster or _is_ready(observation, Part(API)):
        return []
    in_use = sorted(etcd_clusters.nodes_in_use(topology))
    servers = (topology.flags(node, API).get("etcd-servers", "") for node in topology.masters)
    omits_members = any(len(endpoints(urls)) > len(in_use) for urls in servers)
    return [] if omits_members else in_use


def _is_down(topology: Topology, observation: Observation, node: str) -> bool:
    if observation.states.get(node, RUNNING) != RUNNING:
        return topology.has_containers  # a host that SSH cannot reach may still be running
    facts = observation.nodes.get(node, NodeFacts())
    if ETCD not in facts.components or etcd_clusters.status_of(facts):
        return False
    process = facts.process(ETCD)
    return not process or process["frozen"] or etcd_data.is_damaged(facts)


def _is_ready(observation: Observation, part: Part) -> bool:
    checks = (instance.health or {} for _, _, instance in observation.instances(part))
    return any(check.get("status") == HTTPStatus.OK for check in checks)


def _affects_members(cause: Cause, loss: QuorumLoss) -> bool:
    return cause.component in _NEEDED_BY_ETCD and not {*cause.nodes}.isdisjoint(loss.nodes)
