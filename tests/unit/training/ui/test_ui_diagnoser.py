"""When the web UI diagnoses the lab."""

from __future__ import annotations

import threading
import time
from contextlib import closing
from dataclasses import replace
from unittest.mock import Mock

import pytest

from labtool.diagnosis.diagram.snapshot import Connection, Instance, LinkState, NodeState, Snapshot
from labtool.errors import ProviderError
from labtool.training.ui import cluster
from labtool.training.ui.diagnoser import Diagnoser
from labtool.training.ui.session import Parameters, UiSession
from labtool.wait import poll
from tests.helpers.plans import plan


def snapshot(state="running"):
    return Snapshot("lab", (), (Instance("kube-scheduler", "m1", state),), (), {}, {})


class Page:
    """Polls a diagnoser with a simulated clock, and records when each diagnosis starts."""

    def __init__(self, duration=0, error=None):
        self.now, self.starts = 0, []
        self._duration, self._error = duration, error
        self.diagnoser = Diagnoser(self._run, lambda: self.now)

    def _run(self):
        self.starts.append(self.now)
        self.now += self._duration
        if self._error:
            raise self._error
        return {"causes": []}

    def poll(self, current, *, force=False):
        result = self.diagnoser.poll(current, force=force)
        while result["running"]:
            time.sleep(0.001)
            result = self.diagnoser.poll(None)
        return result

    def watch(self, until, snapshot_at):
        while self.now < until:
            self.poll(snapshot_at(self.now))
            self.now += 1


def test_web_ui_diagnoses_a_lab_less_and_less_often_while_only_idle_connections_change():
    def snapshot_at(now):
        state = (LinkState.IDLE, LinkState.ESTABLISHED)[now // 10 % 2]
        return replace(snapshot(), connections=(Connection("a", "m1", "b", "m1", "", "", state),))

    page = Page()
    page.watch(600, snapshot_at)
    assert page.starts == [0, 15, 45, 105, 225, 405, 585]


def test_web_ui_diagnoses_a_change_after_it_settles_and_marks_the_old_result_as_outdated():
    page = Page()
    page.watch(50, lambda _: snapshot())
    assert not page.poll(snapshot())["outdated"]
    assert page.poll(snapshot("frozen"))["outdated"]
    page.watch(80, lambda now: snapshot("frozen" if now < 52 else "not running"))
    assert page.starts == [0, 15, 45, 55, 70]
    assert not page.poll(snapshot("not running"))["outdated"]


def test_web_ui_diagnoses_a_lab_that_never_settles():
    page = Page()
    page.watch(50, lambda now: snapshot(str(now)))
    assert page.starts == [0, 21, 42]


@pytest.mark.parametrize(("duration", "starts"), [(5, [0, 15, 30]), (46, [0, 61, 122])])
def test_web_ui_rests_for_twice_as_long_as_a_diagnosis_took_up_to_a_limit(duration, starts):
    page = Page(duration=duration)
    page.watch(starts[-1] + 1, lambda _: snapshot(str(len(page.starts))))
    assert page.starts == starts


def with_node(state):
    return replace(snapshot(), nodes=(NodeState("m1", "master", "192.0.2.1", state),))


def test_web_ui_abandons_a_diagnosis_that_waits_for_a_node_that_was_paused():
    now, started, release = [0], threading.Event(), threading.Event()

    def run():
        if started.is_set():
            return {"causes": ["m1 is paused"]}
        started.set()
        release.wait(60)
        return {"notes": ["the probes did not finish"]}

    diagnoser = Diagnoser(run, lambda: now[0])
    diagnoser.poll(with_node("running"))
    assert started.wait(60)
    assert not diagnoser.poll(with_node("paused"))["running"]
    now[0] = 3
    assert any("causes" in diagnoser.poll(with_node("paused")) for _ in poll(20, every=0.01))
    release.set()
    time.sleep(0.1)
    result = diagnoser.poll(with_node("paused"))
    assert (result["causes"], result["outdated"]) == (["m1 is paused"], False)
    assert "notes" not in result


@pytest.mark.parametrize(("state", "second_start"), [("paused", 49), ("unreachable", 61)])
def test_web_ui_diagnoses_a_paused_node_without_a_rest(state, second_start):
    page = Page(duration=46)
    page.poll(with_node("running"))
    assert ("causes" in page.poll(with_node(state))) is (state != "paused")
    page.watch(62, lambda _: with_node(state))
    assert page.starts == [0, second_start]


def test_web_ui_runs_one_diagnosis_for_all_pages_without_blocking_them():
    release, runs = threading.Event(), threading.Semaphore(0)

    def run():
        runs.release()
        release.wait(60)
        return {}

    diagnoser = Diagnoser(run)
    assert all(diagnoser.poll(snapshot(), force=True)["running"] for _ in range(5))
    assert runs.acquire(timeout=60)
    assert not runs.acquire(timeout=0.1)
    release.set()


def test_web_ui_diagnoses_on_request_and_discards_the_result_after_a_long_absence():
    page = Page()
    page.poll(snapshot())
    assert "causes" in page.poll(snapshot(), force=True)
    assert page.starts == [0, 0]
    page.now = 1000
    assert "causes" not in page.poll(None)


def test_web_ui_shows_why_a_diagnosis_failed_and_does_not_repeat_it_at_once():
    page = Page(error=ProviderError("Docker does not respond"))
    page.watch(10, lambda _: snapshot())
    result = page.poll(snapshot())
    assert result["health"] == "not observed"
    assert "Docker does not respond" in result["error"]
    assert page.starts == [0]


def test_web_ui_raises_an_unexpected_error_of_a_diagnosis_only_once():
    page = Page(error=KeyError("bug"))
    with pytest.raises(KeyError):
        page.poll(snapshot())
    page.watch(20, lambda now: None if now > 10 else snapshot())
    assert page.starts == [0]


def test_web_ui_does_not_repeat_a_healthy_verdict_while_the_nodes_cannot_be_listed():
    provider = Mock(**{"states.side_effect": OSError("the daemon has stopped")})
    session, page = UiSession(plan(), provider, "en", None), Page()
    page.poll(snapshot())
    session.diagnoser = page.diagnoser
    results = (cluster.diagnosis(session, Parameters()) for _ in poll(60, every=0.01))
    with closing(session), pytest.raises(ProviderError, match="the daemon has stopped"):
        next(result for result in results if not result["outdated"])
