"""Plays the week of a class on two hosts, each with its own sshd, Docker daemon and namespaces.

The trainer's computer has no Docker daemon, and the hosts' login user is not root.
"""

from __future__ import annotations

import json
import os
from contextlib import ExitStack
from types import SimpleNamespace

import pytest
from playwright.sync_api import expect, sync_playwright

from tests.helpers import pace
from tests.helpers.e2e import class_hosts
from tests.helpers.e2e import class_week as steps
from tests.helpers.e2e.browsers import chromium, click, screenshot
from tests.helpers.e2e.class_week import ANNA, BORIS, FORMULA, LIMITS, QUOTA, shows

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.observe,
    pytest.mark.skipif(os.geteuid() != 0, reason="starting a daemon requires root"),
    pytest.mark.feature("class"),
    pytest.mark.feature("class-hosts"),
    pytest.mark.release("variant"),
]

CHEN = "Chen"


class Week(steps.Week):
    """A week whose labs are on `hosts`."""

    def __init__(self, cli, hosts, browser, directory):
        daemons = SimpleNamespace(restart=lambda: [host.daemon.restart() for host in hosts])
        super().__init__(cli, daemons, browser, directory)
        self.hosts = hosts

    def containers(self):
        return {k: v for host in self.hosts for k, v in steps.Week.containers(host).items()}

    def scores(self):
        scores = self.run("exam", "scores", "--json").data["scores"]
        return [
            score["state"] if score["per_cent"] is None else score["per_cent"] for score in scores
        ]


@pytest.fixture
def week(cli, built):
    with ExitStack() as stack:
        root, hosts = stack.enter_context(class_hosts.running("first", "second"))
        own = class_hosts.trainer(root, cli.cache)
        expect.set_options(timeout=pace.scaled(180_000))
        week = Week(own, hosts, chromium(stack.enter_context(sync_playwright())), root)
        stack.callback(lambda: week.server and steps.end(week.server))
        yield week


def test_class_on_two_hosts_loses_no_score_if_one_is_killed(week):
    begin(week)
    steps.teach_a_lesson(week)
    open_an_application(week)
    steps.survive_a_reload_and_a_killed_server(week)
    steps.survive_restarts_of_the_docker_daemon(week)
    steps.add_a_late_student(week)
    week.pages[CHEN] = week.open(week.run("add", CHEN).out.strip())
    steps.replace_leaked_links(week)
    steps.assert_links_open_only_their_own_labs(week)
    steps.reset_a_lab(week)
    assert_hosts_have_only_their_share(week)
    kill_a_host_during_the_exam(week)
    move_a_student_and_reboot_the_host(week)
    delete_with_a_lost_host(week)
    assert week.errors == []
    for log in week.logs:
        assert "Traceback" not in log.read_text()


def begin(week):
    """The class starts on one host, and gets the second with its next student."""
    (names := week.directory / "names.txt").write_text(f"{ANNA}\n")
    (inventory := week.directory / "hosts.ini").write_text(week.hosts[0].entry)
    create = ("create", "k8s", "1-node", f"--hosts={inventory}", "--accept-new", "--yes")
    assert "of 200 new labs" in week.run(*create, "--students=200", code=1).err
    assert not week.containers()
    week.run(*create, f"--students={names}", timeout=1800)
    names.write_text(f"{ANNA}\n{FORMULA}\n")
    inventory.write_text("".join(host.entry for host in week.hosts))
    week.run(*create, f"--students={names}", timeout=1800)
    week.serve(f"--port={week.port}", "--self-signed")
    week.pages = {name: week.open(link) for name, link in week.links().items()}
    week.trainer = week.pages.pop("")


def open_an_application(week):
    anna = week.pages[ANNA]
    shows(
        anna, "clear; (cd; python3 -m http.server 8000 &>/dev/null &); sleep 2; echo up-$?", "up-0"
    )
    with anna.context.expect_page() as tab:
        target = {"node": "m1", "port": 8000, "path": "/"}
        anna.evaluate("async (t) => (await import('./ports.js')).openPort(t)", target)
    expect(tab.value.locator("body")).to_contain_text("notes")
    assert tab.value.evaluate("location.origin") != anna.evaluate("location.origin")
    tab.value.close()


def assert_hosts_have_only_their_share(week):
    assert [host.labs() for host in week.hosts] == [["k8s-1", "k8s-3"], ["k8s-2", "k8s-4"]]
    stored = json.loads((week.directory / "trainer/state/classes/k8s/class.json").read_text())
    links = [link.partition("token=")[2] for link in week.links().values()]
    for host, (own, other) in zip(
        week.hosts, (stored["hosts"], stored["hosts"][::-1]), strict=True
    ):
        data = b"".join(file.read_bytes() for file in host.state.rglob("*") if file.is_file())
        tokens = [own["token"], other["token"], *links]
        assert [token for token in tokens if token.encode() in data] == [own["token"]]


def kill_a_host_during_the_exam(week):
    """On the first host, Anna has handed in, and one task of Boris has been graded."""
    steps.start_an_exam(week)
    anna, other, boris, chen = week.pages.values()
    shows(boris, f"clear; {LIMITS}; echo done-$?", "done-0")
    boris.locator(".exam-tasks button").nth(1).click()
    expect(boris.locator(".task")).to_contain_text("Job")
    shows(anna, f"clear; {LIMITS}; {QUOTA}; sleep 3; echo done-$?", "done-0")
    click(anna, "End exam")
    expect(week.trainer.locator(".exam")).to_contain_text("1 of 4 finished")
    week.hosts[0].kill()
    expect(boris.locator("#offline")).to_contain_text("host of your lab is unreachable")
    expect(week.row(BORIS).locator(".badge").first).to_have_text("unreachable")
    screenshot(week.trainer, "hosts-lost")
    screenshot(boris, "hosts-lost-student")
    shows(other, f"clear; {LIMITS}; {QUOTA}; sleep 3; echo done-$?", "done-0")
    click(other, "End exam")
    shows(chen, f"clear; {LIMITS}; echo done-$?", "done-0")
    expect(week.trainer.locator(".exam")).to_contain_text("2 of 4 finished")
    assert f"hosts are unavailable: {BORIS}" in week.run("exam", "end", "--yes", code=1).err
    assert week.scores() == [44, 44, "not graded", 22]
    click(week.trainer, "Accept zero")
    expect(week.trainer.locator(".exam")).to_contain_text("4 of 4 finished")
    week.run("exam", "end", "--yes")
    assert week.scores() == [44, 44, 22, 22]


def move_a_student_and_reboot_the_host(week):
    (first, second), links = week.hosts, week.links()
    week.run("reset", ANNA, "--host=second", "--yes")
    expect(week.pages[ANNA].locator("#offline")).to_be_empty()
    solved = [task["id"] for task in week.students()[ANNA]["solved"]]
    assert "tour/first-pod" in solved
    request = "async () => (await import('./api.js')).get('practice/catalog')"
    assert [score["per_cent"] for score in week.pages[ANNA].evaluate(request)["scores"]] == [44]
    first.boot()
    click(week.trainer, f"Start: {BORIS}")
    expect(week.row(BORIS).locator(".badge").first).to_have_text("running")
    expect(week.pages[BORIS].locator("#offline")).to_be_empty()
    expect(week.row(BORIS)).to_contain_text("No open task")
    screenshot(week.trainer, "hosts-rejoined")
    assert (first.labs(), second.labs()) == (["k8s-3"], ["k8s-1", "k8s-2", "k8s-4"])
    assert (week.scores(), week.links()) == ([44, 44, 22, 22], links)
    week.run("remove", CHEN, "--yes")
    assert second.labs() == ["k8s-1", "k8s-2"]


def delete_with_a_lost_host(week):
    first, second = week.hosts
    first.kill()
    assert "labs may remain on first\n" in week.run("delete", "--yes", code=1).err
    assert not second.labs()
    first.boot()
    week.run("delete", "--yes")
    assert not week.containers()
    assert week.server.wait(pace.scaled(60)) == 0
