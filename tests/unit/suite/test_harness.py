"""Tests that the harness records retried checks, and stops the commands of a failed test."""

from __future__ import annotations

import signal

import pytest

from tests.helpers.e2e import harness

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


def test_background_command_of_a_failed_test_is_stopped(tmp_path):
    cli = harness.CommandLine(tmp_path, tmp_path, ("sh", "-c"))
    job = cli.start("echo ready >&2; exec sleep 600", log=tmp_path / "log")
    harness.until((tmp_path / "log").read_text, 30, "the command starts")
    harness.remove_leftovers()
    assert job.returncode == -signal.SIGINT
