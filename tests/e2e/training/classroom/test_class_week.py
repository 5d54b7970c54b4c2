"""Plays a week of a class in Chromium, on a Docker daemon of its own.

The browser reaches the server through a tunnel, as a student's does. Screenshots go to reports/ui/.
"""

from __future__ import annotations

import csv
import json
import os
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest
from playwright.sync_api import expect, sync_playwright

from labtool.provision.artifacts import node_image_tag
from tests.helpers import pace
from tests.helpers.e2e import isolated_daemon
from tests.helpers.e2e.browsers import chromium, click, screenshot
from tests.helpers.e2e.class_week import (
    ANNA,
    BORIS,
    FORMULA,
    LIMITS,
    QUOTA,
    Week,
    add_a_late_student,
    assert_links_open_only_their_own_labs,
    end,
    replace_leaked_links,
    require_socat,
    reset_a_lab,
    shows,
    start_an_exam,
    survive_a_reload_and_a_killed_server,
    survive_restarts_of_the_docker_daemon,
    teach_a_lesson,
)
from tests.helpers.e2e.harness import RELEASE, CommandLine, execute

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.observe,
    pytest.mark.skipif(os.geteuid() != 0, reason="starting a daemon requires root"),
    pytest.mark.feature("class"),
    pytest.mark.feature("class-week"),
    pytest.mark.release("variant"),
]


def tunnel(daemon, port, path):
    """Return the commands that forward a port of this host to the daemon's network namespace."""
    listen = f"TCP-LISTEN:{port},bind=127.0.0.1,reuseaddr,fork"
    inner = [*daemon.enter, "socat", f"UNIX-LISTEN:{path},fork", f"TCP:127.0.0.1:{port}"]
    return inner, ["socat", listen, f"UNIX:{path}"]


@pytest.fixture
def week(cli, built):
    require_socat()
    with ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp")))
        daemon = stack.enter_context(isolated_daemon.running("dockerd", root))
        own = CommandLine(
            root / "home", cli.cache, (*daemon.enter, sys.executable, "-m", "labtool")
        )
        own.env |= {"DOCKER_HOST": daemon.url, "LANG": "C.UTF-8"}
        expect.set_options(timeout=pace.scaled(180_000))
        week = Week(own, daemon, chromium(stack.enter_context(sync_playwright())), root)
        for argv in tunnel(daemon, week.port, root / "tunnel"):
            relay = subprocess.Popen(argv, stderr=subprocess.DEVNULL, start_new_session=True)
            stack.callback(end, relay)
        stack.callback(lambda: week.server and end(week.server))
        yield week
        for number, page in enumerate(filter(None, (week.trainer, *week.pages.values()))):
            screenshot(page, f"week-last-{number}")


def test_class_loses_no_work_link_or_score_in_a_week(week):
    begin(week)
    links = week.links()
    teach_a_lesson(week)
    survive_a_reload_and_a_killed_server(week)
    survive_restarts_of_the_docker_daemon(week)
    assert week.links() == links
    add_a_late_student(week)
    replace_leaked_links(week)
    assert_links_open_only_their_own_labs(week)
    reset_a_lab(week)
    give_an_exam(week)
    week.run("remove", BORIS, "--yes")
    expect(week.pages[BORIS].locator("#offline")).to_contain_text("Access denied")
    assert list(week.students()) == [ANNA, FORMULA]
    week.run("delete", "--yes")
    assert week.server.wait(pace.scaled(60)) == 0
    assert not week.containers()
    assert week.errors == []
    for log in week.logs:
        text = log.read_text() + log.with_suffix(".out").read_text()
        assert "Traceback" not in text
        assert "token" not in text


def begin(week):
    (names := week.directory / "names.txt").write_text(f"{ANNA}\n{FORMULA}\n")
    week.daemon.copy_image(node_image_tag(RELEASE, "flannel"))
    created = week.run("create", "k8s", "1-node", "--students", str(names), timeout=1800)
    assert "Creating 2 labs" in created.err
    execute(
        *("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=class"),
        *("-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem", "-out", "cert.pem"),
        cwd=week.directory,
    )
    tls = [f"--tls-{part}={week.directory}/{part}.pem" for part in ("cert", "key")]
    week.serve(f"--port={week.port}", *tls)
    week.pages = {name: week.open(link) for name, link in week.links().items()}
    week.trainer = week.pages.pop("")


def give_an_exam(week):
    """Anna hands in, the second student runs out of time, and the trainer ends it for Boris."""
    start_an_exam(week)
    anna, other, _ = week.pages.values()
    shows(anna, f"{LIMITS}; {QUOTA}; sleep 3; echo done-$?", "done-0")
    shows(other, f"{LIMITS}; echo done-$?", "done-0")
    screenshot(week.trainer, "week-exam")
    click(anna, "End exam")
    file = week.cli.state("k8s-2") / "exam.json"
    state = json.loads(file.read_text())
    state["minutes"] = (
        60 - week.cli.run("exam", "status", "k8s-2", "--json").data["seconds_left"] / 60
    )
    file.write_text(json.dumps(state))
    expect(week.trainer.locator(".exam")).to_contain_text("2 of 3 finished")
    click(week.trainer, "End exam")
    expect(week.trainer.get_by_role("button", name="Start exam")).to_be_enabled()
    week.trainer.get_by_text("Scores").click()
    expect(week.trainer.locator(".exam .badge")).to_have_text(["44%", "22%", "0%"])
    screenshot(week.trainer, "week-scores")
    with week.trainer.expect_download() as download:
        click(week.trainer, "Export CSV")
    week.run("exam", "scores", "--csv", str(file := week.directory / "scores.csv"))
    assert Path(download.value.path()).read_bytes() == file.read_bytes()
    rows = list(csv.DictReader(file.read_text("utf-8-sig").splitlines()))
    assert [(row["student"], row["set-namespace-limits"]) for row in rows] == [
        (ANNA, "4"), ("'=1+1", "2"), (BORIS, "0"),
    ]  # fmt: skip
