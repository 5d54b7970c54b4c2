"""Runs commands as root on named hosts, before their topology is known."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence

from labtool import parallel
from labtool.clients.nodes.remote_call import Python
from labtool.errors import LabtoolError
from labtool.model.plan.topology import Topology
from labtool.node_scripts.loader import PYTHON
from labtool.process import ExecResult
from labtool.provision.providers import NodeAccess


class Hosts(ABC):
    """The hosts of an inventory, or the nodes of a lab.

    Attributes:
        logins: the command with which the user runs another as root, for each SSH host.
    """

    def __init__(self, names: Sequence[str]) -> None:
        self.names = tuple(names)
        self.logins: dict[str, list[str]] = {}

    @abstractmethod
    def run(self, name: str, argv: Sequence[str]) -> ExecResult:
        """Run a command on a host."""

    @abstractmethod
    def argv(self, name: str, argv: Sequence[str]) -> list[str]:
        """Return a command line that runs `argv` on a host with this process's streams."""

    def python(self, name: str) -> Python:
        """Return a host's interpreter."""
        return lambda source: self.run(name, [*PYTHON, "-c", source])

    def inspect[T](self, action: Callable[[str], T]) -> tuple[dict[str, T], dict[str, str]]:
        """Call `action` with each host's name. Return the results, and the other hosts' errors.

        Raises:
            ProviderError: it failed on all hosts.
        """
        results, errors = {}, {}

        def attempt(name: str) -> None:
            try:
                results[name] = action(name)
            except LabtoolError as error:
                errors[name] = error

        parallel.each(attempt, self.names)
        if not results:
            raise errors[self.names[0]]
        return results, {
            name: "; ".join(map(str.strip, str(error).splitlines()))
            for name, error in errors.items()
        }


class LabHosts(Hosts):
    """The nodes of a lab."""

    def __init__(self, lab: Topology, access: NodeAccess) -> None:
        super().__init__([node.name for node in lab.nodes])
        self._lab, self._access = lab, access

    def run(self, name: str, argv: Sequence[str]) -> ExecResult:
        return self._access.execute(self._lab, self._lab.node(name), argv)

    def argv(self, name: str, argv: Sequence[str]) -> list[str]:
        return self._access.argv(self._lab, self._lab.node(name), argv)
