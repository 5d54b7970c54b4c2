"""Runs the labtool commands that the web UI starts, such as `verify`, as background jobs.

As child processes they have the same locks and rules as on the command line, and cancelling one
cleans up as Ctrl-C does.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import Any

from labtool import paths
from labtool.errors import LabBusyError

_LOG_LINES = 200


class Job:
    """One command. A trailing `--report` is given a directory, whose HTML file is kept."""

    def __init__(self, action: str, arguments: list[str], stdin: str) -> None:
        self._action, self._started = action, time.monotonic()
        self._cancelled = False
        self._directory = tempfile.TemporaryDirectory(prefix="labtool-ui-")
        self._home = home = Path(self._directory.name)
        report = [str(home)] if arguments[-1] == "--report" else []
        paths.write_private(home / "stdin", stdin.encode())
        with (
            (home / "stdin").open("rb") as source,
            (home / "stdout").open("wb") as output,
            (home / "stderr").open("wb") as log,
        ):
            self._child = subprocess.Popen(
                [sys.executable, "-P", "-m", "labtool", *arguments, *report],
                stdin=source,
                stdout=output,
                stderr=log,
                start_new_session=True,
            )

    @property
    def running(self) -> bool:
        """Whether the command is still running."""
        return self._child.poll() is None

    def as_dict(self) -> dict[str, Any]:
        """Return the job's progress and, once it has exited, its results."""
        running = self.running
        return {
            "action": self._action,
            "running": running,
            "cancelled": self._cancelled,
            "exit_code": self._child.returncode,
            "seconds": round(time.monotonic() - self._started),
            "log": self._read("stderr").splitlines()[-_LOG_LINES:],
            "output": "" if running else self._read("stdout"),
            "report": "" if running else self._read("*.html"),
        }

    def _read(self, pattern: str) -> str:
        return "".join(path.read_text("utf-8", "replace") for path in self._home.glob(pattern))

    def cancel(self) -> None:
        """Interrupt the command, only once: a second signal would interrupt its cleanup."""
        if self.running and not self._cancelled:
            self._cancelled = True
            self._child.terminate()

    def close(self) -> None:
        """Cancel the command, wait for it and delete its files."""
        self.cancel()
        self._child.wait()
        self._directory.cleanup()


class Jobs:
    """The latest job of each view, so that it survives a reload of the page."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self.latest: dict[str, Job] = {}

    def start(self, view: str, action: str, arguments: list[str], stdin: str = "") -> Job:
        """Start a command.

        Raises:
            LabBusyError: the view's previous one is still running.
        """
        with self._lock:
            if previous := self.latest.get(view):
                if previous.running:
                    raise LabBusyError("another command is running", next_step="wait, or cancel it")
                previous.close()
            self.latest[view] = Job(action, arguments, stdin)
            return self.latest[view]

    def close(self) -> None:
        """Cancel all jobs and wait for them."""
        with self._lock:
            for job in self.latest.values():
                job.close()
