"""A class behind the manual's nginx and Caddy configurations, in Chromium."""

from __future__ import annotations

import hashlib
import re
import shutil
import ssl
import subprocess
from contextlib import contextmanager

import pytest
from playwright.sync_api import expect, sync_playwright

from labtool.provision.host.host_facts import free_port, port_is_free
from labtool.training.ui import site
from tests.helpers import pace
from tests.helpers.checkout import ROOT
from tests.helpers.e2e.browsers import chromium, click, screenshot, type_command
from tests.helpers.e2e.classes import new_class
from tests.helpers.e2e.harness import execute, one_creation_at_a_time, press_ctrl_c, until

pytestmark = [pytest.mark.e2e, pytest.mark.observe, pytest.mark.feature("class-proxy")]

DOMAIN = "class.localhost"  # Chromium resolves its subdomains to loopback
OPEN_PORT = "import('./ports.js').then((m) => m.openPort({node: 'm1', port: %d, path: '/'}))"


@pytest.fixture(scope="module")
def classroom(labs):
    with new_class(labs, "proxy", 1) as created:
        with one_creation_at_a_time():
            created.run("create", "1-node", "--students=1", "--yes", timeout=900)
        for port in (8000, 8001):
            server = f"systemd-run python3 -m http.server -p HTTP/1.1 -d /srv/{port} {port}"
            created.on(0, f"mkdir -p /srv/{port}/app-{port} && {server}", node="m1")
        yield created


@pytest.fixture
def page():
    expect.set_options(timeout=pace.scaled(40) * 1000)
    with sync_playwright() as playwright:
        yield chromium(playwright).new_context(ignore_https_errors=True).new_page()


def binary(package, directory):
    """Unpack a missing Debian package, because installing it would start a system service."""
    if path := shutil.which(package):
        return path
    if execute("apt-get", "download", package, cwd=directory, code=None).code:
        execute("apt-get", "update", "-qq")
        execute("apt-get", "download", package, cwd=directory)
    execute("dpkg-deb", "-x", str(next(directory.glob("*.deb"))), str(directory))
    return next(directory.glob(f"usr/*bin/{package}"))


@contextmanager
def proxy(name, directory, port, backend):
    manual = (ROOT / "docs/teach/plan-a-class.md").read_text()
    values = {
        "example.com": DOMAIN,
        "/etc/ssl/class": directory,
        "443": f"127.0.0.1:{port}" if name == "nginx" else port,
        "8800": backend,
        "8801": backend + 1,
        "reverse_proxy": "bind 127.0.0.1\nreverse_proxy",
    }
    text = re.search(rf"```{name}\w*\n([^`]+)", manual)[1]
    text = re.sub("|".join(values), lambda match: str(values[match[0]]), text)
    site.self_signed(directory, f"labs.{DOMAIN}")
    if name == "nginx":
        kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        text += "access_log off;" + "".join(f"{kind}_temp_path {kind};" for kind in kinds)
        text = f"daemon off; master_process off; pid pid; events {{}} http {{ {text} }}"
        args = ("-p", directory, "-c", "config", "-e", "stderr")
    else:
        text = "{\nadmin off\nauto_https off\n}\n" + text
        args = ("run", "--adapter=caddyfile", "--config=config")
    (directory / "config").write_text(text)
    argv = [binary(name, directory), *args]
    with subprocess.Popen(argv, cwd=directory, env={"HOME": str(directory)}) as process:
        try:
            until(lambda: not port_is_free(port), 20, name)
            yield
        finally:
            process.kill()


@contextmanager
def serving(classroom, log, *options):
    job = classroom.cli.start("class", "serve", classroom.name, "--service", *options, log=log)
    try:
        until(lambda: "Serving" in log.read_text() or job.poll() is not None, 60, "the server")
        yield classroom.run("links", "--json").data["students"][0]["link"]
    finally:
        assert press_ctrl_c(job) == 0, log.read_text()
    assert not re.search("Traceback|token", log.read_text()), log.read_text()


def use_terminal_and_applications(page, link):
    page.goto(link)
    click(page, "Practice", "link")
    type_command(page, "echo answer-$((6*7))")
    expect(page.locator(".xterm-rows")).to_contain_text("answer-42")
    origins = {page.evaluate("origin")}
    for port in (8000, 8001, 8000):
        with page.context.expect_page() as opened:
            page.evaluate(OPEN_PORT % port)
        expect(opened.value.locator("body")).to_contain_text(f"app-{port}")
        origins.add(opened.value.evaluate("origin"))
        page.context.clear_cookies()
        assert opened.value.reload().status == 403
        opened.value.close()
    assert len(origins) == 3


def test_generated_certificate_has_the_printed_fingerprint(classroom, page, tmp_path):
    log, port = tmp_path / "log", free_port()
    with serving(classroom, log, "--listen=127.0.0.1", f"--port={port}", "--self-signed") as link:
        served = ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate(("127.0.0.1", port)))
        assert hashlib.sha256(served).digest().hex(":").upper() in log.read_text()
        use_terminal_and_applications(page, link)


@pytest.mark.parametrize("name", ["nginx", "caddy"])
def test_class_works_on_one_port_of_a_proxy(classroom, page, tmp_path, name):
    backend = until(lambda: port_is_free((free := free_port()) + 1) and free, 10, "two ports")
    log, port = tmp_path / "log", free_port({backend, backend + 1})
    urls = (f"--url=https://labs.{DOMAIN}:{port}", f"--app-url=https://*.apps.{DOMAIN}:{port}")
    with proxy(name, tmp_path, port, backend):
        with serving(classroom, log, "--listen=127.0.0.1", f"--port={backend}", *urls) as link:
            if name == "nginx":
                classroom.run("assign", "tour/1", "--yes")
            else:
                classroom.cli.run("class", "exam", "start", classroom.name, "--tasks=1", "--yes")
            use_terminal_and_applications(page, link)
            expect(page.locator(".task")).to_be_visible()
            screenshot(page, f"class-{name}")
            direct = f"http://127.0.0.1:{backend}{page.evaluate('location.pathname')}"
            headers = {"Origin": "https://other.test", "X-Forwarded-Host": "other.test"}
            assert page.request.get(direct).status == 200
            assert page.request.get(direct, headers=headers).status == 403
        expect(page.locator("#offline")).to_contain_text("Cannot reach")
        with serving(classroom, log) as same_link:
            assert same_link == link
            expect(page.locator("#offline")).to_be_empty()
