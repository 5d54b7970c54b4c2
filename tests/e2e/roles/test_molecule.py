"""Runs the Molecule scenarios, which create nodes, apply each role twice, verify and clean up."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from labtool import paths, process
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.variants import VARIANT

SCENARIOS = sorted(p.parent.name for p in (ROOT / "molecule").glob("*/molecule.yml"))
MINUTES = 20
# These run the installed collection on a plain inventory.
STANDALONE = ("cluster", "etcd")
MARKS = {
    "default": [pytest.mark.nodes],
    "ha": [pytest.mark.ha, VARIANT],
    "ssh": [pytest.mark.ssh, VARIANT],
    "cluster": [pytest.mark.ssh, pytest.mark.feature("collection"), VARIANT],
    "etcd": [pytest.mark.ssh, pytest.mark.feature("collection")],
}


def settings(scenario: str) -> dict[str, str]:
    """Return the environment variables from a scenario's molecule.yml."""
    text = (ROOT / "molecule" / scenario / "molecule.yml").read_text(encoding="utf-8")
    env: dict[str, str] = yaml.safe_load(text)["ansible"]["env"]
    return env


def labtool(environment: dict[str, str], *args: str) -> str:
    """Run a labtool command and return its output."""
    return process.run([sys.executable, "-m", "labtool", *args], env=environment, cwd=ROOT).stdout


@pytest.fixture
def environment(tmp_path: Path) -> Iterator[dict[str, str]]:
    """Provide an environment with a temporary state directory, and delete leftover labs.

    The cache is shared, and this virtual environment's binaries come first in PATH.
    """
    search_path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    env = process.clean_environment(
        {
            "PATH": search_path,
            "MOLECULE_EPHEMERAL_DIRECTORY": str(tmp_path),
            "ANSIBLE_HOME": str(tmp_path / "ansible"),
            "LABTOOL_HOME": str(tmp_path / "labtool"),
            "LABTOOL_CACHE": str(paths.cache_dir()),
            "KUBECONFIG": str(tmp_path / "kubeconfig"),
            "NO_COLOR": "1",
            # Log task results, because a failed idempotence check prints only the task's name.
            "ANSIBLE_VERBOSITY": "1",
        }
    )
    yield env
    labs = labtool(env, "list", "--json")
    for name in (settings(scenario)["LAB_NAME"] for scenario in SCENARIOS):
        if f'"{name}"' in labs:
            labtool(env, "delete", name, "--yes")


@pytest.mark.molecule
@pytest.mark.feature("molecule")
@pytest.mark.side_queue
@pytest.mark.parametrize("scenario", [pytest.param(s, marks=MARKS[s]) for s in SCENARIOS])
def test_molecule_scenario_passes_and_deletes_its_lab(
    scenario: str, environment: dict[str, str]
) -> None:
    argv = [sys.executable, "-m", "molecule", "test", "--scenario-name", scenario]
    result = subprocess.run(
        argv,
        cwd=ROOT,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=MINUTES * 60,
        check=False,
    )
    output_tail = "\n".join(line[-3000:] for line in result.stdout.splitlines()[-60:])
    assert result.returncode == 0, output_tail
    # Molecule also succeeds if the verifier finds no tests.
    assert re.search(r"\d+ passed", result.stdout), output_tail
    assert f'"{settings(scenario)["LAB_NAME"]}"' not in labtool(environment, "list", "--json")


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_molecule_scenario_has_consistent_names_playbooks_and_steps(scenario: str) -> None:
    text = (ROOT / "molecule" / scenario / "molecule.yml").read_text(encoding="utf-8")
    lab = settings(scenario)
    assert lab["LAB_NAME"] == f"molecule-{scenario}"
    generated = f"labs/{lab['LAB_NAME']}/inventory/hosts.yml"
    assert ("machines/hosts.ini" if scenario in STANDALONE else generated) in text
    content = yaml.safe_load(text)
    for playbook in content["ansible"]["playbooks"].values():
        assert (ROOT / "molecule" / scenario / playbook).exists()
    for step in ("create", "converge", "idempotence", "verify", "destroy"):
        assert step in content["scenario"]["test_sequence"]


def test_molecule_directory_does_not_shadow_molecule_package() -> None:
    """The project root comes first in sys.path, so an __init__.py would hide the real package."""
    assert not list((ROOT / "molecule").rglob("__init__.py"))
