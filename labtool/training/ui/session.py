"""The state that all requests to one `labtool ui` server share, and a request's parameters."""

from __future__ import annotations

import time
from collections.abc import Collection
from pathlib import Path

from labtool.errors import UsageError
from labtool.model.plan.topology import Topology
from labtool.model.state import lab
from labtool.provision.providers import Provider
from labtool.training.scenarios.phrases import LANGUAGES
from labtool.training.ui.diagnoser import Diagnoser, diagnose
from labtool.training.ui.jobs import Jobs
from labtool.training.ui.live import Live
from labtool.training.ui.node_ports import NodePorts
from labtool.training.ui.shell import Shell

# A lab keeps this many shells that no page shows, each for this long.
_DETACHED_SHELLS, _DETACHED_SECONDS = 8, 7200


class Parameters(dict[str, str]):
    """Query or form parameters; one that is absent is empty."""

    def __missing__(self, name: str) -> str:
        return ""

    def choice(self, name: str, allowed: Collection[str]) -> str:
        """Return a parameter that must have one of the allowed values.

        Raises:
            UsageError: it has another value.
        """
        if self[name] not in allowed:
            raise UsageError(f"invalid {name} {self[name]!r}")
        return self[name]

    @property
    def language(self) -> str:
        """The page's language."""
        return self.choice("lang", ("", *LANGUAGES)) or "en"


class UiSession:
    """A lab, and what is running for the pages that show it.

    Attributes:
        closed: whether the session has ended. It then accepts no request or terminal.
        shells: the shells, by their node and the ID that their page chose.
        in_class: whether a trainer starts tasks too, so the page shows each one that starts.
        exam_tasks: the tasks of the exam that the class is taking, whose answers are withheld.
    """

    def __init__(
        self,
        topology: Topology,
        provider: Provider,
        language: str,
        xterm: Path | None,
        course: Path | None = None,
    ) -> None:
        self._topology = topology
        self.provider, self.language, self.xterm = provider, language, xterm
        self.live = Live(topology, provider)
        self.diagnoser = Diagnoser(lambda: diagnose(self.topology, provider))
        self.jobs = Jobs()
        self.course = course
        self.closed = self.in_class = False
        self.exam_tasks: tuple[str, ...] = ()
        self.shells: dict[tuple[str, str], Shell] = {}
        self.node_ports = NodePorts(lambda node, argv: provider.argv(self.topology, node, argv))

    @property
    def topology(self) -> Topology:
        """The lab as it is now; other commands may add nodes and add-ons."""
        return lab.current(self._topology)

    def tidy(self) -> None:
        """Stop sampling and end shells if no page has used them for a while."""
        self.live.close_if_unused()
        self.shells = {key: shell for key, shell in self.shells.items() if not shell.task.done()}
        detached = [shell for shell in self.shells.values() if not shell.page]
        for rank, shell in enumerate(sorted(detached, key=lambda shell: -shell.detached_at)):
            if rank >= _DETACHED_SHELLS or time.monotonic() - shell.detached_at > _DETACHED_SECONDS:
                shell.end()

    def close(self) -> None:
        """End terminals and relays, stop sampling, and wait for interrupted jobs to clean up."""
        self.closed = True
        for shell in list(self.shells.values()):
            if not shell.task.done():
                shell.task.get_loop().call_soon_threadsafe(shell.task.cancel)
        self.node_ports.close()
        self.live.close()
        self.jobs.close()
