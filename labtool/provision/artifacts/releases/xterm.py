"""Keeps xterm.js in the cache, for the web UI and bundles. It comes from the wheel or from npm."""

from __future__ import annotations

import hashlib
import shutil
from pathlib import Path

from labtool import paths
from labtool.console import Console
from labtool.provision.artifacts.cache.store import Entry
from labtool.provision.artifacts.releases.xterm_download import PACKAGES, download

ENTRY = Entry("xterm", PACKAGES["xterm"][0], hashlib.sha256(repr(PACKAGES).encode()).hexdigest())


def ensure(console: Console) -> Path | None:
    """Return the xterm.js directory. If the download fails, warn and return None."""
    if not ENTRY.present:
        try:
            with console.step("Prepare xterm.js", summary=False):
                ENTRY.create(_fill)
        except OSError as error:
            console.warn(
                f"failed to download xterm.js, so the web UI has no terminals: {error}. "
                "To use an npm mirror, set NPM_CONFIG_REGISTRY"
            )
            return None
    return ENTRY.path


def _fill(directory: Path) -> dict[str, object]:
    try:
        shutil.copytree(paths.asset("xterm"), directory, dirs_exist_ok=True)
    except FileNotFoundError:
        download(directory)
    return {}
