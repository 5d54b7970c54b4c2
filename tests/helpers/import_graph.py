"""Reads which of labtool's modules import each other."""

from __future__ import annotations

import ast
from pathlib import Path

from tests.helpers.checkout import ROOT

PACKAGE = ROOT / "labtool"
MODULES = {
    ".".join(path.relative_to(PACKAGE).with_suffix("").parts).removesuffix(".__init__"): path
    for path in sorted(PACKAGE.rglob("*.py"))
    if "_assets" not in path.parts and path != PACKAGE / "__init__.py"
}


def imports(path: Path) -> set[str]:
    """Return the modules of labtool that a file imports anywhere, without `labtool.`."""
    imported = set()
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            imported |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            assert not node.level, f"{path} has a relative import"
            names = (f"{node.module}.{alias.name}" for alias in node.names)
            imported |= {n if n.removeprefix("labtool.") in MODULES else node.module for n in names}
    return {name.removeprefix("labtool.") for name in imported if name.startswith("labtool.")}
