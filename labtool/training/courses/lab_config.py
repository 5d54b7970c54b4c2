"""Derives the lab that a course needs, for `labtool create --for`."""

from __future__ import annotations

import os
import re
from collections.abc import Collection
from pathlib import Path
from typing import Any

from labtool import paths
from labtool.console import Console, counted
from labtool.errors import LabtoolError, UsageError
from labtool.model.plan.addons import ADD_ONS
from labtool.operations import image_load
from labtool.training.courses import files, needs
from labtool.training.courses.catalog import Course
from labtool.training.courses.model import NODE_NAMES

# After one of these errors, the registry's other images would fail too, each after a long wait.
_UNREACHABLE = re.compile(r"dial tcp|lookup |[Tt]imeout|connection re|toomanyrequests")


def add_ons_with(programs: Collection[str]) -> list[str]:
    """Return the names of the add-ons that install any of these programs."""
    return [a.name for a in ADD_ONS.values() if {*a.binaries, *a.packaged}.intersection(programs)]


def values(course: Course) -> dict[str, Any]:
    """Return the lab.yaml fields that suit all scenarios of a course, except for `images`.

    As on Killercoda, the control-plane node is tainted only if there is a worker.

    Raises:
        UsageError: no scenario of the course can be loaded.
    """
    if not course.scenarios:
        errors = [entry.error for entry in course.entries if entry.error]
        if len(errors) == 1:
            raise errors[0]
        raise UsageError(
            f"none of the {len(errors)} scenarios in {course.directory} can be loaded",
            cause="\n".join(error.what for error in errors[:5]),
            next_step=f"labtool scenario list {course.directory}",
        )
    two_nodes = any(scenario.nodes > 1 for scenario in course.scenarios)
    programs = {name for scenario in course.scenarios for name in needs.scan(scenario).programs}
    # A course that uses strace or runsc should not cause a large download or a source build.
    programs -= {*ADD_ONS["security-tools"].packaged, *ADD_ONS["gvisor"].binaries}
    return {
        "topology": "1-master-1-worker" if two_nodes else "1-node",
        "stock": True,
        "node_names": dict(zip(("m1", "w1"), NODE_NAMES, strict=True)),
        "addons": ["storage", *add_ons_with(programs)],
    }


def remember(lab: str, course: Path) -> None:
    """Record the course that a lab was created for."""
    paths.write_private(_course_file(lab), os.fsencode(course.resolve()))


def created_for(lab: str) -> Path | None:
    """Return the course that a lab was created for, if any. It may have been moved since."""
    try:
        return Path(os.fsdecode(_course_file(lab).read_bytes()))
    except FileNotFoundError:
        return None


def _course_file(lab: str) -> Path:
    return paths.lab_dir(lab) / "course-path"


def images(course: Course) -> list[str]:
    """Return the images that the scenarios of a course name."""
    return sorted({image for scenario in course.scenarios for image in needs.scan(scenario).images})


def obtain_images(
    course: Course, console: Console, *, pull: bool = True, preloaded: Collection[str] = ()
) -> list[str]:
    """Return the course's images that Docker has or can pull, and warn about the others.

    A missing image is not an error, because troubleshooting tasks name some that do not exist.

    Args:
        course: the course.
        console: receives progress and warnings.
        pull: whether to contact registries.
        preloaded: images that the lab's nodes already have.
    """
    available, unreachable = [], set[str]()
    failures: dict[str, list[str]] = {}
    for image in images(course):
        is_present = image in preloaded or image_load.is_local(image)
        if is_present:
            available.append(image)
        elif not pull:
            failures.setdefault("not in Docker", []).append(image)
        elif reason := _pull_if_reachable(image, unreachable, console):
            failures.setdefault(reason, []).append(image)
        else:
            available.append(image)
    for reason, names in failures.items():
        console.warn(f"{counted(len(names), 'image')} not preloaded ({reason}): {', '.join(names)}")
    return available


def _pull_if_reachable(image: str, unreachable: set[str], console: Console) -> str:
    """Return why an image was not pulled, or "". Add its registry to `unreachable` if it is."""
    registry = image.partition("/")[0]
    if registry not in unreachable:
        cause = _pull(image, console)
        if not _UNREACHABLE.search(cause):
            return files.printable(cause)[-200:]
        unreachable.add(registry)
    return f"{registry} is not available"


def _pull(image: str, console: Console) -> str:
    """Pull an image, and return the reason if that fails."""
    try:
        image_load.pull([image], console)
    except LabtoolError as error:
        return error.cause or error.what
    return ""
