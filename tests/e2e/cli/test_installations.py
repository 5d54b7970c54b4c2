"""Tests labtool as pip installs it, with the newest dependencies and without root or a clone."""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from pathlib import Path

import pytest

from labtool.provision.host import endpoint
from tests.helpers.checkout import ROOT
from tests.helpers.e2e import browsers, isolated_daemon
from tests.helpers.e2e.harness import CommandLine, execute, until
from tests.helpers.e2e.inventories import write_inventory
from tests.helpers.e2e.variants import VARIANT
from tests.helpers.pinned import DEFAULT_MINOR, PREVIOUS_MINOR

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.packaging,
    pytest.mark.feature("installation"),
    pytest.mark.skipif(os.geteuid() != 0, reason="running as another user requires root"),
]

TRAINER_PAGE = "labtool/training/classroom/static"
UNRECORDED_EDIT = """
sed -i 's/^    - kube-scheduler$/&\\n    - --v=3/' /etc/kubernetes/manifests/kube-scheduler.yaml
"""


@pytest.fixture
def home(labs):
    labs.cli.run("artifacts", "build", "--kubernetes", PREVIOUS_MINOR, timeout=5400)
    with tempfile.TemporaryDirectory(prefix="labtool-", dir="/var/tmp") as name:
        Path(name).chmod(0o755)
        isolated_daemon.create_home(Path(name, "home"))
        yield Path(name, "home")


def install(source, home):
    """Install labtool from a copy of the working tree, which is then deleted."""
    group = Path(endpoint.url().removeprefix("unix://")).stat().st_gid
    user = (*isolated_daemon.as_user(home, group), "env", "-u", "PYTHONPATH", "-C", str(home))
    user += (f"HOME={home}", "USER=student", "PATH=/usr/bin:/bin")
    execute(*user, str(Path(sys.executable).resolve()), "-m", "venv", "venv")
    pip = (*user, "venv/bin/pip", "--no-input", "--quiet")
    if source == "wheel":
        execute(*pip, "wheel", "--no-deps", "./clone", timeout=900)
        (requirement,) = map(str, home.glob("*.whl"))
    else:
        author = ("-c", "user.name=Student", "-c", "user.email=student@example.test")
        for command in (("init",), ("add", "."), (*author, "commit", "-m", "Add labtool")):
            execute(*user, "git", "-C", "clone", *command)
        requirement = f"git+{(home / 'clone').as_uri()}"
    execute(*pip, "install", "--no-compile", requirement, timeout=900)
    shutil.rmtree(home / "clone")
    return CommandLine(home / "state", home / ".cache/labtool", (*user, "venv/bin/labtool"))


@pytest.mark.parametrize("source", ["wheel", pytest.param("git", marks=VARIANT)])
def test_user_without_root_installs_labtool_and_uses_it(labs, source, home, tmp_path):
    cli = install(source, home)
    (site,) = home.glob("venv/lib/python*/site-packages")
    assert file_names(site / TRAINER_PAGE) == file_names(ROOT / TRAINER_PAGE)
    lab = labs.create("1-node", source, cli=cli)
    assert "node image" not in lab.created.err, "it needs a different node image than the clone"
    assert lab.verified()
    browsers.assert_ui_works(cli, lab.name, tmp_path)
    assert_tour_starts(lab)
    lab.delete()

    old = labs.create("1-node", f"{source}-old", "--stock", "--kubernetes", PREVIOUS_MINOR, cli=cli)
    write_inventory(old, home, {"control_plane": ["m1"]})
    check = ("upgrade-check", "-i", "hosts.ini", "--accept-new", "--to", DEFAULT_MINOR, "--json")
    assert cli.run(*check).data["findings"] == []
    old.script("m1", UNRECORDED_EDIT)
    assert "--v" in [finding["field"] for finding in cli.run(*check, code=1).data["findings"]]
    old.delete()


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
