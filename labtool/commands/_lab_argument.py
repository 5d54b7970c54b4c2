"""Which lab was meant, where its name and other words stand in one row; and whether it was."""

from __future__ import annotations

from collections.abc import Sequence

from labtool.commands import _labs
from labtool.console import Console
from labtool.errors import UsageError
from labtool.machines import Provider, removed
from labtool.plan.topology import Topology
from labtool.state import lab


def choose(words: Sequence[str], usage: str) -> tuple[Topology, tuple[str, ...]]:
    """The lab and the other words; the lab may be left out where there is one.

    Args:
        words: as typed, the lab's name first if at all.
        usage: the command with its lab named, for whoever must name it.

    Raises:
        UsageError: there is no lab, or it isn't clear which.
    """
    labs = _labs.labs()
    if words and len(labs) != 1:
        _labs.refuse_others(words[0], labs)
    named = bool(words) and (words[0] in labs or not labs)
    if words and not named and len(labs) > 1:
        raise UsageError(
            f"lab {words[0]!r} not found; available labs: {', '.join(sorted(labs))}",
            next_step=f"specify the lab first: {usage}",
        )
    topology = lab.find(words[0] if named else None, labs.values())
    _labs.healed(topology)
    return topology, tuple(words[1:] if named else words)


def tell_of_removed(console: Console, topology: Topology, provider: Provider) -> None:
    """Say what of a lab was removed by somebody, and the command that brings it back."""
    if not topology.over_ssh and (gone := provider.removed(topology)):
        console.warn(f"{removed.words(topology, gone)}. next: labtool start {topology.name}")
