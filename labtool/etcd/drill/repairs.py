"""Faults that need more than time to be over: space, a new member, good data, new certificates."""

from __future__ import annotations

import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from labtool.console import Console
from labtool.errors import LabtoolError, WaitTimeoutError
from labtool.etcd import maintenance
from labtool.etcd.backup import snapshot, snapshot_check
from labtool.etcd.drill.injector import FaultInjector, settled
from labtool.etcd.health.observe import look
from labtool.etcd.target import Target
from labtool.etcd_client import refusals
from labtool.etcd_client.answers import Json, Member, revision_of
from labtool.etcd_client.client import Client, encode
from labtool.etcd_client.etcd_errors import EtcdError, NoSpaceError
from labtool.wait import poll

MIB = 1024**2
# Beyond what is there, when space runs out.
ROOM_BYTES = 16 * MIB
_FILL = "labtool-drill-fill-"
_BEFORE, _AFTER = "labtool-drill-before", "labtool-drill-after"
# etcd takes no request above 1.5 MiB (--max-request-bytes).
_FILL_BYTES = MIB
IN_SYNC_SECONDS = 90.0
_POLL_SECONDS = 0.3
_QUIET = Console(quiet=True)


@contextmanager
def out_of_space(injector: FaultInjector, seconds: float) -> Iterator[None]:
    """A quota that is soon reached: every member raises the alarm, and refuses writes.

    Raises:
        LabtoolError: it was not raised, or something was written all the same.
    """
    sizes = [s.status.size for s in look(injector.target).answering if s.status]
    with injector.limit_quota(max(sizes) + ROOM_BYTES):
        settled(injector.target, IN_SYNC_SECONDS * injector.target.patience)
        try:
            _fill(injector.target)
            alarmed = {alarm for s in look(injector.target).answering if s.status
                       for alarm in s.status.alarms}  # fmt: skip
            if alarmed != {"NOSPACE"}:
                raise LabtoolError(f"expected a NOSPACE alarm, got {alarmed or 'none'}")
            time.sleep(min(seconds, 1.0))
        finally:
            _make_space(injector.target)
        yield


def _fill(target: Target) -> None:
    """Write until it is refused."""
    most = 2 * ROOM_BYTES // _FILL_BYTES
    with _leader(target) as client:
        for number in range(most):
            try:
                client.put(f"{_FILL}{number}", "x" * _FILL_BYTES)
            except NoSpaceError:
                return
    raise LabtoolError(f"etcd accepted {most} MiB with only {ROOM_BYTES // MIB} MiB of quota left")


def _make_space(target: Target) -> None:
    # From the first one on, up to what follows the last: "." comes after "-".
    every = {"key": encode(_FILL), "range_end": encode(f"{_FILL[:-1]}.")}
    _patiently(target, "kv/deleterange", every)
    # Members that have just been filled are slow, and one that seems to be missing isn't left out.
    settled(target, IN_SYNC_SECONDS * target.patience)
    maintenance.defrag(target, _QUIET, compact=True)
    maintenance.disarm(target, _QUIET)


@contextmanager
def replaced(injector: FaultInjector, seconds: float) -> Iterator[None]:
    """A member removed with its data, then added again: a learner first, then a voter."""
    name = _follower(injector)
    member = _member(injector.target, name)
    with injector.wipe(name):
        try:
            _patiently(injector.target, "cluster/member/remove", {"ID": _number(member)})
            time.sleep(min(seconds, 1.0))
        finally:
            # However far it came: unless it is added again it can never come back.
            learner = _entered(injector.target, member)
    _promote(injector.target, learner)
    yield


def _entered(target: Target, member: Member) -> str:
    """Enter a member as a learner; its new id."""
    body = {"peerURLs": list(member.peer_urls), "isLearner": True}
    _patiently(target, "cluster/member/add", body)
    with _leader(target) as client:
        listed = client.members(linearizable=True)
    return next(m.id for m in listed if m.peer_urls == member.peer_urls)


def _promote(target: Target, learner: str) -> None:
    """As soon as etcd finds it in sync."""
    _patiently(target, "cluster/member/promote", {"ID": str(int(learner, 16))})


@contextmanager
def damaged(injector: FaultInjector, seconds: float) -> Iterator[None]:
    """Pages of a stopped member's database overwritten: it must not serve what is left.

    Raises:
        LabtoolError: it does.
    """
    name = _follower(injector)
    with injector.corrupt(name):
        for _ in poll(seconds, every=_POLL_SECONDS):
            seen = next((s for s in look(injector.target).seen if s.name == name), None)
            if seen and seen.linear.done:
                raise LabtoolError(f"{name} serves reads from a corrupt database")
        yield


@contextmanager
def restored(injector: FaultInjector, seconds: float) -> Iterator[None]:
    """A snapshot on all members; a watch from an earlier revision is told to start again.

    Raises:
        LabtoolError: what is there afterwards isn't what was to be restored.
    """
    del seconds  # as long as it takes
    target = injector.target
    _ask(target, "kv/put", _put(_BEFORE, "1"))
    sight = look(target)
    source = snapshot_check.source_of(sight)
    if source is None:
        raise LabtoolError(
            "no member is available for a snapshot", next_step=target.command("status")
        )
    try:
        with tempfile.TemporaryDirectory(prefix="labtool-") as folder:
            file = Path(folder) / "snapshot.db"
            snapshot.take(target, source, file)
            last = revision_of(_ask(target, "kv/put", _put(_AFTER, "1")))
            injector.restore(file)
        old = {m.id for m in sight.members}
        if wrong := [*_wrongly_restored(target, old, last)]:
            raise LabtoolError("; ".join(wrong), next_step=target.command("check"))
    finally:
        for key in (_BEFORE, _AFTER):
            _patiently(target, "kv/deleterange", {"key": encode(key)})
    yield


def _wrongly_restored(target: Target, old: set[str], last: int) -> Iterator[str]:
    sight = look(target)
    if kept := old & {m.id for m in sight.members}:
        yield f"members still have their old IDs {', '.join(sorted(kept))}"
    if sight.leader is None:
        yield "the cluster has no leader"
        return
    with target.client(sight.leader.url) as client:
        if client.get(_BEFORE) is None:
            yield "a key written before the snapshot is missing"
        if client.get(_AFTER) is not None:
            yield "a key written after the snapshot still exists"
        if client.status().revision <= last:
            yield f"the revision was not bumped above {last}, which clients have seen"
        with suppress(EtcdError):
            client.range(_BEFORE, revision=last)
            yield f"revision {last} was not marked as compacted"


@contextmanager
def renewed(injector: FaultInjector, seconds: float) -> Iterator[None]:
    """Server and peer certificates renewed, and served without a restart.

    Raises:
        LabtoolError: an old one is still served.
    """
    del seconds  # as long as it takes
    before = _serials(injector.target)
    injector.renew()
    if kept := {url for url, serial in _serials(injector.target).items() if before[url] == serial}:
        raise LabtoolError(f"the old certificate is still served at {', '.join(sorted(kept))}")
    yield


def _serials(target: Target) -> dict[str, int]:
    found = {}
    for member in look(target).members:
        for url in (*member.client_urls[:1], *member.peer_urls[:1]):
            shown = target.inspect(url)
            if shown.certificate is None:
                raise LabtoolError(f"{url} presented no certificate", cause=shown.error)
            found[url] = shown.certificate.serial_number
    return found


# -- how ---------------------------------------------------------------------------------------


def _follower(injector: FaultInjector) -> str:
    leader = look(injector.target).leader
    return next(name for name in injector.names if leader is None or name != leader.name)


def _member(target: Target, name: str) -> Member:
    found = next((m for m in look(target).members if m.name == name), None)
    if found is None:
        raise LabtoolError(f"etcd member {name} not found", next_step=target.command("status"))
    return found


def _number(member: Member) -> str:
    return str(int(member.id, 16))


def _ask(target: Target, name: str, body: Json) -> Json:
    """Ask the leader; a request that changes members is refused by whoever knows of none."""
    with _leader(target) as client:
        return client.call(name, body)


def _leader(target: Target) -> Client:
    leader = look(target).leader
    if leader is None:
        raise EtcdError(f"{target.name}: etcd has no leader")
    return target.client(leader.url)


def _patiently(target: Target, name: str, body: Json) -> None:
    """Ask until it is granted, or was before: elections pass, and a learner gets in sync."""
    request = name.removeprefix("cluster/").replace("/", " ")
    for _ in poll(IN_SYNC_SECONDS * target.patience, every=_POLL_SECONDS):
        try:
            _ask(target, name, body)
        except LabtoolError as error:
            last = str(error)
            if refusals.done_before(request, last):
                return
        else:
            return
    raise WaitTimeoutError(
        f"etcd rejected {name} for {IN_SYNC_SECONDS:.0f} s",
        cause=last,
        next_step=target.command("status"),
    )


def _put(key: str, value: str) -> Json:
    return {"key": encode(key), "value": encode(value)}
