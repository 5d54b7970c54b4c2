"""Takes the guided tour on real labs: every lesson, in a terminal and in Chromium."""

import re
from pathlib import Path

import pytest
import yaml
from playwright.sync_api import expect

from labtool.training.courses.lessons import TOUR
from tests.helpers.e2e.browsers import click, open_ui, screenshot
from tests.helpers.e2e.harness import docker_cli, execute, until
from tests.helpers.e2e.pseudo_terminal import Terminal

pytestmark = [pytest.mark.e2e, pytest.mark.learn, pytest.mark.feature("tour")]

OUTPUTS = yaml.safe_load(Path(__file__).with_name("tour_outputs.yaml").read_bytes())
KEYS = "q quit"


def scenario(lab, verb, *args, **options):
    return lab.cli.run("scenario", verb, lab.name, *args, timeout=600, **options)


def run_commands(lab, page):
    """Run a page's commands without a pause between them, and return their output."""
    commands = re.findall(r"```sh\n(.*?)\n```\{\{exec", page.text, re.DOTALL)
    script = "".join(f"{{ {command}\n}} 2>&1 </dev/null\n" for command in commands)
    return execute("docker", "exec", lab.machine("m1"), "bash", "-lc", script, code=None).out


def take_lesson(lab, lesson, topology="3-master"):
    scenario(lab, "start", lesson.id)
    for page, expected in zip(lesson.steps, OUTPUTS[lesson.id.removeprefix("tour/")], strict=True):
        if page.verify:
            before = scenario(lab, "check", "--json", code=1).data["checks"][0]
            assert before["found"], f"{page.label} fails without saying why"
        output = run_commands(lab, page)
        patterns = [item if isinstance(item, str) else item[topology] for item in expected]
        assert re.search(".*".join(patterns), output, re.DOTALL), f"{page.label}:\n{output}"
        state = scenario(lab, "next", "--json").data
    assert state["solved"]
    # The lesson's own last step has repaired the lab, before any reset.
    assert_healthy(lab)
    scenario(lab, "reset")


def assert_healthy(lab):
    until(lambda: lab.run("status", code=None).code == 0, 90, "a healthy status")


def assert_restored(lab):
    assert_healthy(lab)
    lab.run("diff")
    assert "tour" not in lab.kubectl("get", "namespaces,pv,validatingwebhookconfigurations").out
    assert "tour" not in lab.script("m1", "ls /; cat /root/.kube/config")


@pytest.mark.parametrize("name", [name for name in OUTPUTS if name != "add-ons"])
def test_lesson_behaves_as_its_text_says(ha_lab, name):
    with ha_lab.at_risk():
        take_lesson(ha_lab, TOUR.find(name))
        assert_restored(ha_lab)


@pytest.mark.release("variant")
@pytest.mark.parametrize(
    "name",
    ["first-pod", "api-server", "controllers", "network", "storage", "admission", "pod-creation"],
)
def test_lesson_behaves_as_its_text_says_on_one_node(node_lab, name):
    with node_lab.at_risk():
        take_lesson(node_lab, TOUR.find(name), "1-node")
        assert_restored(node_lab)


@pytest.mark.release("variant")
def test_reset_restores_a_lab_on_which_every_component_was_left_stopped(ha_lab):
    ha_lab.kubectl("create", "configmap", "my-own")
    with ha_lab.at_risk():
        scenario(ha_lab, "start", "tour/network")
        ha_lab.script(
            "m1",
            """
            kubectl scale deployment coredns -n kube-system --replicas=0
            kubectl patch daemonset kube-proxy -n kube-system --patch-file /tour/no-node.yaml
            kubectl apply -f /tour/webhook.yaml -f /tour/volume.yaml -f /tour/database.yaml
            ssh -n lb1 systemctl stop haproxy
            ssh -n m2 systemctl stop kubelet containerd
            for node in m1 m2 m3; do ssh -n $node 'rm /etc/kubernetes/manifests/*'; done
            """,
        )
        docker_cli("kill", ha_lab.machine("m3"))
        assert f"labtool scenario reset {ha_lab.name}" in str(ha_lab.run("status", code=1))
        scenario(ha_lab, "reset")
        assert_restored(ha_lab)
    ha_lab.kubectl("delete", "configmap", "my-own")


def test_lesson_does_not_start_if_it_would_delete_the_users_own_things(ha_lab):
    ha_lab.kubectl("create", "namespace", "tour")
    ha_lab.on("m2", "mkdir", "/tour")
    assert "your namespace/tour, /tour on m2" in scenario(ha_lab, "start", "tour/1", code=2).err
    assert "no scenario is running" in scenario(ha_lab, "reset", code=2).err
    ha_lab.kubectl("delete", "namespace", "tour")
    ha_lab.on("m2", "rmdir", "/tour")


def test_reset_keeps_changes_that_no_lesson_makes(ha_lab):
    manifest = "/etc/kubernetes/manifests/kube-scheduler.yaml"
    with ha_lab.at_risk():
        scenario(ha_lab, "start", "tour/1")
        ha_lab.script("m3", f"echo '# my own' >>{manifest}")
        node = '{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "my-own"}}'
        ha_lab.kubectl("create", "-f", "-", stdin=node)
        scenario(ha_lab, "reset", code=None)
        assert not (ha_lab.state / "scenario.json").exists()
        assert ha_lab.script("m3", f"tail -1 {manifest}; sed -i '$d' {manifest}") == "# my own\n"
        ha_lab.kubectl("delete", "node", "my-own")


def test_tour_in_a_terminal_checks_steps_and_resumes_in_russian(ha_lab):
    with ha_lab.at_risk():
        terminal = Terminal(ha_lab, "learn", ha_lab.name, "--tour", "1", "--lang=en")
        assert "Lesson 1 of 12, step 1 of 4" in terminal.press("", KEYS)
        terminal.press("n", KEYS)
        assert "kubectl apply -f /tour/web.yaml" in terminal.press("n", KEYS)
        assert "pod/web does not exist" in terminal.press("n", KEYS)
        terminal.press("s", "root@m1")
        terminal.press("kubectl apply -f /tour/web.yaml; exit\r", KEYS)
        step = terminal.press("n", KEYS)
        assert "The check passed" in step
        assert "You deleted the object" not in step
        assert "You deleted the object" in terminal.press("h", KEYS)
        terminal.press("q", f"labtool scenario reset {ha_lab.name}")
        assert terminal.leave() == 0

        again = Terminal(ha_lab, "learn", ha_lab.name, "--lang=ru")
        assert "шаг 4 из 4" in again.press("", "q выход")
        assert "pod/web всё ещё существует" in again.press("n", "q выход")
        assert "Урок 2 из 12" in again.press("k", "q выход")
        assert again.leave() == 0
        scenario(ha_lab, "reset")


@pytest.mark.release("variant")
def test_tour_in_a_browser_highlights_components_beside_the_terminal(ha_lab, tmp_path):
    with ha_lab.at_risk(), open_ui(ha_lab.cli, ha_lab.name, tmp_path, seconds=120) as page:
        use_browser(page)


def use_browser(page):
    terminal = page.locator(".xterm-rows")
    click(page, "New to Kubernetes? Take the guided tour.", "link")
    page.locator(".tour summary").click()
    expect(page.locator(".tour")).to_contain_text("labtool addon add")
    screenshot(page, "tour-list")
    click(page, "Start lesson 3: The scheduler")
    expect(page.locator(".chip.discussed")).to_have_count(6)
    click(page, "Check")
    expect(page.locator(".course-footer")).to_contain_text("pod/web does not exist")
    page.locator(".snippet .run").first.click()
    expect(terminal).to_contain_text("pod/web created")
    click(page, "Check")
    click(page, "Next")
    expect(page.locator(".chip.discussed")).to_have_count(3)
    page.locator(".snippet", has_text="ssh $node mv").locator(".run").click()
    expect(page.locator(".chip.discussed.failed")).to_have_count(3)
    screenshot(page, "tour-en")

    click(page, "RU")
    expect(page.locator(".course h2")).to_have_text("Урок 3: Планировщик")
    click(page, "Проверить")
    expect(page.locator(".course-footer")).to_contain_text("pod/first не существует")
    screenshot(page, "tour-ru")
    click(page, "EN")
    click(page, "Skip")
    click(page, "Skip")
    click(page, "Next lesson")
    expect(page.locator(".course h2")).to_have_text("Lesson 4: Controllers")
    expect(page.locator(".chip.failed")).to_have_count(0)
    click(page, "End lesson")
    expect(page.locator(".tour")).to_be_visible()
    expect(page.locator(".diagram")).to_have_count(0)


def take_add_ons_lesson(lab, topology):
    command = scenario(lab, "start", "tour/add-ons", code=2).err.rpartition("next: labtool ")[2]
    names = command.split()[3:]
    with lab.at_risk():
        lab.cli.run(*command.split(), timeout=3600)
        try:
            take_lesson(lab, TOUR.find("add-ons"), topology)
            assert_restored(lab)
        finally:
            scenario(lab, "reset", code=None)
            lab.cli.run("addon", "remove", lab.name, *names)


def test_add_ons_lesson_names_its_add_ons_and_runs_with_them(ha_lab):
    take_add_ons_lesson(ha_lab, "3-master")


@pytest.mark.release("variant")
def test_add_ons_lesson_runs_on_one_node(node_lab):
    take_add_ons_lesson(node_lab, "1-node")
