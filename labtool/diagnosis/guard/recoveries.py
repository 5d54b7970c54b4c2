"""The guard's rules about a recovery that the user asked for. Each yields its objections."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from packaging.version import Version

from labtool.diagnosis.facts.model import ETCD
from labtool.diagnosis.guard import rules
from labtool.diagnosis.guard.situation import Situation
from labtool.diagnosis.plans.effects import Effect, Proposal, Target, Verb
from labtool.model.spec.quorum import quorum_size

_JOIN = (Verb.CREATE, Target.ETCD_MEMBER)


def keeps_cluster_version(proposal: Proposal, _situation: Situation) -> Iterator[str]:
    """Keep a member of the lowest version. Without one, etcd raises the cluster's for good."""
    versions = {x.node: Version(x.before) for x in proposal.effects if x.field == "version"}
    oldest = {node for node, version in versions.items() if version == min(versions.values())}
    if oldest == versions.keys():
        return
    remaining = set(oldest)
    for effect in (effect for effect in proposal.effects if effect.target is Target.ETCD_MEMBER):
        if effect.verb is Verb.DELETE:
            remaining.discard(effect.node)
        elif effect.verb is Verb.REPLACE:
            remaining &= {effect.node}
        if not remaining:
            yield (
                f"{min(oldest)} has an earlier etcd than other members, and could not join them "
                "again, so decide first whether to finish or to undo the upgrade"
            )


def edits_only_known_settings(proposal: Proposal, _situation: Situation) -> Iterator[str]:
    """Change no setting, except to raise the quota or to turn off force-new-cluster."""
    for effect in proposal.effects:
        if (effect.verb, effect.target) != (Verb.CHANGE, Target.FILE):
            continue
        if effect.field == "quota-backend-bytes" and 0 < int(effect.before) < int(effect.after):
            continue
        if (effect.field, effect.after) != ("force-new-cluster", "false"):
            yield f"a recovery may not set {effect.field} to {effect.after} on {effect.node}"


def _pauses_only_spare_members(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Count a defragmentation as a restart, because the member does not respond meanwhile."""
    effects = [
        replace(x, verb=Verb.RESTART, target=Target.COMPONENT, name=ETCD)
        if x.field == "defragment"
        else x
        for x in proposal.effects
    ]
    if any(rules.keeps_quorum(replace(proposal, effects=effects), situation)) and not any(
        rules.keeps_quorum(proposal, situation)
    ):
        yield "etcd would lose its quorum while a member is defragmented"


def counts_only_proven_votes(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Count no vote for a restarted member that had none, until a block has waited for it."""
    proven = set(situation.serving)
    effects: list[Effect] = []
    for effect in proposal.effects:
        if effect.field == "vote" or (effect.verb, effect.target) == _JOIN:
            proven.add(effect.node)
            effects.append(replace(effect, verb=Verb.CREATE))
        elif (effect.verb, effect.name) == (Verb.RESTART, ETCD) and effect.node not in proven:
            effects.append(replace(effect, verb=Verb.STOP))
        elif effect.field != "defragment" or effect.node in proven:
            effects.append(effect)
    for rule in (rules.keeps_quorum, _pauses_only_spare_members):
        yield from rule(replace(proposal, effects=effects), situation)


def adds_no_root_while_serving(proposal: Proposal, situation: Situation) -> Iterator[str]:
    """Create a CA only as the last resort. Its key may be kept elsewhere on purpose."""
    serves = len(situation.serving & situation.voters) >= quorum_size(len(situation.voters))
    if serves and any(effect.target is Target.CREDENTIAL for effect in proposal.effects):
        yield (
            "etcd still has a quorum, and would have to trust a new CA: issue the expired "
            "certificates with your own CA, or put its key next to it as ca.key"
        )


RULES = (
    keeps_cluster_version,
    edits_only_known_settings,
    adds_no_root_while_serving,
    counts_only_proven_votes,
)
