"""The base class of labtool's own courses, each of which is a directory in scenarios/.

Their lessons are ordinary course scenarios, except that they share files and shell functions, and
that scripts prepare and end them. They therefore need no save.
"""

from __future__ import annotations

import difflib
import shlex
from abc import ABC, abstractmethod
from dataclasses import replace
from functools import cached_property
from pathlib import Path

from labtool import paths
from labtool.console import Step
from labtool.errors import UsageError
from labtool.model.plan.topology import Topology
from labtool.provision.providers import Provider
from labtool.training.courses import catalog
from labtool.training.courses.model import Asset, Page, Scenario
from labtool.training.courses.scripts import Runner


class BuiltInCourse(ABC):
    """A sequence of lessons.

    Attributes:
        name: its directory, the prefix of its lessons' IDs, and its option of `labtool learn`.
        lab: the kind of lab that it is written for.
        closing_text: the message after its last lesson.
        cause_line: the index of the line that names the cause in a failed check's output.
    """

    name: str
    lab: str
    closing_text: str
    clean_up_title = "Restore the lab"
    cause_line = -1

    @property
    def _directory(self) -> Path:
        return (paths.asset("scenarios") / self.name).resolve()

    def _script(self, *names: str) -> str:
        """Join the shared functions and those of the named scripts that exist."""
        root = self._directory
        files = [root / "helpers.sh", *sorted(root.glob("checks/*.sh")), *map(root.joinpath, names)]
        return "".join(file.read_text(encoding="utf-8") for file in files if file.exists())

    def _run(self, topology: Topology, provider: Provider, *names: str, **variables: str) -> str:
        """Run scripts for the nodes that the lab has now, which can change during a lesson."""
        groups = {
            "MASTERS": topology.masters,
            "NODES": topology.cluster_nodes,
            "BALANCERS": topology.balancers,
        }
        variables |= {key: " ".join(node.name for node in nodes) for key, nodes in groups.items()}
        lines = [f"{key}={shlex.quote(value)}" for key, value in variables.items()]
        script = "\n".join([*lines, f"PACE={topology.patience}", self._script(*names)])
        return Runner(topology, provider).shell(script)

    @cached_property
    def lessons(self) -> tuple[Scenario, ...]:
        """The lessons in order."""
        root, helpers = self._directory, self._script()
        assets = tuple(
            Asset(
                file=f"files/{file.name}",
                host=0,
                target=f"/{self.name}/{file.name}",
                chmod="" if file.suffix else "755",  # a file without a suffix is a program
            )
            for file in sorted((root / "files").iterdir())
        )
        return tuple(
            replace(
                scenario,
                id=f"{self.name}/{scenario.directory.name}",
                lesson=number,
                directory=root,
                assets=assets,
                pages=tuple(_with_helpers(page, helpers) for page in scenario.pages),
            )
            for number, scenario in enumerate(catalog.load(root).scenarios, start=1)
        )

    def find(self, name: str) -> Scenario:
        """Return the lesson with this number, name or ID.

        Raises:
            UsageError: there is no such lesson.
        """
        by_name = {Path(lesson.id).name: lesson for lesson in self.lessons}
        by_number = {str(lesson.lesson): lesson for lesson in self.lessons}
        key = name.lower().removeprefix(f"{self.name}/").lstrip("0")
        if lesson := (by_name | by_number).get(key):
            return lesson
        similar = difflib.get_close_matches(key, by_name, 1)
        raise UsageError(
            f"the course {self.name} has no lesson {name!r}",
            cause="lessons: " + ", ".join(f"{lesson.lesson} {n}" for n, lesson in by_name.items()),
            next_step=" ".join([f"labtool learn --{self.name}", *similar]),
        )

    def following(self, topology: Topology, number: int) -> Scenario | None:
        """Return the first lesson after this number that the lab supports."""
        later = self.lessons[number:]
        return next((lesson for lesson in later if not self.remedy(topology, lesson)), None)

    def require_suitable(self, topology: Topology, lesson: Scenario) -> None:
        """Raise UsageError if the lab has another layout than a lesson needs, or lacks add-ons."""
        if command := self.remedy(topology, lesson):
            difference = self.mismatch(topology, lesson)
            raise UsageError(
                f"cannot start {lesson.id} on lab {topology.name}",
                cause=f"the lesson is written for {self.lab}, and this one has {difference}"
                if difference
                else "this lesson is optional, and needs add-ons",
                next_step=command,
            )

    def require_intact(self, topology: Topology, provider: Provider) -> None:
        """Raise UsageError if a lesson would delete something that no lesson has created."""
        if taken := self._run(topology, provider, "inspect.sh").splitlines():
            raise UsageError(
                f"cannot start a lesson on lab {topology.name}: "
                f"it would delete your {', '.join(taken)}",
                next_step="rename or delete that, or use another lab, and start the lesson again",
            )

    @abstractmethod
    def mismatch(self, topology: Topology, lesson: Scenario | None = None) -> str:
        """Describe how a lab differs from those that a lesson, or the course, is written for."""

    @abstractmethod
    def remedy(self, topology: Topology, lesson: Scenario) -> str:
        """Return the command that provides a lab for a lesson, or "" if this lab is suitable."""

    @abstractmethod
    def suggested(self, topology: Topology, provider: Provider) -> Scenario:
        """Return the lesson to start if the learner names none."""

    @abstractmethod
    def set_up(self, topology: Topology, provider: Provider, lesson: Scenario, step: Step) -> None:
        """Create the state that a lesson starts with."""

    def question(self, topology: Topology, provider: Provider, lesson: Scenario) -> str:
        """Return the question to confirm before a lesson discards the learner's work, or ""."""
        return ""

    def complete_check(
        self, topology: Topology, provider: Provider, lesson: Scenario, page: Page
    ) -> str:
        """Finish a check whose script has passed. Return the reason if it fails after all."""
        return ""

    def clean_up(self, topology: Topology, provider: Provider) -> None:
        """Start the nodes that a lesson has stopped, and run the course's cleanup script."""
        states = provider.states(topology)
        if stopped := [node for node in topology.nodes if states[node.name] != "running"]:
            provider.start(topology, stopped)
        self._run(topology, provider, "cleanup.sh")


def _with_helpers(page: Page, helpers: str) -> Page:
    """Put the course's shell functions before a page's verify script."""
    if not page.verify:
        return page
    return replace(page, verify=replace(page.verify, text=helpers + page.verify.text))
