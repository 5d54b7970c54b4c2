"""Runs the shell steps of action.yml as a GitHub runner would."""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Mapping
from pathlib import Path

import yaml

from tests.helpers.checkout import ROOT

ACTION = yaml.safe_load((ROOT / "action.yml").read_text())


def run(
    inputs: Mapping[str, str], temp: Path, env: Mapping[str, str], action_path: Path = ROOT
) -> dict[str, subprocess.CompletedProcess[str]]:
    """Return the result of each step that ran, by name. The host is not set up."""
    values = {name: spec["default"] for name, spec in ACTION["inputs"].items()}
    values |= {**inputs, "set-up-host": "false"}
    files = {name: temp / name for name in ("GITHUB_PATH", "GITHUB_OUTPUT")}
    files["GITHUB_PATH"].write_text("")
    runner = {**env, **files, "RUNNER_TEMP": temp, "GITHUB_ACTION_PATH": action_path}
    results: dict[str, subprocess.CompletedProcess[str]] = {}
    for step in (step for step in ACTION["runs"]["steps"] if "run" in step):
        failed = any(result.returncode for result in results.values())
        conditions = {
            None: not failed,
            "failure()": failed,
            "inputs.run != ''": not failed and values["run"],
            "inputs.set-up-host == 'true'": False,
        }
        if not conditions[step.get("if")]:
            continue
        own = {
            name: re.sub(r"\$\{\{ inputs\.(\S+) \}\}", lambda match: values[match[1]], text)
            for name, text in step.get("env", {}).items()
        }
        path = os.pathsep.join([*files["GITHUB_PATH"].read_text().splitlines(), env["PATH"]])
        results[step["name"]] = subprocess.run(
            ["bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", step["run"]],
            env={name: str(value) for name, value in (runner | own | {"PATH": path}).items()},
            cwd=temp,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
            timeout=1800,
        )
    return results
