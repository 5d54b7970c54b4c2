"""Starts a course scenario, opens its pages, checks its steps and resets it.

The command line and the web UI both call these functions. The caller must get the user's consent
before `start`, because the scripts are someone else's and run as root.

A scenario is reset by loading the "baseline", a save of the lab from before its start. A "lesson"
is a scenario of a built-in course, whose own scripts set it up and revert it instead.
"""

from __future__ import annotations

import time
from dataclasses import dataclass, replace

from labtool.console import Console
from labtool.errors import UsageError
from labtool.model.plan.topology import Topology
from labtool.model.state import operations
from labtool.model.state.operations import OperationKind
from labtool.operations import power
from labtool.provision.providers import Provider, require_running
from labtool.training.courses import (
    attempts,
    environment,
    lessons,
    loader,
    offline,
    scripts,
)
from labtool.training.courses.attempts import Attempt
from labtool.training.courses.model import NODE_NAMES, Page, Scenario, ScriptKind
from labtool.training.courses.scripts import Runner, ScriptResult
from labtool.training.scenarios import baseline, failed_check, progress
from labtool.training.scenarios.attempts import seconds_since

_CONFLICTS = frozenset({OperationKind.SCENARIO, OperationKind.ROTATION})


@dataclass(frozen=True, slots=True)
class Opened:
    """The result of opening a page.

    Attributes:
        first_time: whether this call started the page's scripts.
        terminal_command: the line to type into a terminal on the first node, which runs the
            foreground script. It is "" if there is none, or if the page was opened before.
    """

    attempt: Attempt
    page: Page
    first_time: bool
    terminal_command: str = ""


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The result of checking one page. A page without a verify script passes.

    Attributes:
        output: what the script printed, and why it was stopped if it timed out.
    """

    page: Page
    passed: bool
    timed_out: bool = False
    output: str = ""


def require_startable(topology: Topology, provider: Provider, scenario: Scenario) -> None:
    """Fail if the scenario cannot run on this lab at all, or not now.

    Raises:
        UsageError: the lab is unsuitable or stopped, or another scenario is running.
    """
    if not scenario.lesson:
        topology.require("courses", scenario=scenario.id, create_command=scenario.create_command)
    if any(asset.host >= len(environment.hosts(topology)) for asset in scenario.assets):
        raise UsageError(
            f"cannot start {scenario.id} on lab {topology.name}: the scenario copies files to a "
            f"second node, {NODE_NAMES[1]}",
            next_step=scenario.create_command,
        )
    operations.require_finished(topology.name, conflicts=_CONFLICTS)
    require_running(topology, provider, [node.name for node in topology.nodes])


def start(  # noqa: PLR0913 - two are options
    topology: Topology,
    provider: Provider,
    scenario: Scenario,
    console: Console,
    *,
    block_network: bool = False,
    language: str = "en",
) -> Attempt:
    """Save the lab and copy the scenario's files. Its scripts start when `open_page` is called.

    A built-in lesson needs no save, and ends the lesson that is running.

    Raises:
        UsageError: the scenario cannot run on this lab, or another one is running.
        LabtoolError: the setup failed. `reset` restores the lab.
    """
    course = lessons.course_of(scenario.id) if scenario.lesson else None
    if course:
        course.require_suitable(topology, scenario)
        if attempts.current_lesson(topology.name):
            reset(topology, provider, console)
    require_startable(topology, provider, scenario)
    save = "" if course else baseline.ensure(topology, provider, console)
    with operations.lock(topology.name, conflicts=_CONFLICTS):
        if course:
            course.require_intact(topology, provider)
        failed_check.clear(topology.name)
        attempts.begin(Attempt(topology.name, save, block_network, language=language), scenario)
        if block_network:
            with console.step("Block outside network access"):
                offline.block(topology, provider)
        with console.step("Prepare the lesson" if course else "Copy the scenario's files") as step:
            environment.install(topology, provider, scenario)
            if course:
                course.set_up(topology, provider, scenario, step)
        return attempts.update(topology.name, lambda attempt: replace(attempt, began=time.time()))


def open_page(runner: Runner, name: str | None = None) -> Opened:
    """Make a page the current one. The first time, start its background script without waiting.

    The caller runs the foreground script: in a terminal with `Opened.terminal_command`, or else
    with `wait_for_setup`.

    Args:
        runner: runs scripts on the lab.
        name: a page that was opened before, or the first one that was not. The default is the
            current page, which after `start` is the first.

    Raises:
        UsageError: no scenario is running, or an earlier page has not been opened yet.
    """
    attempt = attempts.require_ready(runner.topology.name)
    scenario = attempt.scenario
    page = scenario.page(name) if name else attempt.current_page
    earlier = scenario.pages[: scenario.pages.index(page)]
    if skipped := [other for other in earlier if other.name not in attempt.opened]:
        raise UsageError(
            f"cannot open {page.label} before {skipped[0].label}, whose scripts must run first",
            next_step=f"labtool scenario next {runner.topology.name}",
        )
    first_time = False

    def enter(stored: Attempt) -> Attempt:
        nonlocal first_time
        if page.name not in stored.opened:
            first_time = True
            failed_check.skip(runner.topology.name)
            if page.background:
                runner.launch(page, "background")
            stored = replace(stored, opened=(*stored.opened, page.name))
        return _record_if_solved(replace(stored, page=page.name), scenario)

    attempt = attempts.update(runner.topology.name, enter)
    return Opened(attempt, page, first_time, scripts.terminal_command(page) if first_time else "")


def wait_for_setup(runner: Runner, page: Page, console: Console) -> list[ScriptResult]:
    """Run a newly opened page's foreground script, and wait for it and the background script.

    After the timeout, the foreground script is stopped. The background script keeps running,
    because some are meant to, such as one that forwards a port.
    """
    limit = runner.timeout or scripts.SETUP_SECONDS * runner.topology.patience
    deadline = time.monotonic() + limit
    waits: list[tuple[ScriptKind, float]] = [("background", deadline)] if page.background else []
    if page.foreground:
        runner.launch(page, "foreground", limit)
        waits.append(("foreground", deadline + 10))
    outcomes = []
    for kind, end in waits:
        with console.step(f"Run the {kind} script of {page.label}") as step:
            outcome = runner.wait(page, kind, end - time.monotonic(), step.update)
            step.update("")
            step.failed = outcome.code != 0
        outcomes.append(outcome)
    return outcomes


def check(runner: Runner, name: str | None = None, *, language: str = "") -> CheckResult:
    """Run the verify script of a page (default: the current one), and record a pass.

    A step stays passed, because a later step may undo its result.

    Raises:
        UsageError: no scenario is running, or the page has not been opened.
    """
    topology, provider = runner.topology, runner.provider
    attempt = attempts.require_ready(topology.name)
    scenario = attempt.scenario
    page = scenario.page(name) if name else attempt.current_page
    if not page.verify:
        return CheckResult(page, passed=True)
    if page.name not in attempt.opened:
        raise UsageError(
            f"{page.label} has not been opened yet",
            next_step=f"labtool scenario next {topology.name}",
        )
    require_running(topology, provider, [topology.masters[0].name])
    limit = runner.timeout or scripts.VERIFY_SECONDS * topology.patience
    outcome = runner.verify(page, limit, language or attempt.language)
    if outcome.code == 0 and scenario.lesson:
        failure = lessons.course_of(scenario.id).complete_check(topology, provider, scenario, page)
        if failure:
            outcome = replace(outcome, code=1, output=failure)
    if outcome.code != 0:
        output, timed_out = outcome.output, outcome.code is None
        if timed_out:
            output = f"{output}\n{outcome.file} timed out after {limit:g} s".strip()
        _record_failure(topology, attempt, page, output)
        return CheckResult(page, passed=False, timed_out=timed_out, output=output)

    def record(stored: Attempt) -> Attempt:
        passed = tuple(dict.fromkeys((*stored.passed, page.name)))
        return _record_if_solved(replace(stored, passed=passed), scenario)

    failed_check.record_pass(topology.name, _in_english(attempt, page).title)
    attempts.update(topology.name, record)
    return CheckResult(page, passed=True, output=outcome.output)


def _in_english(attempt: Attempt, page: Page) -> Page:
    return replace(attempt, language="en").scenario.page(page.name)


def _record_failure(topology: Topology, attempt: Attempt, page: Page, output: str) -> None:
    """Store the step's title in each language, and the cause, for the trainer of a class."""
    english = _in_english(attempt, page)
    lines = output.strip().split("\n")
    failed_check.record(
        topology.name,
        lambda language: english.in_language(language).title,
        lines[lessons.course_for(topology).cause_line],
    )


def advance(
    runner: Runner, *, skip: bool = False, language: str = ""
) -> tuple[CheckResult | None, Opened | None]:
    """Check the current page, and open the next one if it passes.

    Returns:
        The check, or None if the page needed none or `skip` is set; and the opened page, or None
        if the check failed or this is the last page.
    """
    attempt = attempts.require_ready(runner.topology.name)
    if not attempt.page:
        return None, open_page(runner)
    page, result = attempt.current_page, None
    if page.verify and page.name not in attempt.passed and not skip:
        result = check(runner, language=language)
        if not result.passed:
            return result, None
    following = attempt.scenario.page_after(page.name)
    return result, open_page(runner, following.name) if following else None


def _record_if_solved(attempt: Attempt, scenario: Scenario) -> Attempt:
    """Record the scenario as solved if all checks passed or, without any, all pages were read."""
    graded = scenario.graded_steps
    required, done = (graded, attempt.passed) if graded else (scenario.pages, attempt.opened)
    if attempt.solved or any(page.name not in done for page in required):
        return attempt
    seconds = max(seconds_since(attempt.began), 0.001)  # 0 would mean unsolved
    has_unique_id = scenario.lesson or loader.repository(scenario.directory)
    directory = "" if has_unique_id else str(scenario.directory)
    progress.record(scenario.id, seconds, hints=0, lab=attempt.lab, directory=directory)
    return replace(attempt, solved=seconds)


def can_reset(lab: str) -> bool:
    """Return whether a course scenario is running, or its reset was interrupted."""
    load = operations.find(lab, OperationKind.LOAD)
    return attempts.current(lab) is not None or (load is not None and load.data == baseline.NAME)


def reset(topology: Topology, provider: Provider, console: Console) -> Topology:
    """End the scenario, and return the lab to its state before the start.

    If a quick reset is not possible, the nodes are recreated, so open terminals close. The API
    server's published port then changes if another program has taken it.

    Raises:
        UsageError: no course scenario is running, or its save was deleted.
    """
    lab = topology.name
    if attempts.current_lesson(lab):
        _end_lesson(topology, provider, console)
        return topology
    interrupted = attempts.current(lab) is None and can_reset(lab)
    save = baseline.NAME if interrupted else attempts.require_started(lab).baseline
    return baseline.restore(lab, save, console)


def _end_lesson(topology: Topology, provider: Provider, console: Console) -> None:
    lab = topology.name
    with operations.lock(lab):
        # A partly reverted lesson cannot be resumed.
        attempts.update(lab, lambda attempt: replace(attempt, began=0.0))
        course = lessons.course_for(topology)
        with console.step(course.clean_up_title):
            course.clean_up(topology, provider)
        operations.finish(lab, OperationKind.SCENARIO)
        power.wait_ready(topology, console)
