"""The add-on names that lab.yaml accepts, including presets, aliases and retired projects.

They come from the declarations in `labtool.addons`, which `labtool.model.plan.addons` interprets.
"""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import Any

lazy import yaml

from labtool import paths

FILE = "addon.yaml"
# This add-on provides the control-plane endpoint, so a lab has it from the start or never.
KUBE_VIP = "kube-vip"
# The keys of that file that only this module reads.
KEYS = frozenset({"order", "aliases", "presets", "replaces", "docker_only"})
_LAST = 1000
_PACKAGED = (
    "its Debian packages are for the node image; install the programs with the hosts' package "
    "manager"
)
CLOUD_CONTROLLER_NOT_STOCK = (
    "add-on cloud-controller is not available in a stock lab, because it changes the kubelets' "
    "flags; create the lab without stock"
)


def is_directory(entry: str) -> bool:
    """Return whether an entry of `addons` is the path of the user's own add-on."""
    return "/" in entry or entry in {".", ".."}


def directory(name: str) -> Path:
    """Return the directory of a built-in add-on."""
    return paths.ADD_ONS / name.replace("-", "_")


@cache
def declarations() -> dict[str, dict[str, Any]]:
    """Return the contents of each built-in addon.yaml by name, in the order of installation."""
    declared = {}
    for path in sorted(paths.ADD_ONS.glob(f"*/{FILE}")):
        with path.open("rb") as file:  # so that a syntax error names the file
            data = yaml.load(file, getattr(yaml, "CSafeLoader", yaml.SafeLoader))  # noqa: S506
        declared[path.parent.name.replace("_", "-")] = data
    return dict(sorted(declared.items(), key=lambda item: item[1].get("order", _LAST)))


def presets() -> dict[str, tuple[str, ...]]:
    """Return the add-ons that each certification exam needs on container nodes."""
    return _grouped_by("presets")


def _grouped_by(key: str) -> dict[str, tuple[str, ...]]:
    groups: dict[str, tuple[str, ...]] = {}
    for name, data in declarations().items():
        for group in data.get(key, ()):
            groups[group] = (*groups.get(group, ()), name)
    return groups


def ssh_error(name: str) -> str:
    """Return why SSH labs do not support an add-on, or "" if they do."""
    data = declarations().get(name, {})
    reason = data.get("docker_only", _PACKAGED if "packaged" in data else "")
    return f"add-on {name} requires provider docker, because {reason}" if reason else ""


def expand(names: str) -> tuple[str, ...]:
    """Expand presets and aliases into add-on names. Unknown names and paths are passed through.

    Args:
        names: one or more comma-separated names.

    Raises:
        ValueError: a name refers to a retired project. The error suggests a replacement.
    """
    # Validation makes a path absolute, so it may then contain a comma.
    entries = [names] if names.startswith("/") else names.split(",")
    return tuple(name for entry in entries for name in _expand_one(entry))


def _expand_one(entry: str) -> tuple[str, ...]:
    if is_directory(entry):
        return (entry.strip(),)
    name = entry.strip().lower()
    for data in declarations().values():
        if name in data.get("replaces", {}).get("names", ()):
            raise ValueError(data["replaces"]["because"])
    return presets().get(name) or _grouped_by("aliases").get(name, (name,))
