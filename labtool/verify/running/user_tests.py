"""Runs a user's own pytest-testinfra files on a lab, beside labtool's checks."""

from __future__ import annotations

import math
import os
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from labtool import paths
from labtool.errors import UsageError
from labtool.plan.topology import Topology
from labtool.verify.results import Failure, Result
from labtool.verify.running import child

# In the order in which pytest looks for them.
_CONFIGURATIONS = (
    *("pytest.toml", ".pytest.toml", "pytest.ini", ".pytest.ini"),
    *("pyproject.toml", "tox.ini", "setup.cfg"),
)
_NO_TESTS = 5


def is_path(word: str) -> bool:
    """Whether a word of the command line means a file of the user's, and none of our checks."""
    return "/" in word or ".py" in word


@dataclass(frozen=True, slots=True)
class UserTests:
    """A folder of tests, or some of them.

    Attributes:
        typed: the folder as it was typed.
        folder: the same, with nothing left out.
        target: a file in it, or a test in that, as pytest names them; everything if empty.
    """

    typed: Path
    folder: Path
    target: str

    @classmethod
    def find(cls, word: str) -> UserTests:
        """What `FOLDER`, `FOLDER/test_x.py` or `FOLDER/test_x.py::test_y` means.

        Raises:
            UsageError: it isn't there.
        """
        name, _, test = word.partition("::")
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
        """Run them; each result as it comes.

        Args:
            topology: the lab.
            nodes: only tests that are run on these; all if empty.
            off: the nodes on which nothing can be tried, and why.
        """
        run = self._pytest(topology, nodes, off).run()
        count = 0
        while True:
            try:
                event = next(run)
            except StopIteration as end:
                ended: child.Ended = end.value
                break
            count += 1
            yield self._result(topology, event)
        if ended.code not in {0, 1, _NO_TESTS}:
            what = f"pytest could not run {self.typed}: {ended.output.rpartition(chr(10))[2]}"
            yield self._result(topology, {"id": "", "what": what, "got": ended.output})
        elif not count and not nodes:
            what = f"pytest found no tests in {self.typed}"
            yield self._result(topology, {"id": "", "what": what, "got": ended.output})

    def listed(self, topology: Topology, nodes: Sequence[str]) -> list[dict[str, str]]:
        """The tests as `labtool verify --list` shows them."""
        return [
            {
                "id": f"{self.folder.name}/{event['id']}",
                "claim": event.get("claim") or event["what"],
                "component": "",
                "node": event.get("node", ""),
            }
            for event in self._pytest(topology, nodes, {}, "--collect-only").run()
        ]

    def _pytest(
        self, topology: Topology, nodes: Sequence[str], off: Mapping[str, str], *more: str
    ) -> child.Pytest:
        # Of this folder alone: those above it may be of anything.
        found = [self.folder / name for name in _CONFIGURATIONS if (self.folder / name).exists()]
        return child.Pytest(
            arguments=[
                *("-p", "labtool.verify.running.user_plugin", "-p", "no:pytest11.testinfra"),
                *("--tb=short", "--color=no", "--continue-on-collection-errors", *more),
                *(f"--rootdir={self.folder}", f"--confcutdir={self.folder}"),
                f"--config-file={found[0] if found else os.devnull}",
                str(self.folder / self.target),
            ],
            order={"topology": topology.as_dict(), "nodes": list(nodes), "off": dict(off)},
            environment={"KUBECONFIG": str(paths.lab_dir(topology.name) / "pki" / "admin.conf")},
            # Each test has an end of its own (user_plugin).
            seconds=math.inf,
            cwd=self.folder,
        )

    def _result(self, topology: Topology, event: child.Event) -> Result:
        """A test's result, named as pytest names it from the folder above."""
        test = event["id"]
        name, _, label = test.partition("[")
        again = shlex.quote(str(self.typed / test))
        failure = None
        if event["what"]:
            failure = Failure(
                what=event["what"],
                component="",
                node=event.get("node", ""),
                got=event["got"],
                next_step=f"labtool verify {topology.name} {again}",
            )
        return Result(
            id=f"{self.folder.name}/{test}",
            name=f"{self.folder.name}/{name}",
            label=label.removesuffix("]"),
            claim=event.get("claim", "pytest can collect the file"),
            component="",
            seconds=round(event.get("seconds", 0.0), 3),
            failure=failure,
            skipped=event.get("skipped", "") if failure is None else "",
        )
