"""Tests that verify keeps waiting for slow test pods, but not for stuck ones."""

import datetime as dt
import time

import httpx2
import pytest

from labtool.verify.cluster import pod_progress
from labtool.verify.cluster.pod_progress import PodProgress

READY = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}


def event(reason, age, uid="first"):
    created = dt.datetime.now(dt.UTC) - dt.timedelta(seconds=age)
    return {
        "metadata": {"creationTimestamp": created.isoformat()},
        "involvedObject": {"uid": uid},
        "reason": reason,
    }


@pytest.fixture(autouse=True)
def _no_rate_limit(monkeypatch):
    monkeypatch.setattr(pod_progress, "SHORT", 0)


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        pytest.param([], False, id="none"),
        pytest.param([("Pulled", 90), ("Created", 1)], True, id="slow"),
        pytest.param([("Pulled", 90), ("Created", 80)], False, id="stuck"),
        pytest.param([("Started", 1), ("Started", 90)], False, id="crash loop"),
        pytest.param([("Started", 90), ("Started", 1, "second")], True, id="replaced pod"),
        pytest.param([("Scheduled", 1), ("FailedCreatePodSandBox", 1)], False, id="no network"),
    ],
)
def test_only_a_recent_new_stage_of_a_pods_startup_is_progress(mock_api, events, expected):
    items = [event(*fields) for fields in events]
    progress = PodProgress(mock_api(lambda _: httpx2.Response(200, json={"items": items})))
    assert progress.within(60) is expected


def test_event_from_a_clock_that_is_ahead_extends_a_wait_only_once(mock_api):
    items = [event("Created", -3600)]
    progress = PodProgress(mock_api(lambda _: httpx2.Response(200, json={"items": items})))
    assert progress.within(60)
    time.sleep(0.02)
    assert not progress.within(0.01)


def test_events_are_not_read_while_pods_become_ready_or_just_after_the_api_failed(mock_api):
    requests = []
    progress = PodProgress(mock_api(lambda r: requests.append(r) or httpx2.Response(403)))
    progress.observe({"probe": READY})
    assert progress.within(60)
    assert not requests
    time.sleep(0.02)
    progress.observe({"probe": READY})
    assert not progress.within(0.01)
    assert not progress.within(0.01)
    assert len(requests) == 1


def test_events_are_read_again_after_the_backoff(mock_api, monkeypatch):
    monkeypatch.setattr(pod_progress, "_BACKOFF_SECONDS", 0)
    responses = [httpx2.Response(403), httpx2.Response(200, json={"items": [event("Created", 1)]})]
    progress = PodProgress(mock_api(lambda _: responses.pop(0)))
    assert not progress.within(60)
    assert progress.within(60)
