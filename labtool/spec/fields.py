"""Kinds of fields that several parts of lab.yaml have: files, logins, URLs.

Paths are checked and made absolute where they are read, so that a lab knows its files
from whatever folder a later command is given in.
"""

from __future__ import annotations

import os
import stat
import urllib.parse
from pathlib import Path
from typing import Annotated, Any, Literal, TypeAlias, get_args, get_origin

from pydantic import AfterValidator, BaseModel, ConfigDict, ValidationInfo, model_validator

from labtool.spec import yaml_file

_OTHERS = stat.S_IRWXG | stat.S_IRWXO


class Strict(BaseModel):
    """A part of lab.yaml: no other fields, nothing changed afterwards."""

    model_config = ConfigDict(extra="forbid", frozen=True, str_strip_whitespace=True)

    @model_validator(mode="before")
    @classmethod
    def _as_typed(cls, given: Any) -> Any:
        """A field without a value was left out; words to choose from may be in any letter case."""
        if given is None:  # a section whose lines are all comments
            return {}
        if not isinstance(given, dict):
            return given
        return {key: cls._read(key, value) for key, value in given.items() if value is not None}

    @classmethod
    def _read(cls, name: str, value: Any) -> Any:
        field = cls.model_fields.get(name)
        if field is None or not isinstance(value, str):
            return value
        kind = get_origin(field.annotation)
        if kind is tuple:  # one of them, or several as an environment has them
            return value.replace(",", " ").split()
        if kind is Literal and value.strip().lower() in get_args(field.annotation):
            return value.strip().lower()
        return value


# -- paths ---------------------------------------------------------------------------------


def absolute(value: str, info: ValidationInfo) -> Path:
    """A path of lab.yaml, which is relative to the file, or else to the current folder."""
    folder = (info.context or {}).get("folder") or Path.cwd()
    # Path.expanduser raises for an unknown user.
    return (Path(folder) / os.path.expanduser(value)).resolve()  # noqa: PTH111


def _readable(value: str, info: ValidationInfo) -> str:
    if not value:
        return value
    path = absolute(value, info)
    if not path.is_file() or not os.access(path, os.R_OK):
        raise ValueError(f"file {path} does not exist or is not readable")
    return str(path)


ReadableFile: TypeAlias = Annotated[str, AfterValidator(_readable)]
"""A file that is there, by its absolute path."""


def _private(value: str, info: ValidationInfo) -> str:
    path = _readable(value, info)
    if path and Path(path).stat().st_mode & _OTHERS:
        raise ValueError(
            f"{path} is accessible by other users: run chmod 600 {path} (on a Windows drive, "
            "chmod has no effect: move the file to the Linux file system)"
        )
    if path:
        read_login(Path(path))
    return path


def read_login(path: Path) -> dict[str, str]:
    """The name and the password in a file.

    Raises:
        ValueError: it has something else; says nothing of what.
    """
    try:
        found = yaml_file.read(path)[1]
    except ValueError:
        found = None
    wanted = {"username", "password"}
    if not isinstance(found, dict) or set(found) != wanted:
        raise ValueError(f"{path} must contain two YAML keys, `username: ...` and `password: ...`")
    return {key: str(found[key]) for key in wanted}


LoginFile: TypeAlias = Annotated[str, AfterValidator(_private)]
"""A file with `username:` and `password:` that only its owner can read."""


# -- URLs ----------------------------------------------------------------------------------


def _url(value: str) -> str:
    parts = urllib.parse.urlsplit(value)
    if parts.scheme not in {"http", "https"} or not parts.hostname:
        raise ValueError(f"invalid URL {value!r} (example: https://mirror.example:5000)")
    if "@" in parts.netloc:
        plain = parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()
        raise ValueError(
            f"credentials in a URL can leak: use {plain} and add `credentials: FILE`, "
            "a file with `username:` and `password:` and mode 0600"
        )
    return value


def _proxy(value: str) -> str:
    """curl and others take a proxy without a scheme for an HTTP one."""
    return _url(value if "://" in value else f"http://{value}") if value else value


Url: TypeAlias = Annotated[str, AfterValidator(_url)]
ProxyUrl: TypeAlias = Annotated[str, AfterValidator(_proxy)]
