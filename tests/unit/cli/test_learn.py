"""What `labtool learn` opens for its arguments. The screens have their own tests."""

from __future__ import annotations

import pytest

from labtool import cli
from labtool.cli.commands import _labs, _practice, _tour
from labtool.console import Console
from labtool.operations import lookup
from tests.helpers.plans import plan


@pytest.fixture
def opened(monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, ...]]:
    """Record each screen that opens, with its task. The user leaves a scenario for the tour."""
    screens: list[tuple[str, ...]] = []

    def open_practice(_screen, task, certification, *, weakest):
        screens.append(("practice", task and task.id, certification))

    def run_tour(tour, lesson, _read_key):
        screens.append((tour._course.name, lesson and lesson.id))

    monkeypatch.setattr(_labs, "split_lab", lambda args, *_, **__: (plan(), None, args))
    monkeypatch.setattr(lookup, "provider_for", lambda _: None)
    monkeypatch.setattr(Console, "interactive", True)
    monkeypatch.setattr(_practice.Practice, "open", open_practice)
    monkeypatch.setattr(_practice.Practice, "handle_keys", lambda _: True)
    monkeypatch.setattr(_tour.Tour, "run", run_tour)
    return screens


@pytest.mark.parametrize(
    ("line", "screens"),
    [
        ("--tour", [("tour", None)]),
        ("--by-hand", [("by-hand", None)]),
        ("--tour scheduler", [("tour", "tour/scheduler")]),
        ("tour/scheduler", [("tour", "tour/scheduler")]),
        ("--series etcd", [("practice", None, "etcd"), ("tour", None)]),
        ("--exam cks --weakest", [("practice", None, "cks"), ("tour", None)]),
        ("service-refuses", [("practice", "service-refuses", None), ("tour", None)]),
    ],
)
def test_learn_opens_the_screen_that_its_arguments_select(opened, line, screens):
    assert cli.run(["learn", *line.split()]) == 0
    assert opened == screens


def test_learn_opens_nothing_for_contradictory_arguments(opened, capsys):
    assert cli.run(["learn", "tour/scheduler", "--weakest"]) == 2
    assert "do not apply to lessons" in capsys.readouterr().err
    assert opened == []


@pytest.mark.parametrize(
    ("line", "command"),
    [
        ("", "list"),
        ("--by-hand", "start 3-master by-hand/1"),
        ("--area etcd", "start 3-master --challenge"),
    ],
)
def test_learn_without_a_terminal_suggests_a_command(opened, line, command, monkeypatch, capsys):
    monkeypatch.setattr(Console, "interactive", False)
    assert cli.run(["learn", *line.split()]) == 2
    assert f"labtool scenario {command}\n" in capsys.readouterr().err
    assert opened == []
