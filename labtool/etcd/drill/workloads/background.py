"""A base class for an etcd drill's clients and monitors, which run in background threads."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from typing import Self

# A thread that wakes up this late had to wait for the CPU or for the interpreter.
_LATE_SECONDS = 0.02
# The pause is then extended by a multiple of the delay, up to a limit.
_BACKOFF, _MAX_BACKOFF_SECONDS = 20, 0.5


class Background:
    """Runs each job in its own thread. A job must return once `stopping` is set."""

    def __init__(self, jobs: Sequence[Callable[[], None]]) -> None:
        self.stopping = threading.Event()
        self._threads = [threading.Thread(target=job, daemon=True) for job in jobs]

    def pause(self, seconds: float) -> bool:
        """Wait between two requests, and return whether the job must stop.

        If this process is short of CPU, wait longer. Otherwise the jobs would take all that it
        gets, and the drill would mostly measure its own delays.
        """
        due = time.monotonic() + seconds
        self.stopping.wait(seconds)
        late = time.monotonic() - due
        backoff = min(_BACKOFF * late, _MAX_BACKOFF_SECONDS) if late > _LATE_SECONDS else 0
        return self.stopping.wait(backoff)

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *error: object) -> None:
        self.stopping.set()
        for thread in self._threads:
            thread.join()
