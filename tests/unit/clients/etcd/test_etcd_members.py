"""Tests for etcd membership changes, using scripted etcdctl responses."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any, cast

import pytest

from labtool.clients.etcd import etcd_members
from labtool.clients.etcd.etcd_members import Etcd
from labtool.clients.etcd.responses import Member
from labtool.errors import LabtoolError, ProviderError, WaitTimeoutError
from labtool.model.plan.components import ETCD_READY
from labtool.model.plan.node import Node
from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider

NO_PROVIDER = cast("Provider", None)
BEHIND = "etcdserver: can only promote a learner member which is in sync with leader"
ROWS = [
    {"ID": 0xABCDEF0123456789, "name": "m1", "peerURLs": ["https://m1:2380"],
     "clientURLs": ["https://m1:2379"]},
    {"ID": 2, "peerURLs": ["https://m4:2380"], "isLearner": True},
]  # fmt: skip

Result = dict[str, Any]
Responder = Callable[[str, list[str]], Result]


def ok(out: str = "") -> Result:
    """Return a successful etcdctl result."""
    return {"code": 0, "out": out, "err": ""}


def failure(err: str) -> Result:
    """Return a failed etcdctl result."""
    return {"code": 1, "out": "", "err": f"Error: {err}"}


@pytest.fixture
def etcd(three_masters: Topology, monkeypatch: pytest.MonkeyPatch) -> Callable[[Responder], Etcd]:
    """A function that builds an Etcd whose etcdctl calls go to a callback."""

    def make(answer: Responder, but: str = "") -> Etcd:
        def ask(_p: object, _t: object, node: Node, jobs: dict[str, Any]) -> dict[str, Result]:
            return {"ctl": answer(node.name, jobs["ctl"]["argv"][1:])}

        monkeypatch.setattr(etcd_members, "run_probe_jobs", ask)
        monkeypatch.setattr(etcd_members, "_POLL_SECONDS", 0.01)
        monkeypatch.setattr(etcd_members, "SETTLE_SECONDS", 0.1)
        monkeypatch.setattr(etcd_members, "ELECTION_SECONDS", 0.1)
        return Etcd(NO_PROVIDER, three_masters, but)

    return make


def test_etcd_member_list_parses_hex_ids_and_unstarted_learners(
    etcd: Callable[[Responder], Etcd],
) -> None:
    members = etcd(lambda *_: ok(json.dumps({"members": ROWS}))).members()
    assert members == [
        Member("abcdef0123456789", "m1", ("https://m1:2380",), ("https://m1:2379",), learner=False),
        Member("2", "", ("https://m4:2380",), (), learner=True),
    ]
    assert members[1].description == "learner (not started) at https://m4:2380"


def test_etcd_member_query_skips_stopped_and_excluded_nodes(
    etcd: Callable[[Responder], Etcd],
) -> None:
    queried = []

    def answer(name: str, argv: list[str]) -> Result:
        del argv
        queried.append(name)
        if name == "m1":
            raise ProviderError("it is off")
        return ok(json.dumps({"members": ROWS}))

    cluster = cast("Any", etcd)(answer, but="m2")
    assert len(cluster.members()) == 2
    assert queried == ["m1", "m3"]


def test_lost_etcd_quorum_error_reports_the_required_member_count(
    etcd: Callable[[Responder], Etcd],
) -> None:
    with pytest.raises(LabtoolError, match="2 of 3 members must respond") as error:
        etcd(lambda *_: failure("context deadline exceeded")).members()
    assert "deadline exceeded" in error.value.cause


def script_health(monkeypatch: pytest.MonkeyPatch, *rounds: dict[str, int]) -> list[str]:
    """Script one round of health statuses, by URL, per poll. Return the nodes queried."""
    queried, remaining = [], [*rounds]

    def ask(_p: object, _t: object, node: Node, jobs: dict[str, Any]) -> dict[str, Result]:
        queried.append(node.name)
        if node.name == "m1":
            raise ProviderError("it is off")
        statuses = remaining.pop(0) if len(remaining) > 1 else remaining[0]
        assert all(job["url"] == f"{url}{ETCD_READY}" for url, job in jobs.items())
        return {
            url: {"status": statuses[url]} if url in statuses else {"error": "late"} for url in jobs
        }

    monkeypatch.setattr(etcd_members, "run_probe_jobs", ask)
    monkeypatch.setattr(etcd_members, "_POLL_SECONDS", 0.01)
    monkeypatch.setattr(etcd_members, "ELECTION_SECONDS", 0.1)
    return queried


LISTED = [Member("1", n, (), (f"https://{n}:2379",), learner=False) for n in ("m1", "m2", "m3")]
NEVER_STARTED = Member("4", "", ("https://m4:2380",), (), learner=True)


def test_live_etcd_members_are_queried_via_the_first_running_node(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    queried = script_health(monkeypatch, {"https://m1:2379": 503, "https://m2:2379": 200,
                                    "https://m3:2379": 200})  # fmt: skip
    assert Etcd(NO_PROVIDER, three_masters).alive([*LISTED, NEVER_STARTED]) == ["m2", "m3"]
    assert queried == ["m1", "m2"]


def test_live_etcd_member_list_is_empty_if_no_member_or_node_responds(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    script_health(monkeypatch, {})
    assert Etcd(NO_PROVIDER, three_masters).alive(LISTED) == []
    off = replace(three_masters, nodes=(three_masters.node("m1"),))
    assert Etcd(NO_PROVIDER, off).alive(LISTED) == []


def test_live_etcd_member_query_retries_during_a_leader_election(
    three_masters: Topology, monkeypatch: pytest.MonkeyPatch
) -> None:
    script_health(monkeypatch, {}, {"https://m2:2379": 200, "https://m3:2379": 200})
    assert Etcd(NO_PROVIDER, three_masters).alive(LISTED) == ["m2", "m3"]


def test_etcd_add_learner_retries_only_transient_errors(
    etcd: Callable[[Responder], Etcd], three_masters: Topology
) -> None:
    """etcd reports an unhealthy cluster until all members have been connected for 5 s."""
    answers = [
        failure("etcdserver: unhealthy cluster"),
        failure("etcdserver: unhealthy cluster"),
        ok(),
    ]
    etcd(lambda *_: answers.pop(0)).add_learner(three_masters.node("m3"))
    assert answers == []
    with pytest.raises(LabtoolError, match="etcd rejected the request: member add") as error:
        etcd(lambda *_: failure("etcdserver: too many learners")).add_learner(
            three_masters.node("m3")
        )
    assert "too many" in error.value.cause
    with pytest.raises(LabtoolError, match="etcd rejected"):
        etcd(
            lambda *_: answers[0] if answers else failure("etcdserver: unhealthy cluster")
        ).add_learner(three_masters.node("m3"))


def test_removing_an_already_removed_etcd_member_succeeds(
    etcd: Callable[[Responder], Etcd],
) -> None:
    gone = Member("1", "m1", (), (), learner=False)
    etcd(lambda *_: failure("etcdserver: member not found")).remove(gone)


TIMEOUT = "context deadline exceeded"


def test_etcd_add_learner_succeeds_if_a_timed_out_request_took_effect(
    etcd: Callable[[Responder], Etcd], three_masters: Topology
) -> None:
    answers = [failure(TIMEOUT)] * 4 + [failure("etcdserver: Peer URLs already exists")]
    etcd(lambda *_: answers.pop(0)).add_learner(three_masters.node("m3"))
    assert answers == []


def lagging_learner(node: Node, errors: list[Result]) -> Responder:
    """Script a learner that lags until the list of promotion errors is used up."""
    row = {"ID": 7, "name": node.name, "peerURLs": [f"https://{node.address}:2380"]}

    def answer(name: str, argv: list[str]) -> Result:
        if argv[:2] == ["member", "list"]:
            return ok(json.dumps({"members": [{**row, "isLearner": True}]}))
        if argv[:2] == ["endpoint", "status"]:
            index = 2000 if name != node.name else 500
            return ok(json.dumps([{"Status": {"raftIndex": index}}]))
        assert argv == ["member", "promote", "7"]
        return errors.pop(0) if errors else ok()

    return answer


@pytest.mark.parametrize(
    ("startup", "reported"), [(0, "m3 has 500 of 2000 entries, 1500 behind (25 %)"), (600, "")]
)
def test_etcd_promote_reports_the_lag_once_the_learner_has_had_time_to_start(
    etcd, three_masters, monkeypatch, startup, reported
):
    monkeypatch.setattr(etcd_members, "_STARTUP_SECONDS", startup)
    node, progress = three_masters.node("m3"), []
    cluster = cast("Any", etcd)(lagging_learner(node, [failure(BEHIND), failure(BEHIND)]), but="m3")
    cluster.promote(node, 60, progress.append)
    assert progress == [reported] * 2


def test_etcd_promote_times_out_with_the_lag_and_fails_fast_on_other_errors(
    etcd: Callable[[Responder], Etcd], three_masters: Topology
) -> None:
    node = three_masters.node("m3")
    cluster = cast("Any", etcd)(lagging_learner(node, [failure(BEHIND)] * 10_000), but="m3")
    with pytest.raises(WaitTimeoutError, match="1500 behind") as error:
        cluster.promote(node, 0.05, lambda _: None)
    assert "in sync with leader" in error.value.cause
    cluster = cast("Any", etcd)(
        lagging_learner(node, [failure("etcdserver: member not found")]), but="m3"
    )
    with pytest.raises(LabtoolError, match="failed to promote"):
        cluster.promote(node, 60, lambda _: None)


def test_promoting_a_voting_etcd_member_succeeds(
    etcd: Callable[[Responder], Etcd], three_masters: Topology
) -> None:
    node = three_masters.node("m3")
    error = failure("etcdserver: can only promote a learner member")
    cast("Any", etcd)(lagging_learner(node, [error]), but="m3").promote(node, 60, lambda _: None)


def test_etcd_promote_succeeds_if_a_timed_out_request_took_effect(
    etcd: Callable[[Responder], Etcd], three_masters: Topology
) -> None:
    node = three_masters.node("m3")
    errors = [failure(TIMEOUT)] * 2 + [failure("etcdserver: can only promote a learner member")]
    cast("Any", etcd)(lagging_learner(node, errors), but="m3").promote(node, 60, lambda _: None)
    assert errors == []


def test_etcd_promote_fails_for_an_unlisted_member(
    etcd: Callable[[Responder], Etcd], three_masters: Topology
) -> None:
    with pytest.raises(LabtoolError, match="m3 is not in the etcd member list"):
        etcd(lambda *_: ok(json.dumps({"members": []}))).promote(
            three_masters.node("m3"), 1, lambda _: None
        )
