"""Enforces the layout that tests/README.md describes."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

from tests.helpers import linters
from tests.helpers.checkout import ROOT

FILES = [Path(name) for name in linters.project_files(ROOT) if name.startswith("tests/")]
MODULES = [file for file in FILES if file.suffix == ".py"]
# A path from the repository's root, such as in a comment or a workflow.
CITATION = re.compile(r"(?<![\w-])tests/[\w./-]+\.(?:py|yaml|tsv|txt|md)\b")


def imported_test_modules(source: str) -> list[str]:
    """Return the test modules and conftest files that a module imports."""
    names = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            names += [f"{node.module or ''}.{alias.name}" for alias in node.names]
    # The checks of `labtool verify` are also in test_*.py files.
    outside_labtool = (name for name in names if not name.startswith("labtool."))
    return [name for name in outside_labtool if re.search(r"\b(test_|conftest\b)", name)]


@pytest.mark.parametrize(
    "source",
    [
        "import test_a as steps",
        "from tests.unit.test_a import helper",
        "from tests.unit import test_a",
        "from . import test_a",
        "def lazy():\n    from tests.e2e.conftest import labs",
    ],
)
def test_import_of_a_test_module_is_detected(source):
    assert len(imported_test_modules(source)) == 1


def test_no_module_imports_a_test_module():
    imports = [
        f"{module}: {name}"
        for module in MODULES
        for name in imported_test_modules((ROOT / module).read_text("utf-8"))
    ]
    assert imports == [], "move the shared code to tests/helpers or tests/fakes"


def test_tests_and_shared_code_are_in_separate_directories():
    def is_in_place(module):
        if module.name.startswith("test_"):
            return module.parts[1] in {"unit", "e2e"}
        is_special = module.name in {"conftest.py", "__init__.py"}
        return is_special or module.parts[1] in {"helpers", "fakes", "plugins"}

    assert [module for module in MODULES if not is_in_place(module)] == []


def test_live_tests_are_grouped_by_the_areas_of_the_source():
    entries = {module.parts[2] for module in MODULES if module.parts[1] == "e2e"}
    others = {name for name in entries if not (ROOT / "labtool" / name).is_dir()}
    assert others == {"compatibility", "conftest.py", "roles"}


def test_workflows_docs_and_live_tests_name_only_test_files_that_exist():
    """These run rarely or never, so a missed rename could go unnoticed for weeks."""
    patterns = (
        ".ci/run",
        ".github/**/*.yml",
        "CONTRIBUTING.md",
        "docs/contributing/*.md",
        "bench/*.py",
        "tests/**/e2e/**/*.py",
    )
    texts = (file.read_text("utf-8") for pattern in patterns for file in ROOT.glob(pattern))
    cited = {path for text in texts for path in CITATION.findall(text)}
    assert "tests/README.md" in cited
    assert sorted(path for path in cited if not (ROOT / path).exists()) == []


def test_tests_directory_does_not_hide_a_users_own():
    """`./lab` puts the clone on sys.path, where a regular package overrides a plain directory."""
    assert [file for file in MODULES if file.name == "__init__.py" and len(file.parts) <= 3] == []
