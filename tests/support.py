"""Computes the support matrix from the rows in support.yaml and the record of live tests."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import results
import yaml
from results import Result

FILE = Path(__file__).with_name("support.yaml")


@dataclass(frozen=True, slots=True)
class Row:
    """A configuration and its evidence. support.yaml describes the fields."""

    area: str
    configuration: str
    tests: tuple[str, ...] = ()
    unit: str = ""
    substitute: str = ""
    limits: str = ""

    def selects(self, test: str) -> bool:
        return any(re.search(pattern, test) for pattern in self.tests)

    def status(self, record: Mapping[str, Result]) -> str:
        outcomes = [result.outcome for test, result in record.items() if self.selects(test)]
        passed, failed = outcomes.count(results.PASSED), outcomes.count(results.FAILED)
        if failed:
            return f"Failing ({failed} of {len(outcomes)})"
        if not passed and not self.unit:
            return "Untested"
        if passed < len(outcomes):
            return f"Partial ({passed} of {len(outcomes)})"
        return "Simulated" if self.substitute else "Real"

    def status_with_staleness(self, record: Mapping[str, Result]) -> str:
        stale = sum(result.stale for test, result in record.items() if self.selects(test))
        return self.status(record) + (f", {stale} stale" if stale else "")


def rows() -> list[Row]:
    areas = yaml.safe_load(FILE.read_text(encoding="utf-8"))
    return [Row(area, name, **row) for area, named in areas.items() for name, row in named.items()]


def table() -> str:
    """Return the matrix in Markdown."""
    record, previous = results.read(results.FILE), ""
    lines = ["| Area | Configuration | Status | Substitute | Limits |", "|--|--|--|--|--|"]
    for row in rows():
        area, previous = row.area if row.area != previous else "", row.area
        cells = (
            area,
            row.configuration,
            row.status_with_staleness(record),
            row.substitute,
            row.limits,
        )
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"
