"""Tests that the support matrix reflects the record of live tests."""

from __future__ import annotations

import re

import pytest
import results
import support
from results import Result
from support import Row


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
    record = {f"mine[{n}]": [Result("", outcome)] for n, outcome in enumerate(outcomes)}
    record["other"] = [Result("", "failed")]
    assert Row("", "", ("mine",), substitute=substitute).status(record) == status


@pytest.mark.parametrize(
    ("outcome", "status"), [("passed", "Real"), ("failed", "Failing (1 of 1)")]
)
def test_skip_does_not_change_a_status(outcome, status):
    record = {"mine": [Result("", outcome), Result("", "skipped")]}
    assert Row("", "", ("mine",)).status(record) == status


def test_matrix_shows_each_rows_flaky_tests_and_oldest_result(monkeypatch, tmp_path):
    monkeypatch.setattr(results, "FILE", tmp_path / "results.tsv")
    monkeypatch.setattr(support, "rows", lambda: [Row("CNI", name, (name,)) for name in "abc"])
    stored = [
        ("a1", "failed", 1, "same"),
        ("a1", "passed", 4, "same"),
        ("a2", "passed", 3, "same"),
        ("b1", "failed", 1, "broken"),
        ("b1", "passed", 2, "fixed"),
    ]
    with results.editing(results.FILE) as rows:
        rows += [Result(t, o, "", f"2026-01-0{day}T00:00Z", "1", i) for t, o, day, i in stored]
        rows.append(Result("c1"))
    assert [line.split(" | ")[2:4] for line in support.table().splitlines()[2:]] == [
        ["Real, 1 flaky", "2026-01-03"],
        ["Real", "2026-01-02"],
        ["Untested", ""],
    ]


@pytest.mark.parametrize("outcome", ["passed", "failed", "not run"])
def test_summary_answers_yes_only_after_a_pass_with_the_actual_software(outcome, monkeypatch):
    record = {test: [Result(test, outcome)] for test in ("TestArm64", "test_real_macos")}
    monkeypatch.setattr(results, "read", lambda _file: record)
    working = re.findall(r"(?m)^\| (.+) \| Yes \|", support.summary())
    assert working == (["Debian on arm64"] if outcome == "passed" else [])


def test_every_row_names_existing_tests_and_every_live_test_has_a_row(live_tests):
    tests, rows = [item.nodeid for item in live_tests], support.rows()
    patterns = [pattern for row in rows for pattern in row.tests]
    assert [p for p in patterns if not any(re.search(p, test) for test in tests)] == []
    assert [row.unit for row in rows if not (support.FILE.parent / row.unit).exists()] == []
    assert [test for test in tests if not any(row.selects(test) for row in rows)] == []
