"""A class, an exam history and tour progress from labtool 0.4 (commit 00613dfd) keep working."""

from __future__ import annotations

import shutil

import pytest

from tests.helpers.e2e import earlier_releases
from tests.helpers.e2e.class_week import LIMITS, QUOTA
from tests.helpers.e2e.classes import get, serving
from tests.helpers.e2e.harness import CommandLine, Lab, assert_no_trace, one_creation_at_a_time

pytestmark = [pytest.mark.e2e, pytest.mark.compatibility, pytest.mark.feature("labtool-0.4")]

COMMIT = "00613dfd"
TASK = "set-namespace-limits"


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return tmp_path_factory.mktemp("release-0-4")


@pytest.fixture(scope="module")
def old_cli(cli, release):
    return CommandLine(cli.home, cli.cache, earlier_releases.install(COMMIT, release))


def test_running_lab_and_save_from_release_0_4_keep_working(labs, old_cli):
    old_lab = labs.create("1-node", "v04", cli=old_cli, timeout=1800)
    old_lab.kubectl("create", "configmap", "mine")
    old_lab.run("save", "first")

    lab = Lab(labs.cli, old_lab.name, old_lab.create_args, old_lab.created)
    for options in (["--quick"], []):
        lab.kubectl("delete", "configmap", "mine")
        lab.run("load", "first", "--yes", *options, timeout=600)
        lab.kubectl("get", "configmap", "mine")
    lab.verified()
    lab.delete()


@pytest.fixture
def old_class(labs, old_cli, release, tmp_path):
    """A class whose student has completed a lesson and an exam, and is taking a second exam."""
    lab = labs.name("v04c-1")
    name = lab.removesuffix("-1")
    shutil.copytree(next(release.glob(f"**/scenarios/{TASK}")), tmp_path / TASK)
    exam = ("class", "exam", "start", name, f"--only={tmp_path / TASK}", "--tasks=1", "--yes")
    try:
        with one_creation_at_a_time():
            old_cli.run("class", "create", name, "1-node", "--students=1", timeout=1800)
        old_cli.run("class", "assign", name, "tour/1", timeout=600)
        for command in ("true", "true", "true", "kubectl apply", "kubectl delete"):
            old_cli.run("shell", lab, "m1", f"{command} -f /tour/web.yaml")
            old_cli.run("scenario", "next", lab)
        old_cli.run(*exam, timeout=600)
        old_cli.run("class", "exam", "end", name, "--yes", timeout=600)
        old_cli.run(*exam, "--minutes=60", timeout=600)
        with serving(old_cli, name, tmp_path / "old-serve.log", "--port=0"):
            links = old_cli.run("class", "links", name, "--json").data
        yield name, links
    finally:
        labs.cli.run("class", "delete", name, "--yes", code=None)


@pytest.mark.release("variant")
def test_class_from_release_0_4_keeps_its_links_progress_and_exams(cli, old_class, log):
    name, links = old_class
    (student,) = links["students"]
    lab = student["lab"]
    with serving(cli, name, log):
        assert cli.run("class", "links", name, "--json").data == links
        (row,) = get(links["trainer"], "api/progress").json()["students"]
        assert [task["id"] for task in row["solved"]] == ["tour/first-pod"]
        assert (row["current"]["kind"], row["current"]["id"]) == ("exam", TASK)
        cli.run("class", "stop", name, timeout=600)
        cli.run("class", "start", name, timeout=600)
        cli.run("shell", lab, "m1", f"{LIMITS}; {QUOTA}")
        # The check needs the quota's status, and the controller manager has only just restarted.
        wait = "kubectl -n shop wait quota/memory --for=jsonpath='{.status.hard.*}' --timeout=2m"
        cli.run("shell", lab, "m1", wait, timeout=180)
        cli.run("class", "exam", "end", name, "--yes", timeout=600)
        cli.run("class", "reset", name, lab, "--yes", timeout=900)
        history = get(student["link"], "api/practice/catalog").json()["scores"]
        assert [score["per_cent"] for score in history] == [100, 0], history[0]["output"]
    for number, per_cent in ((1, 0), (2, 100)):
        results = cli.run("class", "exam", "scores", name, f"--number={number}", "--json").data
        assert results["scores"][0]["per_cent"] == per_cent
    cli.run("class", "delete", name, "--yes")
    assert_no_trace(cli, lab)
