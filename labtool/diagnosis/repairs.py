"""Takes a cause through the last stages: its plan, the guard, and the commands."""

from __future__ import annotations

import json
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from labtool.diagnosis import guard
from labtool.diagnosis.facts.corrections import hunks
from labtool.diagnosis.facts.observation import Observation
from labtool.diagnosis.findings import catalog, rules
from labtool.diagnosis.findings.node_view import node_views
from labtool.diagnosis.guard import situation
from labtool.diagnosis.plans import checks, evidence, plan, planners, selection
from labtool.diagnosis.plans.actions import Action, RestartWorkload
from labtool.diagnosis.plans.effects import Effect, Target, Verb
from labtool.diagnosis.plans.model import Context, NoRepairError
from labtool.diagnosis.plans.planners import objects, settings
from labtool.diagnosis.render.shell import script
from labtool.diagnosis.root_cause.attribution import Explanation, Fit
from labtool.diagnosis.root_cause.model import Cause, Repair, Setting
from labtool.model.plan.topology import Topology

# The effects of each script.
Scripts = dict[str, set[Effect]]

_REJECTED_POD = "Error creating: "
_MAX_SHOWN, _MAX_REPAIRS = 160, 10


def attach(
    topology: Topology,
    observation: Observation,
    explanations: Sequence[Explanation],
    logins: script.Logins,
) -> Scripts:
    """Give each explanation its repair. Those with the same finding on other nodes share one."""
    views = {view.name: view for view in node_views(topology, observation)}
    findings = rules.find(topology, observation)
    shared: dict[object, Repair | None] = {}
    scripts: Scripts = {}
    for explanation in (e for e in explanations if views):
        if not (best := explanation.finding):
            continue
        key = best.key, explanation.fit
        if key not in shared and len(shared) >= _MAX_REPAIRS:
            shared[key] = Repair(notes=("repair the causes above first",))
        elif key not in shared:
            context = Context(views, findings, " ".join(q.text for q in explanation.errors))
            repair, effects = _repair(context, explanation, explanations, logins)
            shared[key] = repair
            if repair and repair.script:
                scripts[repair.script] = {*effects}
        explanation.repair = shared[key]
    return scripts


def _repair(
    context: Context,
    explanation: Explanation,
    explanations: Sequence[Explanation],
    logins: script.Logins,
) -> tuple[Repair | None, Sequence[Effect]]:
    """Return a repair and its effects, or why there is none. None leaves that to the next step."""
    views = list(context.views.values())
    topology = views[0].topology
    wrong: tuple[Setting, ...] = ()
    try:
        findings = selection.blamed(explanation, context.findings)
        planned = plan.make(context, findings, _retries(context, explanation))
        wrong = _settings(planned.effects)
        proposal = evidence.proposal(context, planned, explanation, findings)
        repaired = {*findings, explanation.finding}
        remaining = [finding for finding in context.findings if finding not in repaired]
        if reason := guard.objection(proposal, situation.observed(views, remaining)):
            return Repair(wrong, notes=(reason,)), ()
        others = [other for other in explanations if other.finding not in repaired]
        tests = list(checks.final_tests(context, explanation, findings, others))
        steps = script.steps(context.views, planned, tests if planned.stages[-1].has_quorum else [])
    except NoRepairError as error:
        reason, best = str(error), explanation.finding
        # The finding's own decision or advice says more than a lack of evidence does.
        if (
            best
            and best.id not in planners.PLANNERS
            and (best.advice or catalog.entries()[best.id].decision)
        ):
            reason = catalog.decision(best)
        wrong = wrong or _suspects(context, explanation)
        return Repair(wrong, notes=(reason,)) if reason else None, ()
    confirm = f"labtool {'verify' if topology.is_lab else 'status'} {topology.selector}"
    text = script.render(topology, logins, steps, "echo OK")
    return Repair(wrong, steps, text, confirm, planned.notes), planned.effects


def without_repeated_scripts(causes: Sequence[Cause], scripts: Scripts) -> tuple[Cause, ...]:
    """Omit a repair if those of earlier causes already have all of its effects."""
    result, shown = [], set[Effect]()
    covered = Repair(notes=("the repair above also covers this",))
    for cause in causes:
        effects = scripts.get(cause.repair.script if cause.repair else "", set())
        result.append(replace(cause, repair=covered) if effects and effects <= shown else cause)
        shown |= effects
    return tuple(result)


def _retries(context: Context, explanation: Explanation) -> Iterator[Action]:
    """Touch a workload whose pods were rejected, because its controller backs off."""
    for symptom in (
        s for s in explanation.failure.symptoms if _REJECTED_POD in f"{s.what} {s.error}"
    ):
        view = context.view("")
        if workload := objects.workload_of(view, symptom.suspects[0].component):
            yield RestartWorkload(view.name, workload, only_missing=True)


def _suspects(context: Context, explanation: Explanation) -> tuple[Setting, ...]:
    """Return the edited lines of the broken part, for a user who has to decide on them."""
    if explanation.finding and explanation.finding.comes_first:
        return ()
    own = [finding for finding, fit in explanation.fits.items() if fit >= Fit.OWN_CHANGE]
    with suppress(NoRepairError):
        items = [item for f in own for item in settings.correct(context, context.view(f.node), f)]
        actions = (item for item in plan.resolved(context, items) if isinstance(item, Action))
        if lines := _settings(effect for action in actions for effect in action.effects()):
            return lines
    edited = (finding for finding in own if finding.id in {"setting-changed", "object-changed"})
    return tuple(Setting(f.actual, f.expected, f.node, f.file, f.object, f.field) for f in edited)


def _settings(effects: Iterable[Effect]) -> tuple[Setting, ...]:
    """Return the line and the values of each change to a file or an object."""
    changed = []
    for effect in (effect for effect in effects if effect.verb is Verb.CHANGE):
        place = Setting("", "", effect.node, effect.name)
        if effect.target is Target.OBJECT:
            place = Setting("", "", object=effect.name, field=effect.field)
        elif effect.target is not Target.FILE:
            continue
        for hunk in hunks(effect.before, effect.after):
            line = hunk.line if "\n" in effect.before else None
            actual, expected = _excerpt(hunk.actual), _excerpt(hunk.expected)
            if actual == expected:  # only the layout differs, which quotation marks show
                actual, expected = (
                    _excerpt([*map(json.dumps, lines)]) for lines in (hunk.actual, hunk.expected)
                )
            changed.append(replace(place, line=line, actual=actual, expected=expected))
    return tuple(dict.fromkeys(changed))


def _excerpt(lines: list[str]) -> str:
    """Return a line without its list marker, or several lines with their relative indentation."""
    text = textwrap.dedent("\n".join(lines)).rstrip()
    if len(lines) == 1:
        text = text.removeprefix("- ")
    return f"{text[:_MAX_SHOWN]}…" if len(text) > _MAX_SHOWN else text
