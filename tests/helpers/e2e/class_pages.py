"""Checks the states, totals, clocks and scores on the pages of a class of two students."""

from __future__ import annotations

import csv
import secrets
import shutil
from pathlib import Path

from playwright.sync_api import expect

from tests.helpers import pace
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.browsers import click, screenshot
from tests.helpers.e2e.class_week import ANNA, FORMULA, LIMITS, QUOTA, shows, teach_a_lesson
from tests.helpers.e2e.harness import until

MEMORY_TASK, JOB_TASK = "set-namespace-limits", "job-never-completes"


def use_the_pages(week, beside_second_lab):
    """Play a day. `beside_second_lab` runs a labtool command on the host of the second student."""
    open_an_absent_students_lab(week)
    teach_a_lesson(week)
    skip_a_step(week)
    week.assign(JOB_TASK)
    beside_second_lab("scenario", "reset", lab := week.students()[FORMULA]["lab"])
    beside_second_lab("exam", "start", lab, "--exam=ckad", "--tasks=1", "--seed=5")
    assign_a_task_during_a_practice_exam(week)
    check_and_take_hints(week)
    start_a_ckad_exam(week)
    finish_early(week)
    stop_a_lab(week)
    reset_a_lab(week)
    release_the_scores(week)
    retake(week)
    assert week.errors == []
    for log in week.logs:
        assert "Traceback" not in log.read_text()


def _in_task_namespace(command):
    """The namespace of the previous task may have kept the name `shop`."""
    newest = "kubectl get ns --sort-by=.metadata.creationTimestamp -o name | tail -1 | cut -d/ -f2"
    return command.replace("-n shop", f"-n $({newest})")


def _run(page, *commands):
    line = "; ".join(map(_in_task_namespace, commands))
    marker = secrets.token_hex(4)  # the screen may still show an earlier command's output
    shows(page, f"clear; {line}; sleep 3; echo {marker}-$?", f"{marker}-0")


def open_an_absent_students_lab(week):
    links = week.links()
    week.trainer, week.pages[ANNA] = week.open(links[""]), week.open(links[ANNA])
    with week.trainer.context.expect_page() as opened:
        click(week.trainer, f"Open: {FORMULA}")
    expect(opened.value.locator("#top")).to_contain_text(week.students()[FORMULA]["lab"])
    week.trainer.reload()
    expect(week.row(ANNA)).to_contain_text("online")
    expect(week.row(FORMULA)).to_contain_text("offline")
    opened.value.close()
    week.pages[FORMULA] = week.open(links[FORMULA])
    expect(week.row(FORMULA)).to_contain_text("online")


def skip_a_step(week):
    click(week.pages[FORMULA], "Skip")
    expect(week.row(FORMULA)).to_contain_text("Skipped while stuck on: Run a pod")
    screenshot(week.trainer, "pages-skipped")


def assign_a_task_during_a_practice_exam(week):
    other = week.pages[FORMULA]
    expect(other.get_by_role("button", name="End exam")).to_be_visible()
    week.assign(MEMORY_TASK)
    for page in week.pages.values():
        expect(page.locator(".task h2", has_text="Set memory defaults")).to_be_visible()
        expect(page.get_by_role("button", name="Check", exact=True)).to_be_visible()


def check_and_take_hints(week):
    anna = week.pages[ANNA]
    panel = anna.locator(".task")
    click(anna, "Check")
    expect(panel).to_contain_text("Points: 0 of 4")
    for number in (1, 2):
        click(anna, "Hint")
        expect(panel.get_by_text(f"Hint {number} / 2")).to_be_in_viewport()
        expect(panel).to_contain_text("Points: 0 of 4")
    click(anna, "Show solution")
    expect(panel.locator(".solution")).to_contain_text("solution:")
    screenshot(anna, "pages-hints")
    click(anna, "RU")
    expect(panel.locator(".solution")).to_contain_text("решение:")
    expect(panel.locator(".checks")).not_to_contain_text("A new container")
    screenshot(anna, "pages-russian")
    click(anna, "EN")
    _run(anna, LIMITS, QUOTA)
    click(anna, "Check")
    expect(week.row(ANNA).locator(".solved summary")).to_have_text("2 / 3")
    screenshot(week.trainer, "pages-total")


def start_a_ckad_exam(week):
    for name in (MEMORY_TASK, JOB_TASK):
        shutil.copytree(ROOT / "scenarios" / name, week.directory / "exam" / name)
    draw = ("--exam=ckad", f"--only={week.directory / 'exam'}", "--tasks=2", "--seed=1")
    week.run("exam", "start", *draw, "--minutes=60", "--yes")
    for page in week.pages.values():
        expect(page.locator(".exam-tasks button")).to_have_count(2)
        expect(page.locator(".task h2", has_text="Set memory defaults")).to_be_visible()


def finish_early(week):
    anna = week.pages[ANNA]
    _run(anna, LIMITS, QUOTA)
    click(anna, "End exam")
    expect(anna.locator(".task")).to_contain_text("You have finished the exam.")
    task = anna.locator(".item", has_text="Set memory defaults")
    expect(task).to_be_visible()
    expect(task).not_to_contain_text("Solved")
    expect(week.row(ANNA).locator(".current .badge")).to_have_text("Exam finished")
    screenshot(anna, "pages-finished-early")


def stop_a_lab(week):
    def seconds():
        return week.students()[FORMULA]["current"]["seconds"]

    other = week.pages[FORMULA]
    week.run("stop", f"--student={FORMULA}")
    expect(other.locator("#offline")).to_contain_text("Your lab is stopped")
    shown, spent = other.get_by_role("timer").inner_text(), seconds()
    other.wait_for_timeout(4000)
    assert (other.get_by_role("timer").inner_text(), seconds()) == (shown, spent)
    screenshot(other, "pages-stopped")
    week.run("start", f"--student={FORMULA}")
    expect(other.locator("#offline")).to_be_empty()
    until(lambda: seconds() > spent, 30, "the clock to run again")


def reset_a_lab(week):
    _run(week.pages[FORMULA], LIMITS)
    click(week.trainer, f"Reset: {FORMULA}")
    retake_button = week.row(FORMULA).get_by_role("button", name="Retake")
    expect(retake_button).to_be_visible(timeout=pace.scaled(400_000))
    expect(week.row(FORMULA).locator(".badge").first).to_have_text("running")
    screenshot(week.trainer, "pages-retake")


def release_the_scores(week):
    click(week.trainer, "End exam")
    expect(week.trainer.get_by_role("button", name="Start exam")).to_be_enabled()
    for page, score in zip(week.pages.values(), ("44%", "22%"), strict=True):
        expect(page.locator(".class-score summary")).to_contain_text(f"(CKAD) {score}")
    anna = week.pages[ANNA]
    click(anna, "RU")
    anna.locator(".class-score summary").click()
    report = anna.frame_locator(".class-score .report")
    expect(report.get_by_text("Задайте квоту")).to_be_visible()
    expect(report.get_by_text("Set memory defaults")).to_be_hidden()
    screenshot(anna, "pages-score")
    click(anna, "EN")
    with week.trainer.expect_download() as download:
        click(week.trainer, "Export CSV")
    rows = csv.DictReader(Path(download.value.path()).read_text("utf-8-sig").splitlines())
    assert [(row[MEMORY_TASK], row[JOB_TASK]) for row in rows] == [("4", "0"), ("2", "0")]


def retake(week):
    anna, other = week.pages.values()
    week.trainer.get_by_text("Scores").click()
    screenshot(week.trainer, "pages-scores")
    click(week.trainer, f"Retake: {FORMULA}")
    expect(other.locator(".exam-tasks button")).to_have_count(2)
    week.await_trainer()
    anna.reload()
    expect(anna.locator(".class-score summary")).to_contain_text("44%")
    click(week.trainer, "End exam")
    expect(week.trainer.locator(".exam .badge")).to_have_text(["44%", "0%"])
