"""Tests for running an action concurrently."""

from __future__ import annotations

import signal
import threading

import pytest

from labtool import parallel


def test_each_finishes_all_actions_before_it_raises_the_first_error():
    done = []
    with pytest.raises(ZeroDivisionError):
        parallel.each(lambda number: done.append(number) or 1 / number, range(20))
    assert sorted(done) == [*range(20)]


def test_each_starts_no_queued_action_after_ctrl_c(monkeypatch):
    monkeypatch.setattr(parallel, "WORKERS", 1)
    interrupted, threads = threading.Event(), []

    def action(_item):
        threads.append(threading.current_thread())
        interrupted.wait(60)

    def interrupt(_futures):
        while not threads:
            interrupted.wait(0.01)
        signal.default_int_handler(signal.SIGINT, None)

    monkeypatch.setattr(parallel, "wait", interrupt)
    with pytest.raises(KeyboardInterrupt):
        parallel.each(action, range(5))
    interrupted.set()
    threads[0].join()
    assert len(threads) == 1
