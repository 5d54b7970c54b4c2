"""The API of the trainer's page. Every action runs the `labtool class` command of that name."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict
from functools import partial

from labtool.errors import LabtoolError, UsageError
from labtool.model import Json
from labtool.provision.providers import Provider
from labtool.training.classroom import (
    batch,
    blueprint,
    clocks,
    exams,
    labs,
    overview,
    scores,
    tasks,
)
from labtool.training.classroom.hosts import mirror
from labtool.training.classroom.record import ClassExam, Classroom, Student
from labtool.training.scenarios import exam
from labtool.training.scenarios.model import Scenario
from labtool.training.ui import practice, server
from labtool.training.ui.jobs import Jobs
from labtool.training.ui.security import link
from labtool.training.ui.session import Parameters

# An open page sends a request at least every 10 seconds while it is visible.
_ONLINE_SECONDS = 30
_RETRY_SECONDS = 20
# The key of the job that applies to all students. Those of one student have their lab's name.
_EVERYONE = ""


class Trainer:
    """Holds what the trainer's page needs between requests.

    Attributes:
        last_seen: the monotonic time of each student's latest request, by lab.
    """

    def __init__(self, classroom: Classroom, provider: Provider, language: str) -> None:
        self._classroom, self._provider, self._language = classroom, provider, language
        self.last_seen: dict[str, float] = {}
        self._readers: dict[str, overview.Reader] = {}
        self._jobs, self._exam_ends = Jobs(), Jobs()
        self._retry_at: dict[str, float] = {}

    def follow(self, classroom: Classroom) -> None:
        """Use the class's new state. Its course may have changed too."""
        self._classroom, self._readers = classroom, {}

    def reader(self, language: str) -> overview.Reader:
        """Return the reader of overviews in a language."""
        if (reader := self._readers.get(language)) is None:
            reader = mirror.Reader(self._provider, language, self._classroom.course)
            self._readers[language] = reader
        return reader

    def progress(self, parameters: Parameters) -> Json:
        """Return the overview, with who has their page open and the state of the latest actions."""
        now, classroom = time.monotonic(), self._classroom
        result = asdict(self.reader(parameters.language).read(classroom))
        for row in result["students"]:
            seen = self.last_seen.get(row["lab"])
            row["online"] = seen is not None and now - seen < _ONLINE_SECONDS
            row["job"] = self._job(row["lab"])
        latest = asdict(scores.read(classroom)) if classroom.exams else None
        return result | {"language": self._language, "exam": latest, "job": self._job(_EVERYONE)}

    def _job(self, key: str) -> Json | None:
        job = self._jobs.latest.get(key)
        return job.as_dict() if job else None

    def tasks(self, parameters: Parameters) -> Json:
        """List the tasks that the labs support."""
        if not (students := labs.complete(self._classroom)):
            raise UsageError("no lab is ready")
        topology = blueprint.topology(self._classroom.spec, students[0])
        offered = tasks.offered(self._classroom, topology, self._provider)

        def title(task: tasks.Listed) -> str:
            if isinstance(task, Scenario):
                return task.title.in_language(parameters.language)
            number = f"{task.lesson}. " if task.lesson else ""
            return number + task.in_language(parameters.language).title

        return {
            origin: [{"id": task.id, "title": title(task)} for task in group]
            for origin, group in offered.items()
        }

    def link(self, parameters: Parameters) -> Json:
        """Return the path at which the trainer opens a student's lab."""
        return {"path": link("", self._classroom.visitor(self._student(parameters)).token)}

    def csv(self, _: Parameters) -> Json:
        """Return the results of the latest exam."""
        return {"text": scores.as_csv(scores.read(self._classroom))}

    def reset(self, parameters: Parameters) -> Json:
        """Replace a student's lab."""
        lab_name = self._student(parameters).lab
        return self._run(lab_name, "reset", lab_name, "--yes")

    def start(self, parameters: Parameters) -> Json:
        """Start a student's stopped lab."""
        lab_name = self._student(parameters).lab
        return self._run(lab_name, "start", f"--student={lab_name}")

    def assign(self, parameters: Parameters) -> Json:
        """Start a task for one student, or else for everyone."""
        task = tasks.find(self._classroom, parameters["task"])
        return self._run(_EVERYONE, "assign", *self._who(parameters), "--yes", "--", task.id)

    def start_exam(self, parameters: Parameters) -> Json:
        """Start a new exam, or the latest one for one student or for those who lack it."""
        new = [f"--exam={practice.selected_exam(parameters)}", f"--tasks={parameters['tasks']}"]
        options = new if parameters["tasks"] else self._who(parameters)
        return self._run(_EVERYONE, "exam start", "--yes", *options)

    def end_exam(self, parameters: Parameters) -> Json:
        """End the exam for one student, or else for everyone."""
        options = [*self._who(parameters), *practice.accept_zero(parameters)]
        return self._run(_EVERYONE, "exam end", "--yes", *options)

    def _who(self, parameters: Parameters) -> list[str]:
        return [f"--student={self._student(parameters).lab}"] if parameters["lab"] else []

    def _run(self, key: str, verb: str, *arguments: str) -> Json:
        command = ["class", *verb.split(), self._classroom.name, *arguments]
        return self._jobs.start(key, verb, command).as_dict()

    def _student(self, parameters: Parameters) -> Student:
        by_lab = {student.lab: student for student in self._classroom.students}
        return by_lab[parameters.choice("lab", by_lab)]

    def supervise_exam(self) -> None:
        """Give back the time of an outage, and grade each student whose time is up."""
        classroom = self._classroom
        if not classroom.exams:
            return
        # A host continues, because it may have been lost while the trainer ended the exam.
        if not (classroom.open_exam or classroom.share):
            return
        class_exam = classroom.exams[-1]
        for student in classroom.students:
            if student.ready and not student.stopped:
                with suppress(LabtoolError, OSError):  # the lab is busy, stopped or damaged
                    self._supervise(student, class_exam)

    def _supervise(self, student: Student, class_exam: ClassExam) -> None:
        own = exams.running(student.lab, class_exam)
        if own is None:
            return
        grading_failed = own.ended and not own.final
        if grading_failed and not class_exam.ended:  # the trainer decides what to do
            return
        clocks.note_served(self._classroom.name, student.lab, self._provider)
        # A starting lab cannot be graded, and a running command may give time back.
        with labs.lock(self._classroom.name, student, 0), exam.lock(student.lab, seconds=0):
            is_due = class_exam.ended or exam.require(student.lab).is_over
        if is_due:
            self._start_grading(student.lab, accept_zero=class_exam.ended)

    def _start_grading(self, lab_name: str, *, accept_zero: bool) -> None:
        if time.monotonic() <= self._retry_at.get(lab_name, 0):
            return
        # Grading everyone at once could overload the host, so that checks time out.
        running = sum(job.running for job in self._exam_ends.latest.values())
        if running >= batch.default_workers():
            return
        self._retry_at[lab_name] = time.monotonic() + _RETRY_SECONDS
        flags = ["--accept-zero"] if accept_zero else []
        self._exam_ends.start(lab_name, "exam end", ["exam", "end", lab_name, *flags])

    def close(self) -> None:
        """Cancel all actions and wait for them."""
        self._jobs.close()
        self._exam_ends.close()


ENDPOINTS = {
    "GET progress": Trainer.progress,
    "GET tasks": Trainer.tasks,
    "GET link": Trainer.link,
    "GET csv": Trainer.csv,
    "POST reset": Trainer.reset,
    "POST start": Trainer.start,
    "POST assign": Trainer.assign,
    "POST exam-start": Trainer.start_exam,
    "POST exam-end": Trainer.end_exam,
}


class Api(server.JsonApi):
    """Routes the page's requests."""

    def endpoint(self, path: str) -> Callable[[Parameters], Json] | None:
        """Return the method of `Trainer` that handles this request, if any."""
        method = ENDPOINTS.get(f"{self.request.method} {path}")
        return partial(method, self.settings["trainer"]) if method else None
