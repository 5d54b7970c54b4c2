"""Renders HTML and writes the report files of `labtool etcd check` and `labtool etcd drill`."""

from __future__ import annotations

import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from labtool import markup
from labtool.errors import UsageError


def html(template: str, **values: Any) -> str:
    """Render a self-contained page from a template in this package."""
    return markup.environment(__file__).get_template(template).render(values)


def prepare(directory: Path) -> None:
    """Create an output directory. Call it early, so that a bad path does not waste a run.

    Raises:
        UsageError: it is not writable.
    """
    try:
        directory.mkdir(parents=True, exist_ok=True)
        tempfile.TemporaryFile(dir=directory).close()
    except OSError as error:
        raise UsageError(f"cannot write to {directory}: {error.strerror}") from error


def write(directory: Path, files: Mapping[str, str]) -> tuple[Path, ...]:
    """Write report files and return their paths."""
    prepare(directory)
    for name, text in files.items():
        (directory / name).write_text(text, encoding="utf-8")
    return tuple((directory / name).absolute() for name in files)
