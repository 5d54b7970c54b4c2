"""The pytest plugin that runs the suite: chooses rows, judges them, reports.

It is loaded by the child process that `labtool.verify.running.runner` starts; results leave as
lines of JSON on the file descriptor that the order names. What fails is tried again at the end:
a machine that all these pods keep busy answers late.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from labtool.verify import check_registry
from labtool.verify.model import Check, Row
from labtool.verify.results import Failure
from labtool.verify.running.child import ORDER
from labtool.verify.running.session import Order, Session


class RowItem(pytest.Item):
    """A row as pytest runs it."""

    def __init__(self, *, row: Row, session_data: Session, **more: Any) -> None:
        super().__init__(**more)
        self.row = row
        self.data = session_data
        self.took: float | None = None

    def runtest(self) -> None:
        """Do the check."""
        self.took = self.data.outcome(self.row)

    def repr_failure(self, excinfo: pytest.ExceptionInfo[BaseException], *_: Any, **__: Any) -> str:
        """The check's own words, no traceback."""
        return str(excinfo.value)

    def reportinfo(self) -> tuple[Path, None, str]:
        """How pytest's own reports call it."""
        return self.path, None, self.row.id


class SuiteModule(pytest.Module):
    """A module of the suite; its check functions become rows."""

    def collect(self) -> list[pytest.Item]:
        """One item for each row that was asked for."""
        data: Session = self.config.stash[KEY]
        found: list[pytest.Item] = []
        for function in vars(self.obj).values():
            check = getattr(function, "labtool_check", None)
            if not isinstance(check, Check) or check.module != self.obj.__name__:
                continue
            for label in check.where(data.topology):
                row = Row(check, label)
                if row.id in data.wanted:
                    data.functions[row.id] = function
                    found.append(RowItem.from_parent(self, name=row.id, row=row, session_data=data))
        return found


KEY = pytest.StashKey[Session]()


def pytest_configure(config: pytest.Config) -> None:
    """Read the order."""
    config.stash[KEY] = Session(Order(Path(os.environ[ORDER]).read_text(encoding="utf-8")))


def pytest_pycollect_makemodule(module_path: Path, parent: pytest.Collector) -> pytest.Module:
    """Collect our modules our way."""
    module: pytest.Module = SuiteModule.from_parent(parent, path=module_path)
    return module


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """First what can be judged at once, then what acts on objects in the cluster."""
    rows = [item for item in items if isinstance(item, RowItem)]
    place = {check_registry.module_name(area): n for n, area in enumerate(check_registry.SUITE)}
    data = config.stash[KEY]
    rows.sort(key=lambda item: (data.acts(item.row), place.get(item.row.check.module, 99)))
    items[:] = rows
    data.say("plan", rows=[item.row.id for item in rows])
    data.begin([item.row for item in rows])


@pytest.hookimpl(wrapper=True)
def pytest_runtestloop(session: pytest.Session) -> Iterator[None]:
    """After all rows, judge the doubted ones again."""
    done = yield
    data = session.config.stash[KEY]
    if data.doubted:
        data.say("doubted", rows=[row.id for row in data.doubted])
        data.try_again()
        for item in session.items:
            if isinstance(item, RowItem) and item.row in data.doubted:
                item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
    return done


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Any:
    """Report each row as it ends."""
    if call.when == "call" and isinstance(item, RowItem):
        error = call.excinfo.value if call.excinfo else None
        data, row = item.data, item.row
        if error is not None and data.doubts(row, error):
            yield
            return
        seconds = item.took if item.took is not None else getattr(error, "seconds", call.duration)
        failure = data.failures.of(row, error) if error is not None else None
        data.say(
            "result",
            id=row.id,
            seconds=round(seconds, 3),
            failure=None if failure is None else {
                name: getattr(failure, name) for name in Failure.__dataclass_fields__
            },
        )  # fmt: skip
    yield


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Remove what was made, after an interruption too."""
    data = session.config.stash.get(KEY, None)
    if data is not None:
        data.end()
        data.say("end")
