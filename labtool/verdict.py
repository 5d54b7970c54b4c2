"""The verdict of a command that examines something, and its exit code.

`status`, `explain`, `verify`, `etcd check`, `doctor` and the web UI all report one of these.
"""

from __future__ import annotations

from enum import StrEnum

EXIT_NO_VERDICT = 4


class Verdict(StrEnum):
    """The result of a command, the worst first. The values appear in JSON, as `health`."""

    FAILED = "failed"  # the API, a check or an object does not work
    DEGRADED = "degraded"  # they work, but there is a fault, or a problem that will cause an outage
    NOT_OBSERVED = "not observed"  # nothing wrong was seen, but something could not be examined
    HEALTHY = "healthy"

    @classmethod
    def of(
        cls, *, failures: object = False, faults: object = False, gaps: object = False
    ) -> Verdict:
        """Return the verdict for the worst argument that is true."""
        if failures:
            return cls.FAILED
        if faults:
            return cls.DEGRADED
        return cls.NOT_OBSERVED if gaps else cls.HEALTHY

    @property
    def exit_code(self) -> int:
        """The command's exit code."""
        return {Verdict.HEALTHY: 0, Verdict.NOT_OBSERVED: EXIT_NO_VERDICT}.get(self, 1)

    @property
    def style(self) -> str:
        """The style of its summary line in a terminal."""
        return {Verdict.HEALTHY: "green", Verdict.FAILED: "bold red"}.get(self, "bold yellow")

    def summary(self, reason: str) -> str:
        """Return the line that ends a command's output, such as `Degraded: 1 fault`."""
        return f"{self.capitalize()}: {reason}"
