"""Records the pictures in docs/images, and the sample report of etcd. It requires Chromium.

python docs/record.py [terminal|ui|cluster|by-hand|class|etcd ...]
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from playwright.sync_api import Browser, Page, expect, sync_playwright
from rich.console import Console
from rich.text import Text

from labtool import paths
from labtool.etcd.drill.injectors import local
from labtool.operations.etcd import executables

_IMAGES = Path(__file__).parent / "images"
_COLUMNS = 110
_TIMEOUT_MS = 300_000
# A terminal shows these lines as a spinner, and erases them.
_PROGRESS = re.compile(r"^   \S.* \(\d+ s\)\n", re.MULTILINE)
# The fault of the README's section "A safe repair".
_BREAK = (
    "labtool shell m2 -- sed -i s/=NodeRestriction/=NodeRestriction,PodSecurityPolicy/ "
    "/etc/kubernetes/manifests/kube-apiserver.yaml"
)
_ETCD_TUTORIAL = Path(__file__).parent / "etcd/tutorial-etcd.md"
_ETCD_SAMPLE = re.compile(r"(?s)(?<=record.py etcd: start -->\n).*?(?=<!-- python docs/record)")


def _run(command: str, code: int = 0, stderr: int | None = None) -> str:
    sys.stderr.write(f"$ {command}\n")
    result = subprocess.run(
        command.split(), stdout=subprocess.PIPE, stderr=stderr, text=True, check=False
    )
    if result.returncode != code:
        sys.exit(f"{command} exited with {result.returncode}:\n{result.stdout}")
    return result.stdout


@contextmanager
def _server(command: str) -> Iterator[str]:
    """Run a web server, and yield its first line of output."""
    with subprocess.Popen(command.split(), stdout=subprocess.PIPE, text=True) as server:
        try:
            yield next(iter(server.stdout or ())).strip()
        finally:
            server.terminate()


def _open(browser: Browser, url: str, height: int = 900) -> Page:
    page = browser.new_page(viewport={"width": 1440, "height": height})
    page.set_default_timeout(_TIMEOUT_MS)
    page.on("dialog", lambda dialog: dialog.accept())
    page.goto(url)
    return page


def _click(page: Page, name: str) -> None:
    page.get_by_role("button", name=name, exact=True).click()


def _type(page: Page, command: str, output: str) -> None:
    expect(page.locator(".xterm-rows")).to_contain_text("#")
    page.locator(".xterm").click()
    page.keyboard.type(f"{command}\n")
    expect(page.locator(".xterm-rows")).to_contain_text(output)


def _start_lesson(page: Page, course: str, lesson: int) -> None:
    page.get_by_role("link", name=course).click()
    page.locator(".tour summary").click()
    page.get_by_role("button", name=f"Start lesson {lesson}:").click()
    expect(page.locator(".course h2")).to_contain_text(f"Lesson {lesson}")


def _await_repair() -> str:
    """Wait until `status` confirms the cause of `_BREAK`, and return the commands to repair it."""
    deadline = time.monotonic() + _TIMEOUT_MS / 1000
    while time.monotonic() < deadline:
        result = subprocess.run(["labtool", "status", "--json"], capture_output=True, check=False)
        for cause in json.loads(result.stdout)["causes"]:
            if cause["confidence"] == "confirmed" and cause["repair"] and result.returncode:
                return str(cause["repair"]["script"])
        time.sleep(5)
    sys.exit("labtool status printed no repair")


def _terminal(_: Browser) -> None:
    console = Console(record=True, width=_COLUMNS)

    def show(command: str, code: int = 0) -> None:
        text = _PROGRESS.sub("", _run(command, code, subprocess.STDOUT)).rstrip()
        output = Text(text.replace(os.environ["KUBECONFIG"], "~/.kube/config"))
        output.highlight_words(["✓"], "green")
        output.highlight_words(["✗"], "red")
        console.print(Text(f"$ {command}", style="bold cyan"), output, sep="\n")

    show("labtool create 3-master")
    show(_BREAK)
    repair = _await_repair()
    show("labtool status", code=1)
    console.print(Text("$ # paste the commands above", style="bold cyan"))
    subprocess.run(["bash", "-c", repair], check=True)
    show("labtool verify")
    # Remove the web fonts, so that the picture makes no network requests.
    picture = re.sub(r"(?s)@font-face \{.*?\}", "", console.export_svg(title="labtool"))
    (_IMAGES / "terminal.svg").write_text(picture, encoding="utf-8")


def _ui(browser: Browser) -> None:
    _run("labtool create 3-master")
    with _server("labtool ui --no-browser --lang=en") as url, _open(browser, url) as page:
        expect(page.locator(".chip.leader")).to_have_count(3)
        _click(page, "Pause m1")
        expect(page.locator(".diagnosis")).to_contain_text("m1 is paused")
        expect(page.locator(".chip.leader")).to_have_count(3)
        expect(page.locator(".diagnosis")).to_contain_text("Degraded")
        page.screenshot(path=_IMAGES / "ui.png")
        _click(page, "Restore m1")
        expect(page.locator(".diagnosis")).to_contain_text("Healthy")

        _start_lesson(page, "Take the guided tour", 3)
        page.locator(".snippet .run").first.click()
        expect(page.locator(".xterm-rows")).to_contain_text("pod/web created")
        _click(page, "Check")
        _click(page, "Next")
        page.locator(".snippet", has_text="ssh $node mv").locator(".run").click()
        expect(page.locator(".chip.discussed.failed")).to_have_count(3)
        page.screenshot(path=_IMAGES / "tour.png")


def _cluster(_: Browser) -> None:
    _run("labtool create 3-master-1-worker")
    (_IMAGES / "cluster.svg").write_text(_run("labtool diagram --format svg"), encoding="utf-8")


def _by_hand(browser: Browser) -> None:
    _run("labtool create 3-master --blank")
    with _server("labtool ui --no-browser --lang=en") as url, _open(browser, url) as page:
        _start_lesson(page, "Build a cluster by hand", 6)
        expect(page.locator('.chip[data-state="running"]')).to_have_count(12)
        _type(page, "kubeconfig m1 kubelet /O=nodes/CN=system:node:m1 https://$M1:6443", "wrote")
        _click(page, "Check")
        expect(page.locator(".course-footer")).to_contain_text("Wrong group")
        page.locator(".course h2").scroll_into_view_if_needed()
        page.screenshot(path=_IMAGES / "by-hand.png")


def _class(browser: Browser) -> None:
    _run("labtool class create k8s 1-node --students 2 --yes")
    with _server("labtool class serve --lang=en"):
        _run("labtool class assign tour/1")
        links = json.loads(_run("labtool class links --json"))
        trainer = _open(browser, links["trainer"], height=700)
        first, second = (_open(browser, student["link"]) for student in links["students"])
        for page in (first, second):
            for step in ("Meet the cluster", "Meet the components"):
                expect(page.locator(".course h3").first).to_contain_text(step)
                _click(page, "Next")
        _type(first, "kubectl apply -f /tour/web.yaml", "pod/web created")
        _click(first, "Check")
        for times in (1, 2, 3):
            _click(second, "Check")
            expect(trainer.locator("body")).to_contain_text(f"failed checks: {times}")
        trainer.screenshot(path=_IMAGES / "class.png")


def _etcd(_: Browser) -> None:
    """Check local members that have two common mistakes, and put the report into the tutorial."""
    with tempfile.TemporaryDirectory() as name:
        tls = f"--cacert {name}/ca.crt --cert {name}/client.crt --key {name}/client.key"
        with local.cluster(executables.find().etcd, Path(name), 4, ["--unsafe-no-fsync"]) as etcd:
            endpoint = etcd.members[0].client_url
            report = _run(
                f"labtool etcd check --endpoints {endpoint} {tls} --skip data-consistency", code=1
            )
    *findings, _table, _verdict = report.strip().split("\n\n")
    excerpt = "\n\n".join(findings)
    # The tutorial's test runs on a healthy cluster, and does not compare `console` blocks.
    sample = (
        "For four members that run with `--unsafe-no-fsync`, the report begins like this:\n\n"
        f"```console\n{excerpt}\n```\n\n"
    )
    page = _ETCD_SAMPLE.sub(lambda _: sample, _ETCD_TUTORIAL.read_text(encoding="utf-8"))
    _ETCD_TUTORIAL.write_text(page, encoding="utf-8")


_RECORDERS = {
    "terminal": _terminal,
    "ui": _ui,
    "cluster": _cluster,
    "by-hand": _by_hand,
    "class": _class,
    "etcd": _etcd,
}


@contextmanager
def _temporary_state() -> Iterator[None]:
    """Use an empty state directory, and delete only the labs that are recorded in it."""
    with tempfile.TemporaryDirectory() as home:
        os.environ.update(LABTOOL_HOME=home, KUBECONFIG=f"{home}/config")
        try:
            yield
        finally:
            for file in [*paths.labs_dir().glob("*/topology.json")]:
                _run(f"labtool delete {file.parent.name} --yes")


def main() -> None:
    """Record the pictures that the arguments name, or else all."""
    names = sys.argv[1:] or _RECORDERS
    if not (set(names) <= set(_RECORDERS) and (chromium := shutil.which("chromium"))):
        sys.exit(__doc__)
    os.environ.update(
        PATH=f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        LABTOOL_CACHE=str(paths.cache_dir()),
        COLUMNS=str(_COLUMNS),
    )
    expect.set_options(timeout=_TIMEOUT_MS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=chromium, args=["--disable-gpu"])
        for name in names:
            with _temporary_state():
                _RECORDERS[name](browser)


if __name__ == "__main__":
    main()
