"""Stores the score report of every exam in `exams/<lab>/` of the state directory.

The reports are outside the lab's own directory, so they survive when the lab is deleted or loaded.
"""

from __future__ import annotations

import datetime as dt
from pathlib import Path
from typing import Any

from labtool import paths
from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.provision.providers import Provider
from labtool.training.scenarios import exam as exams
from labtool.training.scenarios import phrases, results, score
from labtool.training.scenarios.exam import Exam, clock

TIME_FORMAT = "%Y%m%dT%H%M%SZ"


def directory(lab: str = "") -> Path:
    """Return the directory of one lab's reports, or the parent of all of them."""
    return paths.state_dir() / "exams" / lab


def files(lab: str = "") -> list[Path]:
    """Return the JSON reports of one lab or of all labs, sorted by lab and then by time."""
    reports = sorted(directory(lab).glob("*_*Z.json" if lab else "*/*_*Z.json"))
    return [file for file in reports if lab in {"", file.parent.name}]


def store(exam: Exam, lab: str, language: str) -> Path:
    """Store a report unless it equals the latest one, and return its HTML file.

    Raises:
        LabtoolError: the report cannot be written.
    """
    data, page = (text.encode() for text in score.documents(exam, lab, language))
    try:
        if stored := [file for file in files(lab)[-1:] if file.read_bytes() == data]:
            return stored[0].with_suffix(".html")
        file = _unused_file(lab)
        write(file, data, page)
    except OSError as error:
        raise LabtoolError(
            f"cannot store the exam score in {directory(lab)}",
            cause=str(error),
            next_step=f"fix the cause, then run labtool exam end {lab}",
        ) from error
    return file.with_suffix(".html")


def _unused_file(lab: str) -> Path:
    """Return a report's path with the current time, or with the next second that is free."""
    time = dt.datetime.now(dt.UTC)
    while (file := directory(lab) / f"{lab}_{time:{TIME_FORMAT}}.json").exists():
        time += dt.timedelta(seconds=1)
    return file


def write(file: Path, data: bytes, page: bytes) -> None:
    """Write a report. The JSON file comes last, because it makes the report visible."""
    paths.private_dir(directory())
    paths.private_dir(file.parent)
    paths.write_private(file.with_suffix(".html"), page, durable=True)
    paths.write_private(file, data, durable=True)


def store_unfinished(lab: str, console: Console, provider: Provider | None = None) -> None:
    """Grade a running exam and store its score, before the lab is deleted or replaced."""
    exams.grade_before_interruption(lab, console, provider)
    try:
        if (exam := exams.current(lab)) and (exam.results or (exam.supervised and exam.started)):
            page = store(clock.limit_spent(clock.stop(exam)), lab, phrases.language(None))
            console.info(f"The exam on lab {lab} ends with a score of {exam.per_cent}%: {page}")
    except LabtoolError as error:
        # A damaged exam or a full disk must not prevent the deletion of a lab.
        console.warn(f"discarding the running exam on lab {lab} without a score: {error.what}")


def ended(file: Path) -> str:
    """Return the time at which a report was stored, in ISO 8601 and UTC."""
    time = dt.datetime.strptime(file.stem.rpartition("_")[2], TIME_FORMAT)  # noqa: DTZ007 - UTC
    return f"{time.isoformat()}Z"


def describe(file: Path) -> dict[str, Any]:
    """Return a stored report's row for `labtool exam scores --json`.

    Raises:
        LabtoolError: the report is damaged.
    """
    try:
        report, end = results.read([file])[0], ended(file)
    except (OSError, ValueError) as error:
        raise LabtoolError(f"cannot read the score report {file}: {error}") from error
    return {
        "lab": file.parent.name,
        "exam": report.exam,
        "ended": end,
        "per_cent": report.per_cent,
        "passed": report.passed,
        "missing": report.missing,
        "json": str(file),
        "html": str(file.with_suffix(".html")),
    }
