"""A lab, a save, a class and course progress from labtool 0.3 (commit 0081ce4b) keep working."""

from __future__ import annotations

import pytest

from tests.helpers.e2e import earlier_releases
from tests.helpers.e2e.classes import get, serving
from tests.helpers.e2e.harness import (
    CommandLine,
    Lab,
    assert_no_trace,
    docker_cli,
    one_creation_at_a_time,
)

pytestmark = [pytest.mark.e2e, pytest.mark.compatibility, pytest.mark.feature("labtool-0.3")]

COMMIT = "0081ce4b"
# The steps of each scenario.
COURSE = {"short": ["only"], "long": ["first", "second"]}


@pytest.fixture(scope="module")
def old_cli(cli, tmp_path_factory):
    command = earlier_releases.install(COMMIT, tmp_path_factory.mktemp("release-0-3"))
    return CommandLine(cli.home, cli.cache, command)


def test_running_lab_and_save_from_release_0_3_keep_working(labs, old_cli):
    old_lab = labs.create("1-node", "v03", cli=old_cli, timeout=1800)
    old_lab.kubectl("create", "configmap", "mine")
    old_lab.script("m1", "echo notes >/root/mine")
    old_lab.run("save", "first")

    lab = Lab(labs.cli, old_lab.name, old_lab.create_args, old_lab.created)
    lab.verified()
    lab.create(timeout=900)
    lab.run("diff")
    assert "0 changed" in lab.create().err
    lab.kubectl("delete", "configmap", "mine")
    lab.script("m1", "rm /root/mine")
    lab.run("load", "first", "--yes", timeout=600)
    lab.kubectl("get", "configmap", "mine")
    assert lab.script("m1", "cat /root/mine") == "notes\n"
    lab.verified("RUNTIME", "DNS")
    lab.delete()


@pytest.mark.heavy
@pytest.mark.release("emulated guest")
def test_vm_disks_in_a_save_from_release_0_3_are_restored(labs, old_cli):
    """The ConfigMap is on the VM's etcd disk, and the file is on its root disk."""
    old_lab = labs.create("1-master-1-etcd", "v03-vm", "--vm", "etcd", cli=old_cli, timeout=3600)
    old_lab.kubectl("create", "configmap", "mine")
    old_lab.script("e1", "echo notes >/root/mine")
    old_lab.run("save", "first", timeout=900)

    lab = Lab(labs.cli, old_lab.name, old_lab.create_args, old_lab.created)
    lab.create(timeout=1800)
    lab.kubectl("delete", "configmap", "mine")
    lab.script("e1", "rm /root/mine")
    lab.run("load", "first", "--yes", timeout=1800)
    lab.kubectl("get", "configmap", "mine")
    assert lab.script("e1", "cat /root/mine") == "notes\n"
    lab.verified("ETCD")
    lab.delete()


def on_node(lab, *argv, code=0):
    docker_cli("exec", f"{lab}-controlplane", *argv, code=code)


def pass_step(cli, lab, step):
    on_node(lab, "touch", f"/root/{step}")
    cli.run("scenario", "next", lab)


def progress(trainer_link):
    """Return the student's solved tasks, open task and number of passed steps."""
    (student,) = get(trainer_link, "api/progress").raise_for_status().json()["students"]
    current = student["current"]
    assert current, student
    return {task["id"] for task in student["solved"]}, current["id"], current["step"]


@pytest.fixture
def course(tmp_path):
    for name, steps in COURSE.items():
        earlier_releases.write_scenario(tmp_path / "basics" / name, name, steps)
    return tmp_path / "basics"


@pytest.fixture
def old_class(labs, old_cli, course, tmp_path):
    """The name and links of a class whose student has solved `short`, and half of `long`."""
    lab = labs.name("kept-1")
    name = lab.removesuffix("-1")
    try:
        with one_creation_at_a_time():
            options = ("--for", str(course), "--students=1", "--yes")
            old_cli.run("class", "create", name, *options, timeout=1800)
        old_cli.run("scenario", "start", lab, str(course / "short"), "--yes", timeout=600)
        pass_step(old_cli, lab, "only")
        old_cli.run("scenario", "reset", lab, timeout=600)
        old_cli.run("scenario", "start", lab, str(course / "long"), "--yes", timeout=600)
        pass_step(old_cli, lab, "first")
        with serving(old_cli, name, tmp_path / "old-serve.log", "--port=0"):
            links = old_cli.run("class", "links", name, "--json").data
        yield name, links
    finally:
        labs.cli.run("class", "delete", name, "--yes", code=None)


@pytest.mark.release("variant")
def test_class_from_release_0_3_keeps_its_links_and_course_progress(cli, old_class, course, log):
    name, links = old_class
    trainer, (student,) = links["trainer"], links["students"]
    lab, both = student["lab"], {"basics/short", "basics/long"}
    with serving(cli, name, log):
        assert "--update-course" in log.read_text()
        assert cli.run("class", "links", name, "--json").data == links
        assert get(student["link"], "api/lab").json()["name"] == lab
        assert progress(trainer) == ({"basics/short"}, "basics/long", 1)

        cli.run("class", "stop", name)
        assert "stopped" in get(student["link"], "api/lab").json()["error"]
        cli.run("class", "start", name, timeout=600)
        assert get(student["link"], "api/lab").json()["name"] == lab
        on_node(lab, "test", "-e", "/root/first")
        cli.run("scenario", "next", lab, code=1)
        pass_step(cli, lab, "second")
        assert progress(trainer) == (both, "basics/long", 2)

        # The reset returns to the save that the old release made.
        cli.run("class", "assign", name, "basics/short", "--yes", timeout=900)
        on_node(lab, "test", "-e", "/root/first", code=1)
        assert progress(trainer) == (both, "basics/short", 0)

        cli.run("class", "create", name, "--update-course", "--yes")
        earlier_releases.write_scenario(course / "long", "not approved", COURSE["long"])
        tasks = cli.run("class", "status", name, "--json").data["tasks"]
        assert {task["title"]: task["solved"] for task in tasks} == {"short": 1, "long": 1}
        assert progress(trainer) == (both, "basics/short", 0)
    cli.run("class", "delete", name, "--yes")
    assert_no_trace(cli, lab)
    assert not (cli.home / "state" / "classes" / name).exists()
