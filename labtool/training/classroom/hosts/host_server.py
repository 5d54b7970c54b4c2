"""Serves a host's share of a class to the trainer's server, and reports the state of its labs.

A share is the part of a class that has this host's students. The trainer's server polls `snapshot`.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from tornado.web import Application

from labtool import paths
from labtool.errors import LabtoolError
from labtool.model import Json
from labtool.model.state import lab
from labtool.operations.saves import catalog
from labtool.training.classroom import labs, overview, record, scores
from labtool.training.classroom.hosts import mirror
from labtool.training.classroom.record import Classroom
from labtool.training.classroom.server import ClassServer
from labtool.training.scenarios import exam, phrases, progress, score, score_history
from labtool.training.ui import server
from labtool.training.ui.session import Parameters

_SILENCE_SECONDS = 45


def snapshot(
    classroom: Classroom, reader: Callable[[str], overview.Reader], known: Mapping[str, str]
) -> Json:
    """Describe this host's labs. `known` has the revisions of the results that can be omitted."""
    rows = {language: reader(language).read(classroom).students for language in phrases.LANGUAGES}
    nodes = {t.name: {node.name: node.address for node in t.cluster_nodes} for t in lab.known()}
    # These are read before the reports, so a student who finishes meanwhile is in one of them.
    running, complete = scores.running(classroom), labs.complete(classroom)
    states = {}
    for index, student in enumerate(classroom.students):
        name, open_score = student.lab, running.get(student.lab)
        solved = progress.solved(name) if progress.own_file(name).exists() else {}
        own_exam = exam.of_class(name)
        reports = score_history.files(name)
        revision = hashlib.sha256(repr((solved, own_exam, reports)).encode()).hexdigest()[:16]
        is_known = known.get(name) == revision
        states[name] = student.model_dump(include={"builds", "stopped"}) | {
            "ready": student in complete,
            "rows": {language: students[index] for language, students in rows.items()},
            "nodes": nodes.get(name, {}),
            "saves": catalog.names(name),
            "exam": len(classroom.exams) if open_score else 0,  # its number; it is the latest
            "ungraded": bool(open_score and open_score.state == "not graded"),
            "exam_problem": open_score.problem if open_score else "",
            "revision": revision,
            "results": None if is_known else _results(name, solved, own_exam, reports),
        }
    return dict(mirror.Snapshot.model_validate(states).model_dump(mode="json"))


def _results(name: str, solved: Json, running: exam.Exam | None, files: list[Path]) -> Json:
    """Return a lab's progress and reports, with an interim report in case this host is lost."""
    reports, unfinished = [], None
    for file in files[-mirror.MAX_REPORTS :]:
        data, html = file.read_text("utf-8", "replace"), file.with_suffix(".html")
        page = html.read_text("utf-8", "replace") if html.exists() else ""
        reports.append({"time": file.stem.rpartition("_")[2], "data": data, "page": page})
    with suppress(LabtoolError, OSError):  # `class status` reports a damaged exam
        if running and running.started:
            data, page = score.documents(running, name, phrases.language(None))
            # A final report must be later, even if it is stored within the same second.
            changed = time.gmtime((paths.lab_dir(name) / "exam.json").stat().st_mtime - 1)
            stamp = time.strftime(score_history.TIME_FORMAT, changed)
            unfinished = {"time": stamp, "data": data, "page": page}
    return {"solved": solved, "reports": reports, "unfinished": unfinished}


class HostServer(ClassServer):
    """Stops if the trainer's server falls silent, so that the clocks of an exam pause."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._polled, self._polls = time.monotonic(), 0

    def _trainer_application(self) -> Application:
        routes = [(r"/\w+/api/(snapshot)", _SnapshotApi)]
        return self._application(routes, self._classroom.token, snapshot=self._snapshot)

    def _snapshot(self, known: Parameters) -> Json:
        self._polled, self._polls = time.monotonic(), self._polls + 1
        return snapshot(record.read(self._classroom.name), self._trainer.reader, known)

    def tidy(self) -> None:
        if time.monotonic() - self._polled > _SILENCE_SECONDS * self._classroom.patience:
            self.stop.set()
        elif self._polls > 1:  # students are admitted after the first
            super().tidy()


class _SnapshotApi(server.JsonApi):
    def endpoint(self, _: str) -> Callable[[Parameters], Json] | None:
        return self.settings.get("snapshot")
