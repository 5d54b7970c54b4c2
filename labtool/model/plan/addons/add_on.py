"""Defines `AddOn`, the description of an add-on that the rest of labtool works from.

An add-on is optional software, such as metrics-server, that `labtool addon add` installs in a lab.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from labtool.errors import LabtoolError
from labtool.model.plan.component_types import (
    CLUSTER,
    Bind,
    Component,
    Port,
    Role,
    RunsAs,
    workload,
)
from labtool.model.spec import addon_names

# The taint of a Node that a cloud provider has not initialized yet.
UNINITIALIZED: Final = "node.cloudprovider.kubernetes.io/uninitialized"
# kubectl arguments that print each object's kind, namespace and name.
_LIST_FORMAT = (
    "-o",
    "jsonpath={range .items[*]}{.kind} {.metadata.namespace}/{.metadata.name}{'\\n'}{end}",
)
_TEXTS = ("purpose", "without_it")


@dataclass(frozen=True, slots=True)
class AddOn:
    """An optional feature that is installed only on request.

    docs/contributing/write-an-add-on.md describes the attributes, which are the keys of addon.yaml.

    Attributes:
        texts: the `purpose` and `without_it` of each component, by language.
        checks: the fields of each `addon_directory.ScriptCheck`.
        parts: the declared sources of its binaries, which `addon_parts` interprets.
    """

    name: str
    description: str
    version: str
    example: str
    memory_mib: int = 0
    components: tuple[Component, ...] = ()
    texts: Mapping[str, Any] = field(default_factory=dict)
    images: Mapping[str, str] = field(default_factory=dict)
    checks: Mapping[str, Any] = field(default_factory=dict)
    parts: Mapping[str, Any] = field(default_factory=dict)
    used_by: tuple[str, ...] = ()
    has_keys: bool = False
    directories: tuple[str, ...] = ()
    binaries: tuple[str, ...] = ()
    packaged: tuple[str, ...] = ()
    host_ports: tuple[int, ...] = ()
    slow: bool = False
    alternative: str = ""
    cloud_provider: bool = False

    @property
    def directory(self) -> Path:
        """The directory of a built-in add-on."""
        return addon_names.directory(self.name)

    @property
    def pulled(self) -> bool:
        """Whether its images are imported by the user or pulled by the nodes, never built."""
        return bool(self.images) and not any("image" in part for part in self.parts.values())

    @classmethod
    def built_in(cls, name: str, data: Mapping[str, Any]) -> AddOn:
        """Return the add-on that an addon.yaml of `labtool.addons` declares."""
        try:
            return cls(name, **_attributes(data))
        except (AttributeError, LookupError, TypeError, ValueError) as error:
            raise LabtoolError(
                f"invalid add-on declaration {addon_names.directory(name) / addon_names.FILE}",
                cause=repr(error),
                next_step="see docs/contributing/write-an-add-on.md",
            ) from error


def with_version(text: str, version: str) -> str:
    """Fill in `{version}`, and `{number}`, which is the version without its "v"."""
    return text.format(version=version, number=version.removeprefix("v"))


def _attributes(data: Mapping[str, Any]) -> dict[str, Any]:
    """Convert an addon.yaml to the arguments of `AddOn`, and fill in its versions."""
    own_keys = data.keys() - addon_names.KEYS  # the others, such as `aliases`, only select add-ons
    values = _with_tuples({key: data[key] for key in own_keys})
    version = data["version"]
    components = data.get("components", {})
    versions = {name: part.get("version", version) for name, part in data.get("parts", {}).items()}
    # `used_by` has the kubectl arguments that list the objects which depend on the add-on.
    if "used_by" in values and "-o" not in values["used_by"]:
        values["used_by"] += _LIST_FORMAT
    return values | {
        "description": data["description"].format(**versions),
        "images": {key: with_version(i, version) for key, i in data.get("images", {}).items()},
        "components": tuple(_component(name, c) for name, c in components.items()),
        "texts": {name: {key: c[key] for key in _TEXTS} for name, c in components.items()},
    }


def _component(name: str, data: Mapping[str, Any]) -> Component:
    values: dict[str, Any] = _with_tuples({key: data[key] for key in data.keys() - _TEXTS}) | {
        "roles": frozenset(map(Role, data.get("roles", CLUSTER))),
        "ports": tuple(Port(**p | {"bind": Bind[p["bind"]]}) for p in data.get("ports", ())),
    }
    if data["where"].startswith("/"):
        return Component(name, runs_as=RunsAs.STATIC_POD, **values)
    return workload(name, **values)


def _with_tuples(data: Mapping[str, Any]) -> dict[str, Any]:
    return {key: tuple(value) if isinstance(value, list) else value for key, value in data.items()}
