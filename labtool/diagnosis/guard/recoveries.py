"""The guard's rules about a recovery that the user asked for. Each yields its objections."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from packaging.version import Version

from labtool.diagnosis.facts.model import ETCD
from labtool.diagnosis.guard import rules
from labtool.diagnosis.guard.situation import Situation
from labtool.diagnosis.plans.effects import Proposal, Target, Verb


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


def pauses_only_spare_members(proposal: Proposal, situation: Situation) -> Iterator[str]:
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


RULES = (keeps_cluster_version, edits_only_known_settings, pauses_only_spare_members)
