"""Tests for test groups: every end-to-end test is in the core or in exactly one group."""

from __future__ import annotations

import ast
import subprocess
import sys
from pathlib import Path
from pkgutil import resolve_name
from types import ModuleType

import pytest
import yaml

from tests.helpers.checkout import ROOT
from tests.plugins import groups

E2E_FILES = sorted([*ROOT.glob("tests/**/e2e/**/*.py"), ROOT / "tests/fakes/registry.py"])


@pytest.mark.parametrize("file", E2E_FILES, ids=lambda file: file.stem)
def test_e2e_tests_refer_only_to_existing_labtool_names(file: Path) -> None:
    """End-to-end tests run rarely, so a missed rename could go unnoticed for weeks."""
    tree = ast.parse(file.read_text(encoding="utf-8"))
    modules: dict[str, object] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom) and (node.module or "").startswith("labtool"):
            for name in node.names:
                modules[name.asname or name.name] = resolve_name(f"{node.module}.{name.name}")
    used = [
        (modules[node.value.id], node.attr)
        for node in ast.walk(tree)
        if isinstance(node, ast.Attribute)
        and isinstance(node.value, ast.Name)
        and isinstance(modules.get(node.value.id), ModuleType)
    ]
    assert [f"{module.__name__}.{name}" for module, name in used if not hasattr(module, name)] == []


def test_each_e2e_test_is_in_the_core_or_in_one_group(live_tests) -> None:
    """A test without a group marker would silently slow down every pull request."""
    assert not [item.nodeid for item in live_tests if len(groups.groups_of(item)) > 1]
    ungrouped = {item.nodeid for item in live_tests if not groups.groups_of(item)}
    core = {item.nodeid for item in live_tests if item.get_closest_marker("core")}
    assert ungrouped == core, "each test needs either the marker of a group, or `core`"


def test_hosted_workflow_runs_every_group():
    jobs = yaml.safe_load((ROOT / ".github/workflows/groups.yml").read_text())["jobs"]
    assert set(jobs["group"]["strategy"]["matrix"]["group"]) == groups.GROUPS


def workflow_jobs():
    for file in sorted((ROOT / ".github/workflows").iterdir()):
        for name, job in yaml.safe_load(file.read_text())["jobs"].items():
            yield pytest.param(job["steps"], id=f"{file.stem}-{name}")


@pytest.mark.parametrize("steps", list(workflow_jobs()))
@pytest.mark.parametrize(
    ("command", "action"), [("./lab test ", "set-up-tests"), ("podman.socket", "install-podman")]
)
def test_workflow_jobs_install_what_their_commands_need(steps, command, action):
    for index, step in enumerate(steps):
        if command in step.get("run", ""):
            assert f"./.github/actions/{action}" in [s.get("uses") for s in steps[:index]]


def test_workflows_pass_every_build_package_to_the_setup_script():
    action = yaml.safe_load((ROOT / ".github/actions/set-up-tests/action.yml").read_text())
    script = action["runs"]["steps"][-1]["run"].removeprefix("./lab --version\n")
    script = script.replace(".venv/bin/python", sys.executable).replace("sudo sh", "echo")
    setup, *packages = subprocess.check_output(["bash", "-ec", script], text=True).split()
    assert (ROOT / setup).is_file()
    assert {"mmdebstrap", "libseccomp-dev"} <= set(packages)
