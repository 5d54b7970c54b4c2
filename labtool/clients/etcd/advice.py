"""Decides whether to advise replacing etcd's data, and words that advice for every command.

Such advice needs direct evidence that the data is bad, and that a good copy exists. It starts with
a backup, and moves the old data aside. A difference from what labtool expected is not evidence.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from labtool.console import shell_word
from labtool.model.plan.topology import Topology
from labtool.model.spec.quorum import quorum_size
from labtool.provision.providers import join_names

MANUAL = "docs/etcd/recovery.md"
# A lab or a discovered cluster, the path of an inventory, or None if only endpoints are known.
Origin = Topology | str | None
_NEEDS_QUORUM = re.compile(
    r"(?<![\w/-])kubectl |etcdctl member |labtool (etcd (alarm|defrag|replace)|node) "
    r"|add or remove a member|delete the \S+ pod"
)


@dataclass(frozen=True, slots=True)
class DataEvidence:
    """The evidence about the data of one cluster's members.

    Attributes:
        voters: the number of voting members in the member list, or 0 if that is unknown.
        bad: the members whose own error, hash or history shows that their data is unusable.
        good: the voting members that serve their data, and show no sign of damage.
        has_quorum: whether the good members were seen to have a leader.
        unknown: the other voting members. They may have the newest data.
    """

    voters: int
    bad: tuple[str, ...]
    good: tuple[str, ...]
    has_quorum: bool
    unknown: tuple[str, ...] = ()


def for_bad_data(origin: Origin, evidence: DataEvidence) -> str:
    """Return how to replace the bad members' data, or "" if the evidence does not justify that."""
    if not (evidence.voters and evidence.bad and evidence.good) or evidence.unknown:
        return ""
    if len(evidence.good) < quorum_size(evidence.voters):
        return _recovery(origin, evidence)
    return _replacement(origin, evidence) if evidence.has_quorum else ""


def replace_command(lab: Topology, member: str) -> str:
    """Return the commands for a member of a working cluster that was removed, or has bad data."""
    if not lab.supports("node changes"):
        return _restore_command(lab)
    return f"labtool etcd snapshot {lab.name} && labtool etcd replace {lab.name} {member}"


def runbook(origin: Origin) -> str:
    """Return the command that writes a runbook. It only reads, so it needs no evidence."""
    if isinstance(origin, Topology) and not origin.is_lab:
        return f"labtool etcd recover {origin.selector}"
    inventory = shell_word(origin) if isinstance(origin, str) else "INVENTORY"
    return f"labtool etcd recover -i {inventory}"


def keep_data(origin: Origin) -> str:
    """Return what to do while it is unknown which member has the right data."""
    step = f"see {MANUAL}" if _managed_lab(origin) else runbook(origin)
    return f"keep every data directory until you know which has the right data: {step}"


def last_resort(origin: Origin) -> str:
    """Return where a recovery from quorum loss starts. It first looks for the newest data."""
    if lab := _managed_lab(origin):
        return f"labtool etcd recover {lab.name}"
    return runbook(origin)


def from_backup(origin: Origin) -> str:
    """Return what to do if no member has usable data. A restore verifies the snapshot first."""
    step = f"{runbook(origin)} --from SNAPSHOT"
    if lab := _managed_lab(origin):
        step = f"labtool etcd restore {lab.name} SNAPSHOT"
    return f"keep every data directory; if you have a snapshot: {step}"


def postponed(step: str) -> str:
    """Mark a next step as being for later if it cannot work while the quorum is lost."""
    return f"once etcd has a quorum: {step}" if _NEEDS_QUORUM.search(step) else step


def _managed_lab(origin: Origin) -> Topology | None:
    """Return the lab if labtool can replace its etcd data."""
    return origin if isinstance(origin, Topology) and origin.configures_cluster else None


def _replacement(origin: Origin, evidence: DataEvidence) -> str:
    lab = _managed_lab(origin)
    if lab is None:
        return f"to replace {join_names(evidence.bad)}, get a runbook: {runbook(origin)}"
    if len(evidence.bad) > 1:
        return _restore_command(lab)  # etcd accepts no new member while a second one is down
    return replace_command(lab, evidence.bad[0])


def _restore_command(lab: Topology) -> str:
    return f"labtool etcd snapshot {lab.name} FILE && labtool etcd restore {lab.name} FILE"


def _recovery(origin: Origin, evidence: DataEvidence) -> str:
    # The recovery takes its own snapshot. `etcd snapshot` cannot verify one without a quorum.
    if _managed_lab(origin):
        return last_resort(origin)
    return f"to recover from {join_names(evidence.good)}, get a runbook: {runbook(origin)}"
