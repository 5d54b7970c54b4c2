"""How a user's own test went, in the words of its own failure."""

from __future__ import annotations

import json
import os
import re
from collections import defaultdict
from typing import Any, cast

import pytest

_ABOUT = "labtool"
_WIDTH, _MOST = 300, 3000
# How pytest begins the message of pytest.fail().
_BY_CALL = "Failed: "


def describe(item: pytest.Item, node: str) -> None:
    """Note on a test what its reports don't say: its claim, and the node that it is run on."""
    function = getattr(item, "function", None)
    claim = (getattr(function, "__doc__", None) or "").strip().partition("\n")[0]
    name = getattr(item, "originalname", None) or item.name
    words = name.removeprefix("test_").replace("_", " ")
    item.user_properties.append((_ABOUT, {"node": node, "claim": claim.rstrip(".") or words}))


def about(properties: list[tuple[str, object]]) -> dict[str, str]:
    """The node and claim that `describe` noted on a test."""
    return cast("dict[str, str]", dict(properties)[_ABOUT])


class Reporter:
    """Writes one line of JSON for each test, and for each file that can't be imported."""

    def __init__(self, events: int) -> None:
        self._events = events
        self._phases: dict[str, list[pytest.TestReport]] = defaultdict(list)

    def _say(self, event: str, **more: Any) -> None:
        os.write(self._events, (json.dumps({"event": event, **more}) + "\n").encode())

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        """A file that can't be imported hides none of the others."""
        if report.failed:
            text = str(report.longrepr)
            what = f"pytest failed to collect {report.nodeid or 'the directory'}: {cause(text)}"
            self._say("test", id=report.nodeid, what=what, got=text[-_MOST:])

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Say what there is to run, where that alone was asked for."""
        if session.config.option.collectonly:
            for item in session.items:
                self._say("listed", id=item.nodeid, **about(item.user_properties))

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Report a test when it has been cleaned up."""
        phases = self._phases[report.nodeid]
        phases.append(report)
        if report.when != "teardown":
            return
        failed = next((phase for phase in phases if phase.failed), None)
        self._say(
            "test",
            id=report.nodeid,
            **about(report.user_properties),
            seconds=sum(phase.duration for phase in phases),
            skipped=next((reason(phase) for phase in phases if phase.skipped), ""),
            what=message(failed) if failed else "",
            got=details(failed) if failed else "",
        )
        del self._phases[report.nodeid]


def reason(report: pytest.TestReport) -> str:
    """Why a test was skipped, or expected to fail."""
    expected = getattr(report, "wasxfail", None)
    if expected is not None:
        return f"expected failure: {expected.removeprefix('reason: ')}".removesuffix(": ")
    said = report.longrepr[2] if isinstance(report.longrepr, tuple) else str(report.longrepr)
    return said.removeprefix("Skipped: ")


def message(report: pytest.TestReport) -> str:
    """What a failed test says: the words of its assert, else what was compared."""
    crash = getattr(report.longrepr, "reprcrash", None)
    if crash is None:
        return cause(report.longreprtext).removeprefix(_BY_CALL)
    # pytest puts what it found out below the test's own words.
    said = crash.message.removeprefix("AssertionError: ").removeprefix(_BY_CALL)
    own = said.partition("\nassert ")[0]
    words = " ".join(re.sub(r"^ *\+ +", "", line).strip() for line in own.splitlines())
    return words[:_WIDTH] or "the test failed"


def details(report: pytest.TestReport) -> str:
    """Where it failed, as pytest shows it, and what the test printed."""
    parts = [report.longreprtext, *(text for name, text in report.sections if "Captured" in name)]
    return "\n".join(part.strip() for part in parts)[-_MOST:]


def cause(text: str) -> str:
    """The last line of an error that pytest shows."""
    lines = text.strip().splitlines() or [""]
    marked = [line.removeprefix("E ").strip() for line in lines if line.startswith("E ")]
    return (marked or lines)[-1][:_WIDTH]
