"""The pages of the trainer and of two students in Chromium, with the labs on one host or on two."""

from __future__ import annotations

import os
from contextlib import ExitStack

import pytest
from playwright.sync_api import expect, sync_playwright

from tests.helpers import pace
from tests.helpers.e2e import class_hosts
from tests.helpers.e2e.browsers import chromium, screenshot
from tests.helpers.e2e.class_pages import use_the_pages
from tests.helpers.e2e.class_week import ANNA, FORMULA, Week, end
from tests.helpers.e2e.harness import CommandLine, one_creation_at_a_time

pytestmark = [pytest.mark.e2e, pytest.mark.observe, pytest.mark.feature("class")]


@pytest.fixture
def stack(built):
    with ExitStack() as entered:
        yield entered


def serve_a_class(stack, cli, directory, *options):
    expect.set_options(timeout=pace.scaled(120_000))
    week = Week(cli, None, chromium(stack.enter_context(sync_playwright())), directory)
    (names := directory / "names.txt").write_text(f"{ANNA}\n{FORMULA}\n")
    stack.callback(week.run, "delete", "--yes", code=None)
    with one_creation_at_a_time():
        create = ("create", "e2e-pages", "1-node", f"--students={names}", "--yes")
        week.run(*create, *options, timeout=1800)
    week.serve(f"--port={week.port}")
    stack.callback(end, week.server)
    stack.callback(take_last_screenshots, week)
    return week


def take_last_screenshots(week):
    for number, page in enumerate(filter(None, (week.trainer, *week.pages.values()))):
        screenshot(page, f"pages-last-{number}")


def test_pages_of_a_class_on_one_host(stack, cli, tmp_path):
    own = CommandLine(tmp_path / "home", cli.cache)
    own.env["LANG"] = "C.UTF-8"
    use_the_pages(serve_a_class(stack, own, tmp_path), own.run)


@pytest.mark.skipif(os.geteuid() != 0, reason="starting a daemon requires root")
@pytest.mark.feature("class-hosts")
@pytest.mark.release("variant")
def test_pages_of_a_class_on_two_hosts(stack, cli):
    root, hosts = stack.enter_context(class_hosts.running("first", "second"))
    (inventory := root / "hosts.ini").write_text("".join(host.entry for host in hosts))
    options = (f"--hosts={inventory}", "--accept-new", "--one-per-host")
    week = serve_a_class(stack, class_hosts.trainer(root, cli.cache), root, *options)
    assert [host.labs() for host in hosts] == [["e2e-pages-1"], ["e2e-pages-2"]]
    use_the_pages(week, hosts[1].labtool)
