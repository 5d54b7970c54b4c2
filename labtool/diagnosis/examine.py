"""Observes a running lab and diagnoses it."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection
from dataclasses import replace

from labtool.clients.kube import blank
from labtool.diagnosis.diagnose import diagnose, is_explained, stopped_nodes
from labtool.diagnosis.facts import collect
from labtool.diagnosis.facts.observation import RUNNING, Baseline, Observation
from labtool.diagnosis.render.shell.script import HasLogins
from labtool.diagnosis.root_cause import follow_up
from labtool.diagnosis.root_cause.model import Diagnosis, Repair, Setting, Stated
from labtool.diagnosis.saved import lab_baseline
from labtool.diagnosis.saved.model import Inspection
from labtool.model.plan.topology import Topology
from labtool.model.state import tasks
from labtool.model.state.redaction import Redactor
from labtool.provision.providers import NodeAccess

_HIDDEN = Repair(notes=("repairs are hidden during a task",))
_CONTROL_CHARACTERS = re.compile(r"[\x00-\x1f\x7f-\x9f]+")


def examine(topology: Topology, provider: NodeAccess) -> tuple[Observation, Diagnosis]:
    """Observe and diagnose a lab."""
    observation, has_cluster = observe(topology, provider)
    diagnosis = conclude(topology, observation, provider, has_cluster=has_cluster)
    lab_baseline.keep(topology, observation, diagnosis)
    return observation, redacted(topology, diagnosis)


def observe(
    topology: Topology,
    provider: NodeAccess,
    baseline: Baseline | None = None,
    *,
    is_complete: bool = False,
) -> tuple[Observation, bool]:
    """Return an observation of a lab, and whether the lab has a cluster.

    Args:
        topology: the lab.
        provider: its nodes.
        baseline: a healthy observation to compare with, instead of the lab's own.
        is_complete: whether the result must have the facts that a baseline needs.
    """
    baseline = baseline or lab_baseline.find(topology)
    is_complete = is_complete or lab_baseline.can_keep(topology)
    observer = collect.Observer(topology, provider, baseline, is_complete=is_complete)
    any_running = RUNNING in observer.states.states.values()
    if topology.creates_cluster or (any_running and blank.connect(topology, provider)):
        return investigate(topology, observer), True
    return observer.states, False


def conclude(
    topology: Topology, observation: Observation, provider: object, *, has_cluster: bool
) -> Diagnosis:
    """Diagnose the result of `observe`. Until a blank lab has a cluster, only nodes can fail."""
    if has_cluster:
        logins = provider.logins if isinstance(provider, HasLogins) else None
        return diagnose(topology, observation, logins=logins)
    # A running node without facts would count as not responding, so leave those out.
    stopped = {name: node.state for name, node in stopped_nodes(observation).items()}
    return diagnose(topology, replace(observation, states=stopped))


def replay(saved: Inspection) -> Diagnosis:
    """Diagnose a saved observation, without reading the state of a lab that has the same name."""
    diagnosis = conclude(saved.topology, saved.observation, None, has_cluster=saved.has_cluster)
    return redacted(None, diagnosis)


def investigate(
    topology: Topology, observer: collect.Observer, suspects: Collection[str] = ()
) -> Observation:
    """Observe a lab, in only as much detail as its failures require.

    Args:
        topology: the lab.
        observer: its observer.
        suspects: the nodes on which something is already known to fail.
    """
    observation = observer.survey()
    if plan := follow_up.plan(topology, observation, suspects):
        observation = observer.inspect(observation, plan)
        if suspects or not is_explained(topology, observation):
            observation = observer.compare_objects(observation)
    return observation


def redacted(topology: Topology | None, diagnosis: Diagnosis) -> Diagnosis:
    """Remove secrets and control characters from what was quoted from logs and files.

    During an exam or an unsolved task, remove the repairs too.
    """
    if diagnosis == Diagnosis():
        return diagnosis
    redactor = Redactor(topology)
    is_task = topology and topology.is_lab and tasks.is_unsolved(topology.name)

    def clean(text: str) -> str:
        redacted_text = redactor(text.encode(errors="replace")).decode(errors="replace")
        return _CONTROL_CHARACTERS.sub(" ", redacted_text)

    return Diagnosis(
        tuple(
            replace(
                c,
                what=clean(c.what),
                quorum_loss=clean(c.quorum_loss),
                next_step=clean(c.next_step),
                command=clean(c.command),
                evidence=tuple(map(clean, c.evidence)),
                findings=() if is_task else tuple(_redacted_values(f, clean) for f in c.findings),
                repair=c.repair and (_HIDDEN if is_task else _redacted_repair(c.repair, clean)),
            )
            for c in diagnosis.causes
        ),
        tuple(replace(n, what=clean(n.what), command=clean(n.command)) for n in diagnosis.notes),
    )


def _redacted_values[Values: (Setting, Stated)](
    setting: Values, clean: Callable[[str], str]
) -> Values:
    return replace(setting, actual=clean(setting.actual), expected=clean(setting.expected))


def _redacted_repair(repair: Repair, clean: Callable[[str], str]) -> Repair:
    def clean_block(text: str) -> str:
        """Keep the lines of a value only if nothing is redacted, with or without line breaks."""
        cleaned = clean(text)
        line = " ".join(cleaned.split())
        cleaned_line = clean(line)
        is_clean = cleaned == text.replace("\n", " ") and cleaned_line == line
        return text if is_clean else cleaned_line

    settings = tuple(_redacted_values(setting, clean_block) for setting in repair.settings)
    # A redacted command would write the mark instead of the value.
    # sed's delimiter is not a part of the value before it, as in `--client-cert-auth=true|`.
    lines = (line.replace("|", " ") for step in repair.steps for line in step.commands)
    if any(clean(line) != line for line in lines):
        return Repair(settings, notes=("its commands would show a credential",))
    return replace(repair, settings=settings, notes=tuple(map(clean, repair.notes)))
