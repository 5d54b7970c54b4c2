"""Draws the tasks of an exam by the weights of its curriculum."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence

from labtool.console import Console, counted, summarize
from labtool.errors import UsageError
from labtool.training.scenarios import curriculum, library
from labtool.training.scenarios.exam.model import Exam
from labtool.training.scenarios.model import Scenario
from labtool.training.scenarios.script_runner import ScriptRunner

# The number of tasks that a curriculum's time limit is for.
FULL_LENGTH = 16
_SEED_LIMIT = 1_000_000


def draw(
    scenarios: Sequence[Scenario], count: int, seed: int, certification: str = curriculum.DEFAULT
) -> list[Scenario]:
    """Draw tasks by their domains' weights, and put cluster-wide tasks last.

    The same seed always draws the same tasks.
    """
    rng = random.Random(seed)  # noqa: S311 - not used for security
    outline, pools = curriculum.load(certification), {}
    for domain in outline.domains:
        candidates = [s for s in scenarios if s.domain_in(certification) == domain]
        pools[domain] = rng.sample(sorted(candidates, key=lambda s: s.id), len(candidates))
    available = {domain: len(pool) for domain, pool in pools.items()}
    drawn = [pools[domain].pop() for domain in outline.apportion(count, available)]
    rng.shuffle(drawn)
    return sorted(drawn, key=lambda item: not item.isolated)


def compose(  # noqa: PLR0913 - the options of `exam start`
    runner: ScriptRunner,
    scenarios: Sequence[Scenario],
    console: Console,
    *,
    tasks: int,
    minutes: float | None = None,
    seed: int | None = None,
    certification: str = curriculum.DEFAULT,
) -> Exam:
    """Draw tasks from the scenarios that the lab supports, without starting any."""
    # not used for security
    seed = random.randrange(_SEED_LIMIT) if seed is None else seed  # noqa: S311
    supported = _supported(runner, scenarios, certification, console)
    drawn, outline = draw(supported, tasks, seed, certification), curriculum.load(certification)
    domains = Counter(scenario.domain_in(certification) for scenario in drawn)
    exam = Exam(
        seed,
        minutes or outline.minutes * len(drawn) / FULL_LENGTH,
        tuple(library.freeze(scenario.directory) for scenario in drawn),
        certification=certification,
        missing=dict(Counter(outline.apportion(tasks)) - domains),
    )
    if exam.caveat:
        console.warn(exam.caveat)
    return exam


def _supported(
    runner: ScriptRunner, scenarios: Sequence[Scenario], certification: str, console: Console
) -> list[Scenario]:
    """Return the exam's scenarios that the lab supports, and list the others.

    Raises:
        UsageError: there are none.
    """
    name = certification.upper()
    candidates = [scenario for scenario in scenarios if scenario.domain_in(certification)]
    if not candidates:
        raise UsageError(
            f"none of the scenarios counts for the {name}",
            next_step="select another exam with --exam",
        )
    supported, skipped = [], []
    for scenario in candidates:
        if runner.unmet_requirements(scenario):
            skipped.append(f"{scenario.id} (needs `{scenario.lab}`)")
        else:
            supported.append(scenario)
    list_command = f"labtool scenario list --exam {certification}"
    if skipped:
        console.info(f"Skipping {counted(len(skipped), 'task')}: {summarize(skipped, limit=3)}")
        console.info(f"`{list_command}` shows the lab that each built-in task needs.")
    if not supported:
        raise UsageError(
            f"lab {runner.topology.name} supports none of the scenarios for the {name}",
            next_step=list_command,
        )
    return supported
