"""Reads a live test's group and features from its markers."""

from __future__ import annotations

import pytest
import yaml

from tests.helpers.checkout import ROOT

TABLE = yaml.safe_load((ROOT / "tests/groups.yaml").read_text(encoding="utf-8"))
GROUPS = frozenset(TABLE)


def groups_of(item: pytest.Item) -> set[str]:
    """Return a test's groups. Core tests and unit tests have none."""
    return {mark.name for mark in item.iter_markers()} & GROUPS


def is_live(item: pytest.Item) -> bool:
    """Return whether a test uses real labs, or belongs to a group."""
    return bool(groups_of(item)) or any(map(item.get_closest_marker, ("e2e", "molecule")))


def features_of(item: pytest.Item) -> set[str]:
    """Return the features of tests/support.yaml for which a test is evidence."""
    return {mark.args[0] for mark in item.iter_markers("feature")}
