"""The model of a scenario in Killercoda's format. `loader` builds it from index.json."""

from __future__ import annotations

import shlex
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Literal, get_args

from labtool.errors import UsageError

ScriptKind = Literal["background", "foreground", "verify"]
INDEX = "index.json"
STRUCTURE = "structure.json"
# The names of Killercoda's hosts, in the order of their numbers: host01 and host02.
NODE_NAMES = ("controlplane", "node01")
# Ends a line of a page that needs the lab's host, to which the students of a class have no access.
HOST_MARKER = "<!-- host -->"


class CourseError(UsageError):
    """A file of a course is missing, invalid or unsupported."""

    def __init__(self, file: Path, problem: str, *, next_step: str = "") -> None:
        super().__init__(
            f"{file}: {problem}",
            next_step=next_step or "fix the file (docs/teach/courses.md describes the format)",
        )


@dataclass(frozen=True, slots=True)
class Script:
    """A script, without a byte order mark and with Unix line endings.

    Attributes:
        file: its path below the scenario's directory.
    """

    file: str
    text: str


@dataclass(frozen=True, slots=True)
class Translation:
    """A page's title and text, or a scenario's title and description, in another language."""

    title: str
    text: str


@dataclass(frozen=True, slots=True)
class Page:
    """The introduction, a step or the closing page.

    Attributes:
        name: `intro`, `finish` or the step's number, which starts at 1.
        file: the Markdown file's path below the scenario's directory, or "" if there is none.
        text: the Markdown source. It is untrusted, and may contain HTML.
        background: runs unseen when the page first opens.
        foreground: runs in the learner's terminal at the same time.
        verify: passes the step by exiting with code 0.
        highlight: the components that the web UI highlights in a diagram beside the page.
    """

    name: str
    kind: Literal["intro", "step", "finish"]
    title: str
    file: str = ""
    text: str = ""
    background: Script | None = None
    foreground: Script | None = None
    verify: Script | None = None
    highlight: tuple[str, ...] = ()
    translations: dict[str, Translation] = field(default_factory=dict)

    def in_language(self, language: str) -> Page:
        """Return the translated page, or this one if it has no such translation."""
        other = self.translations.get(language, Translation("", ""))
        return replace(self, title=other.title or self.title, text=other.text or self.text)

    def markdown(self, *, in_class: bool) -> str:
        """Return the text to render. In a class, it lacks the lines that need the lab's host."""
        lines = self.text.splitlines(keepends=True)
        return "".join(x for x in lines if not (in_class and x.rstrip().endswith(HOST_MARKER)))

    @property
    def scripts(self) -> dict[ScriptKind, Script]:
        """The scripts that the page has, by kind."""
        return {kind: script for kind in get_args(ScriptKind) if (script := getattr(self, kind))}

    @property
    def label(self) -> str:
        """The page's name in messages, such as `step 2`."""
        return f"step {self.name}" if self.kind == "step" else f"the {self.name} page"


@dataclass(frozen=True, slots=True)
class Asset:
    """One file to copy to a node.

    Attributes:
        file: its path below the scenario's directory.
        host: the index of the node in `NODE_NAMES`.
        target: the file's absolute path on the node.
        chmod: an argument for chmod(1), or "".
    """

    file: str
    host: int
    target: str
    chmod: str = ""


@dataclass(frozen=True, slots=True)
class Scenario:
    """A scenario with all its texts and scripts.

    Attributes:
        id: its ID in progress records and JSON output, such as `my-course/pods/first-pod`.
        image_id: the Killercoda environment that it was written for.
        nodes: the number of nodes in that environment.
        pages: at least one page, in reading order.
        warnings: the parts of index.json that have no effect.
        lesson: its number in a built-in course, or 0 for any other scenario.
    """

    id: str
    directory: Path
    title: str
    description: str
    image_id: str
    nodes: int
    pages: tuple[Page, ...]
    assets: tuple[Asset, ...] = ()
    warnings: tuple[str, ...] = ()
    translations: dict[str, Translation] = field(default_factory=dict)
    lesson: int = 0

    def in_language(self, language: str) -> Scenario:
        """Return the scenario with the texts that it has in this language."""
        other = self.translations.get(language, Translation("", ""))
        return replace(
            self,
            title=other.title or self.title,
            description=other.text or self.description,
            pages=tuple(page.in_language(language) for page in self.pages),
        )

    @property
    def steps(self) -> tuple[Page, ...]:
        """The pages between the introduction and the closing page."""
        return tuple(page for page in self.pages if page.kind == "step")

    @property
    def graded_steps(self) -> tuple[Page, ...]:
        """The steps that have a verify script."""
        return tuple(page for page in self.pages if page.verify)

    @property
    def create_command(self) -> str:
        """The command that creates a lab for this scenario."""
        return shlex.join(["labtool", "create", "--for", str(self.directory), "--name", "course"])

    def page(self, name: str) -> Page:
        """Return the page with this name.

        Raises:
            UsageError: there is no such page.
        """
        for page in self.pages:
            if page.name == name:
                return page
        names = ", ".join(page.name for page in self.pages)
        raise UsageError(f"scenario {self.id} has no page {name!r}; its pages are: {names}")

    def page_after(self, name: str) -> Page | None:
        """Return the page that follows the named one, or None at the end."""
        following = self.pages[self.pages.index(self.page(name)) + 1 :]
        return following[0] if following else None
