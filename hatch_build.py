"""Adds xterm.js to the wheel, so that `labtool ui` works offline."""

from __future__ import annotations

import os
import runpy
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class XtermHook(BuildHookInterface):
    """A build hook that downloads xterm.js.

    A failed download is fatal only for a release, because installing from source must work without
    the npm registry.
    """

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Download the files. An editable installation does so on first use instead."""
        self._files = tempfile.TemporaryDirectory()
        if version == "editable":
            return
        script = runpy.run_path(
            f"{self.root}/labtool/provision/artifacts/releases/xterm_download.py"
        )
        try:
            script["download"](Path(self._files.name))
        except OSError as error:
            if os.environ.get("LABTOOL_REQUIRE_XTERM"):
                raise
            self.app.display_warning(f"Building without xterm.js: {error}")
        else:
            build_data["force_include"][self._files.name] = "labtool/_assets/xterm"

    def finalize(self, *_: Any) -> None:
        """Remove the downloaded files."""
        self._files.cleanup()
