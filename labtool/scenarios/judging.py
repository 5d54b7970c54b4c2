"""Whether one check of a scenario holds on a lab, and what there is instead."""

from __future__ import annotations

import threading
from dataclasses import dataclass
from enum import StrEnum

from labtool import verify
from labtool.console import Console
from labtool.errors import LabBusyError, PreflightError, ProviderError
from labtool.scenarios.model import Check
from labtool.scenarios.stage import TIMED_OUT, Stage
from labtool.verify.model import VerifyError

LOOK_SECONDS = 30
# Describes the implicit check of a scenario's `keeps`.
KEPT = "No protected object was deleted"
# What a script says with this exit code is why it couldn't look.
CANNOT_LOOK = 75
# A lab bears one verify at a time, and checks are judged side by side.
_ONE_VERIFY = threading.Lock()


class State(StrEnum):
    """What a check can answer."""

    RIGHT = "right"
    NOT_YET = "not yet"
    UNKNOWN = "could not look"


@dataclass(frozen=True, slots=True)
class Answer:
    """What one check saw.

    Attributes:
        check: none for what had to stay.
        found: what there is instead, or why nothing could be seen.
    """

    check: Check | None
    state: State
    found: str = ""


def judge(stage: Stage, one: Check) -> Answer:
    """Look, or act by `verify`; changes nothing."""
    try:
        return _verified(stage, one) if one.verify else _looked(stage, one)
    except (ProviderError, VerifyError, LabBusyError, PreflightError) as error:
        return Answer(one, State.UNKNOWN, error.what)


def _looked(stage: Stage, one: Check) -> Answer:
    for node in stage.machines(one.where):
        done = stage.run(node, one.look, LOOK_SECONDS)
        if done.code == 0:
            continue
        lines = (done.output + done.error).strip().splitlines()
        said = lines[-1] if lines else ""
        if done.code in TIMED_OUT:
            said = f"timed out after {LOOK_SECONDS * stage.topology.patience} s"
        state = State.UNKNOWN if done.code == CANNOT_LOOK else State.NOT_YET
        return Answer(one, state, f"{node.name}: {said}")
    return Answer(one, State.RIGHT)


def _verified(stage: Stage, one: Check) -> Answer:
    with _ONE_VERIFY:
        report = verify.run(stage.topology, one.verify, Console(quiet=True))
    failed = [result.failure.what for result in report.results if result.failure]
    return Answer(one, State.NOT_YET, failed[0]) if failed else Answer(one, State.RIGHT)
