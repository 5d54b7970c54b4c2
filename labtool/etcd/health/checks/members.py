"""Checks that etcd's members form one cluster with the same data, for `labtool etcd check`.

Each public function is one check, with an ID from S2 to S7. It examines the data collected from the
cluster (Evidence) and yields findings.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from labtool.clients.etcd.advice import keep_data, runbook
from labtool.clients.etcd.alarms import MEANINGS
from labtool.clients.etcd.data_hashes import outvoted
from labtool.clients.etcd.quorum import describe, next_step, quorum, repair
from labtool.clients.etcd.responses import NO_LEADER_ID, Hash, Member
from labtool.etcd.health.evidence import TRIES, Evidence
from labtool.etcd.health.finding import HealthFinding, Level, finding_for, not_observed, skipped
from labtool.model.plan.node import peer_url
from labtool.model.spec.quorum import failure_tolerance


def member_lists(evidence: Evidence) -> Iterator[HealthFinding]:
    """S2: all members report the same member list."""
    reporting = [s for s in evidence.cluster.responding if s.members]
    required_lists = 2 if len(evidence.cluster.members) > 1 else 1
    if len(reporting) < required_lists:
        yield skipped("fewer than two members returned a member list")
        return
    most_common, _ = Counter(s.members for s in reporting).most_common(1)[0]
    differing = [s for s in reporting if s.members != most_common]
    if not differing:
        yield HealthFinding(
            Level.OK, f"{len(reporting)} members have the same list: {_names(most_common)}"
        )
    for member in differing:
        yield HealthFinding(
            Level.FAILED,
            f"{member.name} has a different member list: {_names(member.members)}, expected "
            f"{_names(most_common)}",
            member.name,
            advice="it is lagging or belongs to another cluster (see the check cluster-identity)",
        )


def voters(evidence: Evidence) -> Iterator[HealthFinding]:
    """S3: an odd number of voters, all started. A lab must have its planned members."""
    members = evidence.cluster.members
    state = quorum(evidence.cluster)
    if state.unknown:
        yield skipped(describe(evidence.cluster)[0])
        return
    count = len(state.voters)
    tolerance = failure_tolerance(count)
    yield finding_for(
        count % 2 == 1,
        Level.WARNING,
        f"{count} voting members, failure tolerance {tolerance}",
        value=str(count),
        limit="odd",
        advice=f"add or remove a member: an even number tolerates no more failures than "
        f"{count - 1}",
    )
    yield finding_for(
        not state.lost,
        Level.FAILED,
        f"{len(state.available)} of {count} available, {state.needed} required",
        value=str(len(state.available)),
        limit=f">= {state.needed}",
        advice=next_step(evidence.cluster) if state.lost else "",
        is_symptom=True,
    )
    for member in members:
        if member.learner:
            message = f"{member} is a learner and does not vote"
            fix = "promote it when it has caught up: etcdctl member promote"
            yield HealthFinding(Level.WARNING, message, str(member), advice=fix)
        elif not member.name:
            message = (
                f"member {member.id} at {', '.join(member.peer_urls)} was added and never started"
            )
            fix = "start it" if state.lost else f"start it, or run: {member.remove_command}"
            yield HealthFinding(Level.FAILED, message, member.id, advice=fix)
    yield from _check_lab_members(evidence, members)


def _check_lab_members(evidence: Evidence, members: Iterable[Member]) -> Iterator[HealthFinding]:
    topology = evidence.target.topology
    if topology is None or not members:
        return
    expected = {n.name: peer_url(n) for n in topology.etcd_members}
    actual = {m.name: ",".join(m.peer_urls) for m in members}
    for name in sorted({*expected, *actual}):
        if expected.get(name) not in actual.get(name, "").split(","):
            yield HealthFinding(
                Level.FAILED,
                f"{name or 'an unnamed member'} has peer URL {actual.get(name, '(none)')}, but "
                f"the lab expects {expected.get(name, '(none)')}",
                name,
                advice=f"labtool verify {topology.name} ETCD",
            )


def one_cluster(evidence: Evidence) -> Iterator[HealthFinding]:
    """S4: all members report the same cluster ID, version and leader."""
    members = evidence.cluster.responding
    for label, fix in (
        ("cluster", keep_data(evidence.target.origin)),
        ("version", "finish the rolling upgrade"),
        ("leader", evidence.target.command("status")),
    ):
        if values := {s.name: getattr(s.status, label) for s in members if s.status}:
            yield _check_agreement(evidence, label, values, fix)


def _check_agreement(
    evidence: Evidence, label: str, values: dict[str, str], fix: str
) -> HealthFinding:
    display = dict(values)
    for name, value in values.items():
        if label == "leader" and value != NO_LEADER_ID:
            display[name] = evidence.cluster.name_of(value)
    if len({*values.values()}) > 1:
        per_member = ", ".join(f"{name}: {value}" for name, value in display.items())
        level = Level.WARNING if label == "version" else Level.FAILED
        return HealthFinding(
            level, f"{label} mismatch: {per_member}", value=per_member, limit="one", advice=fix
        )
    value = next(iter(display.values()))
    if label == "leader" and value == NO_LEADER_ID:
        return HealthFinding(
            Level.FAILED,
            "no member has a leader",
            value="none",
            limit="one",
            advice=fix,
            is_symptom=True,
        )
    message = f"all responding members report {label} {value}"
    return HealthFinding(Level.OK, message, value=value, limit="one")


def progress(evidence: Evidence) -> Iterator[HealthFinding]:
    """S5: all members are in the same term, and have applied the entries committed earlier."""
    members = evidence.cluster.responding
    terms = {s.name: s.status.term for s in members if s.status}
    if not terms:
        yield skipped("no member responds")
        return
    summary = ", ".join(f"{name}: {term}" for name, term in terms.items())
    yield finding_for(
        len({*terms.values()}) == 1,
        Level.FAILED,
        f"one term: {max(terms.values())}" if len({*terms.values()}) == 1 else f"terms: {summary}",
        limit="one",
        advice="an election is in progress, or a member is partitioned: "
        + evidence.target.command("status"),
        is_symptom=True,
    )
    committed = evidence.cluster.committed
    for name, lag in evidence.apply_lag.items():
        yield finding_for(
            lag == 0,
            Level.WARNING,
            f"{name} has applied all committed entries, up to index {committed}"
            if lag == 0
            else f"{name} is still {lag} entries behind after {TRIES} attempts",
            member=name,
            value=str(lag),
            limit="0",
            advice="the member is slow or partitioned; see the checks reads and latency",
        )


def data_consistency(evidence: Evidence) -> Iterator[HealthFinding]:
    """S6: all members have the same HashKV at one revision, and none is missing writes."""
    if behind := evidence.cluster.diverged:
        # The hashes may still match, because the oldest common revision can be an empty store.
        yield HealthFinding(
            Level.FAILED,
            f"diverged history on {', '.join(behind)}: writes applied by another member are "
            "missing",
            value=", ".join(behind),
            limit="none",
            advice=evidence.target.command("status"),
        )
    for name, result in evidence.hashes.items():
        if isinstance(result, str):
            yield HealthFinding(Level.WARNING, f"{name} reports no hash: {result}", name)
    reported = {name: h for name, h in evidence.hashes.items() if isinstance(h, Hash)}
    required_hashes = 2 if len(evidence.cluster.members) > 1 else 1
    if len(reported) < required_hashes:
        yield skipped("fewer than two members report a hash")
        return
    # Hashes are comparable only between members that were compacted at the same revision.
    compacted = {h.compacted for h in reported.values()}
    same = len({(h.compacted, h.value) for h in reported.values()}) == len(compacted)
    per_member = ", ".join(f"{name}: {h.value:08x}" for name, h in reported.items())
    if same and len(compacted) > 1:
        yield not_observed("members were compacting; run the check again")
        return
    first = next(iter(reported.values()))
    yield finding_for(
        same,
        Level.FAILED,
        f"{len(reported)} members have the hash {first.value:08x} at revision {first.revision}"
        if same
        else f"the members have different data at the same revision: {per_member}",
        value=per_member,
        limit="one hash",
        advice=repair(evidence.cluster, outvoted(evidence.cluster, reported)),
    )


def alarms(evidence: Evidence) -> Iterator[HealthFinding]:
    """S7: no member has raised an alarm."""
    members = evidence.cluster.responding
    target = evidence.target
    raised = [(s, name) for s in members if s.status for name in s.status.alarms]
    if members and not raised:
        yield HealthFinding(Level.OK, "no alarms")
    for name in dict.fromkeys(name for _, name in raised):
        reporters = ", ".join(s.name for s, kind in raised if kind == name)
        yield HealthFinding(
            Level.FAILED,
            f"alarm {name}, reported by {reporters}: {MEANINGS[name]}",
            value=name,
            limit="none",
            advice=runbook(target.origin) if target.nodes else target.command("alarm"),
        )


def _names(members: Iterable[Member]) -> str:
    return ", ".join(f"{m} ({'learner' if m.learner else 'voter'})" for m in members)
