"""Takes a whole CKAD and a whole CKS exam in Chromium, with the scenarios' own solutions."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect, sync_playwright

from labtool.console import Console
from labtool.operations import lookup
from labtool.training.scenarios import attempts, exam, play, selftest
from labtool.training.scenarios.grading import CheckState
from labtool.training.scenarios.script_runner import ScriptRunner
from tests.helpers import pace
from tests.helpers.e2e.browsers import chromium, click, screenshot
from tests.helpers.e2e.harness import press_ctrl_c, until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.learn,
    pytest.mark.feature("scenarios"),
    pytest.mark.release("variant"),
]


@pytest.fixture
def page(addons_lab, tmp_path, monkeypatch):
    """The web UI of the lab. This process sees the same state directory."""
    for name in ("LABTOOL_HOME", "LABTOOL_CACHE"):
        monkeypatch.setenv(name, addons_lab.cli.env[name])
    url = tmp_path / "url"
    with url.open("wb") as out:
        arguments = ("ui", addons_lab.name, "--no-browser", "--lang=en")
        server = addons_lab.cli.start(*arguments, log=tmp_path / "log", out=out)
    try:
        with sync_playwright() as playwright:
            page = chromium(playwright).new_page(viewport={"width": 1440, "height": 900})
            page.set_default_timeout(pace.scaled(300) * 1000)
            page.on("dialog", lambda dialog: dialog.accept())
            page.goto(until(url.read_text, 60, "the URL").strip())
            yield page
    finally:
        press_ctrl_c(server)
        addons_lab.cli.run("exam", "end", addons_lab.name, code=None, timeout=900)


def solve_current_task(lab):
    topology = lookup.select(lab)
    provider, attempt, task = (
        lookup.prepare(topology),
        attempts.current(lab),
        exam.require(lab).task,
    )
    runner = ScriptRunner(topology, provider, attempt.namespace)
    selftest.solve(runner, task.solutions[-1], Console(quiet=True))

    def passes():
        return all(r.state is CheckState.PASSED for r in play.check(topology, provider, attempt))

    until(passes, 120, f"the checks of {task.id} to pass")


@pytest.mark.parametrize("name", ["CKAD", "CKS"])
def test_whole_exam_earns_full_marks_in_the_browser(addons_lab, page, name):
    patient = {"timeout": pace.scaled(300) * 1000}
    click(page, "Practice", "link")
    page.get_by_text(name, exact=True).first.click()
    expect(page.get_by_text(f"weighted like the {name}")).to_be_visible(**patient)
    page.get_by_label("Tasks").fill(str(exam.FULL_LENGTH))
    click(page, "Start exam")
    tasks = page.locator(".exam-tasks button")
    expect(tasks).to_have_count(exam.FULL_LENGTH, **patient)
    for index in range(exam.FULL_LENGTH):
        if index:
            click(page, "Next task")
        expect(tasks.nth(index)).to_contain_text("current", **patient)
        expect(page.get_by_role("button", name="Next task")).to_be_enabled(**patient)
        until(lambda: exam.require(addons_lab.name).began, 300, "the task to be ready")
        solve_current_task(addons_lab.name)
    screenshot(page, f"exam-{name}")
    click(page, "End exam")
    report = page.frame_locator(".report").first.locator("body")
    expect(report).to_contain_text(f"{name} passing score", **patient)
    screenshot(page, f"exam-{name}-report")
    expect(page.locator("summary", has_text="Report:").first).to_contain_text("100%")
    expect(report).not_to_contain_text("Too few tasks")
