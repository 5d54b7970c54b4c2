"""Labs on cgroup v2, in an amd64 guest with SELinux and in an arm64 guest."""

from __future__ import annotations

import json
import platform
import re
import shlex
import subprocess
import sys

import pytest

from labtool.console import Console
from labtool.model.spec.versions import DEFAULT, RELEASES, images
from labtool.provision import artifacts
from labtool.training.courses.lessons import TOUR
from tests.helpers.checkout import ROOT
from tests.helpers.e2e import guest as guests
from tests.helpers.e2e import second_engine

pytestmark = [
    pytest.mark.e2e,
    getattr(pytest.mark, "stock-host"),
    second_engine.needs_dockerd,
    pytest.mark.skipif(platform.machine() != "x86_64", reason="builds guests on x86-64"),
    pytest.mark.release("emulated guest"),
]
NODE = "1-node-m1"
KUBECTL = "kubectl --kubeconfig=/etc/kubernetes/admin.conf"
EXERCISE = f"""
echo changed >/etc/motd; rm -r /etc/skel; touch /root/added /var/lib/kubelet/added
{KUBECTL} run added --image={images(RELEASES[DEFAULT])["agnhost"]} -- pause
{KUBECTL} wait pod/added --for=condition=Ready --timeout=300s
"""
CONTENTS = f"""
cat /etc/motd; ls -A /etc/skel || true; find /root /var/lib/kubelet -maxdepth 1 -name added
{KUBECTL} get pods
"""


def with_lab(kind, image, directory):
    with guests.booted(kind, image, directory) as guest:
        guest.run(guests.SETUP)
        guest.create_lab()
        yield guest


def take_first_lesson(host):
    lesson, output = TOUR.find("first-pod"), ""
    host.labtool(f"scenario start {lesson.id}")
    for page in lesson.steps:
        commands = "\n".join(re.findall(r"```sh\n(.*?)\n```\{\{exec", page.text, re.DOTALL))
        output += host.run(f"docker exec {NODE} bash -lc {shlex.quote(commands)}") + "\n"
        state = json.loads(host.labtool("scenario next --json 2>/dev/null"))
    assert state["solved"]
    assert re.search(r"m1 +Ready.*web +1/1 +Running.*\nweb\n", output, re.DOTALL), output
    host.labtool("scenario reset")


@pytest.fixture(scope="class")
def selinux(tmp_path_factory):
    image = artifacts.ensure_node_image(RELEASES[DEFAULT], Console(quiet=True))
    yield from with_lab(guests.SELINUX, image, tmp_path_factory.mktemp("guest"))


@pytest.fixture(scope="class")
def saved(selinux):
    """The contents of the node in the save `clean`."""
    selinux.labtool("save clean")
    assert selinux.run("docker volume ls --quiet --filter dangling=true") == ""
    return selinux.in_node(NODE, CONTENTS)


@pytest.mark.feature("selinux")
class TestSelinux:
    """The containers' file systems have an SELinux label that cannot be changed."""

    def test_create_works_while_the_policy_is_enforced(self, selinux):
        assert selinux.run("cat /sys/fs/selinux/enforce") == "1"
        facts = selinux.run("docker info -f '{{.CgroupVersion}} {{.SecurityOptions}}'")
        assert re.match("2 .*selinux", facts)
        assert " Ready " in selinux.in_node(NODE, f"{KUBECTL} get nodes")

    @pytest.mark.parametrize("option", ["--quick", ""], ids=["quick", "full"])
    def test_load_reverts_an_exercise(self, selinux, saved, option):
        started = f"docker inspect -f '{{{{.State.StartedAt}}}}' {NODE}"
        before = selinux.run(started)
        selinux.in_node(NODE, EXERCISE)
        output = selinux.labtool(f"load clean --yes {option}")
        assert (selinux.run(started) == before) == bool(option), output
        assert selinux.in_node(NODE, CONTENTS) == saved

    def test_status_names_a_frozen_node(self, selinux):
        selinux.run(f"docker pause {NODE}")
        try:
            assert "m1 is paused" in selinux.labtool("status", code=1)
        finally:
            selinux.run(f"docker unpause {NODE}")

    def test_first_lesson_can_be_completed(self, selinux):
        take_first_lesson(selinux)


@pytest.fixture(scope="class")
def arm64(tmp_path_factory):
    build = [sys.executable, "-m", "tests.helpers.e2e.cross_build"]
    image = subprocess.check_output(build, cwd=ROOT, text=True).split()[-1]
    yield from with_lab(guests.ARM64, image, tmp_path_factory.mktemp("guest"))


@pytest.mark.feature("arm64")
class TestArm64:
    """The binaries are cross-compiled, and the host assembles the node image."""

    def test_new_lab_is_healthy(self, arm64):
        nodes = json.loads(arm64.in_node(NODE, f"{KUBECTL} get nodes -o json"))["items"]
        assert [node["status"]["nodeInfo"]["architecture"] for node in nodes] == ["arm64"]
        arm64.labtool("status")

    def test_first_lesson_can_be_completed(self, arm64):
        take_first_lesson(arm64)
