"""What a scenario's file says."""

from __future__ import annotations

from functools import lru_cache
from pathlib import Path
from typing import Annotated, Literal, TypeAlias

import yaml
from pydantic import (
    Field,
    StringConstraints,
    ValidationError,
    ValidationInfo,
    field_validator,
    model_validator,
)

from labtool.errors import SpecError
from labtool.plan.addons import ADD_ONS
from labtool.scenarios.curriculum import COMPETENCIES, Domain
from labtool.spec import yaml_file
from labtool.spec.fields import Strict
from labtool.spec.mistakes import Places, note_places, sentence
from labtool.spec.topology_word import parse_topology

FILE = "scenario.yaml"
PAGE = "docs/scenarios.md"
# What a scenario has for itself in the cluster, unless the learner has one of this name.
NAMESPACE = "shop"
# What a lab must be, however large it is; labtool.scenarios.stage knows which ones are.
Trait = Literal["3 masters", "etcd on masters", "flannel", "network policies"]
Line: TypeAlias = Annotated[str, StringConstraints(strip_whitespace=True, min_length=1)]


class Words(Strict):
    """A text in each language; English stands in where another is missing.

    `$NS` stands for the scenario's namespace in it, as in shell lines.
    """

    en: Line
    ru: str = ""

    @field_validator("en", "ru")
    @classmethod
    def _with_namespace(cls, text: str, info: ValidationInfo) -> str:
        return text.replace("$NS", info.context or NAMESPACE)

    def in_language(self, language: str) -> str:
        """The text for a reader."""
        return (self.ru if language == "ru" else "").strip() or self.en


class Step(Strict):
    """Shell lines for machines; scenarios/words.sh has the functions that they may use."""

    where: str = Field(description="node names, or masters, workers, balancers, nodes")
    do: Line = Field(description="shell script")


class Cleanup(Strict):
    """What reset reverts outside the scenario's namespace."""

    where: str
    files: tuple[str, ...] = Field((), description="files that reset restores")
    undo: str = Field(
        "", description="script run by reset; CHANGED is 1 if files were restored, otherwise 0"
    )


class Fault(Step, Cleanup):
    """One thing that is broken."""


class Symptom(Strict):
    """What a learner sees of it."""

    where: str
    shows: Line = Field(description="script that succeeds once the symptom is visible")


class Check(Strict):
    """One thing that must be right in the end."""

    points: int = Field(1, ge=1)
    claim: Words = Field(description="the expected state")
    where: str = Field("", description="nodes on which the script runs")
    look: str = Field("", description="script that succeeds if the check passes")
    verify: tuple[str, ...] = Field((), description="`labtool verify` checks that must pass")
    advice: Words = Field(description="what to inspect if the check fails")

    @model_validator(mode="after")
    def _judges(self) -> Check:
        if bool(self.look) == bool(self.verify):
            raise ValueError("a check requires either `look` or `verify`")
        if self.look and not self.where:
            raise ValueError("`look` requires `where`, the nodes to run it on")
        return self


class Solution(Strict):
    """One way to repair it, step by step."""

    name: Words
    steps: tuple[Step, ...] = Field(min_length=1)


class Mistake(Solution):
    """A plausible wrong solution, which shows that the checks can fail."""

    fails: tuple[int, ...] = Field(min_length=1, description="the failing checks, numbered from 1")


class Scenario(Strict):
    """A whole scenario.

    Attributes:
        folder: where its file lies; its name is the scenario's id.
    """

    folder: Path = Field(exclude=True)
    title: Words = Field(description="the goal or the symptom, never the cause")
    story: Words
    topology: str = Field(description="minimum topology")
    balancers: int = Field(1, ge=1, le=2, description="number of load balancers required")
    addons: tuple[str, ...] = Field((), description="required add-ons")
    only: tuple[Trait, ...] = Field((), description="other lab requirements")
    blank: bool = Field(default=False, description="runs on a blank lab; reset deletes the cluster")
    previous_version: bool = Field(default=False, description="adds the previous version to apt")
    domain: Domain
    competencies: tuple[str, ...] = Field((), description="CKA competencies that it covers")
    isolated: bool = Field(default=False, description="can stay set up during other exam tasks")
    minutes: int = Field(ge=1, le=60)
    begin: str = Field(description="node on which the learner starts")
    requires: tuple[Step, ...] = Field((), description="preconditions, tested before any change")
    prepare: tuple[Step, ...] = Field((), description="steps that create the initial state")
    keeps: tuple[str, ...] = Field((), description="objects that must not be deleted")
    faults: tuple[Fault, ...] = ()
    symptom: Symptom | None = None
    cleanup: tuple[Cleanup, ...] = ()
    checks: tuple[Check, ...] = Field(min_length=1)
    hints: tuple[Words, ...] = Field(min_length=1)
    solutions: tuple[Solution, ...] = Field(min_length=2)
    mistakes: tuple[Mistake, ...] = ()
    explanation: Words

    @property
    def kind(self) -> Literal["build", "repair"]:
        """A scenario without faults is a build task."""
        return "repair" if self.faults else "build"

    @property
    def has_namespace(self) -> bool:
        """Whether labtool creates and deletes the namespace `$NS`."""
        return not self.blank and (bool(self.prepare) or self.isolated or self.kind == "build")

    @property
    def reverted(self) -> tuple[Cleanup, ...]:
        """Everything that reset reverts, last entry first."""
        return (*self.faults, *self.cleanup)

    @property
    def id(self) -> str:
        """How it is named on the command line."""
        return self.folder.name

    @property
    def lab(self) -> str:
        """The least lab that it needs, as words for `labtool create`."""
        more = ["--set lb=2"] * (self.balancers > 1) + [f"--addon {one}" for one in self.addons]
        return " ".join([self.topology, *more, *["--blank"] * self.blank])

    @property
    def points(self) -> int:
        """All that can be had."""
        return sum(check.points for check in self.checks)

    @model_validator(mode="after")
    def _fits(self) -> Scenario:
        parse_topology(self.topology)
        if unknown := [one for one in self.addons if one not in ADD_ONS]:
            raise ValueError(f"unknown add-on {unknown[0]}; available: {', '.join(ADD_ONS)}")
        known = [name for names in COMPETENCIES.values() for name in names]
        if unknown := [one for one in self.competencies if one not in known]:
            raise ValueError(f"unknown competency {unknown[0]}; available: {', '.join(known)}")
        if self.blank and self.isolated:
            raise ValueError("a `blank` scenario owns the whole cluster and cannot be `isolated`")
        if bool(self.faults) != bool(self.symptom):
            raise ValueError("`faults` and `symptom` require each other; a build task has neither")
        if any(not 1 <= n <= len(self.checks) for one in self.mistakes for n in one.fails):
            raise ValueError(f"`fails` takes check numbers from 1 to {len(self.checks)}")
        return self


def read(folder: Path, namespace: str = NAMESPACE) -> Scenario:
    """Read a scenario's folder; its texts name the namespace that it has on a lab.

    Raises:
        SpecError: every mistake, each with its place.
    """
    try:
        stat = (folder / FILE).stat()
    except OSError:
        return _parse(folder, namespace)  # reports the cause
    return _cached(folder, namespace, (stat.st_ctime_ns, stat.st_size))


@lru_cache(maxsize=512)
def _cached(folder: Path, namespace: str, _stamp: tuple[int, int]) -> Scenario:
    """An exam looks up each of its tasks many times."""
    return _parse(folder, namespace)


def _parse(folder: Path, namespace: str) -> Scenario:
    path = folder / FILE
    try:
        root, values = yaml_file.read(path)
    except ValueError as error:
        raise SpecError(str(path), [str(error)], PAGE) from error
    if not isinstance(root, yaml.MappingNode):
        raise SpecError(
            str(path), ["1:1: the file must be a YAML mapping with keys such as `title:`"], PAGE
        )
    places: Places = {}
    mistakes = note_places(root, (), places)
    try:
        found = Scenario.model_validate({**values, "folder": folder}, context=namespace)
    except ValidationError as error:
        mistakes += _said(error, places)
        raise SpecError(str(path), mistakes, PAGE) from None
    if mistakes:
        raise SpecError(str(path), mistakes, PAGE)
    return found


def _said(error: ValidationError, places: Places) -> list[str]:
    """Each mistake once: a list that lacks only what is wrong in it has none of its own."""
    errors = error.errors()
    within = {item["loc"][:n] for item in errors for n in range(len(item["loc"]))}
    own = (item for item in errors if item["type"] != "too_short" or item["loc"] not in within)
    return [sentence(item, places, Scenario) for item in own]
