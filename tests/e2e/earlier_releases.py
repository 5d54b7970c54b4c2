"""Installs earlier releases of labtool from the repository's history."""

from __future__ import annotations

import sys
import sysconfig
from pathlib import Path

import pytest
from harness import ROOT, execute

# The packages that a release needs, and that the current one does not.
_REQUIREMENTS = {"1b655f1": ["tenacity>=9"]}


def install(commit: str, directory: Path) -> tuple[str, ...]:
    """Install a release with the current dependencies, and return the command that runs it."""
    archive, environment = directory / "source.tar", directory / "env"
    if execute("git", "-C", str(ROOT), "archive", f"-o{archive}", commit, code=None).code:
        pytest.fail(f"this clone has no commit {commit}; run: git fetch --unshallow")
    execute("tar", "-xf", str(archive), cwd=directory)
    execute(sys.executable, "-m", "venv", "--without-pip", str(environment))
    (site,) = environment.glob("lib/python*/site-packages")
    if packages := _REQUIREMENTS.get(commit):
        execute(sys.executable, "-m", "pip", "install", "--quiet", f"--target={site}", *packages)
    (site / "source.pth").write_text(f"{directory}\n{sysconfig.get_path('purelib')}\n")
    # `python -m` imports labtool from the working directory first.
    command = ("env", "-C", str(directory), str(environment / "bin/python"), "-m", "labtool")
    execute(*command, "--version")
    return command
