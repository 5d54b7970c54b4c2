"""Tests for the polling and retry helpers."""

from __future__ import annotations

from unittest import mock

import pytest

from labtool import wait
from labtool.errors import LabtoolError


def test_poll_yields_at_least_once_and_sleeps_only_between_attempts(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    now, pauses = [0.0], []

    def sleep(seconds: float) -> None:
        pauses.append(seconds)
        now[0] += seconds

    monkeypatch.setattr(wait.time, "monotonic", lambda: now[0])
    monkeypatch.setattr(wait.time, "sleep", sleep)
    for _ in wait.poll(60, every=1):
        break
    assert pauses == []
    assert len(list(wait.poll(1, every=0.4))) == 4
    assert pauses == [0.4] * 3
    now[0], pauses[:] = 0.0, []
    for _ in wait.poll(0, every=1):
        now[0] += 0.1  # each attempt takes time
    assert pauses == []


def test_retry_returns_the_first_result():
    action = mock.Mock(side_effect=[LabtoolError("no leader"), "value", "unused"])
    assert wait.retry(action, 60, every=0) == "value"


def test_retry_raises_the_last_error_after_the_deadline():
    with pytest.raises(LabtoolError, match="no leader"):
        wait.retry(mock.Mock(side_effect=LabtoolError("no leader")), 0, every=0)


def test_retry_does_not_repeat_a_bug():
    with pytest.raises(KeyError):
        wait.retry(mock.Mock(side_effect=[KeyError(), "value"]), 60, every=0)
