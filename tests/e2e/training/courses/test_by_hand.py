"""Builds a cluster by hand on real blank labs."""

import os
import re
from pathlib import Path

import pytest
import yaml
from playwright.sync_api import expect

from labtool.training.courses.lessons import BY_HAND
from tests.helpers.e2e.browsers import click, open_ui, screenshot, type_command
from tests.helpers.e2e.harness import execute
from tests.helpers.e2e.pseudo_terminal import Terminal

pytestmark = [pytest.mark.e2e, pytest.mark.learn, pytest.mark.feature("by-hand")]

VARIANTS = yaml.safe_load(Path(__file__).with_name("by_hand_variants.yaml").read_bytes())
READ_CA = "cat /etc/kubernetes/pki/ca.crt"


@pytest.fixture
def lab(labs):
    created = labs.create("3-master", "by-hand", "--blank")
    yield created
    created.delete()


def scenario(lab, verb, *args, **options):
    return lab.cli.run("scenario", verb, lab.name, *args, timeout=900, **options)


def commands(page, language="(?:ba)?sh"):
    return "".join(re.findall(rf"^```{language}\n(.*?)^```", page.text, re.DOTALL | re.MULTILINE))


def run(lab, script):
    argv = ("docker", "exec", lab.machine("m1"), "bash", "-lc", script)
    return execute(*argv, code=None, timeout=900)


def failure(lab):
    return scenario(lab, "check", "--json", code=1).data["checks"][0]["found"]


def test_each_check_fails_before_its_step_and_the_cluster_passes_verify(lab):
    authorities = set()
    for lesson in BY_HAND.lessons:
        scenario(lab, "start", lesson.id)  # without --yes, this fails if it would discard work
        if lesson.id == "by-hand/nodes":
            lab.run("stop")
            lab.run("start")
            run(lab, "retry kubectl get namespaces")
        for page in lesson.pages:
            assert failure(lab), f"{lesson.id}, {page.label} fails without a reason"
            run(lab, commands(page))
            state = scenario(lab, "next", "--json").data
        assert state["solved"]
        if lesson.lesson > 1:
            authorities.add(lab.script("m1", READ_CA))
    assert len(authorities) == 1

    # Only `labtool verify` notices this in the last step.
    lab.on("m2", "chmod", "644", "/etc/kubernetes/pki/sa.key")
    assert "V-PKI-KEY-MODES[m2]" in failure(lab)
    scenario(lab, "reset")
    assert len(lab.kubectl("get", "nodes", "-o", "name").out.split()) == 3

    assert "replaces your cluster" in scenario(lab, "start", "by-hand/etcd", code=2).err
    scenario(lab, "start", "by-hand/etcd", "--yes")
    assert "etcd/server.crt does not exist" in failure(lab)
    archived = lab.script("m1", "tar -xOf $(ls -t /root/*.gz | head -1) etc/kubernetes/pki/ca.crt")
    assert {archived} == authorities != {lab.script("m1", READ_CA)}


def test_last_lesson_starts_on_a_new_lab_unless_it_has_the_users_own_cluster(lab):
    lab.script("m2", "mkdir /var/lib/etcd/member")
    error = scenario(lab, "start", "by-hand/10", "--yes", code=2).err
    assert "your /var/lib/etcd/member on m2" in error
    lab.script("m2", "rmdir /var/lib/etcd/member")

    scenario(lab, "start", "by-hand/10")
    lab.script("m1", "kubectl exec daemonset/probe -- curl -sSf --retry 5 probe/hostname")
    terminal = Terminal(lab, "learn", lab.name, "--by-hand", "--lang=ru")
    assert "Урок 10 из 10" in terminal.press("", "q выход")
    assert "нет объекта configmap/kubeadm-config" in terminal.press("n", "q выход")
    terminal.press("q", f"labtool learn {lab.name} --by-hand")
    assert terminal.leave() == 0


@pytest.mark.release("variant")
def test_checks_name_public_mistakes_and_accept_other_solutions(lab):
    impatient = 'retry() { timeout 8 /by-hand/retry "$@"; }\n'
    for lesson in BY_HAND.lessons:
        scenario(lab, "start", lesson.id)
        for page in lesson.pages:
            solution = original = commands(page, "bash") or commands(page)
            for variant in VARIANTS:
                if (variant["lesson"], str(variant["step"])) != (lesson.lesson, page.name):
                    continue
                script = original + variant.get("append", "")
                for old, new in variant["replace"]:
                    assert old in script
                    script = script.replace(old, new)
                if "named" not in variant:
                    solution = script
                    continue
                run(lab, impatient + script.replace("--timeout=5m", "--timeout=10s"))
                assert variant["named"] in failure(lab), variant["what"]
                run(lab, variant.get("undo", ""))
            run(lab, solution)
            scenario(lab, "next")


@pytest.mark.release("variant")
def test_diagram_fills_in_and_fits_a_small_window_in_a_browser(lab, tmp_path):
    with open_ui(lab.cli, lab.name, tmp_path, seconds=240) as page:
        page.set_viewport_size({"width": 1366, "height": 700})
        running = page.locator('.chip[data-state="running"]')
        click(page, "Build a cluster by hand", "link")
        click(page, "Start lesson 1")
        expect(page.locator('.node[data-id="lb1"]')).to_be_in_viewport(ratio=0.99)
        expect(running).to_have_count(0)
        page.locator(".snippet", has_text="enable --now").locator(".run").click()
        expect(running).to_have_count(3)
        screenshot(page, "by-hand-start")

        questions = []
        page.on("dialog", lambda dialog: (questions.append(dialog.message), dialog.accept()))
        click(page, "End lesson")
        page.locator(".tour summary").click()
        click(page, "Start lesson 6: Kubelets that register")
        expect(page.locator(".course h2")).to_contain_text("Lesson 6")
        assert "replaces your cluster" in questions[-1]
        expect(running).to_have_count(12)
        type_command(page, "kubeconfig m1 kubelet /O=nodes/CN=system:node:m1 https://$M1:6443")
        expect(page.locator(".xterm-rows")).to_contain_text("wrote")
        click(page, "Check")
        expect(page.locator(".course-footer")).to_contain_text("Wrong group")
        page.locator(".course h2").scroll_into_view_if_needed()
        screenshot(page, "by-hand-en")
        click(page, "RU")
        click(page, "Проверить")
        expect(page.locator(".course-footer")).to_contain_text("та группа")
        screenshot(page, "by-hand-ru")


@pytest.mark.release("variant")
def test_trainer_assigns_a_lesson_to_a_class_of_blank_labs(labs):
    cli, name = labs.cli, f"hand{os.getpid()}"
    try:
        cli.run("class", "create", name, "3-master", "--blank", "--students=1", "--yes")
        cli.run("class", "assign", name, "by-hand/3", "--yes", timeout=600)
        cli.run("scenario", "next", f"{name}-1")  # the student's page opens the first step
        cli.run("scenario", "check", f"{name}-1", code=1)
        assert "etcd/server.crt does not exist" in cli.run("class", "status", name, "--json").out
        assert "Replace the clusters" in cli.run("class", "assign", name, "by-hand/4", code=2).err
    finally:
        cli.run("class", "delete", name, "--yes")
