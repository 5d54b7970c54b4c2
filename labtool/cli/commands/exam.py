"""labtool exam: Take a timed practice exam."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click
from rich.text import Text

from labtool.cli.commands import _labs, _scenario_text
from labtool.cli.commands.scenario import exam_option, language_option, path_option
from labtool.console import Console, counted, table
from labtool.errors import LabtoolError, UsageError
from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider
from labtool.training.scenarios import (
    attempts,
    curriculum,
    library,
    phrases,
    readiness,
    results,
    score,
    score_history,
)
from labtool.training.scenarios import exam as exams
from labtool.training.scenarios.exam import Exam, Examiner, timer
from labtool.training.scenarios.model import read
from labtool.training.scenarios.script_runner import ScriptRunner

_LAB = click.argument("lab", required=False)
_TASK = click.argument("args", nargs=-1, metavar="[LAB] [NUMBER]")
accept_zero_option = click.option(
    "--accept-zero", is_flag=True, help="Give no points for checks that cannot run, and continue."
)


@click.group(
    epilog="""\b
Examples:
  labtool exam start --tasks 8           Draw 8 tasks, weighted by CKA domain
  labtool exam start --exam cks          Take the CKS instead
  labtool exam start --seed 7            Draw the same tasks again
  labtool exam status                    List the tasks and the remaining time
  labtool exam flag                      Flag the current task for review
  labtool exam open 5                    Go to task 5
  labtool exam end --report out          Show the score and save it as HTML and JSON
  labtool exam scores                    List your scores and weakest competencies
  labtool exam table class/*.json        Compare the results of a class"""
)
def command() -> None:
    """Take a timed practice exam.

    Do the tasks in any order. The clock stops while labtool sets up, grades or resets a task.
    Checks, hints and solutions are disabled; the score report explains what failed.
    """


@command.command()
@_LAB
@exam_option()
@path_option
@language_option
@click.option(
    "--tasks",
    type=click.IntRange(1, 40),
    default=exams.FULL_LENGTH,
    show_default=True,
    help="Set the number of tasks.",
)
@click.option(
    "--minutes", type=click.FloatRange(1, 600), help="Set the time limit.  [default: 7.5 per task]"
)
@click.option(
    "--only",
    metavar="DIR",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Draw only from the scenarios in DIR.",
)
@click.option(
    "--seed", type=int, help="Set the random seed, to draw the same tasks on identical labs."
)
@click.pass_obj
def start(console: Console, /, lab: str | None, lang: str | None, **options: Any) -> None:
    """Draw the tasks and open the first one."""
    topology, provider = _labs.find(lab)
    exam = draw(topology, provider, console, **options)
    _show_task(console, topology, Examiner(topology, provider, console).start(exam), lang)


@command.command()
@_LAB
@language_option
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.pass_obj
def status(console: Console, lab: str | None, lang: str | None, *, as_json: bool) -> None:
    """List the tasks and show the remaining time."""
    topology, _ = _labs.find(lab)
    exam = exams.require(topology.name)
    overview = exams.overview(exam, phrases.language(lang))
    if as_json:
        console.data(overview)
        return
    rows = (
        (
            str(task["number"]),
            task["state"] + (", flagged" if task["flagged"] else ""),
            "cluster" if task["cluster_wide"] else "namespace",
            str(task["points"]),
            task["title"],
        )
        for task in overview["tasks"]
    )
    _show_clock(console, exam)
    console.show(table(("task", "state", "scope", "points", "title"), rows))
    if exam.caveat:
        console.warn(exam.caveat)
    if exam.ungraded:
        console.warn(f"a task is not graded: {exam.ungraded}")


@command.command("next")
@_LAB
@language_option
@accept_zero_option
@click.pass_obj
def next_(console: Console, lab: str | None, lang: str | None, *, accept_zero: bool) -> None:
    """Go to the next task that you have not started.

    After the last one, review the tasks in progress, flagged tasks first.
    """
    topology, provider = _labs.find(lab)
    exam = Examiner(topology, provider, console, accept_zero).next_task()
    if exam.began:
        _show_task(console, topology, exam, lang)
    if len(exam.results) == len(exam.tasks) or exam.is_over:
        reason = "Time is up" if exam.is_over else "You have seen all tasks"
        console.info(f"{reason}. next: labtool exam end {topology.name}")


@command.command("open")
@_TASK
@language_option
@accept_zero_option
@click.pass_obj
def open_(console: Console, args: tuple[str, ...], lang: str | None, *, accept_zero: bool) -> None:
    """Go to a task, or show the current task again.

    A namespaced task keeps your work when you leave it. A cluster-wide task is graded and reset,
    and starts over if you return. The best result of each task counts.
    """
    topology, provider, number = _parse_task(args)
    exam = Examiner(topology, provider, console, accept_zero).open_task(number)
    _show_task(console, topology, exam, lang)


@command.command()
@_TASK
@click.option("--remove", is_flag=True, help="Remove the flag.")
@click.pass_obj
def flag(console: Console, args: tuple[str, ...], *, remove: bool) -> None:
    """Flag a task for review (default: the current task)."""
    topology, _, number = _parse_task(args)
    exam = exams.flag(topology.name, number, flagged=not remove)
    console.info(f"Flagged tasks: {', '.join(map(str, exam.flagged)) or 'none'}")


@command.command()
@_LAB
@language_option
@click.option(
    "--report",
    "report_dir",
    metavar="DIR",
    type=click.Path(file_okay=False, path_type=Path),
    help="Write exam.json and exam.html into DIR.",
)
@click.option("--json", "as_json", is_flag=True, help="Print the score report as JSON.")
@accept_zero_option
@click.pass_obj
def end(  # noqa: PLR0913 - one per option
    console: Console,
    lab: str | None,
    lang: str | None,
    report_dir: Path | None,
    *,
    as_json: bool,
    accept_zero: bool,
) -> int:
    """End the exam, and show and store the score. Exits with code 1 if you did not pass."""
    topology, provider = _labs.find(lab)
    exam = Examiner(topology, provider, console, accept_zero).finish()
    language = phrases.language(lang)
    stored = score_history.store(exam, topology.name, language)
    console.info(f"Stored the score in {stored}. To list your scores: labtool exam scores")
    if report_dir:
        for path in score.write(exam, topology.name, language, report_dir):
            console.info(f"Wrote {path}")
    if as_json:
        console.data(score.as_dict(exam, topology.name))
    else:
        console.show(score.as_text(exam, language))
    exams.end(topology.name)
    return 0 if exam.passed else 1


@command.command("timer", hidden=True)
@click.argument("lab")
@click.pass_obj
def timer_(console: Console, lab: str) -> None:
    """Grade the exam when its time is up. `exam start` runs this in the background."""
    timer.run(lab, lambda: Examiner(*_labs.find(lab), console, accept_zero=True).grade_at_limit())


@command.command()
@_LAB
@exam_option(None)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.pass_obj
def scores(console: Console, lab: str | None, certification: str | None, *, as_json: bool) -> None:
    """List the scores and weakest competencies.

    Without LAB, the list covers all labs, including deleted ones.
    """
    rows = []
    for file in score_history.files(lab or ""):
        try:
            rows.append(score_history.describe(file))
        except LabtoolError as error:
            console.warn(error.what)
    rows = [row for row in rows if certification in {None, row["exam"]}]
    if as_json:
        console.data(rows)
        return
    if not rows:
        option = f" --exam {certification}" if certification else ""
        console.info(f"No exam scores found. next: labtool exam start{option}")
    for name in curriculum.EXAMS:
        attempts_at_exam = [row for row in rows if row["exam"] == name]
        if not attempts_at_exam:
            continue
        heading = f"{name.upper()} (passing score: {curriculum.load(name).passing_percent}%)"
        console.show(Text(heading, style="bold"))
        for row in sorted(attempts_at_exam, key=lambda row: row["ended"]):
            console.raw(_score_line(row))  # a table would wrap or shorten the paths
        files = score_history.files(lab) if lab else readiness.learner_files()
        _show_weakest(console, readiness.assess(files, name), name)


def _score_line(row: dict[str, Any]) -> str:
    bar = ("█" * (row["per_cent"] // 10)).ljust(10, "·")
    verdict = "passed" if row["passed"] else "failed"
    if row["missing"]:
        verdict += " (too few tasks)"
    return f"{row['ended']}  {bar} {row['per_cent']:3}% {verdict}  {row['html']}\n"


def _show_weakest(console: Console, tested: list[readiness.Competency], certification: str) -> None:
    if not tested:
        return
    total = len(curriculum.load(certification).competencies)
    weak = [competency for competency in tested if competency.weak]
    console.show(Text(f"Competencies tested: {len(tested)} of {total}. Weak: {len(weak)}."))
    if weak:
        rows = (
            (f"  {item.summary}", f"{item.per_cent:3}% in {counted(item.tasks, 'task')}")
            for item in weak[: readiness.SHOWN]
        )
        console.show(table(("", ""), rows))
        console.info(f"next: labtool learn --exam {certification} --weakest")


@command.command("table")
@click.argument(
    "files",
    nargs=-1,
    required=True,
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
)
@click.pass_obj
def table_(console: Console, files: tuple[Path, ...]) -> None:
    """Compare the exam results of a class.

    Each row is named after its file (NAME.json) or directory (NAME/exam.json).
    """
    sheets = results.read(files)
    for name in sorted({sheet.exam for sheet in sheets}):
        domains = curriculum.load(name).domains
        rows = (
            (
                sheet.who,
                str(sheet.per_cent),
                "yes" if sheet.passed else "no",
                f"{sheet.minutes:.0f}",
                *(sheet.share(domain) for domain in domains),
            )
            for sheet in sheets
            if sheet.exam == name
        )
        console.show(table(("name", "%", "passed", "min", *domains), rows))
    hardest = (
        (name, f"{solved} of {attempts}") for name, solved, attempts in results.solve_counts(sheets)
    )
    console.show(table(("task", "solved by"), hardest))


def draw(topology: Topology, provider: Provider, console: Console, **options: Any) -> Exam:
    """Draw the exam that the options of `exam start` describe."""
    only, extra = options.pop("only"), options.pop("extra_dirs")
    scenarios = [*map(read, library.scenario_dirs(only))] if only else library.all_scenarios(extra)
    return exams.compose(ScriptRunner(topology, provider), scenarios, console, **options)


def _parse_task(args: tuple[str, ...]) -> tuple[Topology, Provider, int]:
    """Parse `[LAB] [NUMBER]`."""
    labs = list(args)
    number = click.INT(labs.pop()) if labs and labs[-1].isdecimal() else None
    if len(labs) > 1:
        raise UsageError(
            f"expected [LAB] [NUMBER], got {' '.join(args)!r}", next_step="labtool exam status"
        )
    topology, provider = _labs.find(labs[0] if labs else None)
    return topology, provider, exams.require(topology.name).number if number is None else number


def _show_task(console: Console, topology: Topology, exam: Exam, lang: str | None) -> None:
    task = attempts.require_ready(topology).scenario
    language = phrases.language(lang)
    console.show(_scenario_text.task(task, topology, language, exam.certification))
    if not task.isolated:
        console.show(Text(phrases.say("cluster-wide", language), style="yellow"))
    _show_clock(console, exam)


def _show_clock(console: Console, exam: Exam) -> None:
    time_left = "time is up" if exam.is_over else f"{int(exam.left) // 60} min left"
    console.show(Text(f"task {exam.number} of {len(exam.tasks)}, {time_left}"))
