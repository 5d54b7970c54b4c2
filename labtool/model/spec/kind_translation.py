"""Collects the lab.yaml values, warnings and errors that a kind configuration produces."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, TypeAlias

from labtool.model.spec.validation_errors import Positions, position_of

# The path of a field, such as ("nodes", "0", "image").
Field: TypeAlias = tuple[str, ...]
# Stands for the lab's name in a warning. The name is known only after validation.
LAB_NAME = "<lab>"


@dataclass(slots=True)
class Translation:
    """A translation in progress. `source` parameters name a field of the kind file.

    Attributes:
        positions: the position of each field of the kind file.
        origins: for each field of `values`, the position in the kind file that it came from.
        entries: for each list item in `values`, the field of the kind file that it came from.
        versions: the field that first named each Kubernetes version or custom image.
        suggested_version: the value of --kubernetes that resolves the errors about them.
    """

    positions: Positions
    values: dict[str, Any] = field(default_factory=dict)
    origins: Positions = field(default_factory=dict)
    entries: dict[Field, Field] = field(default_factory=dict)
    errors: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    versions: dict[str, Field] = field(default_factory=dict)
    suggested_version: str = ""

    def set(self, source: Field, target: Field, value: Any) -> None:
        """Set a lab.yaml field."""
        section = self.values
        for key in target[:-1]:
            section = section.setdefault(key, {})
        section[target[-1]] = value
        self.origins[target] = position_of(source, self.positions)
        for length in range(1, len(target)):
            self.origins.setdefault(target[:length], self.origins[target])

    def get(self, *target: str) -> Any:
        """Return a lab.yaml field, or None if it is not set."""
        value: Any = self.values
        for key in target:
            value = (value or {}).get(key)
        return value

    def append(self, source: Field, target: Field, value: Any) -> None:
        """Add an item to a list in lab.yaml."""
        items = [*(self.get(*target) or ()), value]
        self.set(source, target, items)
        entry = (*target, str(len(items) - 1))
        self.origins[entry], self.entries[entry] = self.origins[target], source

    def reject(self, source: Field, message: str) -> None:
        """Record a setting that labtool cannot apply."""
        self._record(self.errors, source, message)

    def warn(self, source: Field, message: str) -> None:
        """Record a setting that is unnecessary, or that has a different effect than in kind."""
        if not any(line.endswith(message) for line in self.warnings):
            self._record(self.warnings, source, message)

    def _record(self, lines: list[str], source: Field, message: str) -> None:
        parts = (position_of(source, self.positions), ".".join(source), message)
        if (line := ": ".join(filter(None, parts))) not in lines:
            lines.append(line)
