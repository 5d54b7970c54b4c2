"""Tests that the harness records the checks of `verify` that pass only on retry."""

from __future__ import annotations

import harness
import pytest

OUTPUT = """echo '{"passed_on_retry": {"V-A": "timed out"}}'; echo '   passed on retry: V-A' >&2"""


@pytest.mark.parametrize(
    ("args", "code", "recorded"),
    [
        (("verify",), 0, ["V-A"]),
        (("verify", "--json"), 0, ["V-A: timed out"]),
        (("verify", "--json"), None, []),  # the lab may be recovering from a fault
        (("status", "--json"), 0, []),
    ],
)
def test_retries_are_recorded_if_verify_is_expected_to_pass(monkeypatch, args, code, recorded):
    monkeypatch.setattr(harness, "RETRIED_CHECKS", retried := [])
    harness.execute("sh", "-c", OUTPUT, *args, code=code)
    assert retried == recorded
