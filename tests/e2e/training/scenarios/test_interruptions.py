"""Scores stay right through a restart, a slow kube-proxy, the time limit, a load and a deletion."""

from __future__ import annotations

import json
import time

import pytest
from playwright.sync_api import expect

from labtool.training.challenges.code import Challenge
from labtool.training.scenarios import fault_library
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.browsers import click, open_ui, screenshot
from tests.helpers.e2e.harness import until

pytestmark = [pytest.mark.e2e, pytest.mark.learn, pytest.mark.feature("scenarios")]

NODE_PORT = "expose-a-node-port"
TEXT = {"en": "Port 9 rejects connections"}
REFUSED = "curl -m 1 127.0.0.1:9 || [ $? = 7 ]"
# A firewall rule, which a restart removes.
FIREWALL = {
    **dict.fromkeys(("title", "story", "explanation"), TEXT),
    "hints": [TEXT],
    "topology": "1-node",
    "domain": "troubleshooting",
    "minutes": 1,
    "begin": "m1",
    "faults": [{"where": "m1", "do": "drop 'input: tcp dport 9 drop'", "undo": "pass"}],
    "symptom": {"where": "m1", "shows": f"! {{ {REFUSED}; }}"},
    "checks": [{"claim": TEXT, "advice": TEXT, "where": "m1", "look": REFUSED}],
    "solutions": [{"name": TEXT, "steps": [{"where": "m1", "do": "pass"}]}] * 2,
}


@pytest.fixture(scope="module")
def lab(labs):
    created = labs.create("1-node", "interruptions")
    yield created
    created.delete()


def run(lab, line, *args, **options):
    return lab.cli.run(*line.split(), lab.name, *args, **options)


def create_service(lab):
    """Solve the task in the namespace that it was given."""
    namespace = json.loads((lab.state / "scenario.json").read_text())["namespace"]
    service = ("service", "nodeport", "web", "--tcp=80:8080", "--node-port=30180")
    lab.kubectl("-n", namespace, "create", *service)


def start_and_solve_an_exam(lab, minutes):
    run(lab, "exam start", f"--only={ROOT / 'scenarios' / NODE_PORT}", f"--minutes={minutes}")
    create_service(lab)


def scores(lab):
    return [row["per_cent"] for row in run(lab, "exam scores", "--json").data]


def test_fault_that_a_restart_removed_earns_no_points(lab, tmp_path):
    (tmp_path / "firewall").mkdir()
    (tmp_path / "firewall/scenario.yaml").write_text(json.dumps(FIREWALL))
    run(lab, "scenario start", "firewall", f"--path={tmp_path}")
    run(lab, "scenario check", code=1)
    lab.run("stop")
    lab.run("start")
    lab.script("m1", REFUSED)
    assert f"next: labtool scenario retry {lab.name}" in run(lab, "scenario check", code=2).err
    run(lab, "scenario retry")
    assert run(lab, "scenario check", "--json", code=1).data["reached"] == 0
    run(lab, "scenario solve", "--apply")
    run(lab, "scenario check")
    run(lab, "scenario reset")


def test_correct_service_passes_before_kube_proxy_has_its_rules(lab):
    run(lab, "scenario start", NODE_PORT)
    lab.script("m1", "kill -STOP $(pidof kube-proxy)")
    try:
        create_service(lab)
    finally:
        resume = "systemd-run --on-active=4 --timer-property=AccuracySec=100ms kill -CONT"
        lab.script("m1", f"{resume} $(pidof kube-proxy)")
    run(lab, "scenario check")
    run(lab, "scenario reset")


def test_exam_counts_the_work_at_its_time_limit(lab):
    start_and_solve_an_exam(lab, minutes=1)
    until(lambda: json.loads((lab.state / "exam.json").read_text())["final"], 120, "the timer")
    time.sleep(11)  # after this, a grade by `exam end` would be late
    report = run(lab, "exam end", "--json").data
    assert (report["per_cent"], report["minutes"]) == (100, 1)


def test_challenge_names_what_a_hint_and_a_reset_cost(lab, tmp_path):
    fault = next(c for c in fault_library.changes() if c.id == "coredns-scaled-to-zero")
    run(lab, "scenario start", Challenge(1, 0, (fault.number,)).id, timeout=900)
    lab.kubectl("create", "configmap", "unrelated")
    assert "Discard every change" in run(lab, "scenario reset", code=2).err
    lab.kubectl("get", "configmap", "unrelated")
    with open_ui(lab.cli, lab.name, tmp_path, seconds=180) as page:
        panel = page.locator(".task")
        click(page, "Practice", "link")
        for number in (1, 2):
            click(page, "Hint")
            expect(panel).to_contain_text(f"Hint {number} / 3")
        expect(panel).to_contain_text("the challenge counts as failed")
        screenshot(page, "challenge-hint-cost")
        click(page, "Hint")  # Playwright dismisses the dialog
        assert json.loads((lab.state / "scenario.json").read_text())["hints"] == 2
        page.on("dialog", lambda dialog: dialog.accept())
        click(page, "Hint")
        click(page, "Show solution")
        expect(panel.locator(".solution")).to_contain_text("To repair it")
        click(page, "RU")
        expect(panel.locator(".solution")).to_contain_text("Как исправить")
        click(page, "EN")
        click(page, "Reset")
        expect(page.get_by_role("button", name="Break my lab")).to_be_enabled()
    lab.kubectl("get", "configmap", "unrelated", code=1)


def test_load_and_delete_grade_the_open_task_of_an_exam(lab):
    earlier = scores(lab)
    lab.run("save", "idle")
    start_and_solve_an_exam(lab, minutes=30)
    lab.run("load", "idle", "--quick", "--yes")
    start_and_solve_an_exam(lab, minutes=30)
    lab.run("delete", "--yes")
    assert scores(lab) == [*earlier, 100, 100]
