"""What is told of a failed check: the log that helps, from where there is one, and what to type."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from labtool.machines import switch_on
from labtool.plan.node import Node
from labtool.plan.topology import Topology
from labtool.verify.model import Row
from labtool.verify.results import Failure
from labtool.verify.running import logs


class Failures:
    """Describes failed checks of one run.

    Args:
        topology: the lab.
        off: the machines that aren't at work.
    """

    def __init__(self, topology: Topology, off: Collection[str]) -> None:
        self._topology = topology
        self._off = off
        self._logs: dict[tuple[str, str], str] = {}

    def off_for(self, row: Row) -> str:
        """A machine that a check is about and that isn't at work."""
        return next((node for node in row.nodes if node in self._off), "")

    def of(self, row: Row, error: BaseException) -> Failure:
        """All that helps with a failed check."""
        lab = self._topology.name
        component = logs.component(self._topology, row)
        if off := self.off_for(row):
            on = switch_on(self._topology, [off])
            again = f"{on}; then labtool verify {lab} '{row.id}'"
            return Failure(str(error), component, off, next_step=again)
        node, log = self._log(component, [getattr(error, "node", ""), *reversed(row.nodes)])
        # testinfra asserts that its commands succeed.
        known = isinstance(error, AssertionError)
        return Failure(
            what=str(error)
            if known
            else f"internal error in the check: {type(error).__name__}: {error}",
            component=component,
            node=node.name if node else "",
            tried=getattr(error, "tried", ""),
            got=getattr(error, "got", ""),
            log=log,
            next_step=logs.next_step(self._topology, component, node, row.id, log),
        )

    def _log(self, component: str, names: Sequence[str]) -> tuple[Node | None, str]:
        """A component's last log lines and their node, one of these where it can be."""
        holders = {
            n.name: n
            for n in self._topology.nodes
            if component in {c.name for c in self._topology.components(n)}
        }
        # Of `m1>m2` the asked one first; a component's log is only where it runs.
        there = holders.keys() - set(self._off)
        likely = [holders[n] for n in dict.fromkeys([*names, *holders]) if n in there]
        if not likely:
            return None, ""
        # The scheduler may have put a Deployment's pods on any of them.
        tried = likely if logs.roams(component, likely[0]) else likely[:1]
        for node in tried:
            key = (component, node.name)
            if key not in self._logs:
                self._logs[key] = logs.last_lines(self._topology, component, node)
            if self._logs[key]:
                return node, self._logs[key]
        return likely[0], ""
