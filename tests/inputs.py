"""Finds the files that a live test depends on. A pass is current until one of them changes.

A test depends on the whole product unless `_OPTIONAL` says otherwise, so no new file is missed.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable
from functools import cache
from pathlib import Path

import pytest

from labtool.provision.artifacts.digests import digest, tree

ROOT = Path(__file__).resolve().parent.parent
_PRODUCT = (
    *("labtool", "pins", "inventory", "playbooks", "roles", "scenarios", "templates"),
    *("action.yml", "hatch_build.py", "lab", "molecule", "requirements.lock"),
)
# Directories whose files, other than Python modules, are the data of live tests.
_TEST_DATA = ("tests/e2e", "tests/released", "tests/training/courses/example")
_TRAINING = r'(?i)scenario|training|course|tutorial|"class"|\b(exam|explain|learn|tour|ui)\b'
# Paths that count only if the test's own code, or a helper's, matches a pattern.
_OPTIONAL = {
    "labtool/training/": _TRAINING,
    "scenarios/": _TRAINING,
    "labtool/etcd/": r'"etcd"|labtool.etcd|(labtool.|python-)api|drill|explain|tutorial|\bui\b',
    "molecule/": "molecule",
    "tests/e2e/conformance/": "conformance",
    "tests/e2e/tour_outputs.yaml": "tour_outputs",
}


def _files(names: Iterable[str]) -> set[Path]:
    files = {ROOT / name for name in names if (ROOT / name).is_file()}
    files |= {path for name in names for _, path in tree(ROOT / name)}
    return {file for file in files if file.name != "README.md"}


@cache
def _shared_files() -> dict[str, Path]:
    data = {file for file in _files(_TEST_DATA) if file.suffix != ".py"}
    return {file.relative_to(ROOT).as_posix(): file for file in _files(_PRODUCT) | data}


@cache
def _modules() -> dict[str, set[Path]]:
    """Return the files that each name can import. Tests add many directories to `sys.path`."""
    modules: dict[str, set[Path]] = {}
    for file in (file for top in ("tests", "bench") for file in (ROOT / top).rglob("*.py")):
        dotted = ".".join(file.relative_to(ROOT).with_suffix("").parts)
        is_package = file.with_name("__init__.py").exists()
        for name in (dotted, file.parent.name if is_package else file.stem):
            modules.setdefault(name, set()).add(file)
    return modules


@cache
def _used_by(file: Path) -> set[Path]:
    """Return the test modules that a file imports or runs."""
    text = file.read_text("utf-8")
    names = re.findall(r'"([\w]+)\.py"', text)
    for package, members in re.findall(r"(?m)^ *(?:from|import) ([\w.]+)(?: import (.*))?", text):
        names += [package, package.partition(".")[0]]
        names += [f"{package}.{member}" for member in re.findall(r"\w+", members)]
    return {module for name in names for module in _modules().get(name, ())}


def _with_helpers(files: Iterable[Path]) -> set[Path]:
    closure, pending = set(), list(files)
    while pending:
        if (file := pending.pop()) not in closure:
            closure.add(file)
            pending += _used_by(file)
    return closure


def files_of(test_file: Path, only: str = "") -> set[Path]:
    """Return the files that a test depends on.

    Args:
        test_file: the test's module.
        only: a directory whose siblings the test does not use, such as `scenarios/NAME`.
    """
    fixtures = _with_helpers(test_file.parent.glob("conftest.py"))
    own = _with_helpers([test_file]) - fixtures
    text = "".join(file.read_text("utf-8") for file in own)
    unused = tuple(path for path, pattern in _OPTIONAL.items() if not re.search(pattern, text))
    names = [name for name in _shared_files() if not name.startswith(unused)]
    if only:
        siblings = re.compile(rf"(?!{re.escape(only)}/){re.escape(str(Path(only).parent))}/.+/")
        names = [name for name in names if not siblings.match(name)]
    # Some tests run the commands of a page, such as "tutorial-{page}.md".
    patterns = {re.sub(r"\{\w+}", "*", name) for name in re.findall(r'([\w{}-]+\.md)"', text)}
    pages = {page for pattern in patterns for page in (ROOT / "docs").rglob(pattern)}
    return {*(_shared_files()[name] for name in names), *fixtures, *own, *pages}


@cache
def _fingerprint(file: Path) -> str:
    return f"{file.relative_to(ROOT)} {hashlib.sha256(file.read_bytes()).hexdigest()}"


@cache
def _digest(test_file: Path, only: str) -> str:
    return digest(sorted(map(_fingerprint, files_of(test_file, only))))[:12]


def digest_of(item: pytest.Item) -> str:
    """Return the digest of the files that a test depends on."""
    only = item.get_closest_marker("covers_only")
    return _digest(item.path, only.args[0] if only else "")
