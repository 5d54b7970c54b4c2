"""A lab, a save and a class with hosts from labtool 0.5 (commit ec362292) keep working."""

from __future__ import annotations

import os
import shutil
from types import SimpleNamespace

import pytest

from labtool.provision.artifacts.addons.addon_parts import PARTS
from tests.helpers.checkout import ROOT
from tests.helpers.e2e import class_hosts, earlier_releases
from tests.helpers.e2e.class_week import LIMITS, QUOTA
from tests.helpers.e2e.classes import get, serving
from tests.helpers.e2e.harness import CommandLine, Lab, until

pytestmark = [pytest.mark.e2e, pytest.mark.compatibility, pytest.mark.feature("labtool-0.5")]

COMMIT = "ec362292"
TASK = "set-namespace-limits"
STEPS = ("first", "second")
ADD_ON = """
namespace: notes
checks:
  PAGE:
    claim: the page exists
    run: kubectl -n notes get configmap page -o jsonpath='{.data.text}'
    output: Welcome
"""
PAGE = "{apiVersion: v1, kind: ConfigMap, metadata: {name: page}, data: {text: Welcome}}"


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return tmp_path_factory.mktemp("release-0-5")


@pytest.fixture(scope="module")
def old_command(release):
    return earlier_releases.install(COMMIT, release)


def test_running_lab_and_save_from_release_0_5_keep_working(labs, old_command, tmp_path):
    add_on = tmp_path / "notes"
    (add_on / "manifests").mkdir(parents=True)
    (add_on / "addon.yaml").write_text(ADD_ON)
    (add_on / "manifests/page.yaml").write_text(PAGE)
    old_cli = CommandLine(labs.cli.home, labs.cli.cache, old_command)
    options = (f"--addon={add_on}", "--set=limits.memory=2Gi")
    old_lab = labs.create("1-node", "v05", *options, cli=old_cli, timeout=1800)
    old_lab.kubectl("create", "configmap", "mine")
    old_lab.run("save", "first")

    lab = Lab(labs.cli, old_lab.name, old_lab.create_args, old_lab.created)
    lab.run("status")
    lab.create(timeout=900)
    shutil.rmtree(add_on)
    for options in (["--quick"], []):
        lab.kubectl("delete", "configmap", "mine")
        lab.kubectl("-n", "notes", "delete", "configmap", "page")
        lab.run("load", "first", "--yes", *options, timeout=600)
        lab.kubectl("get", "configmap", "mine")
    assert "V-ADDON-NOTES-PAGE" in lab.run("verify", "addon-notes", "--json").out
    lab.verified()
    lab.delete()


def pass_step(host, lab, step):
    host.labtool("shell", lab, "m1", f"touch /root/{step}")
    host.labtool("scenario", "next", lab)


@pytest.fixture
def old_class(cli, release, old_command, tmp_path):
    """A class on one host. Anna is in her second exam, and Boris is halfway through the course."""
    cli.run("artifacts", "build", "--addon=storage", timeout=3600)  # the labs of a course have it
    hosts = class_hosts.running("first", checkouts=(release, ROOT), extra_parts=PARTS["storage"])
    with hosts as (root, (host,)):
        old_cli = class_hosts.trainer(root, cli.cache, old_command)

        def run(*args):
            return old_cli.run("class", *args, timeout=1800)

        (inventory := root / "hosts.ini").write_text(host.entry)
        (names := root / "names.txt").write_text("Anna\nBoris\n")
        course = root / "basics"
        earlier_releases.write_scenario(course / "files", "Files", STEPS)
        shutil.copytree(release / "scenarios" / TASK, root / TASK)
        options = (f"--hosts={inventory}", f"--students={names}", "--accept-new", "--yes")
        run("create", "k8s", f"--for={course}", *options)
        run("assign", "basics/files")
        for lab, steps in (("k8s-1", STEPS), ("k8s-2", STEPS[:1])):
            host.labtool("scenario", "next", lab)  # opens the first step
            for step in steps:
                pass_step(host, lab, step)
        exam = ("exam", "start", f"--only={root / TASK}", "--tasks=1", "--student=Anna", "--yes")
        run(*exam)
        run("exam", "end", "--yes")
        run(*exam, "--minutes=60")
        with serving(old_cli, "k8s", tmp_path / "old-serve.log", "--port=0"):
            links = run("links", "--json").data
        yield SimpleNamespace(root=root, host=host, inventory=inventory, links=links)


@pytest.mark.skipif(os.geteuid() != 0, reason="starting a daemon requires root")
@pytest.mark.release("variant")
def test_class_with_hosts_from_release_0_5_keeps_its_links_progress_and_exams(cli, old_class, log):
    host, links = old_class.host, old_class.links
    trainer = class_hosts.trainer(old_class.root, cli.cache)

    def run(*args):
        return trainer.run("class", *args, timeout=1800)

    def students():
        rows = get(links["trainer"], "api/progress").raise_for_status().json()["students"]
        return {row["student"]: row for row in rows}

    def solved(student):
        return [task["id"] for task in students()[student]["solved"]]

    assert "labtool class create k8s --hosts INVENTORY" in run("status").err
    containers = {container["Id"] for container in host.daemon.api.containers()}
    run("create", "k8s", f"--hosts={old_class.inventory}", "--yes")
    assert {container["Id"] for container in host.daemon.api.containers()} == containers

    with serving(trainer, "k8s", log):
        assert run("links", "--json").data == links
        for student in links["students"]:
            until(lambda link=student["link"]: get(link, "api/lab").is_success, 120, "the host")
        anna, boris = (row["current"] for row in students().values())
        assert (anna["kind"], anna["id"], solved("Anna")) == ("exam", TASK, ["basics/files"])
        assert (boris["id"], boris["step"], solved("Boris")) == ("basics/files", 1, [])

        pass_step(host, "k8s-2", "second")
        until(lambda: solved("Boris") == ["basics/files"], 60, "the new progress")
        host.labtool("shell", "k8s-1", "m1", f"{LIMITS}; {QUOTA}; sleep 3")
        run("exam", "end", "--yes")
        run("reset", "Boris", "--yes")
        host.labtool("shell", "k8s-2", "m1", "test ! -e /root/first")
        assert solved("Boris") == ["basics/files"]
    for number, per_cent in ((1, 0), (2, 100)):
        scores = run("exam", "scores", f"--number={number}", "--json").data["scores"]
        assert scores[0]["per_cent"] == per_cent
    run("delete", "--yes")
    assert not host.labs()
