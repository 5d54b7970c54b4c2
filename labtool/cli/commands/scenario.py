"""labtool scenario: Practice with build tasks and troubleshooting scenarios.

There are two formats. A scenario.yaml, such as a built-in scenario, is one task with checks, hints
and solutions, which `play` runs. A course's scenario or a lesson is a series of steps in
Killercoda's format, which `_course.Player` runs. An attempt is the stored state of a running one.
"""

from __future__ import annotations

import os
import shlex
import shutil
import time
from collections.abc import Callable
from dataclasses import asdict
from itertools import islice
from pathlib import Path

import click
from click.decorators import FC
from rich.text import Text

from labtool.cli.commands import _challenge, _course, _labs, _scenario_text
from labtool.console import Console, counted, table
from labtool.errors import SpecError, UsageError
from labtool.model.kubeconfig import user_config
from labtool.model.plan.topology import Topology
from labtool.model.state.lab import directory_names, published_kubeconfig
from labtool.paths import asset
from labtool.training.challenges import history
from labtool.training.challenges import play as challenge_play
from labtool.training.courses import attempts as course_attempts
from labtool.training.courses import play as course_play
from labtool.training.courses.scripts import SETUP_SECONDS, VERIFY_SECONDS, Runner
from labtool.training.scenarios import (
    attempts,
    baseline,
    curriculum,
    exam,
    library,
    phrases,
    play,
    solution_text,
)
from labtool.training.scenarios.attempts import Attempt
from labtool.training.scenarios.grading import CheckState
from labtool.training.scenarios.model import FILE, read
from labtool.training.scenarios.randomness import lint_warnings
from labtool.training.scenarios.script_runner import ScriptRunner
lazy from labtool.training.scenarios import selftest

# `labtool scenario new` copies this scenario because it is small and works on every lab.
_EXAMPLE = "pods-stay-pending"
_LAB = click.argument("lab", required=False)
_JSON = click.option("--json", "as_json", is_flag=True, help="Print JSON.")
_YES = click.option("-y", "--yes", is_flag=True, help="Skip the confirmation prompt.")
_TIMEOUT = click.option(
    "--timeout", type=click.IntRange(1, 86400), metavar="SECONDS",
    help=f"Limit each script of a course.  [default: {SETUP_SECONDS}; checks: {VERIFY_SECONDS}]",
)  # fmt: skip
language_option = click.option(
    "--lang",
    type=click.Choice(phrases.LANGUAGES),
    help="Set the display language.  [default: from the locale]",
)
path_option = click.option(
    "--path",
    "extra_dirs",
    multiple=True,
    metavar="DIR",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Load additional scenarios from DIR. Can be repeated.",
)
series_option = click.option(
    "--series", type=click.Choice(curriculum.SERIES), help="Select a series instead of an exam."
)


def exam_option(default: str | None = curriculum.DEFAULT) -> Callable[[FC], FC]:
    """Return the option that selects a certification exam."""
    return click.option(
        "--exam",
        "certification",
        type=click.Choice(curriculum.EXAMS, case_sensitive=False),
        default=default,
        show_default=True,
        help="Select the exam.",
    )


@click.group(
    epilog="""\b
Examples:
  labtool scenario list                  List the scenarios
  labtool scenario start node-not-ready  Start a scenario
  labtool scenario start --challenge     Break the lab at random
  labtool scenario check                 Check your work
  labtool scenario reset                 Restore the lab
  labtool scenario list ./course         List a course in Killercoda's format
  labtool scenario start ./course/pods   Start one of its scenarios (docs/teach/courses.md)
  labtool scenario sheet --solutions     Write a printable answer sheet
  labtool learn                          Practice interactively"""
)
def command() -> None:
    """Practice with build tasks and troubleshooting scenarios.

    A scenario asks you to build something or to repair a fault. Checks test the result on the
    lab, so any working solution passes. Each scenario uses its own namespace.
    """


def _running_scenario(topology: Topology) -> Attempt:
    """Return the lab's running built-in scenario. Fails during an exam."""
    exam.reject_help(topology)
    return attempts.require_ready(topology)


def _player(
    console: Console, lab: str | None, timeout: int | None, *, as_json: bool
) -> _course.Player:
    """Return the player of the lab's course scenario. Fails if the lab runs an exam instead."""
    topology, provider = _labs.find(lab)
    if exam.is_running(topology.name) and not course_attempts.current(topology.name):
        raise UsageError(
            f"lab {topology.name} is running an exam, whose tasks have no steps",
            next_step=f"labtool exam open {topology.name}",
        )
    return _course.Player(console, Runner(topology, provider, timeout), as_json)


def _reject_course_options(**options: object) -> None:
    """Fail if an option that applies only to courses was given for another scenario."""
    if given := [name for name, value in options.items() if value]:
        raise UsageError(
            f"--{given[0]} applies only to scenarios in Killercoda's format",
            next_step=f"omit --{given[0]}",
        )


def _require_course_path(path: Path) -> None:
    """Fail if the path is missing. The other subcommands take a lab's name in its position."""
    if os.path.exists(path):  # noqa: PTH110 - Path.exists raises an error for a name that is too long
        return
    is_lab = str(path) in directory_names()
    raise UsageError(
        f"the course directory {str(path)!r} does not exist",
        next_step=f"labtool scenario list --lab {path}" if is_lab else "labtool scenario list",
    )


@command.command("list")
@click.argument("course", metavar="[DIR]", required=False, type=click.Path(path_type=Path))
@exam_option()
@series_option
@click.option("--challenges", is_flag=True, help="Show your challenges and time by area instead.")
@click.option("--lab", metavar="LAB", help="List only the scenarios that this lab supports.")
@path_option
@language_option
@_JSON
@click.pass_obj
def list_(  # noqa: PLR0913 - one per option
    console: Console,
    course: Path | None,
    certification: str,
    extra_dirs: tuple[Path, ...],
    lang: str | None,
    *,
    series: str | None,
    challenges: bool,
    lab: str | None,
    as_json: bool,
) -> None:
    """List an exam's scenarios by domain, or those of the course in DIR."""
    if challenges and (course or series):
        raise UsageError("--challenges lists no scenarios", next_step="omit DIR and --series")
    if challenges:
        _list_challenges(console, lab, phrases.language(lang), as_json=as_json)
        return
    if course and lab:
        raise UsageError("--lab does not apply to a course", next_step="omit --lab")
    if course:
        _require_course_path(course)
        _course.list_course(console, course, as_json=as_json)
        return
    certification = series or certification
    language = phrases.language(lang)
    scenarios = library.for_exam(certification, extra_dirs)
    if lab:
        runner = ScriptRunner(*_labs.find(lab))
        scenarios = [scenario for scenario in scenarios if not runner.unmet_requirements(scenario)]
    if as_json:
        console.data(
            [
                {
                    "id": scenario.id,
                    "title": scenario.title.in_language(language),
                    "domain": scenario.topic(certification),
                    "kind": scenario.kind,
                    "competencies": scenario.competencies_in(certification),
                    "exams": scenario.counts_for,
                    "topology": scenario.topology,
                    "balancers": scenario.balancers,
                    "addons": scenario.addons,
                    "only": scenario.only,
                    "blank": scenario.blank,
                    "minutes": scenario.minutes,
                    "points": scenario.points,
                }
                for scenario in scenarios
            ]
        )
        return
    rows = (
        (s.id, s.kind, s.topic(certification), s.lab, str(s.minutes), s.title.in_language(language))
        for s in scenarios
    )
    console.show(table(("scenario", "kind", "domain", "lab", "min", "title"), rows))
    if series:
        return
    others = " or ".join(f"--exam {name}" for name in curriculum.EXAMS if name != certification)
    console.info(f"These count for the {certification.upper()}. For another exam, add {others}.")


def _list_challenges(console: Console, lab: str | None, language: str, *, as_json: bool) -> None:
    rows = history.by_area(_labs.find(lab)[0].name if lab else "")
    if as_json:
        console.data([asdict(row) for row in rows])
    else:
        console.show(_challenge.progress_table(rows, language))


@command.command()
@click.argument("args", nargs=-1, metavar="[LAB] SCENARIO|PATH|CODE")
@_challenge.options
@path_option
@language_option
@click.option("-y", "--yes", is_flag=True, help="Run a course's scripts without asking.")
@click.option(
    "--offline/--online", default=None,
    help="Block or allow a course's outside network access.  [default: ask; with --yes, allow]",
)  # fmt: skip
# For the web UI, which has already asked, and runs the foreground scripts in its own terminal.
@click.option("--no-open", is_flag=True, hidden=True)
@_TIMEOUT
@_JSON
@click.pass_obj
def start(  # noqa: PLR0913 - one per option
    console: Console,
    args: tuple[str, ...],
    extra_dirs: tuple[Path, ...],
    lang: str | None,
    *,
    request: _challenge.Request,
    yes: bool,
    offline: bool | None,
    no_open: bool,
    timeout: int | None,
    as_json: bool,
) -> None:
    """Set up a scenario and show its task.

    PATH is a directory with an index.json in Killercoda's format, or a lesson such as tour/1.
    CODE repeats a challenge.
    """
    topology, provider, rest = _labs.split_lab(
        args, "labtool scenario start LAB SCENARIO", only_one="scenario"
    )
    if not (rest or request.is_given):
        raise UsageError("specify exactly one scenario", next_step="labtool scenario list")
    language = phrases.language(lang)
    challenge = request.parse(rest[0], extra_dirs) if rest else request.draw(topology, provider)
    if not challenge and (imported := _course.find(rest[0], extra_dirs)):
        if imported.lesson and offline:
            raise UsageError("a lesson downloads nothing", next_step="omit --offline")
        exam.reject_help(topology)
        player = _course.Player(console, Runner(topology, provider, timeout), as_json)
        player.start(imported, language, yes=yes, block_network=offline, show=not (yes and no_open))
        return
    task = challenge or library.find(rest[0], extra_dirs)
    _reject_course_options(offline=offline, timeout=timeout)
    scenario = challenge_play.start_task(topology, provider, task, console).scenario
    if as_json:
        title = scenario.title.in_language(language)
        text = scenario.story.in_language(language)
        console.data(
            {"scenario": scenario.id, "title": title, "points": scenario.points, "text": text}
        )
    else:
        console.show(_scenario_text.task(scenario, topology, language))


@command.command("next")
@_LAB
@click.option("--skip", is_flag=True, help="Continue without checking the current step.")
@_TIMEOUT
@_JSON
@click.pass_obj
def next_(
    console: Console, lab: str | None, timeout: int | None, *, skip: bool, as_json: bool
) -> int:
    """Go to the next step of a course's scenario.

    Checks the current step first, and exits with code 1 if it does not pass.
    """
    return _player(console, lab, timeout, as_json=as_json).advance(skip=skip)


@command.command()
@_LAB
@click.option("--step", metavar="STEP", help="Go to this step: a number, intro or finish.")
@_TIMEOUT
@_JSON
@click.pass_obj
def show(
    console: Console, lab: str | None, step: str | None, timeout: int | None, *, as_json: bool
) -> None:
    """Show the current step of a lesson or course, or go to another one."""
    _player(console, lab, timeout, as_json=as_json).show(step)


@command.command()
@_LAB
@language_option
@click.option("--step", metavar="N", help="Check this step of a course, not the current one.")
@_TIMEOUT
@_JSON
@click.pass_obj
def check(  # noqa: PLR0913 - one per option
    console: Console,
    lab: str | None,
    lang: str | None,
    *,
    step: str | None,
    timeout: int | None,
    as_json: bool,
) -> int:
    """Check your work on the running scenario or course step.

    Exits with code 1 unless all checks pass. Built-in checks do not change the lab.
    """
    topology, provider = _labs.find(lab)
    if course_attempts.current(topology.name):
        return _course.Player(console, Runner(topology, provider, timeout), as_json).check(step)
    attempt = _running_scenario(topology)
    _reject_course_options(step=step, timeout=timeout)
    play.require_gradable(topology, provider, attempt)
    results = play.check(topology, provider, attempt)
    language = phrases.language(lang)
    if as_json:
        console.data(_scenario_text.as_dict(attempt.scenario, results, language))
    else:
        console.show(_scenario_text.check_results(attempt.scenario, results, language))
    is_solved = all(result.state is CheckState.PASSED for result in results)
    if is_solved and attempt.scenario.challenge and not as_json:
        console.show(Text(f"\n{attempt.scenario.explanation.in_language(language)}"))
    return 0 if is_solved else 1


@command.command()
@_LAB
@language_option
@click.pass_obj
def hint(console: Console, lab: str | None, lang: str | None) -> None:
    """Show the next hint. In a course, expand the hints and solutions of the current step."""
    topology, provider = _labs.find(lab)
    if course_attempts.current(topology.name):
        _course.Player(console, Runner(topology, provider)).show(None, expand=True)
        return
    attempt = _running_scenario(topology)
    console.show(_scenario_text.next_hint(topology.name, attempt, phrases.language(lang)))


@command.command()
@_LAB
@language_option
@click.option(
    "--solution", "number", default=1, show_default=True,
    help="Select a solution by number.",
)  # fmt: skip
@click.option("--apply", is_flag=True, help="Also apply the solution to the lab.")
@click.pass_obj
def solve(console: Console, lab: str | None, lang: str | None, number: int, *, apply: bool) -> None:
    """Show a solution and its explanation."""
    topology, provider = _labs.find(lab)
    if course_attempts.current(topology.name):
        raise UsageError(
            "a scenario in Killercoda's format has no separate solutions",
            next_step=f"labtool scenario hint {topology.name}, which shows those in its text",
        )
    attempt = _running_scenario(topology)
    scenario, language = attempt.scenario, phrases.language(lang)
    if not 1 <= number <= len(scenario.solutions):
        raise UsageError(
            f"{scenario.id} has {counted(len(scenario.solutions), 'solution')}, numbered from 1"
        )
    attempt.with_solution_shown().save(topology.name)
    console.show(solution_text.describe(scenario, number, language, attempt.namespace))
    if apply:
        runner = play.runner_for(topology, provider, attempt)
        selftest.solve(runner, scenario.solutions[number - 1], console)


@command.command()
@_LAB
@_YES
@click.pass_obj
def reset(console: Console, lab: str | None, *, yes: bool) -> None:
    """Revert the running scenario and verify that the lab has recovered.

    After a challenge or a course's scenario, this asks before it discards every change to the lab
    since its start. After a lesson of the tour, it reverts only what the lessons change.
    """
    topology, provider = _labs.find(lab)
    _confirm_reset(topology.name, console, yes=yes)
    started = time.monotonic()
    if course_play.can_reset(topology.name):
        restored = course_play.reset(topology, provider, console)
        user_config.refresh(published_kubeconfig(restored), restored.context)
    else:
        attempt = attempts.require_started(topology)
        exam.forget_parked(topology.name, attempt)
        play.reset(topology, provider, attempt, console)
    console.info(f"Scenario reset on lab {topology.name} ({time.monotonic() - started:.0f} s)")


@command.command()
@_LAB
@language_option
@_YES
@click.pass_obj
def retry(console: Console, lab: str | None, lang: str | None, *, yes: bool) -> None:
    """Reset the running scenario or challenge, and start it again."""
    topology, provider = _labs.find(lab)
    if exam.is_running(topology.name) or course_attempts.current(topology.name):
        raise UsageError(
            f"lab {topology.name} is running an exam or a course, which this command cannot retry",
            next_step=f"labtool scenario reset {topology.name}, and then open the task again",
        )
    attempt = attempts.require_started(topology)
    _confirm_reset(topology.name, console, yes=yes)
    scenario = challenge_play.start_over(topology, provider, attempt, console).scenario
    console.show(_scenario_text.task(scenario, topology, phrases.language(lang)))


def _confirm_reset(lab: str, console: Console, *, yes: bool) -> None:
    if baseline.reset_discards_changes(lab):
        console.confirm(f"Discard every change to lab {lab} since the task started?", yes=yes)


@command.command()
@click.argument("directory", metavar="DIR", type=click.Path(path_type=Path))
@click.pass_obj
def new(console: Console, directory: Path) -> None:
    """Create a scenario in the directory DIR from a working example."""
    if directory.exists():
        raise UsageError(
            f"{directory} already exists", next_step=f"labtool scenario lint {directory}"
        )
    directory.mkdir(parents=True)
    shutil.copyfile(asset("scenarios") / _EXAMPLE / FILE, directory / FILE)
    lint_command = shlex.join(["labtool", "scenario", "lint", str(directory)])
    console.info(f"Created {directory / FILE}. next: {lint_command}")


@command.command()
@click.argument(
    "parents", metavar="[DIR]...", nargs=-1, type=click.Path(exists=True, path_type=Path)
)
@click.pass_obj
def lint(console: Console, parents: tuple[Path, ...]) -> int:
    """Validate scenario files (default: the built-in scenarios)."""
    directories = [
        child
        for parent in parents or (asset("scenarios"),)
        for child in library.scenario_dirs(parent)
    ]
    problems: list[str] = []
    code = 0
    for directory in directories:
        try:
            problems += _scenario_text.missing_translations(read(directory))
            for warning in lint_warnings(read(directory)):  # these do not affect the exit code
                console.warn(warning)
        except SpecError as error:
            problems += [f"{directory / FILE}:{mistake}" for mistake in error.mistakes]
            code = error.exit_code
    for line in problems:
        console.warn(line)
    console.info(f"{counted(len(directories), 'scenario')}, {counted(len(problems), 'problem')}")
    return code or int(bool(problems))


@command.command()
@click.argument("names", nargs=-1, metavar="[SCENARIO]...")
@path_option
@language_option
@click.option("--solutions", is_flag=True, help="Include solutions and explanations.")
@click.option(
    "-o",
    "--output",
    default="tasks.html",
    show_default=True,
    type=click.Path(dir_okay=False, path_type=Path),
    help="Write the page to this file.",
)
@click.pass_obj
def sheet(  # noqa: PLR0913 - one per option
    console: Console,
    names: tuple[str, ...],
    extra_dirs: tuple[Path, ...],
    lang: str | None,
    output: Path,
    *,
    solutions: bool,
) -> None:
    """Write scenarios to a printable HTML page (default: all scenarios)."""
    scenarios = [library.find(name, extra_dirs) for name in names] or library.all_scenarios(
        extra_dirs
    )
    output.parent.mkdir(parents=True, exist_ok=True)
    output.write_text(
        _scenario_text.sheet(scenarios, phrases.language(lang), solutions=solutions),
        encoding="utf-8",
    )
    console.info(f"Wrote {counted(len(scenarios), 'task')} to {output}")


@command.command()
@click.argument("args", nargs=-1, required=True, metavar="[LAB] SCENARIO...")
@path_option
@click.option("--first", is_flag=True, help="Test only the initial state and the first solution.")
@_YES
@click.pass_obj
def test(
    console: Console, args: tuple[str, ...], extra_dirs: tuple[Path, ...], *, first: bool, yes: bool
) -> int:
    """Test scenarios on a lab.

    Solutions must pass. The initial state and mistakes must fail.
    """
    topology, provider, names = _labs.split_lab(args, "labtool scenario test LAB SCENARIO")
    scenarios = [library.find(name, extra_dirs) for name in names]
    console.confirm(f"Run {counted(len(scenarios), 'scenario')} on lab {topology.name}?", yes=yes)
    failures = 0
    for scenario in scenarios:
        results = selftest.run_all(topology, provider, scenario, console)
        for result in islice(results, 1 if first else None):
            failures += bool(result.problem)
            console.show(Text(f"{scenario.id}: {result.name}: {result.problem or result.summary}"))
            for observation in result.messages:
                console.info(f"   {observation}")
    return 1 if failures else 0
