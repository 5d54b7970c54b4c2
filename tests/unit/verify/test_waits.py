"""Tests the deadlines of waits and their shared time budget."""

from __future__ import annotations

import time

import pytest

from labtool.verify.model import CheckFailed
from labtool.verify.waits import RETRY_SECONDS, Budget, wait


def test_verify_wait_returns_first_true_value() -> None:
    values = iter(["", "", "here"])
    assert wait("a value arrives", lambda: next(values), seconds=5) == "here"


def test_verify_wait_timeout_reports_condition_and_last_state() -> None:
    with pytest.raises(CheckFailed, match="waiting until a pod is ready") as error:
        Budget(9).wait("a pod is ready", lambda: None, seconds=0.1, last=lambda: "Pending")
    assert error.value.got == "Pending"


def test_verify_poll_returns_the_accepted_value_or_else_the_last_one() -> None:
    assert Budget(9).poll(iter([1, 0]).__next__, lambda n: n == 0, seconds=5) == 0
    assert Budget(9).poll(lambda: 7, lambda n: n == 0, seconds=0) == 7


def test_verify_wait_for_timeout_reports_the_last_value() -> None:
    assert Budget(9).wait_for("it is empty", list, lambda items: not items, seconds=0) == []
    with pytest.raises(CheckFailed, match="waiting until it is empty") as error:
        Budget(9).wait_for("it is empty", lambda: ["a"], lambda items: not items, seconds=0)
    assert error.value.got == "['a']"


def test_verify_waits_are_shortened_once_the_wait_budget_is_spent() -> None:
    """Only waits that time out use the budget."""
    budget = Budget(0.2)
    budget.wait("a value arrives", lambda: "here", seconds=5)
    with pytest.raises(CheckFailed):
        budget.wait("a value arrives", lambda: None, seconds=0.4)
    started_at = time.monotonic()
    with pytest.raises(CheckFailed):
        budget.wait("a value arrives", lambda: None, seconds=60)
    assert time.monotonic() - started_at < 10


def test_verify_wait_deadline_is_extended_while_cluster_is_busy() -> None:
    """A pod may still become ready while other pods are starting."""
    budget, end = Budget(9), time.monotonic() + 0.5
    budget.is_busy = lambda: time.monotonic() <= end
    with pytest.raises(CheckFailed):
        budget.wait("a pod is ready", lambda: None, seconds=0.1)
    assert time.monotonic() > end


def test_verify_poll_stops_early_if_told_to_give_up() -> None:
    started_at = time.monotonic()
    assert Budget(9).poll(lambda: None, bool, seconds=60, give_up=lambda: True) is None
    assert time.monotonic() - started_at < 10


def test_timeout_multiplier_scales_verify_timeouts_and_wait_budget() -> None:
    """Emulated nodes are slow."""
    budget = Budget(1.0)
    budget.scale(10)
    assert budget.timeout_for(5) == 50
    budget.spend(9)
    assert budget.timeout_for(5) == 50
    budget.spend(2)
    assert budget.timeout_for(5) == 10


def test_verify_retry_waits_are_capped() -> None:
    """Retrying all failed checks of a broken lab must take only seconds."""
    budget = Budget(90.0)
    budget.start_retries()
    assert budget.timeout_for(25) == RETRY_SECONDS
    assert budget.timeout_for(2) == 2


def test_verify_retry_gets_time_even_if_wait_budget_is_spent():
    budget = Budget(90.0)
    budget.spend(500)
    budget.start_retries()
    assert budget.timeout_for(10) == RETRY_SECONDS
    budget.spend(RETRY_SECONDS)
    assert budget.timeout_for(10) < RETRY_SECONDS
