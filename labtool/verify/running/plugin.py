"""The pytest plugin that runs labtool's built-in checks, in `labtool verify` or `pytest --hosts`.

Each row, which is one run of a check on one target such as a node, becomes a pytest item.

`labtool verify` runs pytest in a child process and reads results as JSON lines from a pipe. Failed
checks are retried once at the end, because a host that is starting many pods may respond late.
"""

from __future__ import annotations

import importlib
import os
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path
from typing import Any

import pytest

from labtool.verify import check_registry
from labtool.verify.model import CheckSkipped, Row
from labtool.verify.running.child import ORDER_VARIABLE, Instructions
from labtool.verify.running.session import Session

_SUITE = Path(__file__).parents[1] / "suite"
SESSION_KEY = pytest.StashKey[Session]()


class RowItem(pytest.Item):
    """A pytest item for one row of a check."""

    def __init__(self, *, row: Row, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self.row = row

    def runtest(self) -> None:
        """Raise the check's failure."""
        try:
            self.config.stash[SESSION_KEY].outcome(self.row)
        except CheckSkipped as reason:
            pytest.skip(str(reason))

    def repr_failure(self, excinfo: pytest.ExceptionInfo[BaseException], *_: Any, **__: Any) -> str:
        """Return the check's message and evidence, without a traceback."""
        failure = self.config.stash[SESSION_KEY].failures.describe(self.row, excinfo.value)
        return "\n".join(filter(None, (failure.what, failure.tried, failure.got, failure.log)))

    def reportinfo(self) -> tuple[Path, None, str]:
        """Return the location and name that pytest shows for this item."""
        return self.path, None, self.row.id


class SuiteModule(pytest.Module):
    """A module of the suite, whose check functions are collected as rows."""

    def collect(self) -> Iterator[pytest.Item]:
        """Yield one item for each selected row."""
        verify_session = self.config.stash[SESSION_KEY]
        topology = verify_session.topology
        for check in check_registry.in_area(self.path.stem.removeprefix("test_"), topology):
            function = getattr(importlib.import_module(check.module), check.function)
            for row in (Row.of(topology, check, label) for label in check.where(topology)):
                if row.id in verify_session.selected_ids:
                    verify_session.functions[row.id] = function
                    yield RowItem.from_parent(self, name=row.id, row=row)


def pytest_configure(config: pytest.Config) -> None:
    """Read the instructions from `labtool verify`, unless `pytest --hosts` set up a session."""
    if SESSION_KEY not in config.stash:
        config.stash[SESSION_KEY] = Session(Instructions.read())


def pytest_pycollect_makemodule(
    module_path: Path, parent: pytest.Collector
) -> pytest.Module | None:
    """Collect the suite's modules, and leave other tests to pytest."""
    if module_path.parent.samefile(_SUITE):
        return SuiteModule.from_parent(parent, path=module_path)
    return None


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> bool | None:
    """Run the selected checks concurrently before pytest reports them one by one."""
    if session.config.option.collectonly or session.testsfailed:
        return None
    verify_session = session.config.stash[SESSION_KEY]
    rows = [item.row for item in session.items if isinstance(item, RowItem)]
    position = {area: n for n, area in enumerate(check_registry.SUITE)}
    # Rows that need the API go last, so that their pods can start in the meantime.
    rows.sort(key=lambda row: (verify_session.uses_api(row), position[row.check.area]))
    session.config.get_terminal_writer().line(
        f"Running {len(rows)} checks on lab {verify_session.topology.name}"
    )
    verify_session.start(rows)
    for row in rows:
        _wait_and_report(verify_session, row)
    if verify_session.retries.rows:
        verify_session.emit("retrying", rows=[row.id for row in verify_session.retries.rows])
        verify_session.retry()
        for row in verify_session.retries.rows:
            _wait_and_report(verify_session, row)
    # `labtool verify` has the results by now and does not read pytest's report.
    return True if ORDER_VARIABLE in os.environ else None


def _wait_and_report(verify_session: Session, row: Row) -> None:
    """Wait for a check and report it, unless it is going to be retried."""
    try:
        seconds, failure = verify_session.outcome(row), None
    except CheckSkipped as reason:
        verify_session.emit("skipped", id=row.id, reason=_one_line(reason))
        return
    except Exception as error:  # noqa: BLE001 - any error is the check's result
        if verify_session.queue_retry(row, error):
            verify_session.emit("first_error", id=row.id, what=_one_line(error))
            return
        seconds = getattr(error, "seconds", 0.0)
        failure = asdict(verify_session.failures.describe(row, error))
    verify_session.emit("result", id=row.id, seconds=round(seconds, 3), failure=failure)


def _one_line(error: Exception) -> str:
    """Return the first lines of a failure's message and of its evidence."""
    texts = (str(error), getattr(error, "got", ""))
    first_lines = [text.partition("\n")[0] for text in texts]
    return ": ".join(filter(None, first_lines))[:400]


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Delete the test objects, even after an interruption."""
    verify_session = session.config.stash.get(SESSION_KEY, None)
    if verify_session is not None:
        verify_session.clean_up()
