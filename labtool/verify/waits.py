"""Waits that poll, have a deadline, and fail with the cause."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable
from typing import TypeVar

from labtool.verify.model import CheckFailed

STEP = 0.2
SHORT = 1.0
AGAIN = 6.0

Value = TypeVar("Value")


class WaitedInVain(CheckFailed):
    """The deadline passed."""


class Budget:
    """How long all waits of a run may fail in all.

    A slow lab in order spends nothing of it. A lab in ruins spends it with its first
    failures; then waits look for a second and give up, so that it too is judged soon.
    """

    def __init__(self, seconds: float) -> None:
        self._left = seconds
        self._patience = 1
        self._most = math.inf
        self._lock = threading.Lock()
        # No wait gives up before this moment of time.monotonic(): while others' pods still come up.
        self.busy_until: Callable[[], float] = float

    def stretch(self, patience: int) -> None:
        """The lab's machines need so many times longer than usual."""
        self._left *= patience
        self._patience = patience

    def hurry(self) -> None:
        """What is waited for from now on was waited for before."""
        self._most = AGAIN
        # On a slow host, pods that started late have used up the budget, but are running now.
        self._left = max(self._left, AGAIN * self._patience)

    def allows(self, seconds: float) -> float:
        """How long one more wait may take."""
        most = self._most if self._left > 0 else SHORT
        return min(seconds, most) * self._patience

    def spend(self, seconds: float) -> None:
        """A wait was in vain."""
        with self._lock:
            self._left -= seconds

    def wait(
        self,
        what: str,
        look: Callable[[], Value | None],
        *,
        seconds: float,
        last: Callable[[], object] = str,
        hopeless: Callable[[], bool] = bool,
    ) -> Value:
        """Look until something comes.

        Args:
            what: what is waited for, as the end of "timed out waiting until ...".
            look: returns it, or None or an empty value so far.
            seconds: the deadline, counted from now.
            last: says what there was instead.
            hopeless: whether it won't come any more, though there is time left.

        Raises:
            WaitedInVain: the deadline passed.
        """
        began = time.monotonic()
        end = began + self.allows(seconds)
        while True:
            found = look()
            if found:
                return found
            now = time.monotonic()
            if now > max(end, self.busy_until()) or hopeless():
                self.spend(now - began)
                raise WaitedInVain(
                    f"timed out after {now - began:.0f} s waiting until {what}",
                    got=last(),
                )
            # Dozens of checks poll at once, and compete for CPU with the pods they wait for.
            time.sleep(min(max(STEP, (now - began) / 8), SHORT))


# Shared by all waits of a run.
BUDGET = Budget(90.0)
wait = BUDGET.wait
