"""Parametrizes tests by scenario."""

from __future__ import annotations

import pytest

from labtool.training.scenarios import library

ALL = [
    scenario
    for scenario in library.all_scenarios()
    if not scenario.blank and not {"cri-o", "vm"} & {*scenario.only}
]
PLAIN = [scenario for scenario in ALL if scenario.balancers == 1 and not scenario.addons]


def each_of(scenarios):
    """Parametrize a test by scenario ID."""
    params = [pytest.param(s.id, marks=pytest.mark.scenario(s.id)) for s in scenarios]
    return pytest.mark.parametrize("name", params)
