"""Implements `labtool learn --tour` and `--by-hand`, which show lessons in a terminal."""

from __future__ import annotations

import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from rich.rule import Rule
from rich.text import Text

from labtool.console import Console
from labtool.diagnosis.translations import translator
from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider
from labtool.training.courses import attempts, play, terminal_text
from labtool.training.courses.built_in import BuiltInCourse
from labtool.training.courses.model import Scenario
from labtool.training.courses.scripts import Runner

_KEYS = "s shell on m1 · h open the ▸ sections · n check and continue · k skip · b back · q quit"
_INSTRUCTIONS = (
    "Press s to open a shell on the node m1, and run the commands there. Type exit to return.\n"
    "You can also keep a shell open in a second terminal: labtool shell {lab} m1\n"
    "To continue in a browser, beside a live diagram, press q and run: labtool ui {lab}"
)
_LEFT_RUNNING = (
    "The lesson is still running.\n"
    "To continue: labtool learn {lab} --{course}\n"
    "To discard only this lesson's progress: labtool scenario reset {lab}"
)
_LESSON_ENDS = "That was the last step of lesson {number}."
_POSITION = "Lesson {lesson} of {lessons}, step {step} of {steps}"
_NEEDS_LAB = "Lesson {number} needs another lab: {command}"
_NEEDS_ADD_ONS = "Lesson {number} is optional, and needs add-ons: {command}"


@dataclass(frozen=True)
class Tour:
    """Prints one step after another. It never clears the screen, so earlier output stays."""

    _console: Console
    _topology: Topology
    _provider: Provider
    _language: str
    _course: BuiltInCourse

    def run(self, requested: Scenario | None, read_key: Callable[[], str]) -> None:
        """Start or resume a lesson, and handle keys until the user quits or the course ends."""
        attempt = attempts.current_lesson(self._topology.name)
        self._course.require_suitable(self._topology, requested or self._course.lessons[0])
        running = self._course.find(attempt.scenario.id) if attempt else None
        lesson = requested or running or self._course.suggested(self._topology, self._provider)
        try:
            resumes = attempt and attempt.began and lesson == running
            if not resumes:
                self._start(lesson)
            self._open(None)
            self._print(_INSTRUCTIONS, "yellow")
            self._handle_keys(read_key)
        finally:
            if attempts.current_lesson(self._topology.name):
                self._print(_LEFT_RUNNING, course=self._course.name)

    def _handle_keys(self, read_key: Callable[[], str]) -> None:
        handlers: dict[str, Callable[[], None]] = {
            "s": self._shell,
            "h": lambda: self._open(None, expand=True),
            "n": self._next,
            "k": lambda: self._next(skip=True),
            "b": self._back,
        }
        while attempts.current_lesson(self._topology.name):
            self._print(_KEYS, "dim")
            while (key := read_key()) not in handlers:
                if key in {"q", ""}:  # an empty key means that the terminal was closed
                    return
            handlers[key]()

    def _print(self, text: str, style: str = "", **values: object) -> None:
        text = translator(self._language)(text).format(lab=self._topology.name, **values)
        self._console.show_unwrapped(Text(f"\n{text}", style))

    def _start(self, lesson: Scenario) -> None:
        if question := self._course.question(self._topology, self._provider, lesson):
            self._console.confirm(translator(self._language)(question))
        play.start(self._topology, self._provider, lesson, self._console, language=self._language)

    def _open(self, name: str | None, *, expand: bool = False) -> None:
        """Show a page, or the current one if `name` is None. `expand` reveals its answers."""
        self._show(play.open_page(Runner(self._topology, self._provider), name), expand=expand)

    def _show(self, opened: play.Opened, *, expand: bool = False) -> None:
        lesson = replace(opened.attempt, language=self._language).scenario
        page = lesson.page(opened.page.name)
        position = translator(self._language)(_POSITION)
        totals = {"lessons": len(self._course.lessons), "steps": len(lesson.steps)}
        self._console.show(Rule(position.format(lesson=lesson.lesson, step=page.name, **totals)))
        self._console.show(Text(f"{lesson.title}: {page.title}\n", "bold"))
        self._console.show_unwrapped(terminal_text.render(page.text, (), expand=expand)[0])

    def _shell(self) -> None:
        self._print("Type exit to return to the lesson.", "yellow")
        node = self._topology.masters[0]
        argv = self._provider.argv(self._topology, node, ["bash", "-l"], terminal=True)
        subprocess.run(argv, check=False)

    def _back(self) -> None:
        step = int(attempts.require_ready(self._topology.name).page)
        self._open(str(max(step - 1, 1)))

    def _next(self, *, skip: bool = False) -> None:
        number = attempts.require_ready(self._topology.name).scenario.lesson
        with self._console.step(translator(self._language)("Checking…"), summary=False):
            runner = Runner(self._topology, self._provider)
            result, opened = play.advance(runner, skip=skip, language=self._language)
        if result and not result.passed:
            self._print("✗ {output}", "red", output=result.output)
            return
        if result:
            self._print("The check passed", "green")
        if opened:
            self._show(opened)
            return
        self._print(_LESSON_ENDS, "green", number=number)
        if next_lesson := self._course.following(self._topology, number):
            # Lessons are numbered from 1, so these are the ones between this and the next.
            self._print_skipped(self._course.lessons[number : next_lesson.lesson - 1])
            self._start(next_lesson)
            self._open(None)
        else:
            play.reset(self._topology, self._provider, self._console)
            self._print(self._course.closing_text, "green")
            self._print_skipped(self._course.lessons[number:])

    def _print_skipped(self, lessons: Sequence[Scenario]) -> None:
        for lesson in lessons:
            self._print(
                _NEEDS_LAB if self._course.mismatch(self._topology, lesson) else _NEEDS_ADD_ONS,
                number=lesson.lesson,
                command=self._course.remedy(self._topology, lesson),
            )
