"""Tests for running an action concurrently."""

from __future__ import annotations

import signal
import subprocess
import sys
import threading

import pytest

from labtool import parallel


def test_each_finishes_all_actions_before_it_raises_the_first_error():
    done = []
    with pytest.raises(ZeroDivisionError):
        parallel.each(lambda number: done.append(number) or 1 / number, range(20))
    assert sorted(done) == [*range(20)]


def test_each_returns_results_in_the_order_of_the_items(monkeypatch):
    monkeypatch.setattr(parallel, "WORKERS", 2)
    last_started = threading.Event()

    def action(number):
        if number == 3:
            last_started.set()
        assert number or last_started.wait(60)
        return number

    assert parallel.each(action, iter(range(4))) == [0, 1, 2, 3]


def test_each_uses_threads_that_finish_before_the_program_exits():
    assert parallel.each(lambda _: threading.current_thread().daemon, [0]) == [False]


def test_each_starts_no_queued_action_after_ctrl_c(monkeypatch):
    monkeypatch.setattr(parallel, "WORKERS", 1)
    interrupted, threads = threading.Event(), []

    def action(_item):
        threads.append(threading.current_thread())
        interrupted.wait(60)

    def interrupt(_futures, **_options):
        while not threads:
            interrupted.wait(0.01)
        signal.default_int_handler(signal.SIGINT, None)

    monkeypatch.setattr(parallel, "wait", interrupt)
    with pytest.raises(KeyboardInterrupt):
        parallel.each(action, range(5))
    interrupted.set()
    threads[0].join()
    assert len(threads) == 1


def test_completed_yields_every_success_before_it_raises_an_error():
    done = []
    with pytest.raises(ZeroDivisionError):
        done.extend(parallel.completed(lambda number: 1 / number, range(20)))
    assert sorted(done) == [*range(1, 20)]


def test_completed_does_not_delay_the_exit_after_ctrl_c():
    script = """
import time
from labtool import parallel
for _ in parallel.completed(time.sleep, [0, 3600]):
    raise KeyboardInterrupt
"""
    argv = [sys.executable, "-c", script]
    result = subprocess.run(argv, capture_output=True, text=True, timeout=120, check=False)
    assert "KeyboardInterrupt" in result.stderr
