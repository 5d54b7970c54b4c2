"""Assigns each test to a tier, and decides which tests the arguments of `./lab test` select."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.helpers.checkout import ROOT
from tests.plugins import groups
from tests.plugins.shared_labs import SHARED_LABS

UNIT, BUILD, CORE, ROUTINE, RELEASE = "unit", "build", "core", "routine", "release"
WITHOUT_DOCKER = frozenset({UNIT, BUILD})
# The tiers that each argument selects.
_ARGUMENTS = {
    UNIT: {UNIT},
    BUILD: {BUILD},
    CORE: {CORE},
    ROUTINE: {CORE, ROUTINE},
    RELEASE: {RELEASE},
    "all": {UNIT, BUILD, CORE, ROUTINE, RELEASE},
}
# The markers of tests in the core tier, and in the routine and release tiers.
_CORE_MARKERS = frozenset({"e2e", "docker", CORE, *SHARED_LABS})
_LONG_MARKERS = groups.GROUPS | {"long", "molecule", RELEASE, *SHARED_LABS}


def tier_of(item: pytest.Item) -> str:
    """Return a test's tier."""
    if groups.groups_of(item):
        return RELEASE if item.get_closest_marker(RELEASE) else ROUTINE
    if groups.is_live(item) or item.get_closest_marker("docker"):
        return CORE
    return BUILD if item.get_closest_marker(BUILD) else UNIT


@dataclass(frozen=True, slots=True)
class Selection:
    """The tests that a command line requests. pytest then applies -k and -m to them.

    Attributes:
        names: the arguments that name a tier or a group, `all` and `stale`.
        paths: the other arguments.
        markers: the markers that -m selects.
    """

    names: frozenset[str]
    paths: tuple[str, ...]
    markers: frozenset[str]

    @classmethod
    def parse(cls, arguments: Sequence[str], expression: str = "") -> Selection:
        """Parse pytest's positional arguments and its -m expression."""
        names = frozenset(arguments) & {*_ARGUMENTS, *groups.GROUPS, "stale"}
        paths = tuple(_full_path(argument) for argument in arguments if argument not in names)
        return cls(names, paths, selected_markers(expression))

    @property
    def resumes(self) -> bool:
        """Whether the command continues its unfinished run."""
        return "stale" in self.names or (
            "all" not in self.names and not self.names.isdisjoint({ROUTINE, RELEASE})
        )

    @property
    def needs_docker(self) -> bool:
        """Whether tests that need Docker can be selected. This needs no collection."""
        if self.names:
            return not self.names <= WITHOUT_DOCKER
        if self._live_areas:
            return True
        live = rf"mark\.({'|'.join(_CORE_MARKERS | _LONG_MARKERS)})\b"
        return (
            self._implies_core
            or not self.markers.isdisjoint(_LONG_MARKERS)
            or any(p.is_file() and re.search(live, p.read_text("utf-8")) for p in self._paths)
        )

    def filter(self, items: Sequence[pytest.Item]) -> list[pytest.Item]:
        """Return the requested tests. Tiers and groups narrow each other."""
        if not self.names:
            files, areas = self._paths, self._live_areas
            return [
                item
                for item in items
                if item.path in files
                or any(map(item.path.is_relative_to, areas))
                or self._implies(item)
            ]
        named = [_ARGUMENTS[name] for name in self.names & _ARGUMENTS.keys()]
        tiers = set().union(*named) or {CORE, ROUTINE, RELEASE}
        wanted = set() if "all" in self.names else self.names & groups.GROUPS
        return [
            item
            for item in items
            if tier_of(item) in tiers and (not wanted or wanted & groups.groups_of(item))
        ]

    def _implies(self, item: pytest.Item) -> bool:
        """Return whether a test runs although no tier, group or file was named."""
        tier = tier_of(item)
        if tier == UNIT:
            return True
        if tier == BUILD:
            # `-m "long or not long"` selects every test.
            return "long" in self.markers or any(map(item.get_closest_marker, self.markers))
        if tier == CORE:
            return self._implies_core
        return any(map(item.get_closest_marker, self.markers & _LONG_MARKERS))

    @property
    def _implies_core(self) -> bool:
        named_e2e = any(Path(path).name == "e2e" for path in self.paths)
        return named_e2e or not self.markers.isdisjoint({*_CORE_MARKERS, "long"})

    @property
    def _live_areas(self) -> list[Path]:
        """The named subdirectories of tests/e2e. Like named files, they run in every tier."""
        return [
            path for path in self._paths if path.is_dir() and ROOT / "tests/e2e" in path.parents
        ]

    @property
    def _paths(self) -> set[Path]:
        return {Path(path.partition("::")[0]).resolve() for path in self.paths}


SELECTION = pytest.StashKey[Selection]()
# Every collected test, including those that were deselected.
COLLECTED = pytest.StashKey[list[pytest.Item]]()


def selected_markers(expression: str) -> frozenset[str]:
    """Return the markers that a -m expression selects, ignoring negated ones."""
    without_not = re.sub(r"\bnot\s*(\([^()]*\)|[\w-]+)", "", expression)
    return frozenset(re.findall(r"[\w-]+", without_not)) - {"and", "or"}


def _full_path(argument: str) -> str:
    """Accept a path without `unit/`, such as tests/model."""
    in_unit = re.sub(r"^tests/(?=\w)", "tests/unit/", argument)
    return in_unit if Path(in_unit.partition("::")[0]).exists() else argument
