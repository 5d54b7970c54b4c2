"""The commands that the web UI runs in the background, as real child processes."""

from __future__ import annotations

import os
from contextlib import closing

import pytest

from labtool.errors import LabBusyError
from labtool.training.ui.jobs import Jobs
from labtool.wait import poll


@pytest.fixture
def jobs():
    with closing(Jobs()) as created:
        yield created


@pytest.fixture
def endless(tmp_path):
    """The arguments of a command that waits for a writer to a FIFO."""
    os.mkfifo(tmp_path / "fifo")
    return ["status", "--from", str(tmp_path / "fifo")]


def ended(job):
    assert any(not job.running for _ in poll(120, every=0.05))
    return job.as_dict()


def test_repeated_request_returns_the_running_job(jobs, endless):
    first = jobs.start("trace", "pod", endless)
    assert jobs.start("trace", "pod", endless) is first
    with pytest.raises(LabBusyError):
        jobs.start("trace", "pod", endless, "another manifest")
    assert jobs.latest["trace"] is first


def test_result_stays_until_the_same_action_runs_again(jobs):
    first = ended(jobs.start("reports", "verify", ["--version"]))
    ended(jobs.start("reports", "drill", ["--no-such-option"]))
    kept = jobs.by_action["reports", "verify"].as_dict()
    assert (kept["id"], kept["output"]) == (first["id"], first["output"])
    assert "labtool" in kept["output"]
    again = jobs.start("reports", "verify", ["--version"])
    assert jobs.by_action["reports", "verify"] is again
    assert again.as_dict()["id"] != first["id"]
