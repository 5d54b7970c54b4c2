"""Tests labtool as pip installs it, with the newest dependencies and without the clone."""

from __future__ import annotations

import sys

import pytest

from tests.helpers.checkout import ROOT
from tests.helpers.e2e import browsers
from tests.helpers.e2e.harness import CommandLine, execute, until
from tests.helpers.e2e.variants import VARIANT

pytestmark = [pytest.mark.e2e, pytest.mark.packaging, pytest.mark.feature("installation")]

TRAINER_PAGE = "labtool/training/classroom/static"


@pytest.mark.parametrize("source", ["wheel", pytest.param("git", marks=VARIANT)])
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
    (site,) = venv.glob("lib/python*/site-packages")
    assert file_names(site / TRAINER_PAGE) == file_names(ROOT / TRAINER_PAGE)
    command = ("env", "-u", "PYTHONPATH", "-C", str(tmp_path), str(venv / "bin/labtool"))
    cli = CommandLine(labs.cli.home, labs.cli.cache, command)
    lab = labs.create("1-node", source, cli=cli)
    assert str(ROOT) not in (lab.state / "ansible.cfg").read_text(encoding="utf-8")
    assert "node image" not in lab.created.err, "it needs a different node image than the clone"
    assert lab.verified()
    browsers.assert_ui_works(cli, lab.name, tmp_path)
    assert_tour_starts(lab)
    lab.delete()


def file_names(directory):
    return {path.name for path in directory.iterdir()}


def assert_tour_starts(lab):
    """Take the first lesson up to its first check, which needs one of the tour's files."""

    def scenario(verb, *args, **options):
        return lab.cli.run("scenario", verb, lab.name, *args, **options)

    assert scenario("start", "tour/1", "--json").data["scenario"] == "tour/first-pod"
    scenario("next")
    assert "kubectl apply -f /tour/web.yaml" in scenario("next", "--json").data["text"]
    assert "pod/web does not exist" in scenario("check", code=1).out
    lab.on("m1", "bash", "-lc", "kubectl apply -f /tour/web.yaml")
    until(lambda: scenario("check", code=None).code == 0, 90, "the lesson's first check")
    scenario("reset")
