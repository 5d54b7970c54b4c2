"""Brings a lab's etcd back after its quorum is lost.

Machines that are switched off are started first: with their data nothing is lost. Only if that
gives no quorum, or one of members that started with nothing, every member is replaced from
what a survivor has, by the steps of labtool.etcd.backup.restore: with new ids, and with all members
stopped before the first new one begins, so that there are never two clusters.

A survivor has what it knew to be committed. Of what was acknowledged in the last moment before the
loss it may have the entry and not know that it was committed (the leader tells so with its next
message, within a heartbeat of 100 ms); etcd drops such an entry, and so does --force-new-cluster
(etcd, server/etcdserver/bootstrap.go, bootstrapRaftFromWAL).
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.etcd import programs, target
from labtool.etcd.backup import restore_state as plans
from labtool.etcd.backup import snapshot
from labtool.etcd.backup.restore import BESIDE, Restored, beside, carry_out, prepare, start_machines
from labtool.etcd.backup.restore_steps import Hands
from labtool.etcd.health import quorum
from labtool.etcd.health.observe import ClusterStatus, MemberStatus, look
from labtool.etcd.target import Target
from labtool.etcd_client import standalone
from labtool.machines import Provider
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.state import operations
from labtool.wait import poll

# Members that were just started find each other within a few elections.
RETURN_SECONDS = 45
# An election, or a busy machine, is no reason to replace anything.
PERSIST_SECONDS = 10
_POLL_SECONDS = 0.5


@dataclass(frozen=True, slots=True)
class Wanted:
    """What a recovery starts from, and who agrees to it.

    Attributes:
        file: a snapshot to recover from; None for a survivor.
        keep: leave the old data on the machines at the end.
        confirm: asked before anything is replaced, with what it will be replaced by.
    """

    file: Path | None
    keep: bool
    confirm: Callable[[str], None]


def recover(
    topology: Topology, provider: Provider, console: Console, wanted: Wanted
) -> Restored | None:
    """Bring a quorum back; None where nothing had to be replaced.

    Raises:
        UsageError: a machine can't be started, or a restore from another file is under way.
        LabtoolError: nobody has any data, or a step failed; the same command resumes.
    """
    with operations.lock(topology.name, BESIDE):
        etcd = target.of_lab(topology, provider)
        under_way = plans.read(topology)
        started = start_machines(topology, provider, console)
        if under_way:
            console.say(f"Resuming the recovery from {under_way.source}, started at {under_way.id}")
            return carry_out(etcd, under_way, console)
        seconds = RETURN_SECONDS if started else PERSIST_SECONDS
        sight = _wait(etcd, console, seconds * topology.patience)
        if _whole(sight):
            for line in _left_over(sight):
                console.say(line)
            return None
        if quorum.quorum(sight).unknown:
            quorum.require(sight)  # it may serve everybody else
        console.say("\n".join(w for w in quorum.words(sight) if "labtool" not in w))
        source = str(wanted.file) if wanted.file else _survivors(sight)
        wanted.confirm(source + _given_up(sight))
        file = wanted.file or _from_survivor(etcd, sight, console)
        plan = prepare(topology, file, source, console, sight, provider=provider, keep=wanted.keep)
        plan = beside(plan, sight)
        plan.write(topology)
        return carry_out(etcd, plan, console)


def _wait(etcd: Target, console: Console, seconds: float) -> ClusterStatus:
    """Look, again for some time where a quorum may come back by itself."""
    with console.step("Wait for quorum") as step:
        for _ in poll(seconds, every=_POLL_SECONDS):
            sight = look(etcd)
            found = quorum.quorum(sight)
            step.update(f"{len(found.answering)} of {len(found.voters)} members available")
            if _whole(sight):
                break
    return sight


def _whole(sight: ClusterStatus) -> bool:
    """Whether a quorum is there that has what was written to it.

    Raises:
        LabtoolError: a quorum is there and others have other data; which are right isn't ours
            to say.
    """
    found = quorum.quorum(sight)
    if found.behind and not found.forgot:
        quorum.require(sight)
    if rivals := _rivals(sight):
        few, most = (", ".join(s.name for s in of) for of in (sight.inside, rivals))
        raise LabtoolError(
            f"{sight.target.name}: etcd has split into two clusters: {few} (higher "
            f"revision) and {most}",
            cause="\n".join(f"{s.name}: {sight.word_for(s.name)}" for s in sight.outside),
            next_step=_choice(sight.target, few, most),
        )
    return found.agreed and not found.forgot


def _rivals(sight: ClusterStatus) -> list[MemberStatus]:
    """Those that serve as another cluster, which may as well be the lab's: half of it, or more."""
    count = len(sight.target.topology.etcd_members) if sight.target.topology else 0
    if not any(s.linear.done for s in sight.inside):
        return []
    return [
        s for s in sight.outside
        if s.linear.done and 2 * sum(not m.learner for m in s.members) >= count
    ]  # fmt: skip


def _choice(etcd: Target, few: str, most: str) -> str:
    """What to type for either of two clusters."""
    topology = etcd.topology
    if topology and not topology.over_ssh and "," not in few:
        replaced = etcd.command(f"replace {few}")
        restored = etcd.command("restore FILE")
        return (
            f"to keep the data of {most}: {replaced}; to keep the data of {few}, take a "
            f"snapshot of it and run: {restored}"
        )
    return (
        f"{etcd.one('URL').command('snapshot FILE')} on a member with the correct data, then "
        f"{etcd.command('restore FILE')}"
    )


def _left_over(sight: ClusterStatus) -> list[str]:
    """Whom a quorum that is there does without, and what to do about each."""
    lines = []
    for name in dict.fromkeys([*quorum.quorum(sight).missing, *(s.name for s in sight.outside)]):
        away = any(s.name == name and s.error for s in sight.seen)
        lines.append(f"{name}: {sight.word_for(name)}")
        if sight.target.node(name):
            stays = "if it does not return" if away else "if this persists"
            lines.append(f"  {stays}: {sight.target.anew(name, machine=away)}")
    return lines


def _given_up(sight: ClusterStatus) -> str:
    """What else is lost by a recovery, to be said before: another cluster's data, if one serves."""
    names = [s.name for s in sight.outside if s.linear.done]
    if not names:
        return ""
    return f" (discards the data of the separate cluster on {', '.join(names)})"


def _survivor(sight: ClusterStatus) -> MemberStatus | None:
    """The member that knows most; no learner, which may have nothing yet."""
    return replace(sight, seen=tuple(s for s in sight.seen if not s.learner)).furthest


def _survivors(sight: ClusterStatus) -> str:
    found = _survivor(sight)
    return f"the data of {found.name}" if found else "the newest data directory on the nodes"


def _from_survivor(etcd: Target, sight: ClusterStatus, console: Console) -> Path:
    """A snapshot of whoever survived, in the state folder.

    Raises:
        LabtoolError: nobody has any data.
    """
    if etcd.topology is None or etcd.provider is None:
        raise TypeError("only a lab's etcd can be recovered")
    file = plans.snapshot(etcd.topology)
    if furthest := _survivor(sight):
        with console.step(f"Take a snapshot of {furthest.name}"):
            snapshot.take(etcd, furthest, file)
        return file
    hands = Hands(etcd.topology, etcd.provider)
    with console.step("Stop the control plane and etcd"):
        hands.stop_control_plane()
        hands.stop_etcd()
    with console.step("Replay a copy of each member's data") as step:
        step.update(f"{_replay(hands, file)} has the newest data")
    return file


def _replay(hands: Hands, file: Path) -> str:
    """Start a copy of each member's data by itself; snapshot the one that is furthest.

    Returns:
        Its name.
    """
    found = programs.find(hands.topology)
    best: tuple[tuple[int, int], Node] | None = None
    with ExitStack() as stack:
        for node in hands.topology.etcd_members:
            folder = Path(tempfile.mkdtemp(prefix="labtool-"))
            stack.callback(shutil.rmtree, folder, ignore_errors=True)
            if not hands.fetch_data(node, folder):
                continue
            with standalone.serving(found.etcd, folder, folder, "--force-new-cluster") as client:
                status = client.status()
                far = (status.term, status.applied)
                if best is None or far > best[0]:
                    best = (far, node)
                    file.unlink(missing_ok=True)
                    file.touch(mode=0o600)
                    with file.open("wb") as into:
                        client.snapshot(into)
    if best is None:
        raise LabtoolError(
            f"no node of lab {hands.topology.name} has etcd data",
            next_step=f"labtool etcd recover {hands.topology.name} --from SNAPSHOT",
        )
    return best[1].name
