"""The commands that the page runs."""

from __future__ import annotations

import click
import pytest

from labtool import cli
from labtool.training.ui import actions
from labtool.training.ui.session import Parameters, UiSession
from tests.helpers.plans import plan

EXAM = [f"exam-{verb}" for verb in ("start", "open", "next", "flag", "unflag", "end")]
ACTIONS = {
    "trace": ["pod", "deployment", "manifest"],
    "reports": ["verify", "drill"],
    "practice": ["start", "check", "hint", "solve", "reset", "retry", *EXAM],
}


@pytest.mark.parametrize("view", actions.COMMANDS)
def test_every_web_ui_action_builds_a_valid_command_line(view):
    session = UiSession(plan(), None, "en", None)
    values = {"namespace": "--help", "area": "ETCD", "fault": "X3", "scenario": "service-refuses"}
    for action in ACTIONS[view]:
        given = Parameters(values, action=action, tasks="3", number="2")
        args, command = actions.COMMANDS[view](session, given), cli.root
        while isinstance(command, click.Group):
            command = command.get_command(click.Context(command), args.pop(0))
        parsed = command.make_context(action, args + ["out"] * (args[-1] == "--report")).params
        assert (parsed.get("lab") or parsed["args"][0]) == "3-master"


def test_web_ui_offers_only_drill_faults_that_apply_to_the_lab():
    offered = actions.report_options(UiSession(plan("1-node"), None, "en", None), Parameters())
    assert next(iter(offered["faults"].values())) == "kill-leader"
    assert "X7" in offered["faults"]
    assert offered["faults"].keys().isdisjoint({"X1", "X4", "X5", "X10", "X15"})
