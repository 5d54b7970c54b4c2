"""Tests for the record of live tests and runs that resume. Some run pytest on a sample suite."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from dataclasses import replace

import groups
import pytest
import results
from results import Result

CONFIGURATION = (
    "conftest.py",
    "groups.*",
    "inputs.py",
    "plans.py",
    "results*.py",
    "scheduling.py",
    "stacks.py",
    "tiers.*",
)
SUITE = """
import os, pathlib, time
import pytest

pytestmark = [pytest.mark.e2e, pytest.mark.etcd]

@pytest.fixture(autouse=True)
def log(request):
    with open("order", "a") as file:
        print(request.node.name, file=file)

@pytest.fixture
def leaks():
    yield
    raise RuntimeError

def test_passes(record_property):
    record_property("creating", 0.6)
    record_property("retried", "V-DNS[m1]: timed out")
    if os.environ.get("OVERRUN"):
        monotonic = time.monotonic
        time.monotonic = lambda: monotonic() + 3600

def test_fails():
    if os.environ.get("INTERRUPT"):
        raise KeyboardInterrupt
    assert pathlib.Path("fixed").exists()

def test_skips():
    pytest.skip("no\\tloop device")

def test_leaks(leaks):
    pass
"""


def result(test, outcome, date, inputs="now"):
    return Result(test, outcome, "abc", f"2026-{date}T00:00Z", "8", inputs, stack="ours", setup="2")


class Project:
    """A project with this one's test configuration, and a sample suite."""

    def __init__(self, root):
        self.root = root
        (root / "tests").mkdir()
        for pattern in CONFIGURATION:
            for file in (groups.ROOT / "tests").glob(pattern):
                shutil.copy(file, root / "tests")
        (root / "pytest.ini").write_text(
            "[pytest]\ntestpaths=tests\nmarkers=\n e2e\n long\n covers_only\n"
        )
        (root / "tests/test_sample.py").write_text(SUITE)

    def run(self, *arguments):
        """Run pytest, and return its output and the names of the tests that it started."""
        order = self.root / "order"
        order.write_text("")
        argv = [sys.executable, "-m", "pytest", "-p", "xdist.plugin", *arguments]
        env = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}  # the others only take time
        done = subprocess.run(
            argv, cwd=self.root, env=env, capture_output=True, text=True, check=False
        )
        return f"{done.stdout}{done.stderr}exit {done.returncode}", order.read_text().split()

    @property
    def history(self):
        stored = results.read(self.root / "tests/results.tsv")
        return {test.rpartition("::test_")[2]: rows for test, rows in stored.items()}

    @property
    def record(self):
        return {name: rows[-1] for name, rows in self.history.items()}

    @property
    def outcomes(self):
        return {name: result.outcome for name, result in self.record.items()}


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_stale_records_each_outcome_and_then_runs_only_tests_without_a_current_pass(project):
    output, _ = project.run("stale", "-n1")
    expected = {"passes": "passed", "fails": "failed", "skips": "skipped", "leaks": "failed"}
    assert project.outcomes == expected, output
    assert project.record["skips"].note == "no loop device"
    assert project.record["fails"].note.startswith("call: AssertionError: assert False")
    assert project.record["leaks"].note == "teardown: RuntimeError"
    assert project.record["passes"].stack.startswith(f"Python {sys.version.split()[0]}, ")
    assert project.record["passes"].note == "passed on retry: V-DNS[m1]: timed out"
    assert int(project.record["passes"].setup) >= 1
    assert "test_passes: passed on retry: V-DNS[m1]" in output
    assert "these tests take 0.1 hours" in output
    (project.root / "fixed").touch()
    output, started = project.run("stale")
    assert started == ["test_fails", "test_skips", "test_leaks"]
    assert [result.outcome for result in project.history["fails"]] == ["failed", "passed"]
    assert re.findall("flaky: .*::(.*)", output) == ["test_fails"]
    (project.root / "roles/etcd").mkdir(parents=True)
    (project.root / "roles/etcd/main.yml").touch()
    assert len(project.run("stale")[1]) == 4


def test_routine_resumes_after_an_interruption_and_succeeds_if_nothing_is_left(
    project, monkeypatch
):
    monkeypatch.setenv("INTERRUPT", "1")
    assert project.run("routine")[1] == ["test_passes", "test_fails"]
    assert project.outcomes == {
        "passes": "passed",
        **dict.fromkeys(("fails", "skips", "leaks"), "not run"),
    }
    monkeypatch.delenv("INTERRUPT")
    assert project.run("routine")[1] == ["test_fails", "test_skips", "test_leaks"]
    output, started = project.run("routine", "-n1", "-k", "passes")
    assert (started, output[-6:]) == ([], "exit 0")
    assert "Omitted 1 tests that have a current pass" in output


def test_stale_starts_no_test_after_the_deadline_and_drops_removed_tests(project, monkeypatch):
    with results.editing(project.root / "tests/results.tsv") as rows:
        for name in ("passes", "fails", "removed"):
            rows.append(result(f"tests/test_sample.py::test_{name}", "failed", "01-01"))
    monkeypatch.setenv("OVERRUN", "1")
    output, started = project.run("stale", "--minutes", "30", "-rs")
    assert "out of time" in output
    assert started == ["test_passes"]
    assert project.outcomes["fails"] == "failed"
    assert "removed" not in project.outcomes
    (project.root / "tests/test_sample.py").write_text("import missing")
    project.run("stale")
    assert project.outcomes["fails"] == "failed", "a collection error must not drop results"


def test_host_setup_needs_a_daemon_only_for_tests_outside_the_unit_tier(project, monkeypatch):
    (project.root / "tests/test_unit.py").write_text("def test_unit(): pass")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{project.root}/none.sock")
    assert "1 passed, 4 deselected" in project.run("--host-setup=check", "-k", "unit or etcd")[0]
    assert project.record == {}
    output, started = project.run("--host-setup=check", "-n2", "routine")
    assert "cannot connect to the Docker daemon" in output
    assert started == []


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [
        (None, "failed new older changed skipped"),
        (1, "failed"),
        (75, "failed new older"),
        (3600, "failed new older changed skipped old recent"),
    ],
)
def test_failed_tests_come_first_then_changed_ones_then_the_oldest(seconds, expected):
    rows = [
        result("recent", "passed", "02-01"),
        result("old", "passed", "01-01"),
        result("skipped", "skipped", "01-01"),
        replace(result("changed", "passed", "03-01"), stack="another"),
        result("older", "passed", "02-15", "then"),
        result("failed", "failed", "03-01"),
    ]
    record = {row.test: [row] for row in rows}
    conditions = dict.fromkeys([*record, "new"], ("now", "ours"))
    assert results.stalest(record, conditions, seconds) == expected.split()


@pytest.mark.parametrize(
    ("runs", "kept", "flaky"),
    [
        ("passed:a passed:b", [2], False),
        ("failed:a passed:b passed:c", [1, 3], False),
        ("failed:a passed:a passed:a passed:b", [1, 3, 4], True),
        ("passed:a failed:a", [1, 2], True),
        ("passed:a failed:b", [2], False),
        ("failed:a skipped:a", [1, 2], False),
        ("passed:a skipped:b skipped:c", [1, 3], False),
        ("passed:a skipped:b passed:c", [3], False),
        ("failed:a " * 7, [3, 4, 5, 6, 7], False),
    ],
)
def test_record_keeps_the_latest_result_and_the_evidence_of_failures(tmp_path, runs, kept, flaky):
    for day, (outcome, inputs) in enumerate((run.split(":") for run in runs.split()), start=1):
        with results.editing(tmp_path / "record") as rows:
            rows.append(result("test", outcome, f"01-0{day}", inputs))
    (history,) = results.read(tmp_path / "record").values()
    assert [int(row.finished[8:10]) for row in history] == kept
    assert results.is_flaky(history) == flaky


def test_record_forgets_a_failure_after_90_days(tmp_path):
    with results.editing(tmp_path / "record") as rows:
        rows += [result("test", "failed", "01-01"), passed := result("test", "passed", "04-02")]
    assert results.read(tmp_path / "record") == {"test": [passed]}


ROW = "a\tpassed\tabc\t2026-02-01T00:00Z\t10\tnow+\t\tours"


@pytest.mark.parametrize(
    "text",
    [
        ROW,
        f"{ROW}\n\n{ROW}\n",
        f"\ufefftest\toutcome\tcommit\tfinished\tseconds\tinputs\tnote\tstack\r\n{ROW}\r\n",
        f"{ROW}\na\tpassed\tabc\t2025-12-01T00:00Z\t10\tthen\t\tours\t5\n",
    ],
)
def test_merge_accepts_rows_in_any_order_with_or_without_the_setup_time(tmp_path, text):
    with results.editing(tmp_path / "record") as rows:
        rows.append(failed := result("a", "failed", "01-01"))
    (tmp_path / "rows").write_bytes(text.encode())
    results.merge(tmp_path / "record", [tmp_path / "rows"])
    merged = replace(result("a", "passed", "02-01"), seconds="10", setup="")
    assert results.read(tmp_path / "record") == {"a": [failed, merged]}


@pytest.mark.parametrize(
    ("old", "new"), [("\t", " "), ("passed", "pased"), ("2026-02", "today"), ("10", "ten")]
)
def test_merge_names_an_invalid_row_and_changes_nothing(tmp_path, old, new):
    (tmp_path / "rows").write_text(f"{ROW}\n{ROW.replace(old, new)}\n")
    with pytest.raises(ValueError, match="rows:2: invalid result"):
        results.merge(tmp_path / "record", [tmp_path / "rows"])
    assert not (tmp_path / "record").exists()
