"""Tests that the support matrix reflects the results of live tests."""

from __future__ import annotations

import re

import pytest

from tests.helpers import matrix, support
from tests.helpers.support import Row
from tests.plugins import groups
from tests.plugins.junit_files import Result

STACK = "Python 3.15.1, OpenSSL 3.6.5, Docker 28.5.2 (overlayfs), cgroup v1"


@pytest.fixture(autouse=True)
def _empty_matrix(monkeypatch, tmp_path):
    monkeypatch.setattr(matrix, "FILE", tmp_path / "matrix.tsv")
    matrix.write({})


def result(test, outcome, day=1, commit="abc"):
    return Result(test, STACK, commit, f"2026-01-0{day}T00:00Z", outcome)


@pytest.mark.parametrize(
    ("outcomes", "substitute", "status"),
    [
        (["passed", "passed"], "", "Real"),
        (["passed"], "a local mirror", "Simulated"),
        (["passed", "skipped", "not run"], "", "Partial (1 of 3)"),
        (["passed", "failed", "not run"], "", "Failing (1 of 3)"),
        (["skipped", "not run"], "a local mirror", "Untested"),
        ([], "", "Untested"),
    ],
)
def test_status_follows_the_outcomes_of_the_rows_own_tests(outcomes, substitute, status):
    tests = {f"mine[{n}]": outcome for n, outcome in enumerate(outcomes)}
    results = [result(test, outcome) for test, outcome in tests.items() if outcome != "not run"]
    matrix.update({"mine": set(tests)}, [*results, result("other", "failed")])
    assert Row("", "", "mine", substitute=substitute).status(matrix.read()) == status


@pytest.mark.parametrize(
    ("outcome", "status"), [("passed", "Real"), ("failed", "Failing (1 of 1)")]
)
def test_skip_does_not_change_a_status(outcome, status):
    matrix.update({"mine": {"a"}}, [result("a", outcome), result("a", "skipped", day=2)])
    assert Row("", "", "mine").status(matrix.read()) == status


@pytest.mark.parametrize(
    ("before", "after", "commit", "expected"),
    [
        ("passed passed", "", "old", "passed"),
        ("passed passed", "passed", "old", "passed"),
        ("passed passed", "failed", "new", "failing (1 of 2)"),
        ("passed failed", "passed", "old", "failing (1 of 2)"),
        ("passed failed", "passed passed", "new", "passed"),
        ("passed", "passed", "new", "partial (1 of 2)"),
    ],
)
def test_only_a_failure_or_a_complete_run_replaces_a_result(before, after, commit, expected):
    for name, outcomes in (("old", before), ("new", after)):
        results = [
            result(str(n), outcome, commit=name) for n, outcome in enumerate(outcomes.split())
        ]
        matrix.update({"mine": {"0", "1"}}, results)
    entry = matrix.Entry("mine", "Python 3.15, Docker 28.5", commit, expected)
    assert matrix.read() == {"mine": entry}


@pytest.mark.parametrize(
    ("outcomes", "commit", "routine_commit"),
    [
        ({"a": "passed", "b": "passed"}, "old", "new"),
        ({"a": "passed"}, "old", "old"),
        ({"a": "passed", "b": "skipped"}, "old", "old"),
        ({"variant": "passed"}, "old", "old"),
        ({"a": "passed", "b": "failed"}, "new", ""),
        ({"a": "passed", "b": "passed", "variant": "failed"}, "new", "new"),
    ],
)
def test_matrix_shows_where_the_routine_tests_last_passed(outcomes, commit, routine_commit):
    features, routine = {"mine": {"a", "b", "variant"}}, {"a", "b"}
    matrix.update(features, [result(t, "passed", commit="old") for t in features["mine"]], routine)
    matrix.update(features, [result(*run, commit="new") for run in outcomes.items()], routine)
    assert Row("", "", "mine").cells(matrix.read())[2:4] == (commit, routine_commit)


@pytest.mark.parametrize(
    ("routine_outcome", "variants", "commit", "expected"),
    [
        ("passed", "xy", "routine", "passed"),
        ("passed", "x", "old", "failing (1 of 3)"),
        ("failed", "xy", "routine", "failing (1 of 3)"),
    ],
)
def test_tiers_that_ran_apart_add_up_to_a_pass(routine_outcome, variants, commit, expected):
    features, routine = {"mine": {"a", "x", "y"}}, {"a"}
    matrix.update(features, [result("y", "failed", commit="old")], routine)
    matrix.update(features, [result("a", routine_outcome, commit="routine")], routine)
    matrix.update(features, [result(test, "passed", commit="new") for test in variants], routine)
    entry = matrix.read()["mine"]
    assert (entry.commit, entry.result) == (commit, expected)


def test_matrix_shows_each_rows_flaky_tests_and_oldest_result(monkeypatch):
    monkeypatch.setattr(support, "rows", lambda: [Row("CNI", name, name) for name in "abc"])
    results = [
        result("a1", "passed", 4, "same"),
        result("a1", "failed", 1, "same"),
        result("a2", "passed", 3, "oldest"),
        result("b1", "failed", 1, "broken"),
        result("b1", "passed", 2, "fixed"),
    ]
    matrix.update({"a": {"a1", "a2"}, "b": {"b1"}, "c": {"c1"}}, results)
    assert [line.split(" | ")[2:4] for line in support.table().splitlines()[2:]] == [
        ["Real, 1 flaky", "oldest"],
        ["Real", "fixed"],
        ["Untested", ""],
    ]


@pytest.mark.parametrize("outcome", ["passed", "failed", "not run"])
def test_summary_answers_yes_only_after_a_pass_with_the_actual_software(outcome):
    results = [] if outcome == "not run" else [result("a", outcome)]
    matrix.update({"arm64": {"a"}, "macos": {"a"}}, results)
    working = re.findall(r"(?m)^\| (.+) \| Yes \|", support.summary())
    assert working == (["Debian on arm64"] if outcome == "passed" else [])


def test_every_row_names_existing_tests_and_every_live_test_has_a_row(live_tests):
    rows = support.rows()
    marked = {feature for item in live_tests for feature in groups.features_of(item)}
    assert sorted(marked) == sorted(row.feature for row in rows if row.feature)
    assert [row.unit for row in rows if not (support.FILE.parent / row.unit).exists()] == []
    unmarked = [item.nodeid for item in live_tests if not groups.features_of(item)]
    assert unmarked == [], "add the `feature` marker of a row in tests/support.yaml"
