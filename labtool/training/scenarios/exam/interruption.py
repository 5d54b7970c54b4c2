"""Grades the work in an exam before a command stops, replaces or deletes its lab."""

from __future__ import annotations

from labtool.console import Console
from labtool.errors import LabtoolError
from labtool.model.state import lab as lab_state
from labtool.provision.providers import Provider
from labtool.provision.providers.selection import provider_for
from labtool.training.scenarios import grading
from labtool.training.scenarios.exam.examiner import Examiner
from labtool.training.scenarios.exam.storage import current, lock
from labtool.training.scenarios.script_runner import ScriptRunner

_LOCK_SECONDS = 150


def grade_before_interruption(lab: str, console: Console, provider: Provider | None = None) -> None:
    """Grade the tasks in progress, if there are any. A broken lab must not block the caller."""
    try:
        if (exam := current(lab)) and exam.started and not exam.ended:
            _grade(lab, console, provider)
    except LabtoolError as error:
        reason = error.cause or error.what
        console.warn(f"the latest work in the exam on lab {lab} could not be graded: {reason}")


def _grade(lab: str, console: Console, provider: Provider | None) -> None:
    topology = lab_state.find(lab)
    provider = provider or provider_for(topology)
    if "running" not in provider.states(topology).values():  # it was graded when it was stopped
        return
    masters = [node.name for node in topology.masters]
    has_api = grading.unready_api_servers(ScriptRunner(topology, provider), masters) != masters
    # Without an API server, give up at the first check that cannot run: all others would time out.
    with lock(lab, _LOCK_SECONDS):
        Examiner(topology, provider, console, accept_zero=has_api).record_progress()
