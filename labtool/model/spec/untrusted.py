"""Validates the names and paths that labtool reads from saves, bundles and class records.

These values become file names, container names and parts of URLs, so a reader validates all of them
before it writes anything. The paths of a course can contain symbolic links, so
labtool.training.courses.files resolves them instead.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from enum import Enum
from typing import Any

from labtool.model.spec import names

_FILE = r"\w[\w.+-]{0,254}"
_NO_PARENT = r"(?!(.*/)?\.\.(/|\Z))"  # no path component is `..`
_SHOWN_MAX = 80


class Rule(Enum):
    """A kind of value, with its name in messages and the pattern that it must match."""

    # `(?!.{N})` rejects N or more characters, and `(?a:...)` limits `\w` to ASCII.
    LAB = "lab name", rf"(?!.{{{names.LAB_NAME_MAX + 1}}}){names.LABEL.pattern}"
    NODE = "node name", rf"(?!.{{{names.LABEL_MAX + 1}}}){names.LABEL.pattern}"
    SAVE = "save name", r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}"
    IMAGE = "image name", rf"(?a:{_NO_PARENT}[\w\[][\w.:/@\[\]-]{{0,511}})"
    VERSION = "version", r"(?a:\w[\w.+!-]{0,127})"
    ARCHITECTURE = "architecture", r"(?a:\w{1,32})"
    DIGEST = "SHA-256 digest", r"[0-9a-f]{64}"
    # A file of a cached part, an image or a save.
    BUNDLE_ENTRY = "entry name", rf"(parts/{_FILE}|images|saves)/{_FILE}"
    RELATIVE_PATH = "relative path", rf"(?!/){_NO_PARENT}[^\0]{{1,4096}}"
    # An absolute path that is the same in any process, unlike /proc/self/cwd.
    HOST_PATH = "host path", rf"{_NO_PARENT}(?!(?>.*?/proc/).*/cwd)/[^\0]*"

    def require(self, *values: object) -> None:
        """Raise ValueError unless every value is a string that follows this rule."""
        label, pattern = self.value
        for value in values:
            if not (isinstance(value, str) and re.fullmatch(pattern, value, re.DOTALL)):
                raise ValueError(f"invalid {label} {ascii(value)[:_SHOWN_MAX]}")


def secret_files(spec: dict[str, Any]) -> list[str]:
    """Return the CA and credentials files of a stored spec."""
    logins = (*spec["registries"].values(), spec["proxy"])
    return [entry[key] for entry in logins for key in ("ca", "credentials") if entry.get(key)]


def host_paths(spec: dict[str, Any]) -> list[str]:
    """Return the paths on this host that a stored spec mounts in nodes or copies to them."""
    mounts = [mount["host_path"] for mount in spec.get("mounts", ())]
    return [path for path in (*mounts, spec["overrides"], *secret_files(spec)) if path]


def show_host_paths(spec: dict[str, Any], subject: str, warn: Callable[[str], None]) -> None:
    """Report the real host paths of a stored spec, if it has any."""
    if paths := sorted(set(map(os.path.realpath, host_paths(spec)))):
        warn(f"{subject} gives the nodes access to {', '.join(map(repr, paths))}")
