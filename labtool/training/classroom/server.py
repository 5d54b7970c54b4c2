"""Serves a class: each student's web UI, and the trainer's page.

Every link has its own secret path prefix, which selects a separate Tornado application. A student's
application is that of `labtool ui`: it knows one lab and one token, and nothing about the class.
"""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any

from tornado.httputil import HTTPMessageDelegate, HTTPServerRequest
from tornado.routing import Router
from tornado.web import Application

from labtool import parallel
from labtool.errors import UsageError
from labtool.model.state import lab
from labtool.provision.providers import Provider
from labtool.training.classroom import record, trainer
from labtool.training.classroom.hosts import proxy
from labtool.training.classroom.hosts.tunnel import Tunnel
from labtool.training.classroom.record import Classroom, Student
from labtool.training.ui import server
from labtool.training.ui.security import Guarded, path_prefix
from labtool.training.ui.session import UiSession
from labtool.training.ui.site import Site

STATIC = Path(__file__).with_name("static")
_DENIED = "Access denied. Open the link that your trainer gave you."
_NOT_READY = "Your lab is not ready. This page continues by itself when it is."
_STOPPED = "Your lab is stopped, and your work is kept. This page continues when it is started."


@dataclass(frozen=True, slots=True)
class _Seat:
    """Holds the session and the application that serve a student's current lab."""

    student: Student
    session: UiSession | proxy.Session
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
        self._students: dict[str, Student] = {}  # by path prefix, also as the trainer's visitors
        self._seats: dict[str, _Seat] = {}  # by token
        self._tunnels: dict[str, Tunnel] = {}
        self._trainer = trainer.Trainer(self._classroom, provider, language)
        self._nobody = self._application([], "")
        self._trainer_pages: dict[str, Application] = {}

    def find_handler(self, request: HTTPServerRequest, **_: Any) -> HTTPMessageDelegate:
        """Hand a request to the application of its link."""
        self._refresh()
        prefix = "/".join(request.path.split("/")[:2])
        if student := self._students.get(prefix):
            if student in self._classroom.students:  # a visit by the trainer does not count
                self._trainer.last_seen[student.lab] = time.monotonic()
            return self._student_application(student).find_handler(request)
        return self._trainer_pages.get(prefix, self._nobody).find_handler(request)

    def _application(self, routes: list[Any], token: str, **settings: Any) -> Application:
        return server.guarded_application(
            routes, self._site, token=token, denied=_DENIED, **settings
        )

    def _student_application(self, student: Student) -> Application:
        if not student.ready:
            return self._waiting_page(student, _NOT_READY)
        if student.stopped:
            return self._waiting_page(student, _STOPPED)
        tunnel = self._tunnels.get(student.host)
        if tunnel and tunnel.connected:
            return self._remote_seat(student, tunnel).application
        if student.host:
            return self._waiting_page(student, proxy.UNREACHABLE)
        if record.has_lab(self._classroom.name, student.lab):
            with suppress(UsageError):  # the lab was just deleted
                return self._local_seat(student).application
        return self._waiting_page(student, _NOT_READY)

    def _waiting_page(self, student: Student, reason: str) -> Application:
        prefix = path_prefix(student.token)
        routes = [(f"{prefix}/(?:api/.+|terminal)", _Unavailable), *server.shared_files(prefix)]
        return self._application(routes, student.token, reason=reason)

    def _local_seat(self, student: Student) -> _Seat:
        if student.token not in self._seats:
            session = UiSession(lab.find(student.lab), self._provider, self._language, self._xterm)
            session.in_class = True
            pages = server.application(session, student.token, self._site, denied=_DENIED)
            self._seats[student.token] = _Seat(student, session, pages)
        seat, course = self._seats[student.token], self._classroom.course
        assert isinstance(seat.session, UiSession)  # noqa: S101 - for mypy
        seat.session.course = Path(course) if course else None
        seat.session.exam_tasks = self._classroom.withheld_tasks(student.lab)
        return seat

    def _remote_seat(self, student: Student, tunnel: Tunnel) -> _Seat:
        if student.token not in self._seats:
            session = proxy.Session(self._classroom.name, student.lab, tunnel)
            routes = proxy.routes(path_prefix(student.token), self._xterm)
            pages = self._application(routes, student.token, session=session)
            self._seats[student.token] = _Seat(student, session, pages)
        return self._seats[student.token]

    def _follow_hosts(self) -> None:
        """Keep a tunnel to each host on which a lab has been created."""
        used = {s.host for s in self._classroom.students if s.ready or s.host in self._tunnels}
        used &= {*self._classroom.active_hosts}
        for host in self._tunnels.keys() - used:
            self._tunnels.pop(host).task.cancel()
        for host in used - self._tunnels.keys():
            self._tunnels[host] = Tunnel(self._classroom, host, self._language)

    def _refresh(self) -> None:
        """Read the class again if it has changed. If it is unreadable, no link works."""
        try:
            stat = record.file(self._classroom.name).stat()
            if (revision := (stat.st_ino, stat.st_mtime_ns)) == self._revision:
                return
            self._classroom, self._revision = record.read(self._classroom.name), revision
            students = self._classroom.students
            visitors = map(self._classroom.visitor, students)
            self._students = {path_prefix(s.token): s for s in (*students, *visitors)}
            self._trainer.follow(self._classroom)
            self._follow_hosts()
            self._trainer_pages = {path_prefix(self._classroom.token): self._trainer_application()}
        except (OSError, UsageError) as error:
            self._revision, self._students, self._trainer_pages = None, {}, {}
            if isinstance(error, FileNotFoundError):
                self.stop.set()
        self._close_outdated_seats()

    def _close_outdated_seats(self) -> None:
        """End the session of each student who was removed, or whose link or lab has changed."""
        for token, seat in list(self._seats.items()):
            if seat.student != self._students.get(path_prefix(token)):
                del self._seats[token]
                asyncio.get_running_loop().run_in_executor(None, seat.session.close)

    def _trainer_application(self) -> Application:
        prefix, own_files = path_prefix(self._classroom.token), {"path": str(STATIC)}
        routes = [
            (f"{prefix}/api/(.+)", trainer.Api),
            (f"{prefix}/()", server.Static, own_files | {"default_filename": "index.html"}),
            (rf"{prefix}/(class[\w-]*\.\w+)", server.Static, own_files),
            *server.shared_files(prefix),
        ]
        return self._application(routes, self._classroom.token, trainer=self._trainer)

    def tidy(self) -> None:
        """End the sessions of labs that are being replaced, and the exams whose time is up."""
        self._refresh()
        self._trainer.supervise_exam()
        for seat in self._seats.values():
            seat.session.tidy()

    def close(self) -> None:
        """End all sessions, and the trainer's actions."""
        parallel.each(lambda seat: seat.session.close(), list(self._seats.values()))
        self._trainer.close()


class _Unavailable(Guarded):
    def get(self) -> None:
        self.set_status(HTTPStatus.SERVICE_UNAVAILABLE)
        self.write({"error": self.settings["reason"], "offline": True})

    post = get
