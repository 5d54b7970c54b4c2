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
    record = {f"mine[{n}]": Result("", outcome) for n, outcome in enumerate(outcomes)}
    record["other"] = Result("", "failed")
    assert Row("", "", ("mine",), substitute=substitute).status(record) == status


def test_matrix_counts_the_stale_passes_of_each_row(monkeypatch, tmp_path):
    monkeypatch.setattr(results, "FILE", tmp_path / "results.tsv")
    monkeypatch.setattr(support, "rows", lambda: [Row("CNI", name, (name,)) for name in "abc"])
    stored = {
        "a1": ("passed", "then"),
        "a2": ("passed", "now"),
        "b1": ("passed", "now"),
        "c1": ("passed", "then"),
        "c2": ("failed", "then"),
    }
    with results.editing(results.FILE) as record:
        for test, (outcome, inputs) in stored.items():
            record[test] = Result(test, outcome, inputs=inputs).compared_with("now")
    statuses = [line.split(" | ")[2] for line in support.table().splitlines()[2:]]
    assert statuses == ["Real, 1 stale", "Real", "Failing (1 of 2), 1 stale"]


def test_every_row_names_existing_tests_and_every_live_test_has_a_row():
    tests, rows = results.read(results.FILE), support.rows()
    patterns = [pattern for row in rows for pattern in row.tests]
    assert [p for p in patterns if not any(re.search(p, test) for test in tests)] == []
    assert [row.unit for row in rows if not (support.FILE.parent / row.unit).exists()] == []
    assert [test for test in tests if not any(row.selects(test) for row in rows)] == []
