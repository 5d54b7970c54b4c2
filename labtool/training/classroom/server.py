"""Serves a class: each student's web UI, and the trainer's page.

Every link has its own secret path prefix, which selects a separate Tornado application. A student's
application is that of `labtool ui`: it knows one lab and one token, and nothing about the class.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, dataclass
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Any

from tornado.httputil import HTTPMessageDelegate, HTTPServerRequest
from tornado.routing import Router
from tornado.web import Application

from labtool import parallel
from labtool.errors import UsageError
from labtool.model import Json
from labtool.model.state import lab
from labtool.provision.providers import Provider
from labtool.training.classroom import overview, record
from labtool.training.classroom.record import Classroom, Student
from labtool.training.ui import server
from labtool.training.ui.jobs import Jobs
from labtool.training.ui.security import Guarded, link, path_prefix
from labtool.training.ui.session import Parameters, UiSession
from labtool.training.ui.site import Site

STATIC = Path(__file__).with_name("static")
_DENIED = "Access denied. Open the link that your trainer gave you."
_NOT_READY = "Your lab is not ready. This page continues by itself when it is."
# An open page sends a request at least every 10 seconds while it is visible.
_ONLINE_SECONDS = 30


@dataclass(frozen=True, slots=True)
class _Seat:
    """Holds the session and the application that serve a student's current lab."""

    student: Student
    session: UiSession
    application: Application


class ClassServer(Router):
    """Routes requests by their prefix, and follows changes to the class.

    Args:
        name: the class.
        site: where the server listens.
        provider: the provider of the labs' nodes.
        language: the pages' initial language.
        xterm: the directory of xterm.js, if it is available.

    Attributes:
        stop: stops the server. It is set by a signal, or when the class no longer exists.
    """

    def __init__(
        self, name: str, site: Site, provider: Provider, language: str, xterm: Path | None
    ) -> None:
        self._site, self._provider, self._language, self._xterm = site, provider, language, xterm
        self.stop = asyncio.Event()
        self._classroom: Classroom = record.read(name)
        self._revision: tuple[int, int] | None = None
        self._students: dict[str, Student] = {}
        self._seats: dict[str, _Seat] = {}
        self._last_seen: dict[str, float] = {}
        self._readers: dict[str, overview.Reader] = {}
        self._resets = Jobs()
        self._nobody = self._application([], "")
        self._trainer: dict[str, Application] = {}

    def find_handler(self, request: HTTPServerRequest, **_: Any) -> HTTPMessageDelegate:
        """Hand a request to the application of its link."""
        self._refresh()
        prefix = "/".join(request.path.split("/")[:2])
        if student := self._students.get(prefix):
            self._last_seen[student.lab] = time.monotonic()
            return self._student_application(student).find_handler(request)
        return self._trainer.get(prefix, self._nobody).find_handler(request)

    def _application(self, routes: list[Any], token: str, **settings: Any) -> Application:
        return server.guarded_application(
            routes, self._site, token=token, denied=_DENIED, **settings
        )

    def _student_application(self, student: Student) -> Application:
        if student.ready and record.has_lab(self._classroom.name, student.lab):
            with suppress(UsageError):  # the lab was just deleted
                if student.lab not in self._seats:
                    course = Path(self._classroom.course) if self._classroom.course else None
                    session = UiSession(
                        lab.find(student.lab), self._provider, self._language, self._xterm, course
                    )
                    pages = server.application(session, student.token, self._site, denied=_DENIED)
                    self._seats[student.lab] = _Seat(student, session, pages)
                return self._seats[student.lab].application
        prefix = path_prefix(student.token)
        routes = [(f"{prefix}/(?:api/.+|terminal)", _NotReady), *server.shared_files(prefix)]
        return self._application(routes, student.token)

    def _refresh(self) -> None:
        """Read the class again if it has changed. If it is unreadable, no link works."""
        try:
            stat = record.file(self._classroom.name).stat()
            if (revision := (stat.st_ino, stat.st_mtime_ns)) == self._revision:
                return
            self._classroom, self._revision = record.read(self._classroom.name), revision
            self._students = {path_prefix(s.token): s for s in self._classroom.students}
            self._trainer = {path_prefix(self._classroom.token): self._trainer_application()}
        except (OSError, UsageError) as error:
            self._revision, self._students, self._trainer = None, {}, {}
            if isinstance(error, FileNotFoundError):
                self.stop.set()
        for name, seat in list(self._seats.items()):
            if seat.student not in self._students.values():
                del self._seats[name]
                asyncio.get_running_loop().run_in_executor(None, seat.session.close)

    def _trainer_application(self) -> Application:
        prefix, own_files = path_prefix(self._classroom.token), {"path": str(STATIC)}
        routes = [
            (f"{prefix}/api/(.+)", _TrainerApi),
            (f"{prefix}/()", server.Static, own_files | {"default_filename": "index.html"}),
            (rf"{prefix}/(class\.\w+)", server.Static, own_files),
            *server.shared_files(prefix),
        ]
        return self._application(routes, self._classroom.token, owner=self)

    def progress(self, parameters: Parameters) -> Json:
        """Return the overview, with who has their page open and the state of the latest resets."""
        language, now = parameters.language, time.monotonic()
        if language not in self._readers:
            self._readers[language] = overview.Reader(
                self._provider, language, self._classroom.course
            )
        result = asdict(self._readers[language].read(self._classroom))
        for row in result["students"]:
            seen, reset = self._last_seen.get(row["lab"]), self._resets.latest.get(row["lab"])
            row["online"] = seen is not None and now - seen < _ONLINE_SECONDS
            row["reset"] = reset.as_dict() if reset else None
        return result | {"language": self._language}

    def link(self, parameters: Parameters) -> Json:
        """Return the path of a student's link. The page lists none, as it may be projected."""
        return {"path": link("", self._student(parameters).token)}

    def reset(self, parameters: Parameters) -> Json:
        """Start `labtool class reset` for a student."""
        lab_name = self._student(parameters).lab
        arguments = ["class", "reset", self._classroom.name, lab_name, "--yes"]
        return self._resets.start(lab_name, "reset", arguments).as_dict()

    def _student(self, parameters: Parameters) -> Student:
        by_lab = {student.lab: student for student in self._classroom.students}
        return by_lab[parameters.choice("lab", by_lab)]

    def tidy(self) -> None:
        """End the sessions of labs that are being replaced, and stop sampling unwatched labs."""
        self._refresh()
        for seat in self._seats.values():
            seat.session.tidy()

    def close(self) -> None:
        """End all sessions and resets."""
        parallel.each(lambda seat: seat.session.close(), list(self._seats.values()))
        self._resets.close()


TRAINER_ENDPOINTS = {
    "GET progress": ClassServer.progress,
    "GET link": ClassServer.link,
    "POST reset": ClassServer.reset,
}


class _TrainerApi(server.JsonApi):
    def endpoint(self, path: str) -> Callable[[Parameters], Json] | None:
        method = TRAINER_ENDPOINTS.get(f"{self.request.method} {path}")
        return partial(method, self.settings["owner"]) if method else None


class _NotReady(Guarded):
    def get(self) -> None:
        self.set_status(HTTPStatus.SERVICE_UNAVAILABLE)
        self.write({"error": _NOT_READY})

    post = get
