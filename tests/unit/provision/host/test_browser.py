"""Tests how each desktop receives the web UI's secret URL."""

import os
import platform
import webbrowser

import pytest

from labtool.provision.host import browser
from labtool.wait import poll

URL = "http://127.0.0.1:8080/prefix/#token=secret"


@pytest.fixture
def install(tmp_path, monkeypatch):
    """Add a shell script to PATH, on a host without a desktop."""
    for name in ("BROWSER", "DISPLAY", "WAYLAND_DISPLAY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.defpath}")

    def write(name, script):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o700)

    return write


def test_linux_browser_gets_a_private_short_lived_file_that_a_snap_can_read(
    install, tmp_path, monkeypatch
):
    opened = []
    monkeypatch.setattr(webbrowser, "open", opened.append)
    monkeypatch.setattr(browser, "_REDIRECT_SECONDS", 2)
    browser.open_url(URL)
    assert not opened
    monkeypatch.setenv("WAYLAND_DISPLAY", "wayland-0")
    browser.open_url(URL)
    (page,) = tmp_path.glob("[!.]*.html")
    assert (opened, page.stat().st_mode & 0o777) == ([page.as_uri()], 0o600)
    assert URL in page.read_text()
    assert any(not page.exists() for _ in poll(30, every=0.1))


def test_macos_gets_the_url_on_stdin(install, tmp_path, monkeypatch):
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    browser.open_url(URL)  # a missing tool is not an error
    install("osascript", "{ echo $#; cat; } > ~/opened")
    browser.open_url(URL)
    assert (tmp_path / "opened").read_text() == f'0\nopen location "{URL}"'


def test_wsl_opens_the_windows_path_of_the_file(install, tmp_path):
    install("wslpath", 'echo "windows:$2"')
    install("explorer.exe", 'echo "$@" > ~/opened; exit 1')
    browser.open_url(URL)
    (page,) = tmp_path.glob("*.html")
    assert (tmp_path / "opened").read_text() == f"windows:{page}\n"
