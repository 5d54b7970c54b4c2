"""`labtool class` with real labs, and its pages in Chromium.

The tests of the first class build on each other. Screenshots go to reports/ui/.
"""

from __future__ import annotations

import base64
import json
import re
import ssl

import httpx2
import pytest
from playwright.sync_api import expect, sync_playwright

from tests.helpers import pace
from tests.helpers.e2e.browsers import CROSS_ACCESS, chromium, click, screenshot, type_command
from tests.helpers.e2e.classes import new_class
from tests.helpers.e2e.harness import (
    AGNHOST,
    assert_no_trace,
    docker_resources,
    execute,
    one_creation_at_a_time,
    press_ctrl_c,
    until,
)

pytestmark = [pytest.mark.e2e, pytest.mark.observe, pytest.mark.feature("class")]

NAMES = ("Anna", "Борис", "<img src=logo.svg> O'Neil")
TITLE = "Leave a note"
SCENARIO = {
    "index.json": json.dumps({
        "title": TITLE,
        "backend": {"imageid": "kubernetes-kubeadm-1node"},
        "details": {"steps": [{"text": "step.md", "background": "serve.sh", "verify": "check.sh"}]},
    }),
    "step.md": "`echo from Anna > /srv/note.txt`{{exec}}\n\n"
    "[Read it]({{TRAFFIC_HOST1_8000}}/note.txt)",
    "serve.sh": "cd /srv && python3 -m http.server 8000",
    "check.sh": "grep -q from /srv/note.txt",
}  # fmt: skip


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    root = tmp_path_factory.mktemp("class")
    (root / "basics/note").mkdir(parents=True)
    for name, text in SCENARIO.items():
        (root / "basics/note" / name).write_text(text)
    (root / "names.txt").write_text("\r\n".join(NAMES), encoding="utf-16")
    execute(
        *("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=class"),
        *("-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem", "-out", "cert.pem"),
        cwd=root,
    )
    return root


@pytest.fixture(scope="module")
def course(labs, directory):
    """A class of three, whose creation was interrupted during the second lab and resumed."""
    options = ("--for", str(directory / "basics"), "--students", str(directory / "names.txt"))
    with new_class(labs, "class", len(NAMES)) as created:
        with one_creation_at_a_time():
            log = directory / "create.log"
            job = labs.cli.start(
                "class", "create", created.name, *options, "--parallel=2", "--yes", log=log
            )
            second = labs.cli.state(created.labs[1]) / "topology.json"
            until(lambda: second.exists() or job.poll() is not None, 1800, "the second lab")
            assert press_ctrl_c(job) == 130, log.read_text()
            first = docker_resources(created.labs[0])
            assert (
                "not a security boundary" in created.run("create", "--parallel=2", timeout=900).err
            )
        assert docker_resources(created.labs[0]) == first
        yield created


@pytest.fixture(scope="module")
def server(course, directory):
    """The second run of the server, whose links must be those of the first."""
    tls = ("--tls-cert", str(directory / "cert.pem"), "--tls-key", str(directory / "key.pem"))
    log, out = directory / "serve.log", directory / "links"

    def start(*options):
        with out.open("wb") as sink:
            job = course.cli.start("class", "serve", course.name, *tls, *options, log=log, out=sink)
        until(lambda: "Serving" in log.read_text() or job.poll() is not None, 60, "the server")
        return job, out.read_text()

    job, links = start("--port=0")
    assert press_ctrl_c(job) == 0, log.read_text()
    assert "was deleted" not in log.read_text()
    job, same_links = start("--lang=en")
    try:
        assert same_links == links == course.run("links").out
        yield job
    finally:
        code = press_ctrl_c(job)
    assert code == 0
    assert not re.search("Traceback|token", log.read_text()), log.read_text()


@pytest.fixture(scope="module")
def pages(course, server):
    """The open pages of the trainer and of each student, in separate browser profiles."""
    timeout, problems, links = pace.scaled(90) * 1000, [], course.run("links", "--json").data
    expect.set_options(timeout=timeout)
    with sync_playwright() as playwright:
        browser = chromium(playwright)
        opened = []
        for link in (links["trainer"], *(student["link"] for student in links["students"])):
            size = {"width": 1440, "height": 800}
            page = browser.new_context(viewport=size, ignore_https_errors=True).new_page()
            page.set_default_timeout(timeout)
            page.on("pageerror", lambda event: problems.append(event))  # noqa: PLW0108
            page.on("dialog", lambda dialog: dialog.accept())
            page.goto(link)
            if opened:
                click(page, "Practice", "link")
            opened.append(page)
        yield opened
    assert problems == []


def row(trainer, index):
    return trainer.locator("tbody tr").nth(index)


def test_class_link_opens_only_its_own_lab(course, pages):
    trainer, *students = pages
    for index, page in enumerate(students):
        expect(page.locator("#top")).to_contain_text(course.labs[index])
        type_command(page, f"echo student-$(({index}+1)) | tee /root/owner")
        expect(page.locator(".xterm-rows")).to_contain_text(f"student-{index + 1}")
        assert course.on(index, "cat /root/owner").out == f"student-{index + 1}\n"
    trainers, own, other = (page.evaluate("location.pathname") for page in pages[:3])
    assert students[0].evaluate(CROSS_ACCESS, [own, "controlplane"]) == [200, 404, True]
    assert students[0].evaluate(CROSS_ACCESS, [other, "controlplane"]) == [403, 403, False]
    assert students[0].evaluate(CROSS_ACCESS, [trainers, "controlplane"]) == [403, 403, False]
    expect(trainer.locator("tbody bdi")).to_have_text(list(NAMES))
    expect(trainer.locator("#top")).to_contain_text("3 of 3 online")
    with trainer.context.expect_page() as opened:
        click(trainer, f"Open: {NAMES[1]}")
    expect(opened.value.locator("#top")).to_contain_text(course.labs[1])
    opened.value.close()


def test_class_labs_share_no_keys(course):
    script = "cd /etc/kubernetes/pki; sha256sum ca.key sa.key etcd/ca.key front-proxy-ca.key"
    assert len({line for i in range(3) for line in course.on(i, script).out.splitlines()}) == 12


def test_class_page_shows_each_students_progress(course, pages):
    trainer, anna, boris, third = pages
    click(anna, f"Start: {TITLE}")
    click(anna, "Trust and start")
    boris.get_by_label("Filter", exact=True).fill("set-namespace-limits")
    boris.get_by_role("button", name="Start: Set memory defaults").click()
    click(anna, "Check")
    expect(anna.locator(".task")).to_contain_text("The check failed")
    expect(row(trainer, 0)).to_contain_text("0 of 1 checks passed")
    anna.get_by_text("echo from Anna").first.click()
    until(lambda: not course.on(0, "curl -fs localhost:8000/note.txt", code=None).code, 30, "note")
    with anna.context.expect_page() as opened:
        click(anna, "Read it")
    expect(opened.value.locator("body")).to_contain_text("from Anna")
    assert third.request.get(opened.value.url).status == 403
    opened.value.close()
    click(anna, "Check")
    expect(row(trainer, 0).locator(".solved strong")).to_have_text("1")
    screenshot(anna, "class-student")

    click(boris, "Hint")
    expect(row(trainer, 1)).to_contain_text("hints: 1")
    screenshot(trainer, "class-trainer")
    course.cli.run("scenario", "solve", course.labs[1], "--apply")
    click(boris, "Check")
    expect(trainer.locator(".solved strong")).to_have_text(["1", "1", "0"])
    solved = [
        [t["id"] for t in s["solved"]] for s in course.run("status", "--json").data["students"]
    ]
    assert solved == [["basics/note"], ["set-namespace-limits"], []]
    third.reload()
    expect(third.get_by_role("button", name="Start: Set memory defaults")).to_be_visible()
    expect(third.get_by_role("button", name=f"Start: {TITLE}")).to_be_visible()
    expect(third.locator(".task .badge.good")).to_have_count(0)


def test_class_reset_replaces_one_lab_while_the_others_keep_running(course, pages):
    trainer, anna, boris, _ = pages
    before = [docker_resources(lab)["containers"] for lab in course.labs]
    click(trainer, f"Reset: {NAMES[1]}")
    expect(boris.locator("#offline")).to_contain_text("Your lab is not ready")
    screenshot(trainer, "class-reset")
    screenshot(boris, "class-student-waiting")
    expect(row(trainer, 1).locator(".badge")).to_have_text("running", timeout=pace.scaled(300_000))
    expect(row(trainer, 1)).to_contain_text("No open task")
    expect(row(trainer, 1).locator(".solved strong")).to_have_text("1")
    after = [docker_resources(lab)["containers"] for lab in course.labs]
    assert [old == new for old, new in zip(before, after, strict=True)] == [True, False, True]
    expect(boris.locator("#offline")).to_be_empty()
    until(lambda: course.on(1, "ls /run/labtool-terminal-*", code=None).out, 30, "the terminal")
    for page, text in ((boris, "No such file"), (anna, "student-1")):
        type_command(page, "clear; cat /root/owner")
        expect(page.locator(".xterm-rows")).to_contain_text(text)


def test_class_delete_removes_the_labs_and_stops_the_server(course, server, pages, directory):
    course.run("delete", "--yes")
    assert server.wait(pace.scaled(60)) == 0
    assert f"Class {course.name} was deleted." in (directory / "serve.log").read_text()
    expect(pages[1].locator("#offline")).not_to_be_empty()
    for lab in course.labs:
        assert_no_trace(course.cli, lab)
    assert not list(course.cli.home.rglob(f"*{course.name}*"))


@pytest.mark.release("variant")
def test_class_from_a_save_has_its_data_but_not_its_credentials(labs):
    source = labs.create("1-node", "prepared")
    source.kubectl("create", "secret", "generic", "exercise", "--from-literal=word=kept")
    source.kubectl("create", "deployment", "web", f"--image={AGNHOST}", "--", "/agnhost", "pause")
    source.script("m1", "echo task > /root/task; echo '# edited' >> /etc/containerd/config.toml")
    source.script("m1", "echo own > /etc/kubernetes/notes")
    secrets = json.loads((source.state / "pki/secrets.json").read_text())
    bootstrap = f"{secrets['bootstrap_token_id']}.{secrets['bootstrap_token_secret']}"
    tokens = [bootstrap, source.kubectl("create", "token", "default").out.strip()]
    old_keys = source.script("m1", "cd /etc/kubernetes/pki; sha256sum ca.key sa.key").splitlines()

    def statuses(state):
        port = json.loads((state / "topology.json").read_text())["api_port"]
        trust = ssl.create_default_context(cafile=state / "pki/ca.crt")
        with httpx2.Client(verify=trust, trust_env=False) as http:
            url, headers = f"https://127.0.0.1:{port}/version", "Bearer {}".format
            return [
                http.get(url, headers={"Authorization": headers(t)}).status_code for t in tokens
            ]

    assert statuses(source.state) == [200, 200]
    source.run("save", "start")
    source.run("delete", "--yes", "--keep-saves")
    with new_class(labs, "copy", 1) as copy:
        created = copy.run("create", "--save", f"{source.name}/start", "--students=1", timeout=900)
        labs.cli.run("saves", "delete", source.name, "start", "--yes")
        assert "not copied: m1:/etc/containerd/config.toml." in created.err
        assert copy.on(0, "cat /root/task /etc/kubernetes/notes", "m1").out == "task\nown\n"
        word = copy.on(0, "kubectl get secret exercise -o jsonpath={.data.word}", "m1").out
        assert base64.b64decode(word) == b"kept"
        copy.on(0, "kubectl rollout status deployment web --timeout=90s", "m1")
        new_keys = copy.on(0, "cd /etc/kubernetes/pki; sha256sum ca.key sa.key", "m1").out
        assert not set(old_keys) & set(new_keys.splitlines())
        assert statuses(labs.cli.state(copy.labs[0])) == [401, 401]
        labs.cli.run("verify", copy.labs[0])
