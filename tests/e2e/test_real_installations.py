"""Tests labtool as pip installs it, with the newest dependencies and without the clone."""

from __future__ import annotations

import sys

import browsers
import pytest
from harness import ROOT, CommandLine, execute

pytestmark = [pytest.mark.e2e, pytest.mark.packaging]


@pytest.mark.parametrize("source", ["wheel", "git"])
def test_installed_labtool_creates_verifies_and_shows_a_lab(labs, source, tmp_path):
    """The git URL installs the last commit."""
    requirement, venv = f"git+{ROOT.as_uri()}", tmp_path / "venv"
    if source == "wheel":
        build = (sys.executable, "-m", "hatchling", "build", "--target", "wheel")
        execute(*build, "--directory", str(tmp_path), cwd=ROOT)
        (requirement,) = map(str, tmp_path.glob("*.whl"))
    execute(sys.executable, "-m", "venv", "--without-pip", str(venv))
    pip = (sys.executable, "-m", "pip", "--python", str(venv / "bin/python"), "--no-input")
    execute(*pip, "install", "--quiet", "--no-compile", requirement, timeout=900)
    command = ("env", "-C", str(tmp_path), str(venv / "bin/labtool"))
    cli = CommandLine(labs.cli.home, labs.cli.cache, command)
    lab = labs.create("1-node", source, cli=cli)
    assert str(ROOT) not in (lab.state / "ansible.cfg").read_text(encoding="utf-8")
    assert lab.verified()
    browsers.assert_ui_works(cli, lab.name, tmp_path)
    lab.delete()
