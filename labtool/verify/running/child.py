"""Runs pytest as a child process that reports each result as a line of JSON on a pipe.

A child, because pytest changes the process it runs in.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from labtool import process
from labtool.verify.model import VerifyError

# Names the file that says what to do: a lab, what to run, and where to report.
ORDER = "LABTOOL_VERIFY_ORDER"
STOP_SECONDS = 20.0

Event = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Ended:
    """How pytest ended, and the last lines that it printed."""

    code: int
    output: str


@dataclass(frozen=True, slots=True)
class Pytest:
    """A run of pytest.

    Attributes:
        arguments: of its command line.
        order: what its plugin is to do; the pipe's file descriptor is added as `events`.
        environment: variables besides a clean environment.
        seconds: after so long it is stopped.
        cwd: where it runs; a temporary folder if left out.
        on_interrupt: called before it is stopped early.
    """

    arguments: Sequence[str]
    order: Mapping[str, Any]
    environment: Mapping[str, str]
    seconds: float
    cwd: Path | None = None
    on_interrupt: Callable[[], None] = lambda: None

    def run(self) -> Generator[Event, None, Ended]:
        """Yield what it reports, as it reports it.

        Raises:
            VerifyError: it takes too long.
        """
        with tempfile.TemporaryDirectory(prefix="labtool-verify-") as folder:
            output = Path(folder) / "output"
            child, reading = self._start(Path(folder), output)
            try:
                yield from _read(reading, self.seconds)
                code = child.wait(timeout=STOP_SECONDS)
            except BaseException:
                self.on_interrupt()
                raise
            finally:
                _stop(child)
            said = output.read_text(encoding="utf-8", errors="replace")
            return Ended(code, "\n".join(said.strip().splitlines()[-12:]))

    def _start(self, folder: Path, output: Path) -> tuple[subprocess.Popen[bytes], int]:
        reading, writing = os.pipe()
        order_file = folder / "order.json"
        order_file.write_text(json.dumps({**self.order, "events": writing}), encoding="utf-8")
        # This very labtool is found there, installed or not.
        package = str(Path(__file__).resolve().parents[3])
        more = {ORDER: str(order_file), "PYTHONPATH": package, **self.environment}
        argv = [sys.executable, "-m", "pytest", f"--basetemp={folder}/pytest", *self.arguments]
        with output.open("wb") as out:
            child = subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=subprocess.STDOUT,
                cwd=self.cwd or folder,
                env=process.clean_environment(more),
                pass_fds=[writing],
                # Ctrl-C reaches the child once, from us, so that it can tidy up.
                start_new_session=True,
            )
        os.close(writing)
        return child, reading


def _read(descriptor: int, seconds: float) -> Iterator[Event]:
    deadline = time.monotonic() + seconds
    with open(descriptor, encoding="utf-8") as lines:
        for line in lines:
            with contextlib.suppress(ValueError):
                yield json.loads(line)
            if time.monotonic() > deadline:
                raise VerifyError(f"the checks timed out after {seconds:.0f} s")


def _stop(child: subprocess.Popen[bytes]) -> None:
    """End the child if it still runs: first so that it can tidy up, then for good."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGKILL):
        if child.poll() is not None:
            return
        with contextlib.suppress(ProcessLookupError):
            child.send_signal(number)
        with contextlib.suppress(subprocess.TimeoutExpired):
            child.wait(timeout=STOP_SECONDS if number == signal.SIGINT else 2)
