"""Decides which failed checks run once more, and which of their two errors is reported."""

from __future__ import annotations

import time
from collections.abc import Collection

from labtool.verify.model import CheckSkipped, Row
from labtool.verify.running.pool import RunRow


class Retries:
    """The rows that have failed once."""

    def __init__(self, stopped_nodes: Collection[str]) -> None:
        self.rows: list[Row] = []
        self._stopped_nodes = stopped_nodes
        self._first_errors: dict[str, BaseException] = {}

    def is_eligible(self, row: Row, error: BaseException) -> bool:
        """Return whether this is a row's first failure, and another attempt could pass."""
        if getattr(error, "final", False):
            return False
        if getattr(error, "node", "") in self._stopped_nodes:
            return False
        return row not in self.rows

    def add(self, row: Row, error: BaseException, *, uses_api: bool) -> None:
        self.rows.append(row)
        # The first attempt may have consumed the test objects, so its error is the one to report.
        if uses_api:
            self._first_errors[row.id] = error

    def attempt(self, row: Row, run: RunRow, until: float) -> float:
        """Run a row for the first or second time. No API check is retried after `until`."""
        first_error = self._first_errors.get(row.id)
        started_at = time.monotonic()
        if first_error and started_at > until:
            raise first_error
        try:
            return run(row)
        except CheckSkipped:
            raise
        except BaseException as error:  # noqa: BLE001 - raised below
            reported = first_error or error
        reported.seconds = time.monotonic() - started_at  # type: ignore[attr-defined]
        raise reported
