"""Formats practice scenarios for `labtool scenario`, `exam` and `learn`.

It renders a task, its check results and hints as text, JSON or HTML. `say` translates a
fixed label into the selected language.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from rich.text import Text

from labtool.model.plan.topology import Topology
from labtool.training.challenges import history
from labtool.training.scenarios import pages
from labtool.training.scenarios.attempts import Attempt
from labtool.training.scenarios.grading import CheckResult, CheckState
from labtool.training.scenarios.model import LocalizedText, Scenario
from labtool.training.scenarios.phrases import say
from labtool.training.scenarios.script_runner import substitute_image

_MARKS = {
    CheckState.PASSED: ("✓", "green"),
    CheckState.FAILED: ("✗", "bold red"),
    CheckState.UNKNOWN: ("?", "yellow"),
}


def task(scenario: Scenario, topology: Topology, language: str, exam: str = "") -> Text:
    """Format the task description and the command that opens a shell for it."""
    text = Text(scenario.title.in_language(language), style="bold")
    label = "" if scenario.challenge else f"{scenario.label(exam)}, "
    text.append(f"   {label}{scenario.minutes} min\n\n", style="dim")
    story = Text(f"{scenario.story.in_language(language)}\n\n", style="not bold")
    story.highlight_regex("`[^`]+`", "cyan")  # the backticks mark names even without colour
    text.append(story)
    if scenario.keeps:  # deleting these scores no points, so the learner must know
        label = say("must not be deleted", language)
        text.append(f"{label}: {', '.join(scenario.keeps)}\n\n", style="not bold")
    for url in scenario.docs:
        text.append(f"{say('documentation', language)}: {url}\n", style="not bold")
    if image := substitute_image(topology, scenario):
        text.append(f"{say('test image', language)} {image}\n", style="dim not bold")
    node = topology.node_name(scenario.begin)
    text.append(f"{say('start on', language)} {node}:  ", style="not bold")
    return text.append(f"labtool shell {topology.name} {node}", style="cyan not bold")


def check_results(scenario: Scenario, results: Sequence[CheckResult], language: str) -> Text:
    """Format the result of each check and the score."""
    text = Text()
    protected = say("No protected object was deleted", language)
    for result in results:
        mark, style = _MARKS[result.state]
        claim = result.claim_in(language) if result.check else protected
        text.append(f" {mark} ", style=style).append(f"{claim}\n")
        if result.state is CheckState.PASSED:
            continue
        label = "found" if result.state is CheckState.FAILED else "could not check"
        text.append(f"     {say(label, language)}: {result.detail}\n", style="dim")
        if result.check and result.state is CheckState.FAILED:
            advice = result.check.advice.in_language(language)
            text.append(f"     {say('inspect', language)}: {advice}\n")
    if sum(bool(result.check) for result in results) < len(scenario.checks):
        text.append(f"{say('more checks', language)}\n", style="dim")
    earned = sum(result.points for result in results)
    text.append(f"{say('points', language)}: {earned} / {scenario.points}")
    if all(result.state is CheckState.PASSED for result in results):
        text.append(f"   {say('all checks passed', language)}", style="bold green")
    return text


def as_dict(scenario: Scenario, results: Sequence[CheckResult], language: str) -> dict[str, Any]:
    """Return the check results and the score for `--json`."""
    return {
        "scenario": scenario.id,
        "points": scenario.points,
        "reached": sum(result.points for result in results),
        "checks": [
            {
                "claim": outcome.claim_in(language),
                "points": outcome.check.points if outcome.check else 0,
                "state": outcome.state.value,
                "found": outcome.detail,
                "advice": outcome.check.advice.in_language(language) if outcome.check else "",
            }
            for outcome in results
        ],
    }


def next_hint(lab: str, attempt: Attempt, language: str) -> Text:
    """Reveal one more hint, and return all hints revealed so far.

    After the last hint, the text points to `labtool scenario solve`.
    """
    hints = attempt.scenario.hints
    attempt = replace(attempt, hints=min(attempt.hints + 1, len(hints) + 1)).save(lab)
    text = Text()
    for number, hint in enumerate(hints[: attempt.hints], start=1):
        text.append(f"{say('hint', language)} {number} / {len(hints)}: ", style="bold")
        text.append(f"{hint.in_language(language).strip()}\n")
    if history.next_hint_fails(attempt):
        text.append(say("cause costs", language), style="yellow")
    if attempt.hints > len(hints):
        text.append(f"{say('no more hints; next', language)}: labtool scenario solve {lab}")
    return text


def sheet(scenarios: Sequence[Scenario], language: str, *, solutions: bool) -> str:
    """Render scenarios as a printable HTML page."""
    return pages.render(
        "sheet.html.j2",
        scenarios=scenarios,
        language=language,
        solutions=solutions,
        say=partial(say, in_language=language),
    )


def missing_translations(scenario: Scenario) -> list[str]:
    """Return a warning for each text that has no Russian translation."""
    texts: dict[str, LocalizedText] = {
        "title": scenario.title,
        "story": scenario.story,
        "explanation": scenario.explanation,
        **{f"hints.{n}": text for n, text in enumerate(scenario.hints)},
        **{f"checks.{n}.claim": check.claim for n, check in enumerate(scenario.checks)},
        **{f"checks.{n}.advice": check.advice for n, check in enumerate(scenario.checks)},
        **{f"solutions.{n}.name": item.name for n, item in enumerate(scenario.solutions)},
        **{f"mistakes.{n}.name": item.name for n, item in enumerate(scenario.mistakes)},
    }
    return [
        f"{scenario.id}: {field}: no Russian text" for field, text in texts.items() if not text.ru
    ]
