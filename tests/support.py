"""Computes the support matrix from the rows in support.yaml and the record of live tests."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import results
import yaml
from results import Record, Result

FILE = Path(__file__).with_name("support.yaml")
_UNTESTED_HOSTS = "Ubuntu, Fedora, RHEL, ZFS; Windows (WSL 2)"
# The lines of docs/support.md: a computer, the row that has its evidence, and a note.
COMPUTERS = (
    ("Debian 12 with Docker", "Debian 12", "Most tests run here, on amd64 with cgroup v1"),
    (
        "Debian 13 with Docker",
        "Debian 13, cgroup v2, AppArmor, Docker 26",
        "Tested in an emulated VM, with cgroup v2",
    ),
    ("Debian on arm64", "arm64", "Tested in an emulated VM, with a `1-node` lab"),
    ("Debian with Podman", "Rootful Podman", "Requires [rootful Podman](engines.md#podman)"),
    ("Ubuntu, Fedora or RHEL", _UNTESTED_HOSTS, "See [host setup](hosts.md#host-setup)"),
    (
        "A Mac with Apple silicon or Intel",
        "macOS, also on Intel",
        "Requires [Docker Desktop or Colima](engines.md#macos)",
    ),
    ("Windows", _UNTESTED_HOSTS, "Requires [WSL 2](engines.md#windows)"),
)
_ANSWERS = {
    "Real": "Yes",
    "Simulated": "It should, but was only simulated on Linux",
    "Partial": "It should, but some tests have not run",
    "Failing": "Some tests fail",
    "Untested": "It should, but is untested",
}


@dataclass(frozen=True, slots=True)
class Row:
    """A configuration and its evidence. support.yaml describes the fields."""

    area: str
    configuration: str
    tests: tuple[str, ...] = ()
    unit: str = ""
    substitute: str = ""
    limits: str = ""
    variant: bool = False

    def selects(self, test: str) -> bool:
        return any(re.search(pattern, test) for pattern in self.tests)

    def histories(self, record: Record) -> list[Sequence[Result]]:
        return [history for test, history in record.items() if self.selects(test)]

    def status(self, record: Record) -> str:
        outcomes = [results.evidence(history).outcome for history in self.histories(record)]
        passed, failed = outcomes.count(results.PASSED), outcomes.count(results.FAILED)
        if failed:
            return f"Failing ({failed} of {len(outcomes)})"
        if not passed and not self.unit:
            return "Untested"
        if passed < len(outcomes):
            return f"Partial ({passed} of {len(outcomes)})"
        return "Simulated" if self.substitute else "Real"

    def cells(self, record: Record) -> tuple[str, ...]:
        """Return the row's cells after its area."""
        histories = self.histories(record)
        flaky = sum(map(results.is_flaky, histories))
        dates = [run.finished[:10] for run in map(results.evidence, histories) if run.finished]
        status = self.status(record) + (f", {flaky} flaky" if flaky else "")
        return self.configuration, status, min(dates, default=""), self.substitute, self.limits


def rows() -> list[Row]:
    areas = yaml.safe_load(FILE.read_text(encoding="utf-8"))
    return [Row(area, name, **row) for area, named in areas.items() for name, row in named.items()]


def summary() -> str:
    """Return a Markdown table that states whether labtool works on each kind of computer."""
    record = results.read(results.FILE)
    by_name = {row.configuration: row for row in rows()}
    lines = ["| Computer | Does it work? | Notes |", "|--|--|--|"]
    for computer, row, note in COMPUTERS:
        status = by_name[row].status(record).split()[0]
        lines.append(f"| {computer} | {_ANSWERS[status]} | {note} |")
    lines.append("| A rootless or remote daemon | No | See [container engines](engines.md) |")
    return "\n".join(lines) + "\n"


def table() -> str:
    """Return the matrix in Markdown."""
    record, previous = results.read(results.FILE), ""
    lines = [
        "| Area | Configuration | Status | Oldest result | Substitute | Limits |",
        "|--|--|--|--|--|--|",
    ]
    for row in rows():
        area, previous = row.area if row.area != previous else "", row.area
        lines.append(f"| {' | '.join((area, *row.cells(record)))} |")
    return "\n".join(lines) + "\n"
