"""labtool learn: Work through scenarios interactively.

There are two modes, both driven by single keys. `_practice.Practice` shows one scenario or
challenge at a time, and `_tour.Tour` steps through the lessons of a built-in course. A beginner can
switch from the first to the second.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path

import click

from labtool.cli.commands import _challenge, _labs, _practice, _tour
from labtool.cli.commands.scenario import exam_option, language_option, path_option, series_option
from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan.topology import Topology
from labtool.training.courses import attempts as course_attempts
from labtool.training.courses import lessons
from labtool.training.courses.built_in import BuiltInCourse
from labtool.training.scenarios import exam, library, phrases


@click.command(
    epilog="""\b
Examples:
  labtool learn --tour                       Take the guided tour for beginners
  labtool learn --tour scheduler             Start one of its lessons, by name or number
  labtool learn --by-hand                    Build a cluster by hand on a --blank lab
  labtool create 3-master; labtool learn     Start the shortest unsolved scenario
  labtool learn service-refuses              Start a specific scenario
  labtool learn --exam cks --weakest         Practice your weakest CKS competencies
  labtool learn --series etcd                Recover from etcd disasters
  labtool learn --challenge --area etcd      Find a random fault from a user's complaint
  labtool learn --lang ru                    Show tasks in Russian"""
)
@click.argument("args", nargs=-1, metavar="[LAB] [SCENARIO|LESSON|CODE]")
@click.option("--tour", "guided", is_flag=True, help="Take the guided tour: how a cluster works.")
@click.option("--by-hand", is_flag=True, help="Build a cluster by hand, with every step checked.")
@_challenge.options
@exam_option(None)
@series_option
@click.option("--weakest", is_flag=True, help="Start with your weakest competencies in past exams.")
@path_option
@language_option
@click.pass_obj
def command(  # noqa: PLR0913 - one per option
    console: Console,
    args: tuple[str, ...],
    extra_dirs: tuple[Path, ...],
    lang: str | None,
    *,
    request: _challenge.Request,
    guided: bool,
    by_hand: bool,
    certification: str | None,
    series: str | None,
    weakest: bool,
) -> None:
    """Take the guided tour, or work through scenarios with checks, hints and solutions.

    Work on the lab in another terminal (`labtool shell m1`, `labtool kubectl`). Press q to quit
    and leave the scenario running. Run `labtool learn` again to resume it. The default exam
    is the CKA. CODE repeats a challenge.
    """
    options = _Options(guided, by_hand, request.is_given, series, certification, weakest)
    options.reject_conflicts()
    topology, provider, rest = _labs.split_lab(
        args, "labtool learn LAB SCENARIO", only_one="scenario"
    )
    name = rest[0] if rest else ""
    language = phrases.language(lang)
    if challenge := request.parse(name, extra_dirs):
        options = replace(options, challenge=True)
        options.reject_conflicts()
    if not console.interactive:
        raise UsageError(
            "labtool learn requires an interactive terminal",
            next_step=options.noninteractive_command(topology, name),
        )

    lesson = name
    if not options.selects_lesson(topology, name):
        task = challenge or (library.find(name, extra_dirs) if name else None)
        screen = _practice.Practice(console, topology, extra_dirs, language, request)
        screen.open(task, series or certification, weakest=weakest)
        wants_tour = screen.handle_keys()
        if not wants_tour:
            return
        lesson = ""
    exam.reject_help(topology)
    course = options.course(topology, name)
    tour = _tour.Tour(console, topology, provider, language, course)
    tour.run(course.find(lesson) if lesson else None, _practice.read_key)


@dataclass(frozen=True, slots=True)
class _Options:
    """The options that select what to learn. The methods' `name` is the argument after the lab."""

    tour: bool
    by_hand: bool
    challenge: bool
    series: str | None
    certification: str | None
    weakest: bool

    def reject_conflicts(self) -> None:
        """Raise UsageError if several options are given. Only --exam and --weakest combine."""
        exclusive = {
            "--tour": self.tour,
            "--by-hand": self.by_hand,
            "a challenge": self.challenge,
            "--series": self.series,
            "--exam": self.certification,
            "--weakest": self.weakest and not self.certification,
        }
        given = [option for option, value in exclusive.items() if value]
        if len(given) > 1:
            raise UsageError(
                f"cannot combine {given[0]} with {given[1]}", next_step="specify only one of them"
            )

    def selects_lesson(self, topology: Topology, name: str) -> bool:
        """Return whether to open a course: by option, by a lesson's name, or to resume one.

        Raises:
            UsageError: an option that selects scenarios is given too.
        """
        if self.tour or self.by_hand:
            return True
        if self.challenge:
            return False
        if name:
            is_lesson = name.startswith(lessons.PREFIXES)
        else:
            is_lesson = bool(course_attempts.current_lesson(topology.name))
        if is_lesson and (self.series or self.certification or self.weakest):
            raise UsageError(
                "--series, --exam and --weakest do not apply to lessons",
                next_step=f"omit them, or end the lesson: labtool scenario reset {topology.name}",
            )
        return is_lesson

    def course(self, topology: Topology, name: str) -> BuiltInCourse:
        """Return the course that is selected, or else the one that fits the lab."""
        if self.by_hand:
            return lessons.BY_HAND
        if name or self.tour:
            return lessons.course_of(name)  # without a name, this is the tour
        return lessons.course_for(topology)

    def noninteractive_command(self, topology: Topology, name: str) -> str:
        """Return the command to suggest if there is no terminal."""
        start = f"labtool scenario start {topology.name}"
        if self.challenge:
            return f"{start} {name or '--challenge'}"
        if self.tour or self.by_hand:
            return f"{start} {self.course(topology, name).name}/1"
        return "labtool scenario list"
