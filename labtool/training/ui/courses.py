"""The API endpoints for scenarios in Killercoda's format, in the web UI's Practice view.

The page never names a path on this host. It selects a scenario from the course that the server was
started with, and an image from the directory of that course or of the running scenario.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from dataclasses import asdict, replace
from functools import partial
from http import HTTPStatus
from pathlib import Path, PurePosixPath

from tornado.web import HTTPError

from labtool.errors import UsageError
from labtool.model import Json
from labtool.training.courses import (
    attempts,
    catalog,
    environment,
    files,
    gaps,
    lessons,
    offline,
    play,
    scripts,
)
from labtool.training.courses.model import CourseError, Page, Scenario
from labtool.training.scenarios import progress
from labtool.training.ui import document
from labtool.training.ui.security import Guarded
from labtool.training.ui.session import Parameters, UiSession

_MAX_IMAGE_BYTES = 16 << 20
# An SVG image that is opened in its own tab must not run scripts on this origin.
SANDBOX = "sandbox; default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'"
IMAGE_TYPES = {
    ".avif": "image/avif",
    ".gif": "image/gif",
    ".jpeg": "image/jpeg",
    ".jpg": "image/jpeg",
    ".png": "image/png",
    ".svg": "image/svg+xml",
    ".webp": "image/webp",
}


def _course(session: UiSession) -> catalog.Course | None:
    directory = session.course
    return catalog.load(directory) if directory else None


def lesson_list(session: UiSession, parameters: Parameters) -> Json:
    """List the built-in lessons, each with the command that would make the lab support it."""
    topology = session.topology
    solved, course = progress.solved(topology.name), lessons.course_for(topology)
    entries = [
        {
            "number": lesson.lesson,
            "title": lesson.title,
            "description": lesson.description,
            "solved": lesson.id in solved,
            "requires": course.remedy(topology, lesson),
        }
        for lesson in (lesson.in_language(parameters.language) for lesson in course.lessons)
    ]
    suggested = course.suggested(topology, session.provider)
    return {
        "course": course.name,
        "lessons": entries,
        "next": suggested.lesson,
        "in_class": session.in_class,
    }


def lesson_question(session: UiSession, parameters: Parameters) -> Json:
    """Return the question to confirm before a lesson starts, which is usually empty."""
    course = lessons.course_for(session.topology)
    lesson = course.find(parameters["lesson"])
    return {"question": course.question(session.topology, session.provider, lesson)}


def lesson_arguments(session: UiSession, parameters: Parameters) -> list[str]:
    """Return the command that sets a built-in lesson up."""
    options = ["--yes", "--no-open", f"--lang={parameters.language}"]
    lesson = lessons.course_for(session.topology).find(parameters["lesson"])
    return ["scenario", "start", session.topology.name, lesson.id, *options]


def listing(session: UiSession, _: Parameters) -> Json:
    """List the course's scenarios, including those that cannot be loaded."""
    if (course := _course(session)) is None:
        return {"name": "", "entries": []}
    solved = course.solved(session.topology.name)
    entries = [
        {
            "path": entry.path,
            "title": entry.title,
            "description": entry.description,
            "steps": len(entry.scenario.steps) if entry.scenario else 0,
            "solved": entry.scenario is not None and entry.scenario.id in solved,
            "error": entry.error.what if entry.error else "",
        }
        for entry in course.entries
    ]
    return {"name": course.directory.name, "entries": entries}


def _selected(session: UiSession, parameters: Parameters) -> Scenario:
    course = _course(session)
    scenarios = {e.path: e.scenario for e in (course.entries if course else ()) if e.scenario}
    return scenarios[parameters.choice("entry", scenarios)]


def needs(session: UiSession, parameters: Parameters) -> Json:
    """Return what the user sees before agreeing to run a scenario's scripts."""
    scenario, topology = _selected(session, parameters), session.topology
    play.require_startable(topology, session.provider, scenario)
    by_file = {script.file: script for page in scenario.pages for script in page.scripts.values()}
    return {
        "gaps": [asdict(gap) for gap in gaps.find(topology, session.provider, scenario)],
        "warnings": scenario.warnings,
        "scripts": [asdict(script) for script in by_file.values()],
        "assets": [asset.target for asset in scenario.assets],
        "offline_limits": offline.LIMITS,
    }


def start_arguments(session: UiSession, parameters: Parameters) -> list[str]:
    """Return the command that sets a scenario up. The page opens its first page afterwards."""
    parameters.choice("consent", ("yes",))  # raises unless the user has agreed to run its scripts
    blocked = parameters.choice("offline", ("true", "false")) == "true"
    directory = str(_selected(session, parameters).directory)
    options = ["--yes", "--no-open", *(["--offline"] if blocked else [])]
    return ["scenario", "start", session.topology.name, directory, *options]


def running(session: UiSession, language: str) -> Json | None:
    """Return the progress in the running scenario, whether started here or on the command line."""
    if (attempt := attempts.current(session.topology.name)) is None:
        return None
    state, scenario = replace(attempt, language=language).as_dict(), attempt.scenario
    for described, page in zip(state["pages"], scenario.pages, strict=True):
        foreground = scripts.terminal_command(page)
        described |= {"kind": page.kind, "foreground": foreground, "highlight": page.highlight}
    hosts = [node.name for node in environment.hosts(session.topology)]
    if scenario.lesson:
        following = lessons.course_of(scenario.id).following(session.topology, scenario.lesson)
        state["lesson"] = {"number": scenario.lesson, "next": following and following.lesson}
    return state | {"began": attempt.began, "hosts": hosts}


def _opened_page(session: UiSession, parameters: Parameters) -> tuple[Scenario, Page]:
    attempt = attempts.require_ready(session.topology.name)
    scenario = replace(attempt, language=parameters.language).scenario
    return scenario, scenario.page(parameters.choice("page", attempt.opened))


def text(session: UiSession, parameters: Parameters) -> Json:
    """Return the sanitized text of a page that has been opened."""
    scenario, page = _opened_page(session, parameters)
    hosts = environment.hosts(session.topology)
    return document.render(
        page.file,
        page.markdown(in_class=session.in_class),
        hosts,
        partial(_find_image, _image_root(session, scenario), scenario, page),
    )


def open_page(session: UiSession, parameters: Parameters) -> Json:
    """Open a page. Only the first request gets the command that runs its foreground script."""
    runner = scripts.Runner(session.topology, session.provider)
    opened = play.open_page(runner, parameters["page"] or None)
    return {"command": opened.terminal_command}


def background(session: UiSession, parameters: Parameters) -> Json:
    """Return the state of a page's background script, or an empty object if it has none."""
    _, page = _opened_page(session, parameters)
    runner = scripts.Runner(session.topology, session.provider)
    return asdict(runner.outcome(page, "background")) if page.background else {}


def check(session: UiSession, parameters: Parameters) -> Json:
    """Run a step's verify script."""
    _, page = _opened_page(session, parameters)
    runner = scripts.Runner(session.topology, session.provider)
    result = play.check(runner, page.name, language=parameters.language)
    return {"passed": result.passed, "output": result.output}


def _image_root(session: UiSession, scenario: Scenario) -> Path:
    """Return the course's directory if the scenario belongs to it, or else the scenario's own."""
    course = session.course and Path(os.path.realpath(session.course))
    return course if course and scenario.directory.is_relative_to(course) else scenario.directory


def _image_file(root: Path, scenario: Scenario, relative: str) -> Path | None:
    """Return the image at a path from the scenario's directory, unless it is outside `root`."""
    with suppress(CourseError):
        file = files.existing_file(root, str(scenario.directory.relative_to(root) / relative), root)
        return file if file.suffix.lower() in IMAGE_TYPES else None
    return None


def _find_image(root: Path, scenario: Scenario, page: Page, source: str) -> str | None:
    """Look for an image next to the page's file, and then from the scenario's directory."""
    for relative in (str(PurePosixPath(page.file).parent / source), source.lstrip("/")):
        if file := _image_file(root, scenario, relative):
            return os.path.relpath(file, scenario.directory)
    return None


def image_files(root: Path, scenario: Scenario) -> set[Path]:
    """Return the images below `root` that a scenario's pages show, in any language."""
    images = set()
    for page in scenario.pages:
        sources: list[str] = []
        for text in (page.text, *(translation.text for translation in page.translations.values())):
            with suppress(UsageError):  # the page is too large to be shown
                # Rendering passes each image's source to the callback.
                document.render(page.file, text, (), sources.append)
        for source in sources:
            if relative := _find_image(root, scenario, page, source):
                images.add((scenario.directory / relative).resolve())
    return images


class Image(Guarded):
    """Serves an image of the running scenario or its course."""

    needs_token = False

    async def get(self) -> None:
        """Respond with the image, or with 404 whatever is wrong with the path."""
        try:
            suffix, data = await asyncio.to_thread(self._read, self.get_argument("path", ""))
        except UsageError:
            raise HTTPError(HTTPStatus.NOT_FOUND) from None
        self.set_header("Content-Type", IMAGE_TYPES[suffix])
        self.set_header("Content-Security-Policy", SANDBOX)
        self.write(data)

    def _read(self, relative: str) -> tuple[str, bytes]:
        scenario = attempts.require_started(self.settings["lab"]).scenario
        root = _image_root(self.settings["session"], scenario)
        if (file := _image_file(root, scenario, relative)) is None:
            raise HTTPError(HTTPStatus.NOT_FOUND)
        return file.suffix.lower(), files.read_bytes(file, _MAX_IMAGE_BYTES)
