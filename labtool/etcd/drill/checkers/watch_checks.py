"""Checks recorded watches against etcd's guarantees, and against what the clients wrote.

Only the order and content of responses count, so a slow watch is never a violation. A violation
names a published bug only if the circumstances match too, such as a snapshot on that member.
Source: https://etcd.io/docs/v3.6/learning/api_guarantees/
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence

from labtool.clients.etcd.responses import Event, WatchResponse
from labtool.etcd.drill.checkers.history import serialize
from labtool.etcd.drill.checkers.observations import Observations, Watch
from labtool.etcd.drill.checkers.violations import Guarantee, Violation

# The numbers of published bugs in known_bugs.yaml.
_EARLY_PROGRESS = 15220
_REPLAY_AFTER_SNAPSHOT = 15271
_COMPACTED_DELETION = 18089
_FUTURE_AFTER_SNAPSHOT = 20221


def check(observed: Observations) -> Iterator[Violation]:
    """Yield the violations of all watches, each of which must cover all keys of the operations."""
    changes = _Changes(observed)
    for watch in observed.watches:
        # Whether the member received a snapshot while the watch was open.
        restored = any(
            s.member == watch.member and s.start < watch.closed and watch.opened < s.end
            for s in observed.snapshots
        )
        yield from _early_events(watch, restored=restored)
        yield from _disorder(watch, restored=restored)
        yield from _split_revisions(watch)
        yield from _omissions(watch, changes, observed.compactions)
        yield from _early_progress(watch, changes, observed.compactions)
        yield from _wrong_events(watch, changes)


class _Changes:
    """The changes that are known to have happened.

    These are the acknowledged writes, and the events that can stem from a request without a
    response or from the end of a lease.
    """

    def __init__(self, observed: Observations) -> None:
        # `known` is keyed by revision and key. `possible` has the key and value of each change
        # whose revision only a watch can reveal. A value of None is a deletion.
        self.known: dict[tuple[int, str], Event] = {}
        possible: set[tuple[str, str | None]] = {(lease.key, None) for lease in observed.leases}
        for write in (o for o in observed.operations if o.writes):
            value = None if write.value is None else serialize(write.value)
            if write.revision is None:
                possible.add((write.key, value))
            else:
                self.known[write.revision, write.key] = Event(write.key, value, write.revision)
        for event in (event for watch in observed.watches for event in _events(watch)):
            if (event.key, event.value) in possible:
                self.known.setdefault((event.revision, event.key), event)
        self._order = sorted(self.known)
        self._revisions: defaultdict[str, list[int]] = defaultdict(list)
        for revision, key in self._order:
            self._revisions[key].append(revision)

    def between(self, first: int, last: int) -> list[Event]:
        """Return the changes in an inclusive range of revisions."""
        low = bisect_left(self._order, first, key=lambda entry: entry[0])
        high = bisect_right(self._order, last, key=lambda entry: entry[0])
        return [self.known[entry] for entry in self._order[low:high]]

    def before(self, event: Event) -> Event | None:
        """Return the last known change of the same key before an event."""
        revisions = self._revisions[event.key]
        index = bisect_left(revisions, event.revision)
        return self.known[revisions[index - 1], event.key] if index else None


def _events(watch: Watch) -> Iterator[Event]:
    return (event for response in watch.responses for event in response.events)


def _describe(event: Event) -> str:
    change = f"DELETE {event.key}" if event.value is None else f"PUT {event.key} = {event.value}"
    return f"revision {event.revision}: {change}"


def _snapshot_evidence(watch: Watch, *, restored: bool) -> tuple[str, ...]:
    return (f"{watch.member} received a snapshot while the watch was open",) if restored else ()


def _early_events(watch: Watch, *, restored: bool) -> Iterator[Violation]:
    """Check that no event precedes the requested revision."""
    if event := next((e for e in _events(watch) if e.revision < watch.start), None):
        future = any(r.created and r.revision < watch.start for r in watch.responses)
        yield Violation(
            Guarantee.WATCH_START,
            f"{watch} reported the earlier revision {event.revision}",
            (*_snapshot_evidence(watch, restored=restored), f"received {_describe(event)}"),
            _FUTURE_AFTER_SNAPSHOT if restored and future else None,
        )


def _disorder(watch: Watch, *, restored: bool) -> Iterator[Violation]:
    """Check that revisions never decrease, and that no event repeats."""
    received: set[tuple[int, str]] = set()
    last: Event | None = None
    for event in (e for e in _events(watch) if e.revision >= watch.start):
        repeated = (event.revision, event.key) in received
        if last and (repeated or event.revision < last.revision):
            problem = f"of {event.key} twice" if repeated else f"after {last.revision}"
            yield Violation(
                Guarantee.WATCH_ORDER,
                f"{watch} reported revision {event.revision} {problem}",
                (
                    *_snapshot_evidence(watch, restored=restored),
                    f"received {_describe(last)}",
                    f"then received {_describe(event)}",
                ),
                _REPLAY_AFTER_SNAPSHOT if restored and repeated else None,
            )
            return
        received.add((event.revision, event.key))
        last = event


def _split_revisions(watch: Watch) -> Iterator[Violation]:
    """Check that all events of a transaction arrive together."""
    keys: dict[int, set[str]] = {}  # those of earlier responses, by revision
    for response in watch.responses:
        for event in response.events:
            if event.revision in keys and event.key not in keys[event.revision]:
                yield Violation(
                    Guarantee.WATCH_ATOMIC,
                    f"{watch} split revision {event.revision} over two responses",
                    (f"the later response had {_describe(event)}",),
                )
                return
        for event in response.events:
            keys.setdefault(event.revision, set()).add(event.key)


def _omissions(watch: Watch, changes: _Changes, compactions: Sequence[int]) -> Iterator[Violation]:
    """Check that the watch reported every change up to its last event."""
    received = {(e.revision, e.key) for e in _events(watch)}
    newest = max((revision for revision, _ in received), default=0)
    due = changes.between(watch.start, max(newest, watch.must_reach))
    missing = [e for e in due if (e.revision, e.key) not in received]
    if not missing:
        return
    # Prefer an omission that no published bug explains.
    event = min(missing, key=lambda e: _is_compacted_deletion(e, watch, compactions))
    evidence = [f"etcd applied {_describe(event)}"]
    if event.revision in compactions:
        evidence.append(f"a client compacted the history at revision {event.revision}")
    later = next((e for e in _events(watch) if e.revision >= event.revision), None)
    evidence.append(f"the watch went on with {_describe(later)}" if later else "the watch stopped")
    yield Violation(
        Guarantee.WATCH_COMPLETE,
        f"{watch} did not report revision {event.revision} of {event.key}",
        tuple(evidence),
        _COMPACTED_DELETION
        if later and _is_compacted_deletion(event, watch, compactions)
        else None,
    )


def _is_compacted_deletion(event: Event, watch: Watch, compactions: Sequence[int]) -> bool:
    # Compactions by etcd itself, or by the faults exceed-quota and defragment, are not recorded.
    # A watch can start at any of them.
    return event.value is None and (event.revision == watch.start or event.revision in compactions)


def _early_progress(
    watch: Watch, changes: _Changes, compactions: Sequence[int]
) -> Iterator[Violation]:
    """Check that each progress notification follows all events up to its revision."""
    received = {(e.revision, e.key) for e in _events(watch)}
    newest = max((revision for revision, _ in received), default=0)
    for notification, event in _overtaken(watch, changes):
        arrived = (event.revision, event.key) in received
        skipped = event.revision <= newest or _is_compacted_deletion(event, watch, compactions)
        if skipped and not arrived:  # the event was lost, not overtaken
            continue
        yield Violation(
            Guarantee.WATCH_PROGRESS,
            f"{watch} reported progress to revision {notification.revision} before the event of "
            f"revision {event.revision}",
            (
                f"received a progress notification for revision {notification.revision}",
                f"{'then' if arrived else 'had not'} received {_describe(event)}",
            ),
            _EARLY_PROGRESS,
        )
        return


def _overtaken(watch: Watch, changes: _Changes) -> Iterator[tuple[WatchResponse, Event]]:
    """Yield each progress notification with the events that it covers but does not follow."""
    received: set[tuple[int, str]] = set()
    checked, created = watch.start - 1, False
    for response in watch.responses:
        created |= response.created
        received.update((e.revision, e.key) for e in response.events)
        # A notification is for the whole stream, so it applies only to a confirmed watch.
        if created and response.is_progress and response.revision > checked:
            for event in changes.between(checked + 1, response.revision):
                if (event.revision, event.key) not in received:
                    yield response, event
            checked = response.revision


def _wrong_events(watch: Watch, changes: _Changes) -> Iterator[Violation]:
    """Check each event's value, and its previous value if it has one."""
    for event in _events(watch):
        written = changes.known.get((event.revision, event.key))
        previous = event.previous
        expected = changes.before(event) if previous else None
        evidence = [f"received {_describe(event)}"]
        if written is None:
            problem = f"a change of {event.key} that no client made"
        elif written.value != event.value:
            problem = f"the wrong value for revision {event.revision} of {event.key}"
            evidence.append(f"etcd applied {_describe(written)}")
        elif previous and expected and _is_wrong_previous(previous, expected):
            problem = f"the wrong previous value for revision {event.revision} of {event.key}"
            evidence += [f"it follows {_describe(expected)}", f"not {_describe(previous)}"]
        else:
            continue
        yield Violation(Guarantee.WATCH_CONTENT, f"{watch} reported {problem}", tuple(evidence))
        return


def _is_wrong_previous(reported: Event, expected: Event) -> bool:
    if reported.revision > expected.revision:
        return False  # it may be a write whose revision is unknown
    return (reported.revision, reported.value) != (expected.revision, expected.value)
