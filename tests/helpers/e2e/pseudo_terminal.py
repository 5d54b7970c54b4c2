"""Drives labtool's interactive commands."""

from __future__ import annotations

import contextlib
import os
import pty
import select
import subprocess
import time

from tests.helpers import pace
from tests.helpers.e2e.harness import STARTED_JOBS, Lab


class Terminal:
    """A labtool command that runs on its own pseudo-terminal."""

    def __init__(self, lab: Lab, *args: str) -> None:
        self._ours, child_end = pty.openpty()
        env = {**lab.cli.env, "TERM": "xterm", "COLUMNS": "100", "LINES": "50"}
        self.child = subprocess.Popen(
            [*lab.cli.command, *args],
            stdin=child_end,
            stdout=child_end,
            stderr=child_end,
            env=env,
            start_new_session=True,
        )
        STARTED_JOBS.append(self.child)
        os.close(child_end)

    def press(self, key: str, until: str) -> str:
        """Press a key, and read until the given text appears.

        Input is discarded until labtool waits for a key, so the key is repeated for as long as the
        only output is the terminal's echo.
        """
        output, deadline = "", time.monotonic() + pace.scaled(120)
        while until not in output:
            assert time.monotonic() < deadline, output
            if not output.strip(key):
                os.write(self._ours, key.encode())
            if select.select([self._ours], [], [], 1)[0]:
                output += os.read(self._ours, 65536).decode(errors="replace")
        return output

    def leave(self) -> int:
        """Press q until labtool exits, since it discards early keys. Return the exit code."""
        deadline = time.monotonic() + pace.scaled(30)
        while self.child.poll() is None and time.monotonic() < deadline:
            os.write(self._ours, b"q")
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.child.wait(timeout=1)
        return self.child.wait(timeout=0)
