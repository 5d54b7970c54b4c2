"""Opens a secret URL in the user's browser, but not as an argument, which other users can read."""

from __future__ import annotations

import atexit
import json
import os
import platform
import shutil
import tempfile
import threading
import webbrowser
from contextlib import suppress
from pathlib import Path

from labtool import process
from labtool.errors import LabtoolError

_REDIRECT_SECONDS = 120


def open_url(url: str) -> None:
    """Try to open the URL. This may block until the browser exits."""
    chosen = os.environ.get("BROWSER")
    with suppress(OSError, LabtoolError, webbrowser.Error):  # the caller also prints the URL
        if not chosen and platform.system() == "Darwin":
            process.run(["osascript"], input_text=f"open location {json.dumps(url)}")
        elif not chosen and shutil.which("wslpath") and shutil.which("explorer.exe"):
            windows_path = process.run(["wslpath", "-w", _redirect(url)]).stdout.strip()
            process.run(["explorer.exe", windows_path], check=False)
        # Without a desktop, Python would start a text browser.
        elif chosen or any(map(os.getenv, ("DISPLAY", "WAYLAND_DISPLAY"))):
            webbrowser.open(_redirect(url).as_uri())


def _redirect(url: str) -> Path:
    """Write a private, short-lived page that redirects to the URL."""
    # A snap can read neither /tmp nor the hidden files of the home directory.
    directory = Path.home() if os.access(Path.home(), os.W_OK) else None
    handle, name = tempfile.mkstemp(".html", "labtool-ui-", directory)
    page = Path(name)
    atexit.register(page.unlink, missing_ok=True)
    with os.fdopen(handle, "w") as file:
        file.write(f'<!doctype html><meta http-equiv="refresh" content="0;url={url}">')
    timer = threading.Timer(_REDIRECT_SECONDS, page.unlink, kwargs={"missing_ok": True})
    timer.daemon = True
    timer.start()
    return page
