"""Tests the checks of recorded watches, and which published bug each violation names."""

from __future__ import annotations

import random

import pytest

from labtool.clients.etcd.responses import Event, WatchResponse
from labtool.etcd.drill.checkers import watch_checks
from labtool.etcd.drill.checkers.history import Operation
from labtool.etcd.drill.checkers.observations import Incident, Lease, Observations, Watch
from labtool.etcd.drill.checkers.violations import Guarantee


def write(key, value, revision):
    """Return an acknowledged write, or one with an unknown outcome if `revision` is None."""
    end = None if revision is None else 2.0
    return Operation(
        client=1, op="write", key=key, value=value, start=1, end=end, revision=revision
    )


def events(*changes):
    return WatchResponse(changes, revision=changes[-1].revision)


def progress(revision):
    return WatchResponse((), revision=revision)


# Revision 7 is a transaction. The write of 9 got no response.
WRITES = [
    write("a", 1, 5),
    write("a", None, 6),
    write("a", 2, 7),
    write("b", 3, 7),
    write("a", 4, 8),
    write("a", 9, None),
]
PUT, DELETE, LAST = Event("a", "1", 5), Event("a", None, 6), Event("a", "4", 8)
TXN = (Event("a", "2", 7), Event("b", "3", 7))
ALL = (events(PUT), events(DELETE), events(*TXN), events(LAST))
SNAPSHOT = [Incident("n1", 11, 12)]


def watch(start, *responses, must_reach=0):
    """Return a watch on n1 that was created at revision 8, and was open from time 10 to 20."""
    created = WatchResponse((), revision=8, created=True)
    return Watch("n1", start, 10, 20, [created, *responses], must_reach)


def check(*watches, **records):
    return list(watch_checks.check(Observations(WRITES, list(watches), **records)))


@pytest.mark.parametrize(
    "correct",
    [
        watch(5, *ALL, progress(8), progress(8), must_reach=8),
        watch(5, events(PUT, DELETE, *TXN, LAST)),
        watch(7, *ALL[2:], events(Event("a", "9", 9))),
        watch(8, events(Event("a", "4", 8, previous=TXN[0]))),
        watch(5, events(PUT)),
        watch(5),
        watch(5, WatchResponse((), compacted=7, revision=8, canceled=True)),
        watch(100, progress(8)),
        Watch("n1", 5, responses=[progress(8), WatchResponse((), created=True), *ALL]),
    ],
)
def test_watch_that_is_complete_slow_or_compacted_has_no_violation(correct):
    assert check(correct, snapshots=SNAPSHOT, compactions=[6]) == []


@pytest.mark.parametrize(
    ("faulty", "guarantee", "message"),
    [
        (watch(5, *ALL[1:]), Guarantee.WATCH_COMPLETE, "did not report revision 5 of a"),
        (watch(5, ALL[0], *ALL[2:]), Guarantee.WATCH_COMPLETE, "did not report revision 6 of a"),
        (watch(7, events(TXN[0])), Guarantee.WATCH_COMPLETE, "did not report revision 7 of b"),
        (watch(6, must_reach=8), Guarantee.WATCH_COMPLETE, "did not report revision 7"),
        (watch(5, ALL[1], ALL[0]), Guarantee.WATCH_ORDER, "reported revision 5 after 6"),
        (watch(5, ALL[0], ALL[0]), Guarantee.WATCH_ORDER, "reported revision 5 of a twice"),
        (watch(7, events(TXN[0]), events(TXN[1])), Guarantee.WATCH_ATOMIC, "split revision 7"),
        (watch(100, ALL[3]), Guarantee.WATCH_START, "reported the earlier revision 8"),
        (watch(5, events(Event("a", "7", 5))), Guarantee.WATCH_CONTENT, "the wrong value"),
        (watch(9, events(Event("a", "7", 9))), Guarantee.WATCH_CONTENT, "no client made"),
        (watch(9, events(Event("b", None, 9))), Guarantee.WATCH_CONTENT, "no client made"),
        (watch(8, events(Event("a", "4", 8, PUT))), Guarantee.WATCH_CONTENT, "wrong previous"),
    ],
)
def test_watch_violation_without_matching_circumstances_names_no_bug(faulty, guarantee, message):
    (violation,) = check(faulty)
    assert (violation.guarantee, violation.issue) == (guarantee, None)
    assert message in violation.what
    assert 0 < len(violation.evidence) <= 3


@pytest.mark.parametrize(
    ("faulty", "issue"),
    [
        (watch(5, progress(8), *ALL), 15220),
        (watch(7, progress(8)), 15220),
        (watch(5, *ALL, progress(8), *ALL), 15271),
        (watch(6, *ALL[2:], progress(8)), 18089),
        (watch(100, *ALL), 20221),
    ],
)
def test_watch_violation_names_the_published_bug_with_that_symptom(faulty, issue):
    assert [v.issue for v in check(faulty, snapshots=SNAPSHOT, compactions=[6])] == [issue]


@pytest.mark.parametrize("snapshot", [("n2", 11, 12), ("n1", 1, 9), ("n1", 21, 22)])
def test_snapshot_of_another_member_or_time_does_not_explain_a_watch_violation(snapshot):
    violations = check(watch(5, *ALL, *ALL), watch(100, *ALL), snapshots=[Incident(*snapshot)])
    assert [v.issue for v in violations] == [None, None]


def test_watch_that_stops_before_a_compacted_deletion_names_no_bug():
    assert [v.issue for v in check(watch(6, must_reach=6), compactions=[6])] == [None]


def test_known_bug_does_not_hide_another_missing_event():
    assert [v.issue for v in check(watch(6, ALL[3]), compactions=[6])] == [None]


def test_event_of_an_expired_lease_is_due_on_every_watch_once_one_reports_it():
    expiry, after = events(Event("leased", None, 9)), events(Event("a", "9", 10))
    (violation,) = check(watch(9, expiry, after), watch(9, after), leases=[Lease("leased")])
    assert "did not report revision 9 of leased" in violation.what


@pytest.mark.parametrize("seed", range(20))
def test_random_watch_passes_until_a_response_is_dropped_or_repeated(seed):
    rng = random.Random(seed)  # noqa: S311 - not used for security
    writes, responses = [], []
    for revision in range(2, 40):
        values = {
            key: rng.choice((None, revision)) for key in rng.sample("abcd", rng.randint(1, 3))
        }
        writes += [write(key, value, revision) for key, value in values.items()]
        responses.append(events(*(Event(k, v and str(v), revision) for k, v in values.items())))

    def violations(*received):
        return list(watch_checks.check(Observations(writes, [watch(2, *received, progress(39))])))

    index = rng.randrange(len(responses))
    assert not violations(*responses)
    assert violations(*responses[:index], *responses[index + 1 :])
    assert violations(*responses[: index + 1], *responses[index:])
