"""Finds the browsers for tests, and checks the web UI of any lab."""

from __future__ import annotations

import os
import shutil
from contextlib import contextmanager

import pytest
from playwright.sync_api import expect, sync_playwright

from labtool.provision.host import packages
from tests.helpers import pace
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.harness import execute, press_ctrl_c, until

# Tries the API and a terminal of another link's page, with this page's token.
CROSS_ACCESS = """async ([path, node]) => {
  const token = sessionStorage.token, headers = { Authorization: `Bearer ${token}` };
  const status = async (name) => (await fetch(`${path}api/${name}`, { headers })).status;
  const url = `wss://${location.host}${path}terminal?node=${node}`;
  const socket = new WebSocket(url, ["labtool", token]);
  const opened = new Promise((done) => {
    socket.onopen = socket.onerror = ({ type }) => done(type === "open");
  });
  return Promise.all([status("lab"), status("progress"), opened]).finally(() => socket.close());
}"""


def _installed(package, *other_names):
    """Return a browser's path. Like `./lab`, install a missing package only as root."""
    for name in (package, *other_names):
        if path := shutil.which(name):
            return path
    if os.geteuid() or not packages.is_apt():
        pytest.fail(f"these tests require {package}: {packages.how_to_install([package])}")
    execute("apt-get", "update", "-qq")
    execute("apt-get", "install", "-y", "--no-install-recommends", package, "fonts-inter")
    return shutil.which(package)


def chromium(playwright):
    path = _installed("chromium", "chromium-browser", "google-chrome")
    return playwright.chromium.launch(executable_path=path, args=["--disable-gpu"])


def firefox(playwright):
    """Launch a stock Firefox, which Playwright drives through WebDriver BiDi."""
    path = _installed("firefox-esr", "firefox")
    return playwright.firefox.launch(channel="moz-firefox", executable_path=path)


def click(page, name, role="button"):
    page.get_by_role(role, name=name, exact=True).click()


def screenshot(page, name):
    path = ROOT / "reports" / "ui" / f"{name}.png"
    page.screenshot(path=path)
    return path


def type_command(page, line):
    expect(page.locator(".xterm-rows")).to_contain_text("#")
    page.locator(".xterm").click()
    page.keyboard.insert_text(line)
    page.keyboard.press("Enter")


def assert_fits(page):
    """Assert that the page does not scroll sideways, and that its navigation shows every link."""
    width = page.viewport_size["width"]
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    for link in page.locator("#top a").all():
        expect(link).to_be_in_viewport(ratio=0.99)


@contextmanager
def serving_ui(cli, lab, directory, *options):
    """Yield the URL of `labtool ui`, which must exit cleanly. `directory` receives the logs."""
    log, out = directory / "ui.log", directory / "ui.url"
    with out.open("wb") as sink:
        job = cli.start("ui", lab, "--no-browser", "--lang=en", *options, log=log, out=sink)
    try:
        yield until(out.read_text, 60, "the URL").strip()
    finally:
        code = press_ctrl_c(job)
    assert code == 0
    assert "Traceback" not in log.read_text()


@contextmanager
def new_page(launch=chromium, seconds=60):
    """Yield an empty page, whose scripts must raise no errors."""
    errors = []
    with sync_playwright() as playwright:
        page = launch(playwright).new_page(viewport={"width": 1440, "height": 900})
        page.set_default_timeout(pace.scaled(seconds) * 1000)
        expect.set_options(timeout=pace.scaled(seconds) * 1000)
        page.on("pageerror", lambda error: errors.append(error))  # noqa: PLW0108 - no built-in
        yield page
    assert errors == []


@contextmanager
def open_ui(cli, lab, directory, launch=chromium, seconds=60):
    """Yield a page of `labtool ui`. `directory` receives the logs."""
    with serving_ui(cli, lab, directory) as url, new_page(launch, seconds) as page:
        page.goto(url)
        yield page


def assert_ui_works(cli, lab, directory, launch=chromium):
    """Open a healthy lab's diagram, logs, dashboard and trace."""
    with open_ui(cli, lab, directory, launch) as page:
        _tour(page, f"{lab.rpartition('-')[2]}-{launch.__name__}")


def _tour(page, picture):
    expect(page.locator(".diagnosis")).to_contain_text("Healthy")
    expect(page.locator(".chip.leader")).to_have_count(3)
    expect(page.locator(".node.failed, .chip.failed, .missing[data-from]")).to_have_count(0)
    screenshot(page, f"{picture}-cluster")
    page.get_by_role("button", name="/kube-apiserver").first.press("Enter")
    click(page, "Manifest")
    expect(page.locator("aside")).to_contain_text("--etcd-servers=")
    click(page, "Logs")
    expect(page.locator("aside")).to_contain_text("stderr F")
    click(page, "Dashboard", "link")
    expect(page.locator(".table table")).to_contain_text("coredns-")
    click(page, "Trace", "link")
    click(page, "Deployment + Service")
    click(page, "Run trace")
    expect(page.locator(".step").first).to_be_visible()
    screenshot(page, f"{picture}-trace")
    assert page.locator(".step[data-state=observed]").count() == 12, page.inner_text("main")
