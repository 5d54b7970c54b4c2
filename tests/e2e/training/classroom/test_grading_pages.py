"""Selects the grading buttons in Chromium. The server and commands are real, the nodes are not."""

# ruff: noqa: F401, F811 - the fixtures of the classroom's unit tests
from __future__ import annotations

from types import SimpleNamespace

import pytest
from playwright.sync_api import expect, sync_playwright

from labtool.training.classroom import record
from labtool.training.scenarios import exam
from labtool.training.ui import jobs
from labtool.training.ui.security import link
from labtool.training.ui.site import Site
from tests.fakes.class_exam import END, LAB, OTHER, results, world
from tests.fakes.class_labs import host, run
from tests.helpers import pace
from tests.helpers.class_server import serving
from tests.helpers.e2e.browsers import chromium, click, screenshot

pytestmark = [pytest.mark.e2e, pytest.mark.observe, pytest.mark.feature("grading-pages")]


@pytest.fixture(autouse=True)
def _private_state(tmp_path, monkeypatch):
    monkeypatch.setenv("LABTOOL_HOME", str(tmp_path / "home"))
    monkeypatch.setattr("labtool.model.spec.downloads._overrides", {})
    monkeypatch.setattr("labtool.provision.in_container.background.start", lambda _: None)


@pytest.fixture
def open_page(world, host, monkeypatch):
    """A function that opens a link. Both students have solved a task whose checks cannot run."""

    def run_in_process(argv, stdout, stderr, **_):
        code = world.run(" ".join(argv[argv.index("labtool") + 1 :]))
        stdout.write(world.captured.out.encode())
        stderr.write(world.captured.err.encode())
        return SimpleNamespace(returncode=code, poll=lambda: code, wait=lambda: code)

    def open_link(token):
        page = browser.new_page(viewport={"width": 1440, "height": 900})
        page.set_default_timeout(pace.scaled(60_000))
        page.on("pageerror", lambda error: errors.append(error))  # noqa: PLW0108 - no built-in
        page.goto(link(server.origin, token))
        return page

    # A child process would not have the simulated nodes.
    monkeypatch.setattr(jobs, "subprocess", SimpleNamespace(Popen=run_in_process))
    world.start()
    for name in (LAB, OTHER):
        world.solve(name)
        world.outages[name] = 124
    with serving(host, Site()) as server, sync_playwright() as playwright:
        browser, errors = chromium(playwright), []
        expect.set_options(timeout=pace.scaled(60_000))
        yield open_link
    assert not errors


def confirm(page, name):
    page.once("dialog", lambda dialog: dialog.accept())
    click(page, name)


@pytest.mark.release("variant")
def test_trainer_grades_one_student_again_and_accepts_zero_for_another(world, open_page):
    for name in (LAB, OTHER):
        world.run(f"{END} --student={name}")
    page = open_page(record.read("k8s").token)
    notices = page.locator(".lead .notice", has=page.get_by_role("button"))
    expect(notices).to_contain_text(["Student 1: not graded", "Student 2: not graded"])
    screenshot(page, "grading-trainer")
    click(notices.last, "Accept zero")  # Playwright dismisses the dialog
    del world.outages[LAB]
    click(notices.first, "Grade again")
    expect(page.locator(".exam .badge")).to_have_text(["33%", "not graded"])
    confirm(page, "Accept zero")
    expect(page.locator(".exam .badge")).to_have_text(["33%", "0%"])
    confirm(page, "End exam")
    expect(page.get_by_role("button", name="Start exam")).to_be_enabled()
    assert [score.per_cent for score in results().values()] == [33, 0]


def test_student_grades_again_or_accepts_zero_only_until_the_exam_ends(world, open_page):
    page = open_page(record.read("k8s").student(LAB).token)
    panel, tasks = page.locator(".task"), page.locator(".exam-tasks button")
    click(page, "Next task")
    expect(panel).to_contain_text("A check could not run. Your work is kept.")
    screenshot(page, "grading-student")
    world.outages.clear()
    click(page, "Grade again")
    expect(tasks.nth(1)).to_contain_text("current")
    world.outages[LAB] = 124
    click(page, "Next task")
    confirm(page, "Accept zero")
    expect(tasks.nth(1)).to_contain_text("in progress")
    expect(panel.locator("h2")).to_have_count(0)  # the initial check of task 3 could not run
    assert [grade.reached for grade in exam.require(LAB).results] == [2, 0]
    confirm(page, "End exam")
    expect(panel).to_contain_text("Wait for the trainer")
    expect(page.get_by_role("button", name="Grade again")).to_have_count(0)


def test_student_starts_a_task_over_after_a_reboot(world, open_page):
    world.outages.clear()
    world.run(f"exam open {LAB} 3")
    world.restart()
    page = open_page(record.read("k8s").student(LAB).token)
    confirm(page, "Next task")
    expect(page.locator(".task .notice.warn", has_text="a restart of the lab")).to_have_count(1)
    screenshot(page, "grading-restarted")
    page.locator(".exam-tasks button").last.click()
    expect(page.get_by_role("button", name="Accept zero")).to_have_count(0)
    assert (LAB, "wide") in world.broken


def test_learner_accepts_zero_to_end_a_practice_exam(world, open_page):
    world.run(f"{END} --accept-zero")
    world.outages.clear()
    world.run(f"exam start {LAB} --only={world.directory}/first")
    world.outages[LAB] = 124
    page = open_page(record.read("k8s").student(LAB).token)
    confirm(page, "End exam")
    confirm(page, "Accept zero")
    expect(page.locator(".exam-tasks")).to_have_count(0)
    assert exam.current(LAB) is None


def test_learner_sees_the_score_of_a_practice_exam_whose_time_ran_out(world, open_page):
    world.run(f"{END} --accept-zero")
    world.outages.clear()
    world.run(f"exam start {LAB} --only={world.directory}/first")
    world.solve()
    world.run(f"exam timer {LAB}")
    page = open_page(record.read("k8s").student(LAB).token)
    expect(page.locator(".task")).to_contain_text("Time is up. Your work was graded")
    screenshot(page, "grading-time-up")
    click(page, "Show score")
    expect(page.frame_locator(".report").locator("h1")).to_have_text("100 %")
