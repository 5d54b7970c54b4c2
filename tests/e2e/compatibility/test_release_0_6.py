"""A lab, a save, a class, progress and an observation from labtool 0.6 (commit dd723b6c) work."""

from __future__ import annotations

import pytest

from tests.helpers.e2e import earlier_releases
from tests.helpers.e2e.class_week import LIMITS, QUOTA
from tests.helpers.e2e.classes import get, new_class, serving
from tests.helpers.e2e.harness import (
    CommandLine,
    Lab,
    assert_no_trace,
    one_creation_at_a_time,
    until,
)

pytestmark = [pytest.mark.e2e, pytest.mark.compatibility, pytest.mark.feature("labtool-0.6")]

COMMIT = "dd723b6c"
TASK = "set-namespace-limits"


def solve(cli, lab):
    # A task gets `shop-2` if `shop` is still being deleted.
    active = "kubectl get ns --field-selector=status.phase=Active -o name | grep -o 'shop.*'"
    cli.run("shell", lab, "m1", f"{LIMITS}; {QUOTA}".replace("-n shop", f"-n $({active})"))
    # The check needs the quota's status, which a controller writes.
    until(lambda: cli.run("scenario", "check", lab, code=None).code == 0, 90, "the task is solved")


@pytest.fixture
def old_class(labs, tmp_path):
    """A class whose student has a save and manual edits, and is repeating a solved task.

    Yields:
        The class, the student's lab, and the class's links. All use the current labtool.
    """
    (release := tmp_path / "release").mkdir()
    old_cli = CommandLine(labs.cli.home, labs.cli.cache, earlier_releases.install(COMMIT, release))
    with new_class(labs, "v06", 1) as classroom:
        name, (lab_name,) = classroom.name, classroom.labs
        with one_creation_at_a_time():
            created = old_cli.run("class", "create", name, "1-node", "--students=1", timeout=1800)
        old_lab = Lab(old_cli, lab_name, (), created)
        old_lab.run("status", f"--save={tmp_path / 'observation.json'}")
        earlier_releases.edit_by_hand(old_lab)
        old_lab.run("save", "first", timeout=600)
        old_cli.run("class", "assign", name, TASK, timeout=600)
        solve(old_cli, lab_name)
        old_cli.run("scenario", "reset", lab_name, timeout=600)
        old_cli.run("class", "assign", name, TASK, timeout=600)
        with serving(old_cli, name, tmp_path / "old-serve.log", "--port=0"):
            links = old_cli.run("class", "links", name, "--json").data
        yield classroom, Lab(labs.cli, lab_name, (), created), links


def test_lab_save_class_progress_and_observation_from_release_0_6_keep_working(
    cli, old_class, tmp_path, log
):
    classroom, lab, links = old_class
    for command in ("status", "diagram"):
        assert "m1" in cli.run(command, f"--from={tmp_path / 'observation.json'}").out

    with serving(cli, classroom.name, log):
        assert classroom.run("links", "--json").data == links
        assert get(links["students"][0]["link"], "api/lab").json()["name"] == lab.name
        (row,) = get(links["trainer"], "api/progress").json()["students"]
        assert ([task["id"] for task in row["solved"]], row["current"]["id"]) == ([TASK], TASK)
    cli.run("scenario", "check", lab.name, code=1)
    solve(cli, lab.name)
    cli.run("scenario", "reset", lab.name, "--yes", timeout=600)

    containers = lab.machines()
    lab.run("start")
    assert lab.machines() == containers
    lab.run("status")
    # Without this file, the lab needs the same update as one from labtool 0.1.
    (lab.state / "applied.yaml").unlink()
    cli.run("addon", "add", lab.name, "storage", timeout=900)
    earlier_releases.assert_edits_kept(lab)

    lab.kubectl("delete", "configmap", "mine")
    lab.script("m1", "rm /root/mine")
    lab.run("load", "first", "--yes", timeout=600)
    earlier_releases.assert_edits_kept(lab)
    lab.verified("RUNTIME", "DNS")
    classroom.run("delete", "--yes")
    assert_no_trace(cli, lab.name)
