"""Runs a user's own pytest-testinfra tests on a lab, for `labtool verify PATH` and `--also`.

pytest runs in a child process, and reports each test as an event: a dict in which `claim` is the
test's description, `what` is its failure message and `got` is its traceback.
"""

from __future__ import annotations

import math
import os
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from labtool import paths
from labtool.errors import UsageError
from labtool.model.plan.topology import Topology
from labtool.model.state.redaction import Redactor
from labtool.verify.results import Failure, Result
from labtool.verify.running import child
from labtool.verify.running.failures import redacted

# pytest's configuration files, in its order of precedence.
_CONFIGURATIONS = (
    *("pytest.toml", ".pytest.toml", "pytest.ini", ".pytest.ini"),
    *("pyproject.toml", "tox.ini", "setup.cfg"),
)
# pytest's exit code if it collected no tests. 0 means that all passed, and 1 that some failed.
_NO_TESTS = 5


def is_path(argument: str) -> bool:
    """Return whether a command-line argument is a path to user tests rather than a check."""
    return "/" in argument or ".py" in argument


@dataclass(frozen=True, slots=True)
class UserTests:
    """A directory of user tests, or a selection from it.

    Attributes:
        given_path: the directory as given on the command line.
        directory: its absolute path.
        target: a file or a pytest node ID in the directory. Empty selects all tests.
    """

    given_path: Path
    directory: Path
    target: str

    @classmethod
    def find(cls, argument: str) -> UserTests:
        """Parse `DIR`, `DIR/test_x.py` or `DIR/test_x.py::test_y`.

        Raises:
            UsageError: the path does not exist.
        """
        name, _, test = argument.partition("::")
        path = Path(name)
        if not path.exists():
            raise UsageError(
                f"no such file or directory: {path}", next_step="labtool verify --list"
            )
        if path.is_dir():
            return cls(path, path.resolve(), "")
        return cls(path.parent, path.resolve().parent, f"{path.name}::{test}".removesuffix("::"))

    def run(
        self, topology: Topology, nodes: Sequence[str], off: Mapping[str, str]
    ) -> Iterator[Result]:
        """Run the tests, and yield each result as it arrives.

        Args:
            topology: the lab.
            nodes: run only the tests on these nodes, or all tests if empty.
            off: the state of each stopped node.
        """
        pytest = self._pytest(child.Instructions(topology, off=off, nodes=nodes))
        count = 0
        for event in pytest.run():
            count += 1
            yield self._result(topology, event)
        if pytest.code not in {0, 1, _NO_TESTS}:
            last_line = pytest.output.rpartition("\n")[2]
            message = f"pytest could not run {self.given_path}: {last_line}"
            yield self._result(topology, {"id": "", "what": message, "got": pytest.output})
        elif not count and not nodes:
            message = f"pytest found no tests in {self.given_path}"
            yield self._result(topology, {"id": "", "what": message, "got": pytest.output})

    def listed(self, topology: Topology, nodes: Sequence[str]) -> list[dict[str, str]]:
        """Return the tests as `labtool verify --list` shows them."""
        order = child.Instructions(topology, nodes=nodes)
        return [
            {
                "id": f"{self.directory.name}/{event['id']}",
                "claim": event.get("claim") or event["what"],
                "component": "",
                "node": event.get("node", ""),
            }
            for event in self._pytest(order, "--collect-only").run()
        ]

    def _pytest(self, order: child.Instructions, *extra_args: str) -> child.Pytest:
        # Ignore configuration in parent directories, which may belong to another project.
        config_files = [
            self.directory / name for name in _CONFIGURATIONS if (self.directory / name).exists()
        ]
        return child.Pytest(
            arguments=[
                *("-p", "labtool.verify.running.user_plugin", "-p", "no:pytest11.testinfra"),
                *("--tb=short", "--color=no", "--continue-on-collection-errors", *extra_args),
                *(f"--rootdir={self.directory}", f"--confcutdir={self.directory}"),
                f"--config-file={config_files[0] if config_files else os.devnull}",
                str(self.directory / self.target),
            ],
            order=order,
            environment={"KUBECONFIG": str(paths.admin_kubeconfig(order.topology.name))},
            # Each test has its own timeout (user_plugin).
            seconds=math.inf,
            cwd=self.directory,
        )

    def _result(self, topology: Topology, event: child.Event) -> Result:
        """Convert an event to a result whose ID starts with the directory's name."""
        test = event["id"]
        name, _, label = test.partition("[")
        rerun_path = shlex.quote(str(self.given_path / test))
        failure = None
        if event["what"]:
            failure = Failure(
                what=event["what"],
                component="",
                node=event.get("node", ""),
                got=event["got"],
                next_step=f"labtool verify {topology.name} {rerun_path}",
            )
            failure = redacted(failure, Redactor(topology))
        return Result(
            id=f"{self.directory.name}/{test}",
            name=f"{self.directory.name}/{name}",
            label=label.removesuffix("]"),
            claim=event.get("claim", "pytest can collect the file"),
            component="",
            seconds=round(event.get("seconds", 0.0), 3),
            failure=failure,
            skipped=event.get("skipped", "") if failure is None else "",
        )
