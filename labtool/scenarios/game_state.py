"""What is played on a lab, kept in its state folder from start to reset."""

from __future__ import annotations

import time
from dataclasses import asdict, dataclass, field
from typing import Any

from labtool.errors import UsageError
from labtool.plan.topology import Topology
from labtool.scenarios import library
from labtool.scenarios.model import Scenario
from labtool.state import operations
from labtool.state.operations import Kind


def seconds_since(began: float) -> float:
    """Since a moment by the clock, 0 for none; never less, though somebody sets the clock back."""
    return max(time.time() - began, 0.0) if began else 0.0


@dataclass(frozen=True, slots=True)
class Game:
    """A scenario that is being played; kept in the lab's state folder.

    Attributes:
        began: when its symptom was there, by the clock; 0 before.
        kept: for each fault, its machines' files as they were.
        uids: of what has to stay.
        held: the checks that held before anything was broken, by number.
        hints: how many were shown.
        solved: seconds until all was right; 0 so far.
    """

    folder: str
    namespace: str
    began: float = 0.0
    kept: tuple[dict[str, str], ...] = ()
    uids: dict[str, str] = field(default_factory=dict)
    held: tuple[int, ...] = ()
    hints: int = 0
    solved: float = 0.0

    @property
    def scenario(self) -> Scenario:
        """What is played; its texts name the namespace that it has here."""
        return library.again(self.folder, self.namespace)

    def save(self, lab: str) -> Game:
        """Keep it as it is now."""
        operations.keep(lab, Kind.SCENARIO, asdict(self))
        return self


def current(lab: str) -> Game | None:
    """What is played on a lab."""
    found = operations.find(lab, Kind.SCENARIO)
    return None if found is None else from_dict(found.data)


def from_dict(data: dict[str, Any]) -> Game:
    """Restore a game from its stored form."""
    return Game(
        **{**data, "kept": tuple(data.get("kept", ())), "held": tuple(data.get("held", ()))}
    )


def playing(topology: Topology) -> Game:
    """What a learner can work at.

    Raises:
        UsageError: nothing, or what was killed while it was set up: half of it may be broken.
    """
    game = begun(topology)
    if not game.began:
        raise UsageError(
            f"the setup of {game.scenario.id} on lab {topology.name} was interrupted",
            next_step=f"labtool scenario reset {topology.name}",
        )
    return game


def begun(topology: Topology) -> Game:
    """What is there to be undone.

    Raises:
        UsageError: nothing.
    """
    if (game := current(topology.name)) is None:
        raise UsageError(
            f"no scenario is running on lab {topology.name}", next_step="labtool scenario list"
        )
    return game
