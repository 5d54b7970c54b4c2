"""Compares what this release reads with what an earlier one wrote."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

from labtool import paths


def copy_state(released: Path) -> None:
    """Make a copy of a released state directory the current one."""
    shutil.copytree(released, paths.state_dir())
    for file in paths.state_dir().rglob("*.json"):
        file.write_text(file.read_text().replace("/srv/state", str(paths.state_dir())))


def stored(name: str) -> Any:
    """Return a JSON file of the state directory, without migrating it."""
    return json.loads((paths.state_dir() / name).read_bytes())


def assert_keeps(current: Any, released: Any, path: str = "") -> None:
    """Assert that `current` has every released value. It may have more keys, and a new version."""
    if isinstance(released, dict):
        for key in released.keys() - {"schema"}:
            assert_keeps(current[key], released[key], f"{path}.{key}")
    elif isinstance(released, list):
        for index, pair in enumerate(zip(current, released, strict=True)):
            assert_keeps(*pair, f"{path}.{index}")
    else:
        assert current == released, f"{path} changed from {released!r} to {current!r}"
