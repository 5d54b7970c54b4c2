"""Tests JUnit files, runs that resume, and shards, by running pytest on a sample suite."""

from __future__ import annotations

import argparse
import random
import re
import sys

import pytest

from tests.helpers.sample_project import Project
from tests.plugins import junit_files
from tests.plugins.junit_files import Result
from tests.plugins.shards import Shard


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_long_run_records_each_outcome_and_then_runs_only_tests_without_a_pass(project):
    output, _ = project.run("stale", "-n1", "--junitxml=pytest.xml")
    expected = {"passes": "passed", "fails": "failed", "skips": "skipped", "leaks": "failed"}
    assert project.outcomes == expected, output
    assert project.record["skips"].message == "no loop device"
    assert project.record["fails"].message.startswith("call: AssertionError: assert False")
    assert project.record["leaks"].message == "teardown: RuntimeError"
    assert project.record["passes"].stack.startswith(f"Python {sys.version.split()[0]}, ")
    assert project.record["passes"].retried == "V-DNS[m1]: timed out"
    assert "test_passes: passed on retry: V-DNS[m1]" in output
    from_pytest = junit_files.read(project.root / "pytest.xml")
    assert [result.outcome for result in from_pytest] == list(expected.values())
    (project.root / "fixed").touch()
    output, started = project.run("stale", "-n1")
    assert started == ["test_fails", "test_skips", "test_leaks"]
    assert re.findall("flaky: .*::(.*)", output) == ["test_fails"]


def test_killed_run_resumes_and_a_finished_run_starts_over(project, monkeypatch):
    monkeypatch.setenv("KILL", "1")
    assert project.run("routine")[1] == ["test_passes", "test_fails"]
    assert project.outcomes == {"passes": "passed"}
    suite = project.root / "tests/test_sample.py"
    suite.write_text(suite.read_text().partition("def test_fails")[0])
    output, started = project.run("routine", "-n1")
    assert (started, output[-6:]) == ([], "exit 0")
    assert "Omitted 1 tests that passed earlier" in output
    assert project.run("routine")[1] == ["test_passes"]
    assert len(project.files) == 2


def test_run_starts_no_test_after_the_deadline_and_stays_unfinished(project, monkeypatch):
    monkeypatch.setenv("OVERRUN", "1")
    output, started = project.run("stale", "--minutes", "30", "-rs")
    assert "out of time" in output
    assert started == ["test_passes"]
    monkeypatch.setenv("INTERRUPT", "1")
    output, started = project.run("stale")
    assert started == ["test_fails"]
    assert "To resume" in output
    assert project.outcomes == {"passes": "passed"}


def test_shards_run_each_test_once_and_resume_separately(project):
    suite = (project.root / "tests/test_sample.py").read_text()
    (project.root / "tests/test_twin.py").write_text(suite.replace("def test_", "def test_twin_"))
    first, second, again = (project.run("routine", f"--shard={n}/2")[1] for n in (1, 2, 1))
    assert first == ["test_passes", "test_fails", "test_skips", "test_leaks"]
    assert second == [name.replace("test_", "test_twin_") for name in first]
    assert again == first[1:]


@pytest.mark.parametrize("count", [1, 2, 4])
def test_shards_divide_the_live_tests_evenly(live_tests, count):
    shards = [Shard(number + 1, count).filter(live_tests) for number in range(count)]
    assert sorted(i.nodeid for shard in shards for i in shard) == sorted(
        i.nodeid for i in live_tests
    )
    assert max(map(len, shards)) < 1.1 * min(map(len, shards))


@pytest.mark.parametrize("text", ["", "1", "0/2", "3/2", "1/0", "-1/2", "a/b", "1/2/3"])
def test_invalid_shard_is_rejected(text):
    with pytest.raises(argparse.ArgumentTypeError, match="such as 1/4"):
        Shard.parse(text)


def test_junit_file_stays_readable_with_any_message(tmp_path):
    generator, file = random.Random(0), tmp_path / "results.xml"  # noqa: S311 - test data
    texts = ["".join(generator.choices("aя<&'\"\n\0\x1b\udc80", k=9)) for _ in range(50)]
    junit_files.write(file, [Result("a::b", "", "", "", "failed", message=text) for text in texts])
    expected = [re.sub("[\0\x1b\udc80]", " ", text) for text in texts]
    assert [result.message for result in junit_files.read(file)] == expected
    file.write_bytes(file.read_bytes()[:-20])
    with pytest.raises(ValueError, match=r"cannot read the results in .*results\.xml"):
        junit_files.read(file)


def test_host_setup_needs_a_daemon_only_for_tests_outside_the_unit_tier(project, monkeypatch):
    (project.root / "tests/test_unit.py").write_text("def test_unit(): pass")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{project.root}/none.sock")
    assert "1 passed, 4 deselected" in project.run("--host-setup=check", "-k", "unit or etcd")[0]
    assert project.record == {}
    output, started = project.run("--host-setup=check", "-n2", "routine")
    assert "cannot connect to the Docker daemon" in output
    assert started == []
