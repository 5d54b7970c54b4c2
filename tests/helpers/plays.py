"""Helpers for inspecting playbooks in tests."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import yaml

from tests.helpers.checkout import ROOT

PLAYBOOKS = ROOT / "playbooks"


@cache
def read(name: str) -> Any:
    """Parse a playbook or a task file. Callers share the result, and must not change it."""
    return yaml.safe_load((PLAYBOOKS / name).read_text(encoding="utf-8"))


def roles(tasks: list[dict[str, Any]], directory: str = "") -> Iterator[tuple[str, str]]:
    """Yield the name and condition of each role that tasks run, following imports."""
    for task in tasks:
        if imported := task.get("ansible.builtin.import_tasks"):
            path = Path(directory, imported)
            yield from roles(read(str(path)), str(path.parent))
        for action in ("ansible.builtin.import_role", "ansible.builtin.include_role"):
            if action in task:
                yield task[action]["name"], task.get("when", "true")
