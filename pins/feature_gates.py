"""Regenerates the removed and locked feature gates in labtool/model/spec/removed.tsv.

Usage: python pins/feature_gates.py

It reads the source of each Kubernetes minor version, which `go mod download` stores in GOMODCACHE
(about 3 GB). Nothing is compiled.
"""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path

from labtool.model.spec import removed, versions

# The first minor version whose staging modules have v0.MINOR tags.
_OLDEST = 17
# The modules that define gates, and the first minor version in which each does.
_STAGING = {
    "apiserver": 17, "apiextensions-apiserver": 17, "controller-manager": 21, "component-base": 24,
    "client-go": 30,
}  # fmt: skip
_SOURCES = (
    "pkg/features/kube_features.go", "features/known_features.go", "*/features/kube_features.go",
    "logs/**/kube_features.go",
)  # fmt: skip
_NAME = re.compile(
    r'^\s*(?:const )?(\w+)(?: +(?:\w+\.)?Feature)? += (?:[\w.]+\()?"([A-Z]\w+)"', re.MULTILINE
)
# An entry of a map of gates: one specification, or a list with one for each version.
_ENTRY = re.compile(r"(\w+):\s*(?:\{\s*)?((?:\{[^{}]*Default:[^{}]*\},\s*)+)")


def parse(source: str) -> dict[str, str]:
    """Return each gate in Go source, with the value that it rejects if it is locked, or ""."""
    source = re.sub(r"//.*", "", source)
    names = dict(_NAME.findall(source))
    gates = dict.fromkeys(names.values(), "")
    for constant, specifications in _ENTRY.findall(source):
        latest = specifications.rpartition("{")[2]
        if re.search(r"LockToDefault:\s*true", latest):
            enabled = re.search(r"\bDefault:\s*true", latest)
            gates[names.get(constant, constant)] = "false" if enabled else "true"
    return gates


def rows(history: Mapping[int, Mapping[str, str]]) -> Iterator[str]:
    """Yield the rows of removed.tsv for the gates of consecutive minor versions."""
    groups: dict[tuple[str, int], list[str]] = {}
    last_seen = {name: minor for minor in sorted(history) for name in history[minor]}
    for name, last in sorted(last_seen.items()):
        if last < max(history):
            groups.setdefault(("feature_gates", max(last + 1, removed.OLDEST)), []).append(name)
        if (value := history[last][name]) and last >= min(map(versions.minor, versions.RELEASES)):
            first = last
            while first > removed.OLDEST and history.get(first - 1, {}).get(name) == value:
                first -= 1
            groups.setdefault(("locked", first), []).append(f"{name}={value}")
    for (section, minor), names in sorted(groups.items()):
        yield f"{section}\t{minor}\t{' '.join(names)}"


def _download(minor: int) -> Iterator[str]:
    """Yield the Go files that define a minor version's gates."""
    release = versions.resolve(f"v1.{minor}") or f"v1.{minor}.0"
    staging = (f"{name}@v0{release[2:]}" for name, first in _STAGING.items() if first <= minor)
    for module in (f"kubernetes@{release}", *staging):
        command = ["go", "mod", "download", "-json", f"k8s.io/{module}"]
        directory = Path(json.loads(subprocess.check_output(command, timeout=600))["Dir"])
        for file in sorted({file for pattern in _SOURCES for file in directory.glob(pattern)}):
            yield file.read_text(encoding="utf-8")


def main() -> None:
    """Replace the rows of gates, and keep all other rows."""
    minors = range(_OLDEST, versions.minor(versions.NEWEST) + 1)
    history = {minor: parse("\n".join(_download(minor))) for minor in minors}
    lines = removed.DATA.read_text(encoding="utf-8").splitlines()
    kept = [line for line in lines if not line.startswith(("feature_gates\t", "locked\t"))]
    removed.DATA.write_text("\n".join([*kept, *rows(history), ""]), encoding="utf-8")


if __name__ == "__main__":
    main()
