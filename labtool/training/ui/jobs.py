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
import uuid
from pathlib import Path
from typing import Any

from labtool import paths
from labtool.errors import LabBusyError

_LOG_LINES = 200


class Job:
    """One command. A trailing `--report` is given a directory, whose HTML file is kept."""

    def __init__(self, action: str, arguments: list[str], stdin: str) -> None:
        self._id, self._action, self._started = uuid.uuid4().hex, action, time.monotonic()
        self._command = (arguments, stdin)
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

    def is_running(self, arguments: list[str], stdin: str) -> bool:
        """Return whether this job is running that command, and was not cancelled."""
        return self.running and not self._cancelled and self._command == (arguments, stdin)

    def as_dict(self) -> dict[str, Any]:
        """Return the job's progress and, once it has exited, its results."""
        running = self.running
        return {
            "id": self._id,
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
    """Keeps jobs, so that they survive a reload of the page.

    Attributes:
        latest: the latest job of each view.
        by_action: the latest job of each view and action. Other actions do not discard its results.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self.latest: dict[str, Job] = {}
        self.by_action: dict[tuple[str, str], Job] = {}

    def start(self, view: str, action: str, arguments: list[str], stdin: str = "") -> Job:
        """Start a command. If it is already running, such as after a double click, return its job.

        Raises:
            LabBusyError: the view is running another command.
        """
        with self._lock:
            previous = self.latest.get(view)
            if previous and previous.is_running(arguments, stdin):
                return previous
            if previous and previous.running:
                raise LabBusyError("another command is running", next_step="wait, or cancel it")
            replaced = self.by_action.get((view, action))
            job = self.latest[view] = self.by_action[view, action] = Job(action, arguments, stdin)
            if replaced:
                replaced.close()
            return job

    def close(self) -> None:
        """Cancel all jobs and wait for them."""
        with self._lock:
            for job in self.by_action.values():
                job.close()
