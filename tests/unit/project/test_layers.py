"""Enforces the order of labtool's areas, and that the modules of 0.3.0 can still be imported."""

from __future__ import annotations

import graphlib
import subprocess
import sys

import pytest

from tests.helpers.checkout import ROOT
from tests.helpers.import_graph import MODULES, PACKAGE, imports

# Each entry may import only itself and those before it (docs/contributing/architecture.md).
ORDER = (
    *("_moved", "errors", "paths", "console", "process", "wait", "parallel", "junit", "tls"),
    *("markup", "verdict"),
    *("node_scripts", "model", "provision", "preflight", "clients"),
    *("diagnosis", "verify", "addons", "operations", "etcd", "training"),
    *("collections", "api", "cli", "__main__"),
)


@pytest.fixture(scope="module")
def graph():
    return {name: imports(path) for name, path in MODULES.items()}


def test_areas_import_only_from_lower_areas(graph):
    def position(name):
        return ORDER.index(name.partition(".")[0])

    assert "model.spec.lab_spec" in graph["model.plan.planning"]
    upwards = [(a, b) for a in graph for b in graph[a] if position(b) > position(a)]
    assert upwards == []


def test_modules_have_no_import_cycles(graph):
    assert {*graphlib.TopologicalSorter(graph).static_order()} == {*MODULES}


def test_package_imports_only_its_errors_and_the_api():
    assert imports(PACKAGE / "__init__.py") == {"_moved", "errors", "api.lab"}


def loaded_modules(*names: str) -> set[str]:
    script = f"import sys, {', '.join(f'labtool.{name}' for name in names)}; print(*sys.modules)"
    return set(subprocess.check_output([sys.executable, "-c", script], text=True).split())


def test_creating_and_verifying_a_lab_imports_neither_training_nor_drills():
    commands = ("cli.commands.create", "cli.commands.verify", "operations.lifecycle")
    loaded = loaded_modules(*commands, "verify.running.plugin", "verify.running.runner")
    assert loaded.isdisjoint({"labtool.training", "labtool.etcd"})


@pytest.mark.parametrize(
    ("modules", "unwanted"),
    [
        # It takes 0.1 s, which would delay starting the nodes.
        (["cli.commands.create"], {"lightkube"}),
        (["api.pytest_plugin"], {"labtool.api.lab"}),
        # Importing Ansible is slow, and exits the process if the user's locale is unknown.
        (["operations.lifecycle", "cli.commands._labs"], {"ansible"}),
    ],
)
def test_slow_libraries_are_imported_only_if_needed(modules, unwanted):
    assert loaded_modules(*modules).isdisjoint(unwanted)


def test_every_module_of_0_3_can_be_imported_under_its_former_name():
    listing = ROOT / "tests/released/0.3/modules.txt"
    script = (
        "import importlib, sys\n"
        "for name in sys.stdin.read().split(): importlib.import_module(f'labtool.{name}')"
    )
    subprocess.run([sys.executable, "-c", script], input=listing.read_bytes(), check=True)


def test_former_name_gives_the_same_objects_and_a_warning_at_the_importing_line():
    script = """
from labtool.plan.topology import Topology
from labtool.host import kvm
from labtool.machines import Provider
import labtool.model.plan.kvm, labtool.model.plan.topology, labtool.provision.providers
assert Topology is labtool.model.plan.topology.Topology and kvm is labtool.model.plan.kvm
assert Provider is labtool.provision.providers.Provider
assert kvm.__spec__.name == "labtool.model.plan.kvm"
import labtool.plan.no_such_module
"""
    errors = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=False
    ).stderr
    assert "<string>:4: DeprecationWarning: labtool.machines has moved to labtool.prov" in errors
    assert errors.endswith("No module named 'labtool.plan.no_such_module'\n")


def test_helper_process_starts_under_its_former_name():
    """A server from before an upgrade starts it for each terminal. It fails without arguments."""
    former, current = (
        subprocess.run([sys.executable, "-m", name], capture_output=True, text=True, check=False)
        for name in ("labtool.host.container_exec", "labtool.provision.host.container_exec")
    )
    assert "container_exec.py" in former.stderr
    assert former.stderr.splitlines()[-1] == current.stderr.splitlines()[-1]
